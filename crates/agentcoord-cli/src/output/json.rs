//! The JSON forms: the envelope on stdout and the error line on stderr. Fields are only ever added.

use agentcoord::core::invisible::is_invisible;
use serde::Serialize;
use serde_json::{Value, json};

use crate::clock::Stamp;
use crate::error::CliError;

const VERSION: u8 = 1;

/// What the envelope says about the engine and the time.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Meta {
    /// The engine that answered; none when the command needed none.
    pub(crate) backend: Option<&'static str>,
    /// True when Redis was asked for and files serve.
    pub(crate) degraded: Option<bool>,
    pub(crate) namespace: Option<String>,
    pub(crate) now: Stamp,
    /// What a person should correct in the settings.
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
/// When the answer cannot be written as JSON.
pub(crate) fn envelope<T: Serialize>(data: &T, meta: &Meta) -> serde_json::Result<String> {
    serde_json::to_string(&Envelope {
        v: VERSION,
        ok: true,
        data,
        meta,
    })
}

/// Escapes hidden characters in JSON text. The values stay the same, and no text can control a terminal.
///
/// JSON contains such characters only inside strings.
pub(crate) fn visible(text: &str) -> String {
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

/// Lines of JSON; an error when an item cannot be written.
pub(crate) type Lines = serde_json::Result<Vec<String>>;

/// Returns one line for each item of a list.
pub(crate) fn lines<T: Serialize>(items: &[T]) -> Option<Lines> {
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

pub(crate) fn error(error: &CliError) -> String {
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
    visible(&line.unwrap_or_else(|_| json!({"v": VERSION, "ok": false}).to_string())) + "\n"
}
