//! What can go wrong when talking to the server, and how it maps to public errors.

use std::error::Error as StdError;
use std::fmt::Display;
use std::iter;
use std::sync::Arc;

use agentcoord_core::Error;
use agentcoord_core::error::BoxError;
use agentcoord_core::ids::{Epoch, RequestNo};
use redis::{ErrorKind, RedisError, ServerErrorKind};
use tokio_rustls::rustls::Error as TlsError;

use crate::certificate;

/// A failed exchange with the server.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    /// There is no admitted connection, so nothing was sent.
    #[error("{0}")]
    Unconnected(String, #[source] Option<BoxError>),
    /// The address, server or credentials are wrong, so nothing ran. Retrying won't help.
    #[error("{reason}")]
    Unusable { policy: &'static str, reason: String },
    /// The server reported that it didn't run the command. A later attempt may succeed.
    #[error("the server refused: {code} {detail}")]
    Refused { code: String, detail: String },
    /// The command was sent, but no reply arrived.
    #[error("no reply: {0}")]
    Lost(String, #[source] Option<BoxError>),
    /// The namespace is closed or in a different epoch.
    #[error("{0}")]
    Fenced(String),
    /// The key doesn't hold a valid AgentCoord record.
    #[error("{key}: {detail}")]
    Corrupt { key: String, detail: String },
    /// Any other server error.
    #[error("{0}")]
    Server(String),
}

/// The cause of an `Unavailable` error from a server that has reached its `maxmemory`.
#[derive(Debug, thiserror::Error)]
#[error("Redis is full")]
struct OutOfMemory;

/// Returns whether an operation failed because the server is out of memory. Such a server still serves reads, and any
/// request that doesn't add content.
#[must_use]
pub fn is_out_of_memory(error: &Error) -> bool {
    iter::successors(error.source(), |&cause| cause.source()).any(|cause| cause.is::<OutOfMemory>())
}

/// The cause of an `Unavailable` error from a server that refuses all writes, with its error code.
#[derive(Debug, thiserror::Error)]
#[error("Redis refuses all writes")]
struct WritesRefused(String);

/// If an operation failed because the server refuses all writes, returns its error code, such as `MISCONF`.
#[must_use]
pub fn find_write_refusal(error: &Error) -> Option<&str> {
    let mut causes = iter::successors(error.source(), |&cause| cause.source());
    causes.find_map(|cause| Some(cause.downcast_ref::<WritesRefused>()?.0.as_str()))
}

/// Error codes for commands that were refused for a reason that may be temporary.
const TRANSIENT_CODES: [&str; 11] = [
    "OOM",
    "READONLY",
    "MISCONF",
    "NOREPLICAS",
    "LOADING",
    "BUSY",
    "CLUSTERDOWN",
    "MASTERDOWN",
    "TRYAGAIN",
    "MOVED",
    "ASK",
];

/// How the error from a server that has reached its `maxclients` begins.
pub(crate) const CLIENT_LIMIT_REPLY: &str = "max number of clients";

/// The policy name reported when the server rejects the credentials.
pub(crate) const LOGIN_POLICY: &str = "redis_login";

/// The policy name reported when the server doesn't meet AgentCoord's requirements.
pub(crate) const SERVER_POLICY: &str = "redis_server";

impl Fault {
    /// Builds the fault for a server that doesn't meet AgentCoord's requirements.
    pub(crate) fn wrong_server(reason: impl Display) -> Self {
        Self::Unusable {
            policy: SERVER_POLICY,
            reason: format!("{reason}; agentcoord requires Redis 7.0 or newer, or Valkey"),
        }
    }

    pub(crate) fn tls(reason: String) -> Self {
        Self::Unusable {
            policy: "redis_tls",
            reason,
        }
    }

    /// Builds the fault for an address that points at the wrong thing.
    pub(crate) fn wrong_address(reason: String) -> Self {
        Self::Unusable {
            policy: "redis_address",
            reason,
        }
    }

    /// Builds the fault for a user who can't log in or lacks the permissions that agents need.
    pub(crate) fn login(reason: String) -> Self {
        Self::Unusable {
            policy: LOGIN_POLICY,
            reason,
        }
    }

    /// Converts a connection error. No operation has been sent at this point.
    pub(crate) fn from_connect(url: &impl Display, error: RedisError) -> Self {
        if let Some(reason) = find_tls_error(&error).map(describe_tls_error) {
            return Self::tls(format!("{url} {reason}"));
        }

        let detail = error.detail().unwrap_or_default();
        let unusable = |policy, reason: &str| Self::Unusable {
            policy,
            reason: format!("{url} {reason}"),
        };

        let message = match (error.kind(), error.code()) {
            (_, Some("NOAUTH")) => {
                return unusable(
                    LOGIN_POLICY,
                    "needs a password; add it to the URL: redis://:PASSWORD@HOST:PORT",
                );
            }
            (ErrorKind::AuthenticationFailed, _) | (_, Some("WRONGPASS")) => {
                let reason = "rejected the user name or password in the URL; if either contains `%`, write it as %25";
                return unusable(LOGIN_POLICY, reason);
            }
            (_, Some("NOPROTO")) => {
                let reason = "only supports RESP2, but agentcoord needs RESP3: enable RESP3 in the database's settings";
                return unusable(SERVER_POLICY, reason);
            }
            (_, Some("DENIED")) => {
                return unusable(LOGIN_POLICY, "has no password, so it only accepts local connections");
            }
            (ErrorKind::Parse | ErrorKind::UnexpectedReturnType | ErrorKind::RESP3NotSupported, _) => {
                return unusable(
                    SERVER_POLICY,
                    "is not Redis 7.0 or newer, or Valkey: check the host and port",
                );
            }
            // Hitting the client limit is usually temporary.
            (ErrorKind::Server(ServerErrorKind::ResponseError), _) if detail.starts_with(CLIENT_LIMIT_REPLY) => {
                format!("{url} is out of connections (stop some of its clients, or raise its `maxclients`)")
            }
            (ErrorKind::Server(ServerErrorKind::ResponseError), _) => {
                return unusable(SERVER_POLICY, &format!("rejected the connection: {detail}"));
            }
            _ if error.is_connection_refusal() => {
                format!("nothing is listening at {url} (start Redis, or check the host and port)")
            }
            _ => format!("no connection to {url} (check that the server is running and reachable)"),
        };

        Self::Unconnected(message, Some(error.into()))
    }

    /// Converts an error from a call on an open connection.
    pub(crate) fn from_call(error: RedisError) -> Self {
        let server_error = error
            .clone()
            .into_server_errors()
            .and_then(|errors| errors.first().cloned());
        let (code, detail) = match (&server_error, error.code()) {
            (Some((_, server)), _) => (
                server.code().to_owned(),
                server.details().unwrap_or_default().to_owned(),
            ),
            (None, Some(code)) => (code.to_owned(), error.detail().unwrap_or_default().to_owned()),
            (None, None) => return Self::Lost("the connection was lost".to_owned(), Some(error.into())),
        };

        match code.as_str() {
            code if TRANSIENT_CODES.contains(&code) => Self::Refused {
                code: code.to_owned(),
                detail,
            },
            "NOPERM" | "NOAUTH" => Self::login(format!(
                "this Redis user needs the permissions listed in docs/guides/redis.md ({code} {detail})"
            )),
            "WRONGTYPE" | "CORRUPT" => Self::Corrupt {
                key: extract_key(&detail),
                detail,
            },
            _ if detail.starts_with("unknown command") => {
                let command = detail.split(',').next().unwrap_or_default();
                Self::wrong_server(format!("the server replied: {command}"))
            }
            _ => Self::Server(format!("{code} {detail}")),
        }
    }

    /// Returns whether the connection was refused, meaning that nothing is listening at the address.
    pub(crate) fn is_connection_refused(&self) -> bool {
        let Self::Unconnected(_, Some(source)) = self else {
            return false;
        };
        source
            .downcast_ref::<RedisError>()
            .is_some_and(RedisError::is_connection_refusal)
    }

    pub(crate) fn is_out_of_memory(&self) -> bool {
        matches!(self, Self::Refused { code, .. } if code == "OOM")
    }

    /// Returns the host and port in a cluster's redirect, such as `MOVED 3999 10.0.0.7:6379`.
    pub(crate) fn moved_to(&self) -> Option<(&str, u16)> {
        let Self::Refused { code, detail } = self else {
            return None;
        };
        if code != "MOVED" {
            return None;
        }

        let (_slot, address) = detail.split_once(' ')?;
        let (host, port) = address.rsplit_once(':')?;
        Some((host, port.parse().ok()?))
    }

    pub(crate) fn breaks_connection(&self) -> bool {
        match self {
            Self::Lost(..) | Self::Unconnected(..) | Self::Unusable { .. } => true,
            // The primary has moved or isn't ready yet. Reconnecting looks it up again.
            Self::Refused { code, .. } => matches!(code.as_str(), "READONLY" | "MASTERDOWN" | "LOADING" | "MOVED"),
            Self::Fenced(_) | Self::Corrupt { .. } | Self::Server(_) => false,
        }
    }

    /// Converts a read's fault into a public error.
    pub(crate) fn into_read_error(self, epoch: Epoch) -> Error {
        match self {
            Self::Lost(reason, source) => Error::Unavailable {
                reason: format!("Redis did not respond: {reason}"),
                source,
            },
            other => other.into_definite_error(epoch),
        }
    }

    /// Converts a fault that isn't tied to an epoch into a public error.
    pub(crate) fn into_error(self) -> Error {
        self.into_read_error(Epoch(0))
    }

    /// Converts a mutation's fault into a public error.
    pub(crate) fn into_transaction_error(self, epoch: Epoch, request: RequestNo) -> Error {
        match self {
            Self::Lost(reason, source) => Error::OutcomeUnknown {
                request,
                source: Some(source.unwrap_or_else(|| reason.into())),
            },
            other => other.into_definite_error(epoch),
        }
    }

    /// Converts a fault whose outcome is known into a public error.
    fn into_definite_error(self, epoch: Epoch) -> Error {
        match self {
            Self::Unconnected(reason, source) | Self::Lost(reason, source) => Error::Unavailable { reason, source },
            Self::Refused { .. } if self.is_out_of_memory() => Error::Unavailable {
                reason: format!(
                    "{OutOfMemory} (OOM), and accepts nothing new until you raise its maxmemory or delete finished \
                     work and the event log with `agentcoord store prune --older-than 0s --events`"
                ),
                source: Some(OutOfMemory.into()),
            },
            Self::Refused { code, detail } => Error::Unavailable {
                reason: format!("Redis refused the command ({code} {detail}): {}", hint_for(&code)),
                source: matches!(code.as_str(), "MISCONF" | "NOREPLICAS").then(|| WritesRefused(code).into()),
            },
            Self::Unusable { policy, reason } => Error::Refused { policy, reason },
            Self::Fenced(reason) => Error::Fenced { epoch, reason },
            Self::Corrupt { key, detail } => Error::corrupt(key, detail),
            Self::Server(reason) => Error::backend("a Redis script or command failed", reason),
        }
    }
}

/// Returns the TLS error behind a connection failure, if there is one.
fn find_tls_error(error: &RedisError) -> Option<&TlsError> {
    // The `redis` crate wraps its error sources in an `Arc`.
    let source: &Arc<dyn StdError + Send + Sync> = error.source()?.downcast_ref()?;
    source.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref()
}

/// Describes a TLS error, which may lie with the server or with the configured certificates.
fn describe_tls_error(error: &TlsError) -> String {
    match error {
        TlsError::InvalidCertificate(fault) => certificate::describe_rejection(fault),
        TlsError::AlertReceived(alert) => {
            format!("rejected the TLS handshake ({alert:?}): specify a client certificate with `?cert=/path&key=/path`")
        }
        other => format!("failed the TLS handshake: {other}"),
    }
}

/// Extracts the key that a script put in brackets in its error message.
fn extract_key(detail: &str) -> String {
    let bracketed = detail.split_once('[').and_then(|(_, rest)| rest.split_once(']'));
    bracketed.map_or("unknown key", |(key, _)| key).to_owned()
}

fn hint_for(code: &str) -> &'static str {
    match code {
        "READONLY" => "this server is a replica: use the primary's address",
        "MISCONF" => "it cannot save to disk: free up disk space on the server",
        "NOREPLICAS" => "too few replicas are connected",
        "LOADING" => "it is still loading its data: wait a moment",
        "BUSY" => "a slow script or function is blocking it: wait, or stop it with the suggested KILL command",
        "MOVED" | "ASK" | "TRYAGAIN" => "the cluster is moving this namespace to another node: wait a moment",
        _ => "try again later",
    }
}
