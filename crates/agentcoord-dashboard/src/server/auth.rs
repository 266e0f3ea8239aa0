//! Decides which requests get a response, and signs in browsers.
//!
//! A request must pass these checks, in order:
//!
//! 1. Its `Host` names this server.
//! 2. It has no foreign `Origin`.
//! 3. It has the session secret or the bearer token.
//! 4. If it's a `POST`, it contains JSON.
//!
//! Any website can make a browser send requests here. The first two checks refuse those, and no response has the CORS
//! headers that would let another origin read it.
//!
//! There's no cookie, because browsers send a host's cookies to all of its ports, and so to any development server.
//! `page.js` keeps the secret in local storage, which belongs to one port, and sends it in a header. A browser that
//! opens a URL therefore always gets the sign-in page first, whose script then fetches the real one.
//!
//! Monitoring tools use addresses that this server can't know, so there are two exceptions. The health endpoint is open
//! to anyone, and the metrics only need the bearer token, which a browser never sends on its own.

use std::mem;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use agentcoord::core::ids::Id;
use agentcoord_http::{BearerToken, secrets_match};
use agentcoord_views::error::CliError;
use axum::extract::{Request, State};
use axum::http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, HeaderName, HeaderValue, ORIGIN,
    REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::host_name::{HostName, LOOPBACK_HOSTS};
use crate::html::layout::render_sign_in_page;

/// Holds the bearer token that scripts use instead of signing in.
pub(crate) const TOKEN_VARIABLE: &str = "AGENTCOORD_SERVE_TOKEN";
/// Carries a browser's session secret. It isn't `Authorization`, which a proxy may need for a password of its own.
const SESSION_HEADER: HeaderName = HeaderName::from_static("agentcoord-session");

pub(super) const METRICS_PATH: &str = "/metrics";
pub(super) const HEALTH_PATH: &str = "/healthz";

/// These need no credentials: the static files contain no data, and `/session` is how a browser signs in.
const PUBLIC_PATHS: [&str; 7] = [
    "/page.css",
    "/page.js",
    "/charts.css",
    "/charts.js",
    "/story.css",
    "/tasks.css",
    "/session",
];

