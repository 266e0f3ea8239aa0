//! Converts errors to exceptions. The exception classes are in `python/agentcoord/errors.py`.

use std::error::Error as _;

use agentcoord::core::lock::Lock;
use agentcoord::core::store::Backend;
use agentcoord::{CoordinationClient, Error, Noun, lock_path};
use pyo3::prelude::*;
use pyo3::types::{IntoPyDict, PyDict};

use crate::convert::moment;

/// An error, along with the conflicting lock if there is one.
#[derive(Debug)]
pub(crate) struct Failure {
    error: Error,
    holder: Option<Lock>,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, holder: None }
    }
}

impl Failure {
    /// Looks up who holds a lock that was refused, to fill in the exception's fields.
    pub(crate) async fn of_lock(error: Error, client: &CoordinationClient) -> Self {
        let holder = match &error {
            Error::Held {
                noun: Noun::Lock, id, ..
            } => holder(client, id).await.ok().flatten(),
            _ => None,
        };
        Self { error, holder }
    }

    pub(crate) fn raise(self, py: Python<'_>) -> PyErr {
        let Self { error, holder } = self;
        let text = sentence(&error);
        let fields = |fields: &[(&str, Option<&str>)]| fields.into_py_dict(py);
        let noun = |noun: &Noun| noun.to_string();
        match &error {
            Error::Held {
                noun: Noun::Lock, id, ..
            } => held(py, id, holder.as_ref()),
            Error::Deadlock { .. } => exception(py, "Deadlock", &text, fields(&[])),
            Error::Stale {
                noun: Noun::Session, ..
            } => ended(py, "the session has ended"),
            Error::Stale {
                noun: of, id, owner, ..
            } => {
                let fields = fields(&[("noun", Some(&noun(of))), ("id", Some(id)), ("owner", owner.as_deref())]);
                exception(py, "LeaseLost", &text, fields)
            }
            Error::Invalid { field, given, allowed } => {
                // The backticks are only there for the message.
                let given = given.trim_matches('`');
                let fields = fields(&[
                    ("field", Some(field)),
                    ("given", Some(given)),
                    ("allowed", Some(allowed)),
                ]);
                exception(py, "InvalidInput", &text, fields)
            }
            Error::NotFound { noun: of, id } => exception(
                py,
                "NotFound",
                &text,
                fields(&[("noun", Some(&noun(of))), ("id", Some(id))]),
            ),
            Error::Refused { policy, .. } => exception(py, "Refused", &text, fields(&[("rule", Some(policy))])),
            Error::Ambiguous { .. } => exception(py, "Refused", &text, fields(&[("rule", Some("ambiguous"))])),
            Error::WrongState { .. } => exception(py, "Refused", &text, fields(&[("rule", Some("wrong_state"))])),
            Error::Held { .. } => exception(py, "Refused", &text, fields(&[("rule", Some("held"))])),
            _ => exception(py, "Unavailable", &text, fields(&[])),
        }
    }
}

/// Returns the exception for an error that doesn't come from a [`Call`](crate::call::Call).
pub(crate) fn raise(py: Python<'_>, error: Error) -> PyErr {
    Failure::from(error).raise(py)
}

/// Returns the exception for using a session that has ended.
pub(crate) fn ended(py: Python<'_>, why: &str) -> PyErr {
    let text = format!("{why}; open a new one with CoordinationClient.session(...)");
    exception(py, "SessionEnded", &text, Ok(PyDict::new(py)))
}

/// Returns the exception for using AgentCoord in a fork of a process that was already using it.
pub(crate) fn forked(py: Python<'_>, parent: u32) -> PyErr {
    let text = format!(
        "this process was forked from process {parent}, which uses agentcoord; use multiprocessing's \"spawn\" or \
         \"forkserver\" start method, or don't open a session until after the fork"
    );
    exception(py, "Unavailable", &text, Ok(PyDict::new(py)))
}

/// Returns the exception for a lock that someone else holds.
fn held(py: Python<'_>, path: &str, holder: Option<&Lock>) -> PyErr {
    let (name, intent) = (
        holder.map(|lock| lock.name.as_str()),
        holder.and_then(|lock| lock.intent.as_deref()),
    );
    let why = intent.map(|why| format!(" (\"{why}\")")).unwrap_or_default();
    let text = format!(
        "{path} is locked by {}{why}; work on something else and try again later, or pass wait=SECONDS to wait for it",
        name.unwrap_or("another agent")
    );
    let fields = || {
        let fields = [("path", Some(path)), ("holder", name), ("intent", intent)].into_py_dict(py)?;
        fields.set_item("until", holder.and_then(|lock| lock.deadline_at).map(moment))?;
        Ok(fields)
    };
    exception(py, "LockHeld", &text, fields())
}

/// Creates an exception from one of the classes in `agentcoord.errors`.
fn exception(py: Python<'_>, class: &str, text: &str, fields: PyResult<Bound<'_, PyDict>>) -> PyErr {
    let build = || {
        let class = py.import("agentcoord.errors")?.getattr(class)?;
        Ok(PyErr::from_value(class.call((text,), Some(&fields?))?))
    };
    build().unwrap_or_else(|error| error)
}

/// Formats an error with its causes, leaving out any that add nothing.
fn sentence(error: &Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        source = cause.source();
    }
    text
}

/// Returns the lock that currently covers a path.
async fn holder(client: &CoordinationClient, path: &str) -> agentcoord::Result<Option<Lock>> {
    let root = &client.connection().config().root;
    let path = lock_path(root, root, path)?;
    let around = client.store().await?.locks().around(&path).await?;
    Ok(around.into_iter().flat_map(|(_, state)| state.holders).next())
}
