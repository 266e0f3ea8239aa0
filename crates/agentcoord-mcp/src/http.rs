//! The HTTP transport, for agents in other containers and for clients that can't launch a server themselves.
//!
//! Any web page can send requests to a local port, so a request is only accepted if it has the token, a `Host` that
//! names this server, and no browser `Origin`.

use std::io;
use std::sync::Arc;

use agentcoord_http::{BearerToken, RequestBody};
use http::header::AUTHORIZATION;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use rmcp::transport::StreamableHttpServerConfig;
use rmcp::transport::streamable_http_server::StreamableHttpService;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use tokio::net::TcpListener;

use crate::{DynRunner, Runner, Server, boxed};

const MAX_REQUEST_BYTES: usize = 4 << 20;

/// Serves MCP over HTTP until the future is dropped. Clients can reach the server by its loopback names, and by `host`
/// if that's given.
///
/// Each client names its agent in the URL, as in `http://127.0.0.1:7700/amber`.
///
/// # Errors
/// Fails if the token is too short.
pub async fn serve_http(
    runner: impl Runner,
    listener: TcpListener,
    host: Option<String>,
    token: &str,
) -> io::Result<()> {
    let token = BearerToken::new(token)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, format!("the token {error}")))?;

    accept_clients(Arc::new(runner), listener, host, token).await
}

#[boxed]
async fn accept_clients(
    runner: Arc<dyn DynRunner>,
    listener: TcpListener,
    host: Option<String>,
    token: BearerToken,
) -> io::Result<()> {
    // Each request names its agent in the URL, so there's no session to lose in a restart.
    let mut config = StreamableHttpServerConfig::default()
        .enforce_origin_validation()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        .with_max_request_body_bytes(MAX_REQUEST_BYTES);
    config.allowed_hosts.extend(host);

    let new_server = move || {
        Ok(Server {
            runner: Some(Arc::clone(&runner)),
        })
    };
    let service = StreamableHttpService::new(new_server, Arc::new(NeverSessionManager::default()), config);

    let handler = move |request: Request<RequestBody>| {
        let service = service.clone();
        let header = request.headers().get(AUTHORIZATION);
        let is_authorized = header.is_some_and(|value| token.matches(value));

        async move {
            if !is_authorized {
                let mut refusal = Response::new(Full::from("the token is missing or wrong\n").boxed());
                *refusal.status_mut() = StatusCode::UNAUTHORIZED;
                return Ok(refusal);
            }
            Ok(service.handle(request).await)
        }
    };
    match agentcoord_http::serve(listener, handler).await {}
}
