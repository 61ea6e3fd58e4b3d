//! Requests to the HTTP port of a broker on this machine.

use std::io::{self, Write as _};
use std::net::TcpStream;
use std::time::Duration;

/// Far longer than any response takes, so that a busy host causes no failure.
const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub body: String,
}

/// Sends one request, such as `GET /readyz`, with an optional body of JSON. With HTTP/1.0, the response is not chunked.
#[track_caller]
pub fn send(port: u16, request_line: &str, json: Option<&str>) -> Response {
    let content = match json {
        Some(json) => format!(
            "Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{json}",
            json.len()
        ),
        None => "Content-Length: 0\r\n\r\n".to_owned(),
    };
    let request = format!("{request_line} HTTP/1.0\r\nHost: localhost\r\n{content}");
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("the port is open");
    stream
        .set_read_timeout(Some(RESPONSE_WAIT_MAX))
        .expect("a valid timeout");
    stream
        .write_all(request.as_bytes())
        .expect("the broker reads");
    let text = io::read_to_string(stream).expect("a response in UTF-8");
    let (head, body) = text.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    Response {
        status: status.expect("a status line"),
        body: body.to_owned(),
    }
}
