//! Compresses responses with gzip. A page repeats similar markup for each row, so it shrinks to about a tenth.

use std::io::{self, Write};

use axum::body::to_bytes;
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH};
use axum::middleware::Next;
use axum::response::Response;
use flate2::Compression;
use flate2::write::GzEncoder;

/// Middleware that compresses the response if the client supports it.
pub(super) async fn compress_response(request: Request, next: Next) -> Response {
    let should_compress = accepts_gzip(&request);
    let (mut head, body) = next.run(request).await.into_parts();

    // Our own handlers built the body in memory, so it needs no size limit and reading it can't fail.
    let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
    if !should_compress || body.is_empty() {
        return Response::from_parts(head, body.into());
    }

    // Writing to a `Vec` can't fail either.
    let compressed = gzip(&body).unwrap_or_default();
    head.headers.remove(CONTENT_LENGTH);
    head.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    Response::from_parts(head, compressed.into())
}

fn accepts_gzip(request: &Request) -> bool {
    let encodings = request
        .headers()
        .get(ACCEPT_ENCODING)
        .and_then(|value| value.to_str().ok());
    encodings.is_some_and(|encodings| encodings.split(',').any(|encoding| encoding.trim() == "gzip"))
}

fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes)?;
    encoder.finish()
}
