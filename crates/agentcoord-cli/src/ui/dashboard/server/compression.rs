//! Compresses answers for browsers. A page says similar things about each row, so about a tenth is left of it.

use std::io::Write;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::{ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_LENGTH};
use axum::middleware::Next;
use axum::response::Response;
use flate2::Compression;
use flate2::write::GzEncoder;

/// Answers a request, in short if the browser can read that.
pub(super) async fn compress(request: Request, next: Next) -> Response {
    let accepted = request
        .headers()
        .get(ACCEPT_ENCODING)
        .and_then(|all| all.to_str().ok())
        .unwrap_or_default();
    let is_accepted = accepted.split(',').any(|one| one.trim() == "gzip");
    let (mut head, body) = next.run(request).await.into_parts();
    // This server has made the body itself, so its size needs no limit.
    let whole = to_bytes(body, usize::MAX).await.unwrap_or_default();
    if !is_accepted || whole.is_empty() {
        return Response::from_parts(head, whole.into());
    }
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let short = encoder
        .write_all(&whole)
        .and_then(|()| encoder.finish())
        .unwrap_or_default();
    head.headers.remove(CONTENT_LENGTH);
    head.headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    Response::from_parts(head, Body::from(short))
}
