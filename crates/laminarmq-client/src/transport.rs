//! Opens connections to brokers. Whatever must happen before the first request belongs here, so that it applies to the
//! asynchronous connections and to the [blocking](crate::blocking) ones.

use std::{fmt, io};

use tokio::net::TcpStream;

/// A host name or address with a port, written `host:port` (`[::1]:9092` for IPv6).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct BrokerAddress {
    /// Without brackets.
    pub host: String,
    pub port: u16,
}

impl fmt::Display for BrokerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

pub(crate) async fn connect(broker: &BrokerAddress) -> io::Result<TcpStream> {
    let stream = TcpStream::connect((broker.host.as_str(), broker.port)).await?;
    // Requests are written completely; Nagle's algorithm would only delay them.
    stream.set_nodelay(true)?;
    Ok(stream)
}
