//! What a request must have before it is answered, in this order: a `Host` of this server, no foreign `Origin`, and the
//! cookie or the token; a change is JSON.
//!
//! Web sites can make a browser send requests to this server. The first two rules refuse these, and no answer allows
//! another origin to read it (CORS).

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};

use agentcoord::core::ids::Id;
use axum::extract::{Request, State};
use axum::http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue, ORIGIN,
    REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use sha2::{Digest, Sha256};

use super::frame;
use super::name::Name;
use crate::error::CliError;

/// What needs no cookie: the files of the page, which contain no data, and the way to get the cookie.
const OPEN: [&str; 3] = ["/page.css", "/page.js", "/session"];
/// The shortest token.
const SHORTEST: usize = 16;

const HEADERS: [(HeaderName, &str); 4] = [
    (
        CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'",
    ),
    (CACHE_CONTROL, "no-store"),
    (REFERRER_POLICY, "no-referrer"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

/// The secrets of this server, and its names.
pub(super) struct Gate {
    /// The accepted values of `Host`.
    hosts: Vec<String>,
    /// The accepted values of `Origin` when a proxy has changed `Host`. Invitations have the first.
    origins: Vec<String>,
    /// The cookie, with its name. Browsers send cookies to all ports of a host, so the name has the port.
    cookie: String,
    /// The value of `Authorization` that scripts send.
    bearer: Option<String>,
    codes: Mutex<Codes>,
}

struct Codes {
    next: Id,
    used: Vec<Id>,
}

pub(super) enum Entry {
    /// The code was right. This is the cookie.
    Welcome(String),
    /// The code was used before.
    Replayed,
    Wrong,
}

impl Gate {
    /// Creates the secrets of a server at this address. `names` are further names of the server.
    ///
    /// # Errors
    /// `INVALID` for a token that can be guessed.
    pub(super) fn new(address: SocketAddr, names: &[Name], token: Option<String>) -> Result<Self, CliError> {
        if token.as_ref().is_some_and(|token| token.len() < SHORTEST) {
            return Err(CliError::invalid(format!(
                "{} is too short; use at least {SHORTEST} characters",
                super::TOKEN
            )));
        }
        let port = address.port();
        let mut hosts: Vec<String> = names.iter().flat_map(|name| name.hosts(address)).collect();
        hosts.push(address.to_string());
        if address.ip().is_loopback() || address.ip().is_unspecified() {
            hosts.extend(["127.0.0.1", "localhost", "[::1]"].map(|name| format!("{name}:{port}")));
        }
        let mut origins: Vec<String> = names.iter().map(|name| name.origin(address)).collect();
        origins.push(format!("http://{address}"));
        Ok(Self {
            hosts,
            origins,
            cookie: format!("agentcoord-{port}={}", Id::random()),
            bearer: token.map(|token| format!("Bearer {token}")),
            codes: Mutex::new(Codes {
                next: Id::random(),
                used: Vec::new(),
            }),
        })
    }

    /// Returns the address that signs in one browser.
    pub(super) fn invitation(&self) -> String {
        // The code is in the fragment, which browsers send to no server, so no proxy has it in its log.
        format!(
            "{}/#{}",
            self.origins[0],
            self.codes.lock().unwrap_or_else(PoisonError::into_inner).next
        )
    }

    /// Returns whether the way to the address of invitations is encrypted, or ends on this machine.
    pub(super) fn is_private(&self) -> bool {
        ["https://", "http://127.0.0.1:", "http://localhost:", "http://[::1]:"]
            .iter()
            .any(|start| self.origins[0].starts_with(start))
    }

    /// Trades a one-time code for the cookie.
    pub(super) fn enter(&self, code: &str) -> Entry {
        let mut codes = self.codes.lock().unwrap_or_else(PoisonError::into_inner);
        if is_same(code, codes.next.as_str()) {
            let used = std::mem::replace(&mut codes.next, Id::random());
            // Kept, so that a replayed code can be told from a wrong one: another program may have read the address.
            codes.used.push(used);
            return Entry::Welcome(format!("{}; HttpOnly; SameSite=Strict; Path=/", self.cookie));
        }
        match codes.used.iter().position(|used| is_same(code, used.as_str())) {
            // One report for each code, so that replays do not fill the audit log.
            Some(used) => {
                codes.used.remove(used);
                Entry::Replayed
            }
            None => Entry::Wrong,
        }
    }

    /// Returns the refusal of a request, if it breaks a rule.
    fn refuses(&self, request: &Request) -> Option<Response> {
        let header = |name| {
            request
                .headers()
                .get(name)
                .map(|value| value.to_str().unwrap_or_default())
        };
        let host = header(HOST).unwrap_or_default();
        if !self.hosts.iter().any(|known| known.eq_ignore_ascii_case(host)) {
            return Some((StatusCode::FORBIDDEN, "this server has another name; see --host\n").into_response());
        }
        let is_ours = |origin: &str| {
            self.origins.iter().any(|known| known.eq_ignore_ascii_case(origin))
                // `Host` names this server, as was checked above. A proxy that encrypts changes only the scheme.
                || origin.split_once("://").is_some_and(|(_, from)| from.eq_ignore_ascii_case(host))
        };
        if header(ORIGIN).is_some_and(|origin| !is_ours(origin)) {
            return Some((StatusCode::FORBIDDEN, "requests of other web sites are refused\n").into_response());
        }
        let is_known = || {
            let cookies = header(COOKIE).unwrap_or_default().split("; ");
            let bearer = header(AUTHORIZATION).zip(self.bearer.as_deref());
            // All cookies are compared, so that the time does not tell at which one the search ended.
            cookies.fold(false, |any, cookie| is_same(cookie, &self.cookie) | any)
                || bearer.is_some_and(|(given, expected)| is_same(given, expected))
        };
        if !OPEN.contains(&request.uri().path()) && !is_known() {
            return Some((StatusCode::UNAUTHORIZED, frame::sign_in()).into_response());
        }
        let kind = header(CONTENT_TYPE)
            .unwrap_or_default()
            .split(';')
            .next()
            .unwrap_or_default();
        if request.method() == Method::POST && kind.trim() != "application/json" {
            return Some((StatusCode::UNSUPPORTED_MEDIA_TYPE, "send application/json\n").into_response());
        }
        None
    }
}

/// Answers a request, unless it breaks a rule.
pub(super) async fn pass(State(gate): State<Arc<Gate>>, request: Request, next: Next) -> Response {
    let mut response = match gate.refuses(&request) {
        Some(refusal) => refusal,
        None => next.run(request).await,
    };
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Compares secrets.
fn is_same(given: &str, expected: &str) -> bool {
    // The time tells where two hashes differ, and that says nothing about the secret.
    Sha256::digest(given) == Sha256::digest(expected)
}
