//! Converts errors to exceptions. The exception classes are in `python/agentcoord/errors.py`.

use std::error::Error as _;

use agentcoord::core::lock::Lock;
use agentcoord::internal::lock_path;
use agentcoord::workflow::WorkflowError;
use agentcoord::{CoordinationClient, Error, Noun};
use pyo3::prelude::*;
use pyo3::types::IntoPyDict;

use crate::convert::moment;
use crate::interpreter::{instantiate, read_context_variable, without_collector};

/// An error, along with the conflicting lock if there is one.
#[derive(Debug)]
pub(crate) struct CallError {
    /// Any error of the library. Most are wrapped in [`WorkflowError::Backend`].
    error: Box<WorkflowError>,
    holder: Option<Box<Lock>>,
    /// Whether the caller's own session holds that lock.
    is_own: bool,
    /// The lost lock or claim that kept a write from being sent.
    lost_hold: Option<String>,
}

impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        WorkflowError::Backend(error).into()
    }
}

impl From<WorkflowError> for CallError {
    fn from(error: WorkflowError) -> Self {
        Self {
            error: Box::new(error),
            holder: None,
            is_own: false,
            lost_hold: None,
        }
    }
}

impl CallError {
    /// Looks up who holds a lock that was refused, to fill in the exception's fields.
    pub(crate) async fn of_lock(error: Error, client: &CoordinationClient) -> Self {
        // The refusal is what matters. If the lookup fails, the exception just doesn't name the holder.
        let holder = match &error {
            Error::Held {
                noun: Noun::Lock,
                id,
                holder: name,
            } => holder(client, id, name.as_deref()).await.ok().flatten(),
            _ => None,
        };
        let is_own = holder.as_ref().is_some_and(|lock| lock.session == *client.session_id());
        Self {
            holder: holder.map(Box::new),
            is_own,
            ..error.into()
        }
    }

    /// Creates the error for a write from inside a lock or claim that an earlier session had.
    pub(crate) fn fenced(client: &CoordinationClient, lost_hold: String) -> Self {
        Self {
            lost_hold: Some(lost_hold),
            ..client.stale_session_error().into()
        }
    }

    /// Returns whether this error means that `client`'s session has ended. If so, the client takes note of that.
    pub(crate) fn is_end_of(&self, client: &CoordinationClient) -> bool {
        self.lost_hold.is_none() && matches!(&*self.error, WorkflowError::Backend(error) if client.notice_end(error))
    }

    pub(crate) fn raise(self, py: Python<'_>) -> PyErr {
        let Self {
            error,
            holder,
            is_own,
            lost_hold,
        } = self;
        if let Some(hold) = lost_hold {
            let text = format!(
                "{hold} was lost when its session expired; this client can write again once you leave that block or \
                 handler, or call release() on it"
            );
            return exception(py, "SessionEnded", &text, &[]);
        }

        let error = match *error {
            WorkflowError::Backend(error) => error,
            WorkflowError::RunEnded => return exception(py, "Suspended", &error.to_string(), &[]),
            // Python runs a step's function and raises a denial itself, so this is a misuse.
            _ => return exception(py, "Fatal", &error.to_string(), &[]),
        };

        let text = sentence(&error);
        match &error {
            Error::Held {
                noun: Noun::Lock, id, ..
            } => held(py, id, holder.as_deref(), is_own),
            Error::Deadlock { .. } => exception(py, "Deadlock", &text, &[]),
            Error::Stale {
                noun: Noun::Session,
                id,
                ..
            } => exception(
                py,
                if stops_handler(py, id) {
                    "SessionLost"
                } else {
                    "SessionEnded"
                },
                "the session has ended, along with its locks and claims",
                &[],
            ),
            Error::Stale {
                noun: of, id, owner, ..
            } => {
                let noun = of.to_string();
                let fields = [
                    ("noun", Some(noun.as_str())),
                    ("id", Some(id)),
                    ("owner", owner.as_deref()),
                ];
                let class = if stops_handler(py, id) { "TaskLost" } else { "LeaseLost" };
                exception(py, class, &text, &fields)
            }
            Error::Invalid { field, given, allowed } => {
                // The backticks are only there for the message.
                let given = given.trim_matches('`');
                let fields = [
                    ("field", Some(*field)),
                    ("given", Some(given)),
                    ("allowed", Some(allowed)),
                ];
                exception(py, "InvalidInput", &text, &fields)
            }
            Error::NotFound { noun: of, id } => exception(
                py,
                "NotFound",
                &text,
                &[("noun", Some(&of.to_string())), ("id", Some(id))],
            ),
            Error::RateLimited { name, retry_after } => {
                let error = exception(py, "RateLimited", &text, &[("name", Some(name))]);
                match error.value(py).setattr("retry_after", retry_after.as_secs_f64()) {
                    Ok(()) => error,
                    Err(failure) => failure,
                }
            }
            Error::Refused { policy, .. } => exception(py, "Refused", &text, &[("rule", Some(policy))]),
            Error::Ambiguous { .. } => exception(py, "Refused", &text, &[("rule", Some("ambiguous"))]),
            Error::WrongState { .. } => exception(py, "Refused", &text, &[("rule", Some("wrong_state"))]),
            Error::Held { .. } => exception(py, "Refused", &text, &[("rule", Some("held"))]),
            Error::OutcomeUnknown { .. } => exception(py, "OutcomeUnknown", &text, &[]),
            _ => exception(py, "Unavailable", &text, &[]),
        }
    }
}

