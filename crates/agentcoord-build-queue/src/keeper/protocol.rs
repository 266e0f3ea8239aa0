//! The messages between a keeper and its caller, who may be different versions of AgentCoord.
//!
//! 1. The caller passes a [`SlotRequest`] as command-line arguments.
//! 2. The keeper writes a [`Response`] as one line of JSON.
//! 3. If it got a slot, the caller writes a [`WatchedCommand`](super::WatchedCommand) as one line of JSON.
//! 4. It may add a [`BuildOwner`] on a second line, which older keepers never read. Then it closes the pipe.

use std::io::{self, BufRead, Write};
use std::time::Duration;

use agentcoord::core::ids::{Id, Token};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::usage::BusySlot;

/// Which slot a keeper should wait for.
#[derive(Clone, Copy, Debug)]
pub struct SlotRequest<'a> {
    /// The name of the slots, without the `@machine/` prefix.
    pub name: &'a str,
    /// The agent, and what it's going to run.
    pub intent: &'a str,
    /// How long to wait before giving up.
    pub max_wait: Duration,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Response {
    #[serde(rename = "slot")]
    Granted(Grant),
    #[serde(rename = "busy")]
    Busy(Busy),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Grant {
    pub(super) slot: usize,
    pub(super) token: Token,
    pub(super) waited_ms: u64,
    /// The intent of a command that was running before, if the wait was noticeable.
    pub(super) behind: Option<String>,
}

/// The state of the queue when a keeper gave up waiting.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Busy {
    /// The slots that are in use.
    pub running: Vec<BusySlot>,
    /// How many other commands are waiting.
    pub waiting: usize,
}

/// Whose build a keeper holds a slot for, if the caller won't be around to record the end of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildOwner {
    /// The agent's name.
    pub agent: String,
    /// Its session in the repository's workspace.
    pub session: Id,
    /// The command, with its secrets removed.
    pub command: String,
}

pub(super) fn write_message(mut writer: impl Write, message: &impl Serialize) -> io::Result<()> {
    let line = serde_json::to_string(message)? + "\n";
    writer.write_all(line.as_bytes())?;
    writer.flush()
}

pub(super) fn read_message<T: DeserializeOwned>(mut reader: impl BufRead) -> io::Result<T> {
    let mut line = String::new();
    reader.read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_keep_their_released_form() {
        let granted = Response::Granted(Grant {
            slot: 2,
            token: Token(7),
            waited_ms: 40,
            behind: None,
        });
        let busy = Response::Busy(Busy {
            running: vec![BusySlot {
                slot: "1".to_owned(),
                intent: "ann runs make".to_owned(),
                since_ms: 5,
            }],
            waiting: 3,
        });
        let cases = [
            (granted, r#"{"slot":{"slot":2,"token":7,"waited_ms":40,"behind":null}}"#),
            (
                busy,
                r#"{"busy":{"running":[{"slot":"1","intent":"ann runs make","since_ms":5}],"waiting":3}}"#,
            ),
        ];

        for (response, json) in cases {
            let mut written = Vec::new();
            write_message(&mut written, &response).expect("a vector accepts writes");

            assert_eq!(String::from_utf8_lossy(&written), format!("{json}\n"));
            assert_eq!(read_message(written.as_slice()).ok(), Some(response));
        }
    }
}
