//! Makes HTTP requests to a notification service, and retries them until the server responds.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use agentcoord::core::redact;
use serde_json::Value;
use tokio_rustls::rustls::crypto::ring;
use ureq::config::ConfigBuilder;
use ureq::http::Response;
use ureq::tls::TlsConfig;
use ureq::typestate::AgentScope;
use ureq::{Agent, Body, RequestBuilder};

use super::resolver::agent_with_system_resolver;
use crate::message::Message;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an open stream may stay silent. Servers send a keepalive more often than this.
const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(180);

/// The delay after a failure starts here, and doubles up to the maximum.
pub(super) const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// How servers reject a message that's too long: Bad Request, Content Too Large or Unprocessable Content.
const TOO_LONG_STATUSES: [u16; 3] = [400, 413, 422];
const TOO_MANY_REQUESTS: u16 = 429;

/// The JSON format and size limit of a notification service.
pub(super) trait PayloadFormat {
    fn to_payload(&self, message: &Message) -> Value;

    /// Whether the service would deliver all of this payload.
    fn fits(&self, payload: &Value) -> bool;
}

/// A URL, and the client and credentials to use for it.
pub(super) struct Endpoint {
    agent: Agent,
    url: String,
    /// The value of the `Authorization` header.
    authorization: Option<String>,
}

enum Delivery {
    Accepted,
    Rejected { status: u16 },
}

impl Endpoint {
    /// Creates an endpoint for requests that finish quickly.
    pub(super) fn for_requests(url: String, authorization: Option<String>) -> Self {
        let config = configure().timeout_global(Some(REQUEST_TIMEOUT)).build();

        Self {
            agent: agent_with_system_resolver(config),
            url,
            authorization,
        }
    }

    /// Creates an endpoint whose response stays open.
    pub(super) fn for_streaming(url: String, authorization: Option<String>) -> Self {
        let config = configure()
            .timeout_connect(Some(REQUEST_TIMEOUT))
            .timeout_recv_response(Some(REQUEST_TIMEOUT))
            .timeout_per_read(Some(STREAM_IDLE_TIMEOUT))
            .build();

        Self {
            agent: agent_with_system_resolver(config),
            url,
            authorization,
        }
    }

    /// Posts a message, shortening it for as long as the server says it's too long. Other rejections print a warning.
    pub(super) fn deliver(&self, message: Message, format: &impl PayloadFormat) {
        let mut message = message.truncate_to_fit(|message| format.fits(&format.to_payload(message)));

        while let Delivery::Rejected { status } = self.post(&format.to_payload(&message)) {
            if TOO_LONG_STATUSES.contains(&status)
                && let Some(shorter) = message.truncate_by_half()
            {
                tracing::debug!(status, "the server rejected a message; sending a shorter one");
                message = shorter;
                continue;
            }

            tracing::warn!(
                "{} refused the message `{}`: HTTP {status}; run `agentcoord inbox` to see what's waiting",
                redact::origin(&self.url),
                message.title
            );
            return;
        }
    }

    /// Sends a GET request with one query parameter.
    pub(super) fn get(&self, parameter: &str, value: &str) -> Response<Body> {
        self.retry(|| self.authorize(self.agent.get(&self.url)).query(parameter, value).call())
    }

    fn post(&self, payload: &Value) -> Delivery {
        self.retry(|| match self.authorize(self.agent.post(&self.url)).send_json(payload) {
            Ok(_) => Ok(Delivery::Accepted),
            // Repeating a rejected request won't help, unless the server only asked us to slow down.
            Err(ureq::Error::StatusCode(status @ 400..=499)) if status != TOO_MANY_REQUESTS => {
                Ok(Delivery::Rejected { status })
            }
            Err(error) => Err(error),
        })
    }

    fn authorize<B>(&self, request: RequestBuilder<B>) -> RequestBuilder<B> {
        match &self.authorization {
            Some(authorization) => request.header("Authorization", authorization),
            None => request,
        }
    }

    /// Repeats a request with exponential backoff until it succeeds. Only the first failure prints a warning.
    fn retry<T>(&self, request: impl Fn() -> Result<T, ureq::Error>) -> T {
        let mut delay = MIN_RETRY_DELAY;

        loop {
            let error = match request() {
                Ok(response) => return response,
                Err(error) => error,
            };
            if delay == MIN_RETRY_DELAY {
                tracing::warn!("{}: {error}; retrying", redact::origin(&self.url));
            }

            thread::sleep(delay);
            delay = (delay * 2).min(MAX_RETRY_DELAY);
        }
    }
}

/// Uses the same cryptography as the Redis client.
#[allow(
    deprecated,
    reason = "ring has no post-quantum algorithms, but the alternative is a large C library"
)]
fn configure() -> ConfigBuilder<AgentScope> {
    let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(Arc::new(ring::default_provider()));
    Agent::config_builder().tls_config(tls.build())
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn https_request_starts_a_handshake() {
        const HANDSHAKE_RECORD: u8 = 22;
        let server = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("https://{}", server.local_addr().expect("an address"));
        let endpoint = Endpoint::for_requests(url, None);
        thread::spawn(move || endpoint.agent.get(&endpoint.url).call().is_ok());

        let mut first_byte = [0];
        let (mut connection, _) = server.accept().expect("a connection");
        connection.read_exact(&mut first_byte).expect("a greeting");
        assert_eq!(first_byte, [HANDSHAKE_RECORD]);
    }
}
