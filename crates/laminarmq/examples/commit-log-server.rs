//! A commit log over HTTP: `cargo run --example commit-log-server [ADDRESS [DIRECTORY]]`.
//!
//! ```text
//! curl localhost:8080/records -d 'hello'                  append; returns the record's index
//! curl localhost:8080/records -T large -X POST            a body of any length, written as it arrives
//! curl localhost:8080/records/0                           read
//! curl localhost:8080/records                             bounds: [lowest, highest)
//! curl localhost:8080/trim/1 -X POST                      delete the records before 1
//! ```
//!
//! The response to an append is sent once the record is on disk. Concurrent clients share their syncs.

use std::io::{self, ErrorKind};

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use futures_lite::{StreamExt, stream};
use laminarmq::Stream;
use serde::Serialize;
use tokio::net::TcpListener;

#[derive(Serialize)]
struct Bounds {
    lowest: u64,
    highest: u64,
}

struct Failure(io::Error);

impl<E: Into<io::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let status = match self.0.kind() {
            ErrorKind::NotFound => StatusCode::NOT_FOUND,
            ErrorKind::StorageFull => StatusCode::INSUFFICIENT_STORAGE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        (status, format!("{}\n", self.0)).into_response()
    }
}

async fn append(State(log): State<Stream>, body: Body) -> Result<String, Failure> {
    let mut value = log.value_writer();
    let mut chunks = body.into_data_stream();
    while let Some(chunk) = chunks.next().await {
        value.write_chunk(chunk.map_err(io::Error::other)?).await?;
    }
    let index = value.finish()?.await?;
    Ok(format!("{index}\n"))
}

async fn read(State(log): State<Stream>, Path(index): Path<u64>) -> Result<Body, Failure> {
    let mut value = log.value_reader(index);
    // The first chunk decides the status.
    let first = value.next_chunk().await?;
    Ok(Body::from_stream(stream::iter(first.map(Ok)).chain(value)))
}

async fn bounds(State(log): State<Stream>) -> Json<Bounds> {
    Json(Bounds {
        lowest: log.start_index(),
        highest: log.end_index(),
    })
}

async fn trim(State(log): State<Stream>, Path(index): Path<u64>) -> Result<(), Failure> {
    Ok(log.trim(index).await?)
}

#[tokio::main]
async fn main() -> io::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let address = arguments.next().unwrap_or_else(|| "127.0.0.1:8080".into());
    let directory = arguments.next().unwrap_or_else(|| "example-server".into());
    let log = Stream::open(&directory)?;
    let routes = Router::new()
        .route("/records", post(append).get(bounds))
        .route("/records/{index}", get(read))
        .route("/trim/{index}", post(trim))
        .layer(axum::extract::DefaultBodyLimit::disable())
        .with_state(log.clone());
    let listener = TcpListener::bind(&address).await?;
    println!(
        "a commit log in {directory}, on http://{}/records",
        listener.local_addr()?
    );
    let stop = async { tokio::signal::ctrl_c().await.unwrap_or_default() };
    axum::serve(listener, routes)
        .with_graceful_shutdown(stop)
        .await?;
    Ok(log.close().await?)
}