const SECURITY_HEADERS: [(HeaderName, &str); 4] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'",
    ),
    (CACHE_CONTROL, "no-store"),
    (REFERRER_POLICY, "no-referrer"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

/// The server's names and secrets.
pub(crate) struct Authenticator {
    /// The accepted values of `Host`.
    hosts: Vec<String>,
    /// The accepted values of `Origin`, for when a proxy has rewritten `Host`. Sign-in URLs use the first.
    origins: Vec<String>,
    /// What browsers get for signing in.
    session_secret: Id,
    /// The token that scripts send.
    token: Option<BearerToken>,
    codes: Mutex<SignInCodes>,
}

struct SignInCodes {
    current: Id,
    /// Kept to tell a replayed code from a wrong one, since a replay means that another program may have read the URL.
    used: Vec<Id>,
}

/// The result of presenting a sign-in code.
pub(super) enum SignIn {
    Accepted {
        session_secret: String,
    },
    /// The code has been used before.
    Replayed,
    Invalid,
}

/// The check that a request failed.
#[derive(Debug)]
enum Rejection {
    UnknownHost,
    ForeignOrigin,
    NotSignedIn,
    WrongToken,
    NotJson,
}

impl Authenticator {
    /// Generates the secrets for a server that listens on `address`, and that browsers may also reach under `names`.
    pub(crate) fn new(address: SocketAddr, names: &[HostName], token: Option<String>) -> Result<Self, CliError> {
        let token = token.as_deref().map(BearerToken::new).transpose();
        let token = token.map_err(|error| CliError::invalid(format!("{TOKEN_VARIABLE} {error}")))?;

        let port = address.port();
        let mut hosts: Vec<String> = names.iter().flat_map(|name| name.host_headers(address)).collect();
        hosts.push(address.to_string());
        if address.ip().is_loopback() || address.ip().is_unspecified() {
            hosts.extend(LOOPBACK_HOSTS.map(|host| format!("{host}:{port}")));
        }

        let mut origins: Vec<String> = names.iter().map(|name| name.origin(address)).collect();
        origins.push(format!("http://{address}"));

        Ok(Self {
            hosts,
            origins,
            session_secret: Id::random(),
            token,
            codes: Mutex::new(SignInCodes {
                current: Id::random(),
                used: Vec::new(),
            }),
        })
    }

    /// The URL that signs in the next browser.
    pub(crate) fn sign_in_url(&self) -> String {
        // Browsers never send the fragment to a server, so the code won't end up in a proxy's log.
        format!("{}/#{}", self.origins[0], self.lock_codes().current)
    }

    /// Whether the connection to the sign-in URL is encrypted or stays on this machine.
    pub(crate) fn is_connection_private(&self) -> bool {
        let origin = &self.origins[0];
        let is_loopback = LOOPBACK_HOSTS
            .iter()
            .any(|host| origin.starts_with(&format!("http://{host}:")));

        is_loopback || origin.starts_with("https://")
    }

    /// Exchanges a one-time code for the session secret.
    pub(super) fn redeem_code(&self, code: &str) -> SignIn {
        let mut codes = self.lock_codes();

        if secrets_match(code, codes.current.as_str()) {
            let used = mem::replace(&mut codes.current, Id::random());
            codes.used.push(used);
            return SignIn::Accepted {
                session_secret: self.session_secret.to_string(),
            };
        }

        match codes.used.iter().position(|used| secrets_match(code, used.as_str())) {
            Some(index) => {
                // Report each code only once, so that replays can't flood the audit log.
                codes.used.remove(index);
                SignIn::Replayed
            }
            None => SignIn::Invalid,
        }
    }

    fn check_request(&self, request: &Request) -> Result<(), Rejection> {
        if request.uri().path() == HEALTH_PATH {
            return Ok(());
        }

        let host = header(request, HOST).unwrap_or_default();
        if !self.hosts.iter().any(|known| known.eq_ignore_ascii_case(host)) {
            return self.check_scrape(request);
        }

        if header(request, ORIGIN).is_some_and(|origin| !self.is_own_origin(origin, host)) {
            return Err(Rejection::ForeignOrigin);
        }

        if !PUBLIC_PATHS.contains(&request.uri().path()) && !self.has_credentials(request) {
            return Err(Rejection::NotSignedIn);
        }

        if request.method() == Method::POST && !has_json_body(request) {
            return Err(Rejection::NotJson);
        }
        Ok(())
    }

    /// Checks a request for an unknown host, which only a scraper may send.
    fn check_scrape(&self, request: &Request) -> Result<(), Rejection> {
        let is_scrape = request.uri().path() == METRICS_PATH
            && header(request, AUTHORIZATION).is_some()
            && header(request, ORIGIN).is_none();

        if !is_scrape {
            return Err(Rejection::UnknownHost);
        }
        if !self.has_token(request) {
            return Err(Rejection::WrongToken);
        }
        Ok(())
    }

    /// `host` must already be known to name this server.
    fn is_own_origin(&self, origin: &str, host: &str) -> bool {
        let is_listed = self.origins.iter().any(|known| known.eq_ignore_ascii_case(origin));

        // A proxy that adds TLS only changes the scheme.
        let matches_host = origin
            .split_once("://")
            .is_some_and(|(_, origin_host)| origin_host.eq_ignore_ascii_case(host));

        is_listed || matches_host
    }

    fn has_credentials(&self, request: &Request) -> bool {
        let given = header(request, SESSION_HEADER).unwrap_or_default();
        secrets_match(given, self.session_secret.as_str()) || self.has_token(request)
    }

    fn has_token(&self, request: &Request) -> bool {
        match (header(request, AUTHORIZATION), &self.token) {
            (Some(given), Some(token)) => token.matches(given),
            _ => false,
        }
    }

    fn lock_codes(&self) -> MutexGuard<'_, SignInCodes> {
        self.codes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        match self {
            Self::UnknownHost => (StatusCode::FORBIDDEN, "unknown host name; see --host\n").into_response(),
            Self::ForeignOrigin => (StatusCode::FORBIDDEN, "cross-origin requests are refused\n").into_response(),
            Self::NotSignedIn => (StatusCode::UNAUTHORIZED, render_sign_in_page()).into_response(),
            Self::WrongToken => (StatusCode::UNAUTHORIZED, "wrong bearer token\n").into_response(),
            Self::NotJson => (StatusCode::UNSUPPORTED_MEDIA_TYPE, "expected application/json\n").into_response(),
        }
    }
}

/// Middleware that rejects any request that fails a check, and adds security headers to every response.
pub(super) async fn authenticate(State(auth): State<Arc<Authenticator>>, request: Request, next: Next) -> Response {
    let mut response = match auth.check_request(&request) {
        Ok(()) => next.run(request).await,
        Err(rejection) => {
            tracing::debug!(?rejection, "rejected a dashboard request");
            rejection.into_response()
        }
    };

    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Reads a header. One that isn't valid text counts as present but empty, so it fails any check.
fn header(request: &Request, name: HeaderName) -> Option<&str> {
    let value = request.headers().get(name)?;
    Some(value.to_str().unwrap_or_default())
}

fn has_json_body(request: &Request) -> bool {
    let content_type = header(request, CONTENT_TYPE).unwrap_or_default();
    let media_type = content_type.split(';').next().unwrap_or_default();

    media_type.trim() == "application/json"
}
