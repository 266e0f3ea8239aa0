//! `top`: the workspace, live in the terminal.
//!
//! It shows the answers of commands and runs commands. It has no other access to the store.

#[path = "draw.rs"]
mod draw;
#[path = "help.rs"]
mod help;
#[path = "keyboard.rs"]
mod keyboard;
#[path = "list.rs"]
mod list;
#[path = "screen.rs"]
mod screen;
#[path = "details.rs"]
mod sheet;
#[path = "state.rs"]
mod state;
#[path = "wrap.rs"]
mod wrap;

use std::time::Duration;

use tokio::sync::watch::{Receiver, channel};

use self::keyboard::Keyboard;
use self::screen::Screen;
use self::state::{Found, LOG, State, Step, Wanted};
use super::panes::{self, Feed};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Fact, IntoAnswer, is_screen, is_watched};
use crate::process::Ending;

/// The longest time between two readings: ages grow and agents hang without events.
const AGES: Duration = Duration::from_secs(10);

/// What to show.
#[derive(Debug, clap::Args)]
#[command(after_help = "Press ? for the keys. Each action shows the command that does the same, before it runs.")]
pub(crate) struct Args {
    /// Show only: no key changes anything
    #[arg(long)]
    read_only: bool,
}

/// Shows the workspace until you press `q`.
///
/// # Errors
/// When stdout is no terminal, and when the engine cannot be reached at the start.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    if !is_screen() {
        return Err(CliError::invalid("`top` needs a terminal").next("without one", "agentcoord status"));
    }
    if context.options().verbose > 0 && is_watched() {
        let command = "agentcoord -v top 2> top.log";
        return Err(CliError::invalid("the log would be written over the screen").next("to a file", command));
    }
    let context = panes::context(context);
    let feed = Feed::open(&context).await?;
    let (sender, log) = channel(Vec::new());
    let mut top = Top {
        context: &context,
        log,
        screen: Screen::open()?,
        keyboard: Keyboard::open()?,
    };
    let state = State {
        read_only: args.read_only,
        ..State::default()
    };
    tokio::select! {
        error = feed.publish(&sender) => Err(error),
        exit = top.show(state) => exit,
        never = context.run_housekeeping() => match never {},
    }
}

struct Top<'a> {
    context: &'a Context,
    log: Receiver<Vec<String>>,
    screen: Screen,
    keyboard: Keyboard,
}

impl Top<'_> {
    /// Draws the screen after each key, and after each change of the workspace.
    async fn show(&mut self, mut state: State) -> Result<Exit, CliError> {
        let mut ending = Ending::of_output()?;
        let mut wanted = state.wanted();
        // A reading goes on while keys are pressed, so that a slow store holds up no key.
        let (mut reading, mut is_stale) = (None, true);
        loop {
            self.screen.draw(|frame| draw::picture(frame, &mut state))?;
            if state.wanted() != wanted {
                // The reading that is under way is for another pane or row. Dropping it lets the new one begin at once.
                (wanted, reading, is_stale) = (state.wanted(), None, true);
            }
            if reading.is_none() && std::mem::take(&mut is_stale) {
                reading = Some(Box::pin(read(self.context, self.log.clone(), wanted.clone())));
            }
            let found = async {
                match &mut reading {
                    Some(reading) => reading.await,
                    None => std::future::pending().await,
                }
            };
            let step = tokio::select! {
                found = found => {
                    reading = None;
                    state.take(found);
                    Step::Stay
                }
                // The sender lives as long as this.
                changed = self.log.changed() => {
                    changed.unwrap_or_default();
                    is_stale = true;
                    Step::Stay
                }
                () = tokio::time::sleep(AGES) => {
                    is_stale = true;
                    Step::Stay
                }
                event = self.keyboard.next() => state.react(&event?),
                exit = ending.next() => return Ok(exit),
            };
            match step {
                Step::Stay => {}
                Step::Quit => return Ok(Exit::Done),
                Step::Suspend => self.screen.suspend().await?,
                Step::Run(commands) => {
                    let outcomes = self.act(commands).await?;
                    state.report(outcomes);
                    // The reading may have begun before the action.
                    (reading, is_stale) = (None, true);
                }
            }
        }
    }

    /// Runs commands, and returns each as a person types it, with its outcome.
    async fn act(&mut self, commands: Vec<Vec<String>>) -> Result<Vec<(String, Result<(), CliError>)>, CliError> {
        let is_signed = self.context.connection().await?.config().approvers.is_some();
        let is_vote = commands
            .iter()
            .any(|words| matches!(words[0].as_str(), "approve" | "reject"));
        let run = async {
            let mut outcomes = Vec::new();
            for words in commands {
                let outcome = panes::run(self.context, &words).await;
                outcomes.push((panes::typed(&words), outcome.map(drop)));
            }
            outcomes
        };
        // `ssh-keygen` may ask for a passphrase, or for a touch of a security key.
        if is_vote && is_signed {
            self.screen.aside(run).await
        } else {
            Ok(run.await)
        }
    }
}

async fn read(context: &Context, log: Receiver<Vec<String>>, wanted: Wanted) -> Found {
    let run = async |words: Vec<String>| panes::run(context, &words).await;
    let words = |command: &str| command.split(' ').map(str::to_owned).collect();
    let answer = match wanted.pane {
        LOG => Ok(Fact::of_lines(log.borrow().clone(), []).into_answer()),
        pane => run(words(pane.command)).await,
    };
    let mut details = Vec::new();
    for subject in &wanted.subjects {
        details.push(run(panes::showing(subject.opens, &subject.id)).await);
    }
    let needs = run(words("inbox")).await.map(|inbox| inbox.ids().len()).ok();
    Found {
        answer,
        details,
        needs,
        fallback: context.fallback_warning().await,
        wanted,
    }
}
