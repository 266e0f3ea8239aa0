//! The panes of `top` and `serve`. Each shows the answer of a command, and each action on a row is a command.

use std::collections::VecDeque;

use agentcoord::core::ids::Csn;
use agentcoord::core::store::Backend;
use agentcoord::{Disposition, EventStream};
use agentcoord_system::quote::shell_quote;
use clap::{FromArgMatches, Subcommand};
use tokio::sync::watch::Sender;

use super::Command;
use super::watch::Teller;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::flags::Options;
use crate::output::{Answer, Format};

/// The shortest time between two updates, so that many events cost no more than a few.
pub(crate) const PAUSE: std::time::Duration = std::time::Duration::from_millis(250);
/// Digits of a digest that no other action has.
const DIGITS: usize = 24;
/// Events that the log shows.
const LOGGED: u64 = 200;

/// A pane that shows the answer of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pane {
    pub(crate) title: &'static str,
    /// The command, without the program.
    pub(crate) command: &'static str,
}

/// All panes. The log of events is beside them, see [`Feed::log`].
pub(crate) const PANES: [Pane; 5] = [
    Pane {
        title: "Inbox",
        command: "inbox",
    },
    Pane {
        title: "Agents",
        command: "agents",
    },
    Pane {
        title: "Locks",
        command: "locks --limit 500",
    },
    Pane {
        title: "Tasks",
        command: "tasks --limit 200",
    },
    Pane {
        title: "Board",
        command: "board",
    },
];

/// A command that acts on a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Action {
    /// Its name, which begins with its key. A key means the same for all kinds of rows.
    pub(crate) name: &'static str,
    /// The command, without the program. The id of the row follows.
    pub(crate) command: &'static str,
    pub(crate) text: Text,
    /// The states in which it is possible.
    states: &'static [&'static str],
}

/// The text that an action takes from a person.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Text {
    None,
    /// The reason, after `-m`.
    Reason,
    /// A message, as the last argument.
    Message,
    /// The name of an agent, as the last argument.
    Agent,
}

impl Text {
    /// Returns what a person is asked for.
    pub(crate) fn label(self) -> Option<&'static str> {
        match self {
            Self::None => None,
            Self::Reason => Some("reason"),
            Self::Message => Some("message"),
            Self::Agent => Some("agent"),
        }
    }
}

/// What a row can stand for.
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    /// The command that shows it, without the program. Rows name it, see [`Subject`](crate::output::Subject).
    pub(crate) opens: &'static str,
    /// What a person can do with it, the best one first.
    pub(crate) actions: &'static [Action],
}

const fn action(name: &'static str, command: &'static str, text: Text, states: &'static [&'static str]) -> Action {
    Action {
        name,
        command,
        text,
        states,
    }
}

/// The states of an agent with a live session.
const LIVE: &[&str] = &["active", "busy", "idle", "waiting", "stuck", "silent"];
/// The states of a task that an agent has claimed.
const CLAIMED: &[&str] = &["claimed", "in_progress"];

/// All that rows can stand for.
pub(crate) const KINDS: [Kind; 5] = [
    Kind {
        name: "approval",
        opens: "approvals show",
        actions: &[
            action("approve", "approve", Text::None, &["pending"]),
            action("reject", "reject", Text::Reason, &["pending"]),
        ],
    },
    Kind {
        name: "agent",
        opens: "agents show",
        actions: &[
            action("write", "agents tell", Text::Message, LIVE),
            action("leave alone", "agents leave", Text::None, &["stuck"]),
            action("end", "agents evict --kill", Text::Reason, LIVE),
        ],
    },
    Kind {
        name: "lock",
        opens: "locks show",
        actions: &[action("free", "locks revoke", Text::Reason, &["held"])],
    },
    Kind {
        name: "task",
        opens: "tasks show",
        actions: &[
            action("try again", "tasks retry", Text::None, &["failed", "dead", "cancelled"]),
            action("back to the queue", "tasks release", Text::None, CLAIMED),
            action(
                "hand over",
                "tasks assign",
                Text::Agent,
                &["pending", "claimed", "in_progress"],
            ),
            action(
                "cancel",
                "tasks cancel",
                Text::Reason,
                &[
                    "blocked",
                    "scheduled",
                    "pending",
                    "claimed",
                    "in_progress",
                    "failed",
                    "dead",
                ],
            ),
        ],
    },
    Kind {
        name: "thread",
        opens: "board show",
        actions: &[action(
            "write",
            "board reply",
            Text::Message,
            &["active", "waiting", "resolved"],
        )],
    },
];

/// Returns the actions on what a command shows: those that are possible in a state, or else all.
pub(crate) fn actions(opens: &str, state: Option<&str>) -> Vec<Action> {
    let all = KINDS
        .iter()
        .filter(|kind| kind.opens == opens)
        .flat_map(|kind| kind.actions);
    all.filter(|action| state.is_none_or(|state| action.states.contains(&state)))
        .copied()
        .collect()
}