/// Returns the exception for an error that doesn't come from a [`Call`](crate::call::Call).
pub(crate) fn raise(py: Python<'_>, error: Error) -> PyErr {
    CallError::from(error).raise(py)
}

/// Returns the exception for using a session that has ended.
pub(crate) fn ended(py: Python<'_>, why: &str) -> PyErr {
    let text = format!("{why}; open a new one with CoordinationClient.session(...)");
    let class = if stops_handler(py, "") {
        "SessionLost"
    } else {
        "SessionEnded"
    };
    exception(py, class, &text, &[])
}

/// Returns whether the caller is a worker's handler that has lost its task, given that it has lost whatever has this ID.
fn stops_handler(py: Python<'_>, id: &str) -> bool {
    let ask = || {
        let task = read_context_variable(py, "handled_task")?;
        Ok(!task.is_none() && task.call_method1("is_lost_with", (id,))?.is_truthy()?)
    };
    // This fails in a forked child, which isn't the handler.
    without_collector(py, ask).unwrap_or(false)
}

/// Returns the exception for using a session, or anything that came from it, in a forked process.
pub(crate) fn forked(py: Python<'_>, parent: u32) -> PyErr {
    let text = format!(
        "this process was forked from process {parent}, and can't use that process's sessions, locks or tasks; open a \
         new session after the fork"
    );
    exception(py, "Unavailable", &text, &[])
}

/// Returns the exception for a forked process that has closed the descriptors it inherited.
pub(crate) fn daemonized(py: Python<'_>) -> PyErr {
    let text = "this process has closed file descriptors that agentcoord opened before the fork; daemonize before you \
                open the first session";
    exception(py, "Unavailable", text, &[])
}

/// Returns the exception for a lock that is already held.
fn held(py: Python<'_>, path: &str, holder: Option<&Lock>, is_own: bool) -> PyErr {
    let name = holder.map(|lock| lock.name.as_str());
    let intent = holder.and_then(|lock| lock.intent.as_deref());
    let why = intent.map(|why| format!(" (\"{why}\")")).unwrap_or_default();
    let advice = if is_own {
        ", which is your own session; release that lock first, or call `lock_file` on it to nest the two"
    } else {
        "; work on something else and try again later, or pass wait=SECONDS to wait for it"
    };
    let text = format!("{path} is locked by {}{why}{advice}", name.unwrap_or("another agent"));
    let error = exception(
        py,
        "LockHeld",
        &text,
        &[("path", Some(path)), ("holder", name), ("intent", intent)],
    );

    let until = holder.and_then(|lock| lock.deadline_at).map(moment);
    if let Err(failure) = error.value(py).setattr("until", until) {
        return failure;
    }
    error
}

/// Creates an exception from one of the classes in `agentcoord.errors`.
fn exception(py: Python<'_>, class: &str, text: &str, fields: &[(&str, Option<&str>)]) -> PyErr {
    let build = || {
        let exception = instantiate(class, &fields.into_py_dict(py)?)?;
        exception.setattr("args", (text,))?;
        Ok(PyErr::from_value(exception))
    };
    without_collector(py, build).unwrap_or_else(|error| error)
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
async fn holder(client: &CoordinationClient, path: &str, name: Option<&str>) -> agentcoord::Result<Option<Lock>> {
    let root = &client.connection().config().root;
    let path = lock_path(root, root, path)?;
    let around = client.store().await?.locks().around(&path).await?;
    // The error adds a remark to the name if the caller is waiting for itself.
    let name = name.map(|name| name.trim_end_matches(" (your own session)"));

    // If the request was refused because of a waiter, whoever holds a part of the path isn't to blame.
    let mut holders = around.into_iter().flat_map(|(_, state)| state.holders);
    Ok(holders.find(|lock| name.is_none_or(|name| name == lock.name)))
}
