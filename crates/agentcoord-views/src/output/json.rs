//! JSON output: the envelope on stdout and the error line on stderr. Fields may be added, but never changed or removed.

use agentcoord::core::invisible::is_invisible;
use serde::Serialize;
use serde_json::{Value, json};

use crate::clock::Stamp;
use crate::error::CliError;

const VERSION: u8 = 1;

/// The envelope's metadata about the backend and the time.
#[derive(Clone, Debug, Serialize)]
pub struct Meta {
    /// The backend that handled the command, or `None` if it didn't need one.
    pub backend: Option<&'static str>,
    /// Whether SQLite is standing in for Redis.
    pub degraded: Option<bool>,
    pub namespace: Option<String>,
    pub now: Stamp,
    /// Problems in the settings that a person should fix.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
}

#[derive(Serialize)]
struct Envelope<'a, T> {
    v: u8,
    ok: bool,
    data: &'a T,
    meta: &'a Meta,
}

/// # Errors
/// If the result can't be serialized.
pub fn envelope<T: Serialize>(data: &T, meta: &Meta) -> serde_json::Result<String> {
    serde_json::to_string(&Envelope {
        v: VERSION,
        ok: true,
        data,
        meta,
    })
}

/// Escapes invisible characters in JSON, so that it can't control a terminal. The values don't change.
///
/// JSON contains such characters only inside strings.
pub fn escape_invisible(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_invisible(c) {
            for unit in c.encode_utf16(&mut [0; 2]) {
                out.push_str(&format!("\\u{unit:04x}"));
            }
        } else {
            out.push(c);
        }
    }
    out
}

/// Lines of JSON, or an error if an item can't be serialized.
pub type Lines = serde_json::Result<Vec<String>>;

/// Serializes each item in a list as one line.
pub fn lines<T: Serialize>(items: &[T]) -> Option<Lines> {
    Some(items.iter().map(serde_json::to_string).collect())
}

#[derive(Serialize)]
struct ErrorLine<'a> {
    v: u8,
    ok: bool,
    error: ErrorBody<'a>,
}

#[derive(Serialize)]
struct ErrorBody<'a> {
    code: &'a str,
    message: &'a str,
    retryable: bool,
    details: &'a Value,
    next: Vec<&'a str>,
}

pub fn error(error: &CliError) -> String {
    let next = error.next.iter().map(|n| n.command.as_str()).collect();
    let CliError {
        code,
        message,
        retryable,
        details,
        ..
    } = error;
    let body = ErrorBody {
        code,
        message,
        retryable: *retryable,
        details,
        next,
    };

    let line = serde_json::to_string(&ErrorLine {
        v: VERSION,
        ok: false,
        error: body,
    });
    escape_invisible(&line.unwrap_or_else(|_| json!({"v": VERSION, "ok": false}).to_string())) + "\n"
}