impl Action {
    /// Returns the command line for a row, without the program. With the digest of the approval that the person has
    /// seen, the command refuses any other action.
    pub(crate) fn words(&self, row: &str, digest: Option<&str>, text: &str) -> Vec<String> {
        let mut values = vec![row];
        let mut flags: Vec<String> = digest.into_iter().map(|digest| format!("--digest={digest}")).collect();
        match self.text {
            Text::None => {}
            // As one word, the text may begin with a dash.
            Text::Reason if text.starts_with('-') => flags.push(format!("-m={text}")),
            Text::Reason => flags.extend(["-m".to_owned(), text.to_owned()]),
            // A single dash would read stdin.
            Text::Message | Text::Agent => values.push(if text == "-" { "- " } else { text }),
        }
        line(self.command, &values, flags)
    }
}

/// Returns the command line that shows more about a row, without the program.
pub(crate) fn showing(opens: &str, row: &str) -> Vec<String> {
    line(opens, &[row], Vec::new())
}

/// Builds a command line.
fn line(command: &str, values: &[&str], flags: Vec<String>) -> Vec<String> {
    let values = values.iter().map(|value| (*value).to_owned());
    let command = command.split(' ').map(str::to_owned);
    // Such a value would be read as a flag, unless it follows `--`.
    if values.clone().any(|value| value.starts_with('-')) {
        return command.chain(flags).chain(["--".to_owned()]).chain(values).collect();
    }
    command.chain(values).chain(flags).collect()
}

/// Returns a command line as a person types it in a shell.
pub(crate) fn typed(words: &[String]) -> String {
    let words: Vec<String> = words.iter().map(|word| shell_quote(word)).collect();
    format!("agentcoord {}", words.join(" "))
}

/// Returns the first digits of the digest of an approval, as `--digest` takes them; none for other answers.
pub(crate) fn digest(answer: &dyn Answer) -> Option<String> {
    let json: serde_json::Value = serde_json::from_str(&answer.json().ok()?).ok()?;
    json.pointer("/approval/digest")?
        .as_str()?
        .get(..DIGITS)
        .map(str::to_owned)
}

/// Returns the context of the commands of all panes: they print nothing, answer for people, and take paths as rows show
/// them, which is from the root of the worktree.
pub(crate) fn context(outer: &Context) -> Context {
    let mut settings = outer.settings().clone();
    settings.cwd = settings.root.clone();

    Context::collecting(
        settings,
        Options {
            format: Format::Table,
            ..outer.options().clone()
        },
    )
}

/// Runs a command line over the connection of another command, such as `top`.
///
/// # Errors
/// Those of the command; `USAGE` for words that are no command.
pub(crate) async fn run(context: &Context, words: &[String]) -> Result<Box<dyn Answer>, CliError> {
    let line = clap::Command::new("agentcoord")
        .no_binary_name(true)
        .disable_help_subcommand(true);
    let line = Command::augment_subcommands(line);
    let matches = line
        .try_get_matches_from(words)
        .map_err(|error| CliError::usage(&error))?;
    let command = Command::from_arg_matches(&matches).map_err(|error| CliError::usage(&error))?;
    Box::pin(command.run(context)).await
}

/// The events of the workspace, which say when to run the commands again.
pub(crate) struct Feed<'a> {
    stream: EventStream,
    teller: Teller<'a>,
    log: VecDeque<String>,
}

impl<'a> Feed<'a> {
    /// Starts with the last events.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    pub(crate) async fn open(context: &'a Context) -> Result<Self, CliError> {
        let store = context.store().await?;
        let last = store.state().await?.csn.0;
        // The stream begins in the past, so that the log has lines from the start.
        let stream = context
            .connection()
            .await?
            .events(Some(Csn(last.saturating_sub(LOGGED))));
        let mut teller = Teller::new(context, Vec::new());
        teller.remember(store.locks().list().await?);
        Ok(Self {
            stream,
            teller,
            log: VecDeque::new(),
        })
    }

    /// Waits for an event, and takes all that are ready.
    ///
    /// # Errors
    /// Those of the engine, except while it is unavailable.
    pub(crate) async fn changed(&mut self) -> Result<(), CliError> {
        let mut next = match self.stream.next().await {
            Ok(live) => Some(live),
            // The next command reports the outage.
            Err(error) if error.disposition() == Disposition::Unavailable => None,
            Err(error) => return Err(error.into()),
        };
        while let Some(live) = next {
            match self.teller.tell(live).await {
                Ok(text) => self.log.extend(text.lines().map(str::to_owned)),
                // The name of an agent could not be looked up.
                Err(error) if error.exit == Exit::Unavailable => {}
                Err(error) => return Err(error),
            }
            next = self.stream.ready();
        }
        let surplus = self
            .log
            .len()
            .saturating_sub(usize::try_from(LOGGED).unwrap_or(usize::MAX));
        self.log.drain(..surplus);
        Ok(())
    }

    /// Sends the last events as lines, newest first, after each change. Ends with an error that waiting does not mend.
    pub(crate) async fn publish(mut self, log: &Sender<Vec<String>>) -> CliError {
        loop {
            if let Err(error) = self.changed().await {
                return error;
            }
            log.send_replace(self.log.iter().rev().cloned().collect());
            tokio::time::sleep(PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use agentcoord::core::board::ThreadStatus;

    #[test]
    fn thread_can_be_answered_in_every_state() {
        for status in ThreadStatus::ALL {
            assert_eq!(super::actions("board show", Some(status.word())).len(), 1, "{status:?}");
        }
    }
}
