//! Puts the TLS of this crate between ureq and its socket. That of ureq takes no verifier.

use crate::tls;
use rustls::{ClientConnection, Stream, StreamOwned};
use std::fmt;
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;
use ureq::Error;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, Transport, TransportAdapter,
};

#[derive(Debug)]
pub(super) struct TlsLayer(pub(super) Option<tls::Connector>);

impl<Socket: Transport> Connector<Socket> for TlsLayer {
    type Out = Box<dyn Transport>;

    fn connect(
        &self,
        target: &ConnectionDetails<'_>,
        socket: Option<Socket>,
    ) -> Result<Option<Self::Out>, Error> {
        let socket: Self::Out = Box::new(socket.ok_or(Error::ConnectionFailed)?);
        if !target.needs_tls() {
            return Ok(Some(socket));
        }
        let tls = self.0.as_ref().ok_or(Error::TlsRequired)?;
        let name = tls
            .server_name(target.uri.host().unwrap_or_default())
            .map_err(io::Error::other)?;
        let session = ClientConnection::new(tls.config(), name).map_err(io::Error::other)?;
        let socket = TransportAdapter::new(socket, Arc::clone(&target.current_time));
        // The first write makes the handshake.
        Ok(Some(Box::new(Encrypted {
            tls: StreamOwned::new(session, socket),
            has_write_failed: false,
            plaintext: LazyBuffers::new(
                target.config.input_buffer_size(),
                target.config.output_buffer_size(),
            ),
        })))
    }
}

struct Encrypted {
    tls: StreamOwned<ClientConnection, TransportAdapter>,
    plaintext: LazyBuffers,
    has_write_failed: bool,
}

/// Drops all writes. Before a read, rustls sends its pending data, which would fail again and hide a response that has arrived.
struct ReadOnly<'a>(&'a mut TransportAdapter);

impl io::Read for ReadOnly<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl io::Write for ReadOnly<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for Encrypted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Encrypted")
    }
}

impl Transport for Encrypted {
    fn is_tls(&self) -> bool {
        true
    }

    fn is_open(&mut self) -> bool {
        self.tls.sock.get_mut().is_open()
    }

    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.plaintext
    }

    fn transmit_output(&mut self, bytes: usize, wait: NextTimeout) -> Result<(), Error> {
        self.tls.sock.set_timeout(wait);
        // Only the flush reports that the last write has failed.
        let written = self.tls.write_all(&self.plaintext.output()[..bytes]);
        let written = written.and_then(|()| self.tls.flush());
        self.has_write_failed |= written.is_err();
        Ok(written?)
    }

    fn await_input(&mut self, wait: NextTimeout) -> Result<bool, Error> {
        self.tls.sock.set_timeout(wait);
        let buffer = self.plaintext.input_append_buf();
        let bytes = if self.has_write_failed {
            Stream::new(&mut self.tls.conn, &mut ReadOnly(&mut self.tls.sock)).read(buffer)?
        } else {
            self.tls.read(buffer)?
        };
        self.plaintext.input_appended(bytes);
        Ok(bytes != 0)
    }
}
