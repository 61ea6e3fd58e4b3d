//! Reads the response of a server that rejects a request before its end, and stops reading it. Left alone, ureq reports only the failed write.
//!
//! A request that was not sent completely never succeeds: any other response than a rejection gives the error of the write.

use ureq::Error;
use ureq::http::Uri;
use ureq::unversioned::transport::time::Duration;
use ureq::unversioned::transport::{Buffers, ConnectionDetails, Connector, NextTimeout, Transport};

/// The wait for such a response in milliseconds. It was sent before the write failed, so it has arrived unless there is none.
const RESPONSE_WAIT_MS: u64 = 100;

/// The position of the first digit of the status in `HTTP/1.1 400`.
const STATUS_POSITION: usize = "HTTP/1.1 ".len();

#[derive(Debug)]
pub(super) struct EarlyResponseLayer {
    /// The connection to a proxy is left alone. It carries a tunnel, which gets this layer.
    pub(super) proxy: Option<Uri>,
}

impl Connector<Box<dyn Transport>> for EarlyResponseLayer {
    type Out = Box<dyn Transport>;

    fn connect(
        &self,
        target: &ConnectionDetails<'_>,
        connection: Option<Box<dyn Transport>>,
    ) -> Result<Option<Self::Out>, Error> {
        let connection = connection.ok_or(Error::ConnectionFailed)?;
        if self.proxy.as_ref() == Some(target.uri) {
            return Ok(Some(connection));
        }
        Ok(Some(Box::new(EarlyResponse {
            connection,
            has_write_failed: false,
            write_error: None,
        })))
    }
}

#[derive(Debug)]
struct EarlyResponse {
    connection: Box<dyn Transport>,
    /// The rest of the request is then dropped.
    has_write_failed: bool,
    /// Kept until the next read.
    write_error: Option<Error>,
}

impl Transport for EarlyResponse {
    fn is_tls(&self) -> bool {
        self.connection.is_tls()
    }

    fn is_open(&mut self) -> bool {
        !self.has_write_failed && self.connection.is_open()
    }

    fn buffers(&mut self) -> &mut dyn Buffers {
        self.connection.buffers()
    }

    fn transmit_output(&mut self, bytes: usize, wait: NextTimeout) -> Result<(), Error> {
        if !self.has_write_failed {
            self.write_error = self.connection.transmit_output(bytes, wait).err();
            self.has_write_failed = self.write_error.is_some();
        }
        Ok(())
    }

    fn await_input(&mut self, mut wait: NextTimeout) -> Result<bool, Error> {
        let Some(write_error) = self.write_error.take() else {
            return self.connection.await_input(wait);
        };
        wait.after = Duration::from_millis(RESPONSE_WAIT_MS);
        let has_input = matches!(self.connection.await_input(wait), Ok(true));
        let status = self.buffers().input().get(STATUS_POSITION);
        if has_input && matches!(status, Some(b'3'..=b'5')) {
            Ok(true)
        } else {
            Err(write_error)
        }
    }
}
