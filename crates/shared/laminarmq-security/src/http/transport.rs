//! Puts the TLS of this crate between ureq and its socket. That of ureq takes no verifier.

use crate::tls;
use rustls::{ClientConnection, StreamOwned};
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
        Ok(self.tls.write_all(&self.plaintext.output()[..bytes])?)
    }

    fn await_input(&mut self, wait: NextTimeout) -> Result<bool, Error> {
        self.tls.sock.set_timeout(wait);
        let bytes = self.tls.read(self.plaintext.input_append_buf())?;
        self.plaintext.input_appended(bytes);
        Ok(bytes != 0)
    }
}
