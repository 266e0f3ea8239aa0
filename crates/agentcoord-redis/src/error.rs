//! Faults of the exchange with the server, and their conversion into public errors.

use std::error::Error as StdError;
use std::fmt::Display;
use std::sync::Arc;

use agentcoord_core::Error;
use agentcoord_core::error::BoxError;
use agentcoord_core::ids::{Epoch, RequestNo};
use redis::{ErrorKind, RedisError, ServerErrorKind};
use tokio_rustls::rustls::Error as TlsError;

use crate::certificate;

/// A failure of one exchange with the server.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    /// There is no admitted connection, so nothing was sent.
    #[error("{0}")]
    Unconnected(String, #[source] Option<BoxError>),
    /// The address, the server or the login is wrong, so nothing was run. Waiting does not help.
    #[error("{reason}")]
    Unusable { policy: &'static str, reason: String },
    /// The server reported that it did not run the command. It may do so later.
    #[error("the server refused: {code} {detail}")]
    Refused { code: String, detail: String },
    /// The command was sent and no answer came.
    #[error("no answer: {0}")]
    Lost(String, #[source] Option<BoxError>),
    /// The namespace is in another epoch, or closed.
    #[error("{0}")]
    Fenced(String),
    /// The key does not hold a valid record of AgentCoord.
    #[error("{key}: {detail}")]
    Corrupt { key: String, detail: String },
    /// The server failed in another way.
    #[error("{0}")]
    Server(String),
}

/// Error codes of commands that were not run, for a reason that may pass.
const REFUSALS: [&str; 11] = [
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

/// The policy of a login that a server refuses.
pub(crate) const LOGIN: &str = "redis_login";

/// The policy of a server that lacks what agentcoord needs.
pub(crate) const SERVER: &str = "redis_server";

impl Fault {
    /// Returns the fault of a server that lacks what agentcoord needs.
    pub(crate) fn wrong_server(reason: impl Display) -> Self {
        Self::Unusable {
            policy: SERVER,
            reason: format!("{reason}; Redis 7.0, Valkey, or newer is needed"),
        }
    }

    pub(crate) fn tls(reason: String) -> Self {
        Self::Unusable {
            policy: "redis_tls",
            reason,
        }
    }

    /// Returns the fault of an address at which something else is found.
    pub(crate) fn wrong_address(reason: String) -> Self {
        Self::Unusable {
            policy: "redis_address",
            reason,
        }
    }

    /// Returns the fault of a user that the server does not admit, or that may not do what agents do.
    pub(crate) fn login(reason: String) -> Self {
        Self::Unusable { policy: LOGIN, reason }
    }

    /// Converts the error of a failed attempt to connect. No operation was sent.
    pub(crate) fn connecting(url: &impl Display, error: RedisError) -> Self {
        if let Some(reason) = tls_error(&error).map(disagreement) {
            return Self::tls(format!("{url} {reason}"));
        }
        let detail = error.detail().unwrap_or_default();
        let unusable = |policy, reason: &str| Self::Unusable {
            policy,
            reason: format!("{url} {reason}"),
        };
        let advice = match (error.kind(), error.code()) {
            (_, Some("NOAUTH")) => {
                return unusable(
                    LOGIN,
                    "needs a password; put it into the URL: redis://:PASSWORD@HOST:PORT",
                );
            }
            (ErrorKind::AuthenticationFailed, _) | (_, Some("WRONGPASS")) => {
                let reason = "does not accept the user and password of the URL; a `%` in them is written as %25";
                return unusable(LOGIN, reason);
            }
            (_, Some("NOPROTO")) => {
                let reason =
                    "speaks only RESP2, and agentcoord needs RESP3: choose RESP3 in the settings of this database";
                return unusable(SERVER, reason);
            }
            (_, Some("DENIED")) => {
                return unusable(LOGIN, "has no password, so it only answers clients of its own machine");
            }
            (ErrorKind::Parse | ErrorKind::UnexpectedReturnType | ErrorKind::RESP3NotSupported, _) => {
                return unusable(SERVER, "is not Redis 7.0, Valkey, or newer: check host and port");
            }
            // A server with too many clients may have fewer soon.
            (ErrorKind::Server(ServerErrorKind::ResponseError), _) if !detail.starts_with("max number of clients") => {
                return unusable(SERVER, &format!("refuses: {detail}"));
            }
            _ if error.is_connection_refusal() => "nothing listens there: start Redis, or check host and port",
            _ => "check that the server runs and can be reached",
        };
        Self::Unconnected(format!("no connection to {url}: {advice}"), Some(error.into()))
    }

    /// Converts the error of a failed call over an open connection.
    pub(crate) fn calling(error: RedisError) -> Self {
        let first = error
            .clone()
            .into_server_errors()
            .and_then(|errors| errors.first().cloned());
        let (code, detail) = match (&first, error.code()) {
            (Some((_, server)), _) => (
                server.code().to_owned(),
                server.details().unwrap_or_default().to_owned(),
            ),
            (None, Some(code)) => (code.to_owned(), error.detail().unwrap_or_default().to_owned()),
            (None, None) => return Self::Lost("the connection broke".to_owned(), Some(error.into())),
        };
        match code.as_str() {
            code if REFUSALS.contains(&code) => Self::Refused {
                code: code.to_owned(),
                detail,
            },
            "NOPERM" | "NOAUTH" => Self::login(format!(
                "this Redis user needs the permissions that docs/guides/redis.md lists ({code} {detail})"
            )),
            "WRONGTYPE" | "CORRUPT" => Self::Corrupt {
                key: key_in(&detail),
                detail,
            },
            _ if detail.starts_with("unknown command") => {
                let command = detail.split(',').next().unwrap_or_default();
                Self::wrong_server(format!("the server answers: {command}"))
            }
            _ => Self::Server(format!("{code} {detail}")),
        }
    }

    /// Returns whether the connection was refused, so nothing listens at the address.
    pub(crate) fn is_connection_refused(&self) -> bool {
        let Self::Unconnected(_, Some(source)) = self else {
            return false;
        };
        source
            .downcast_ref::<RedisError>()
            .is_some_and(RedisError::is_connection_refusal)
    }

    pub(crate) fn moved_to(&self) -> Option<(&str, u16)> {
        let Self::Refused { code, detail } = self else {
            return None;
        };
        let (_, address) = detail.split_once(' ').filter(|_| code == "MOVED")?;
        let (host, port) = address.rsplit_once(':')?;
        Some((host, port.parse().ok()?))
    }

    pub(crate) fn breaks_connection(&self) -> bool {
        match self {
            Self::Lost(..) | Self::Unconnected(..) | Self::Unusable { .. } => true,
            // The primary is elsewhere, or is not ready yet. A new connection looks for it.
            Self::Refused { code, .. } => matches!(code.as_str(), "READONLY" | "MASTERDOWN" | "LOADING" | "MOVED"),
            Self::Fenced(_) | Self::Corrupt { .. } | Self::Server(_) => false,
        }
    }

    /// Converts the fault of a read into a public error.
    pub(crate) fn of_read(self, epoch: Epoch) -> Error {
        match self {
            Self::Lost(reason, source) => Error::Unavailable {
                reason: format!("Redis did not answer: {reason}"),
                source,
            },
            other => other.known(epoch),
        }
    }

    /// Converts the fault of an exchange that belongs to no epoch into a public error.
    pub(crate) fn without_epoch(self) -> Error {
        self.of_read(Epoch(0))
    }

    /// Converts the fault of a mutation into a public error.
    pub(crate) fn of_step(self, epoch: Epoch, request: RequestNo) -> Error {
        match self {
            Self::Lost(reason, source) => Error::OutcomeUnknown {
                request,
                source: Some(source.unwrap_or_else(|| reason.into())),
            },
            other => other.known(epoch),
        }
    }

    fn known(self, epoch: Epoch) -> Error {
        match self {
            Self::Unconnected(reason, source) | Self::Lost(reason, source) => Error::Unavailable { reason, source },
            Self::Refused { code, detail } => {
                Error::unavailable(format!("Redis refused ({code} {detail}): {}", advice(&code)))
            }
            Self::Unusable { policy, reason } => Error::Refused { policy, reason },
            Self::Fenced(reason) => Error::Fenced { epoch, reason },
            Self::Corrupt { key, detail } => Error::corrupt(key, detail),
            Self::Server(reason) => Error::backend("Redis failed in a script or command", reason),
        }
    }
}

/// Returns the cause of a connection that broke because both sides do not agree on TLS.
fn tls_error(error: &RedisError) -> Option<&TlsError> {
    // The crate `redis` shares the ownership of its sources.
    let source: &Arc<dyn StdError + Send + Sync> = error.source()?.downcast_ref()?;
    source.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref()
}

/// Returns what is wrong with a server, or with the certificates for it.
fn disagreement(error: &TlsError) -> String {
    match error {
        TlsError::InvalidCertificate(fault) => certificate::refusal(fault),
        TlsError::AlertReceived(alert) => {
            format!("refuses TLS ({alert:?}): name a client certificate with `?cert=/path&key=/path`")
        }
        other => format!("does not agree on TLS: {other}"),
    }
}

/// Returns the key that a script has put into its message, in brackets.
fn key_in(detail: &str) -> String {
    let inside = detail.split_once('[').and_then(|(_, rest)| rest.split_once(']'));
    inside.map_or("unknown key", |(key, _)| key).to_owned()
}

fn advice(code: &str) -> &'static str {
    match code {
        "OOM" => "raise maxmemory or delete other data",
        "READONLY" => "this server is a replica: use the address of the primary",
        "MISCONF" => "it cannot save to disk: free disk space there",
        "NOREPLICAS" => "too few replicas are connected",
        "LOADING" => "it is still loading its data: wait a moment",
        "BUSY" => "a slow script or function blocks it: wait, or end it with the KILL command that it names",
        "MOVED" | "ASK" | "TRYAGAIN" => "the cluster moves this namespace to another node: wait a moment",
        _ => "try again later",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_has_too_many_clients_may_have_fewer_soon() {
        let refused = |answer: &[u8]| {
            let value = redis::parse_redis_value(answer).expect("an answer");
            let error = value.extract_error().expect_err("a refusal");
            Fault::connecting(&"redis://localhost", error)
        };
        assert!(matches!(
            refused(b"-ERR max number of clients reached\r\n"),
            Fault::Unconnected(..)
        ));
        assert!(matches!(refused(b"-ERR unknown command\r\n"), Fault::Unusable { .. }));
    }
}
