//! The server over HTTP, for agents in other containers and programs that start no server themselves.
//!
//! A web page can send requests to a local port. So a request passes only with the token, a `Host` that the server has,
//! and no `Origin` of a browser.

use std::convert::Infallible;
use std::sync::Arc;

use http::header::AUTHORIZATION;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rmcp::transport::StreamableHttpServerConfig;
use rmcp::transport::streamable_http_server::StreamableHttpService;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use tokio::net::TcpListener;

use crate::{DynRunner, Runner, Server, boxed};

/// Serves clients at a port, until the future is dropped. `host` is the name under which they may address it, beside those
/// of the loopback interface.
///
/// Each client names its agent in the address, as in `http://127.0.0.1:7700/amber`.
///
/// # Errors
/// When the port accepts no more connections.
pub async fn serve_http(
    runner: impl Runner,
    listener: TcpListener,
    host: Option<String>,
    token: &str,
) -> std::io::Result<()> {
    accept_clients(Arc::new(runner), listener, host, token).await
}

#[boxed]
async fn accept_clients(
    runner: Arc<dyn DynRunner>,
    listener: TcpListener,
    host: Option<String>,
    token: &str,
) -> std::io::Result<()> {
    let mut config = StreamableHttpServerConfig::default().enforce_origin_validation();
    // Each request names its agent in its address, so there is no session that a restart could lose.
    config = config.with_legacy_session_mode(false).with_json_response(true);
    config.allowed_hosts.extend(host);
    let server = move || {
        Ok(Server {
            runner: Arc::clone(&runner),
        })
    };
    let service = StreamableHttpService::new(server, Arc::new(NeverSessionManager::default()), config);
    let expected: Arc<str> = format!("Bearer {token}").into();
    loop {
        let (stream, _) = listener.accept().await?;
        let (service, expected) = (service.clone(), Arc::clone(&expected));
        let answer = service_fn(move |request: Request<Incoming>| {
            let (service, expected) = (service.clone(), Arc::clone(&expected));
            async move {
                let given = request
                    .headers()
                    .get(AUTHORIZATION)
                    .map(|value| value.as_bytes())
                    .unwrap_or_default();
                // Before anything else reads the request.
                if !is_same(given, expected.as_bytes()) {
                    let mut refusal = Response::new(Full::from("the token is missing or wrong\n").boxed());
                    *refusal.status_mut() = StatusCode::UNAUTHORIZED;
                    return Ok::<_, Infallible>(refusal);
                }
                Ok(service.handle(request).await)
            }
        });
        tokio::spawn(async move {
            // A client that goes away is no failure.
            drop(
                hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), answer)
                    .await,
            );
        });
    }
}

/// Compares in a time that does not depend on where the texts differ.
fn is_same(given: &[u8], expected: &[u8]) -> bool {
    given.len() == expected.len() && given.iter().zip(expected).fold(0, |all, (a, b)| all | (a ^ b)) == 0
}
