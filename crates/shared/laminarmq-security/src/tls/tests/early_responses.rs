//! The HTTP client, with servers that respond before the end of a request and close the connection.

use super::handshakes::server;
use super::identity;
use crate::http::{Client, RequestError};
use crate::tls::testing::Ca;
use crate::tls::{ClientAuth, ClientSettings, Pem};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use ureq::http::{Request, Uri};

/// More than the buffers of two sockets hold.
const BODY_BYTES: usize = 32 << 20;

async fn respond(mut stream: impl AsyncRead + AsyncWrite + Unpin, response: &str) {
    stream.read_exact(&mut [0; 1000]).await.unwrap();
    stream.write_all(response.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
}

/// Returns the body of the response.
async fn upload(scheme: &str, response: &str) -> Result<String, RequestError> {
    let ca = Ca::new("ca");
    let directory = tempfile::tempdir().unwrap();
    let settings = ClientSettings {
        ca: Some(Pem::File(ca.write(directory.path(), "ca"))),
        certificate: None,
        key: None,
        verify_host: true,
        flag_prefix: "--tls",
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let uri: Uri = format!("{scheme}://{address}").parse().unwrap();
    let client = Client::new(&uri, &settings, Duration::from_secs(60)).unwrap();
    let uploading = tokio::task::spawn_blocking(move || {
        let response = client.send(Request::put(uri), &vec![0_u8; BODY_BYTES][..])?;
        Ok(response.into_body().read_to_string().unwrap())
    });
    let (socket, _) = listener.accept().await.unwrap();
    socket.set_nodelay(true).unwrap();
    if scheme == "https" {
        let acceptor = server(&identity(&ca.server(&["127.0.0.1"])), ClientAuth::None, "");
        let accepted = acceptor.accept(socket).await;
        respond(
            accepted.map_err(|failure| failure.error).unwrap().0,
            response,
        )
        .await;
    } else {
        respond(socket, response).await;
    }
    uploading.await.unwrap()
}

#[tokio::test]
async fn early_rejection_is_read_and_an_unfinished_request_never_succeeds() {
    for scheme in ["http", "https"] {
        let response = |status| format!("HTTP/1.1 {status}\r\nContent-Length: 4\r\n\r\nbody");
        let rejected = upload(scheme, &response("400 Bad Request")).await;
        assert_eq!(rejected.unwrap(), "body");
        assert!(upload(scheme, &response("200 OK")).await.is_err());
        assert!(upload(scheme, "").await.is_err());
    }
}
