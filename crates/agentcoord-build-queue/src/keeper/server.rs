//! The keeper of a slot: a process that waits for it, and holds it until the command has ended. No program tells each end of a
//! command, so the slot belongs to the command's processes and not to events.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::{Duration, Instant};

use agentcoord::core::ids::Token;
use agentcoord::settings::Settings;
use agentcoord::{Error, Permit, PermitBuilder, process};
use agentcoord_system::signals::{in_background, leave_terminal};
use agentcoord_system::terminal::reader_gone;
use serde::{Deserialize, Serialize};

use super::kept::Kept;
use super::last;
use super::machine::context as machine_of;
use super::session::open_semaphore;
use super::standing::{self, Used};
use super::watched::{self, Sight, Watch, Watched};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;
use crate::process::in_thread;

/// Which slots, and for what.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The name of the slots
    name: String,
    /// The agent, and what it runs
    #[arg(long)]
    intent: String,
    /// The longest wait, in milliseconds
    #[arg(long)]
    most: u64,
}

/// What a keeper says, in one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Answer {
    /// It has a slot. `behind` is what ran there before, if the wait was noticeable.
    Slot {
        slot: usize,
        token: Option<Token>,
        waited_ms: u64,
        behind: Option<String>,
    },
    /// No slot became free in time. These commands run.
    Busy { running: Vec<Used>, waiting: usize },
}

/// A keeper that runs, as the caller sees it.
pub(crate) struct Keeper {
    child: Child,
    stdin: ChildStdin,
}

impl Keeper {
    /// Starts a keeper, which begins to wait.
    ///
    /// # Errors
    /// When it cannot be started.
    pub(crate) fn start(settings: &Settings, name: &str, intent: &str, most: Duration) -> Result<Self, CliError> {
        let fail = |cause| CliError::internal("the turn cannot be taken", cause);
        let mut command = Command::new(std::env::current_exe().map_err(fail)?);
        command.args([
            "turn-keeper",
            name,
            "--intent",
            intent,
            "--most",
            &most.as_millis().to_string(),
        ]);
        command
            .current_dir(&settings.root)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut child = in_background(&mut command).spawn().map_err(fail)?;
        let stdin = child
            .stdin
            .take()
            .ok_or_else(|| CliError::internal("the turn cannot be taken", "no pipe"))?;
        Ok(Self { child, stdin })
    }

    /// Waits for the answer. The keeper gives up when this process ends before.
    ///
    /// # Errors
    /// When the keeper has failed.
    pub(crate) async fn answered(mut self) -> Result<(Self, Answer), CliError> {
        let (sender, answered) = tokio::sync::oneshot::channel();
        // The thread may outlast this process' other work.
        let wait = move || sender.send(self.answer().map(|answer| (self, answer))).is_ok();
        drop(in_thread("agentcoord-turn", wait)?);
        answered
            .await
            .map_err(|cause| CliError::internal("the turn was not taken", cause))?
    }

    fn answer(&mut self) -> Result<Answer, CliError> {
        let mut line = String::new();
        let fail = |cause: String| CliError::internal("the turn was not taken", cause);
        let stdout = self
            .child
            .stdout
            .take()
            .ok_or_else(|| fail("it has answered".to_owned()))?;
        BufReader::new(stdout)
            .read_line(&mut line)
            .map_err(|error| fail(error.to_string()))?;
        serde_json::from_str(&line).map_err(|error| fail(error.to_string()))
    }

    /// Says which command has the slot. The keeper goes on without this process.
    ///
    /// # Errors
    /// When the keeper has ended.
    pub(crate) fn watch(mut self, watched: &Watched) -> Result<(), CliError> {
        let text = serde_json::to_string(watched).unwrap_or_default();
        let written = writeln!(self.stdin, "{text}");
        written.map_err(|cause| CliError::internal("the slot was lost", cause))
    }
}

/// Waits for a slot, and holds it while the command runs.
///
/// # Errors
/// When the store of the machine cannot be used.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // A signal to the terminal or the process group of the command does not end it.
    leave_terminal();
    let settings = context.settings();
    let machine = machine_of(settings);
    let (client, semaphore) = open_semaphore(settings, &machine, &args.name).await?;
    let request = semaphore
        .acquire()
        .intent(&args.intent)
        .prefer(last::of(settings, &args.name).unwrap_or(1));

    // Read this before the wait, because by the end of it the commands we waited for have finished.
    let began = Instant::now();
    let before = standing::read(&machine, &args.name).await?;

    // The caller may be killed while it waits, and must not keep its place in the queue.
    let gone = in_thread("agentcoord-caller", reader_gone)?;
    let acquired = tokio::select! {
        acquired = request.clone().wait(Duration::from_millis(args.most)) => acquired,
        () = gone => return Ok(Exit::Done),
    };
    client.connection().settle().await?;
    let permit = match acquired {
        Err(Error::Held { .. }) => {
            let standing = standing::read(&machine, &args.name).await?;
            say(&Answer::Busy {
                running: standing.running,
                waiting: standing.waiting,
            });
            return Ok(Exit::Done);
        }
        acquired => acquired?,
    };

    // The slot is listed before the command starts, so that even a quick command inside it can find it.
    last::keep(settings, &args.name, permit.slot());
    if let Some(caller) = process::ancestors().next().and_then(|(pid, _)| process::of(pid)) {
        Kept::enter(settings, &args.name, &permit, Watched::Process(caller));
    }

    let waited = began.elapsed();
    let behind = before
        .running
        .into_iter()
        .next()
        .map(|used| used.intent)
        .filter(|_| waited >= NOTICEABLE);
    let waited_ms = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX);
    let running = watched::running();
    say(&Answer::Slot {
        slot: permit.slot(),
        token: Some(permit.token()),
        waited_ms,
        behind,
    });

    // A caller that exits without a word has started no command, and the slot is free at once.
    let mut line = String::new();
    let read = tokio::task::spawn_blocking(move || std::io::stdin().read_line(&mut line).map(|_| line)).await;
    if let Some(watched) = read
        .ok()
        .and_then(Result::ok)
        .and_then(|line| serde_json::from_str::<Watched>(&line).ok())
    {
        let retry = request.prefer(permit.slot()).wait(Duration::ZERO);
        hold(settings, &args.name, permit, &retry, watched, running).await?;
    }

    Kept::leave(settings);
    client.close().await?;
    Ok(Exit::Done)
}

/// Holds a slot until its command has finished. `running` lists the processes that were there before it started.
async fn hold(
    settings: &Settings,
    name: &str,
    permit: Permit,
    retry: &PermitBuilder,
    watched: Watched,
    running: BTreeSet<u32>,
) -> Result<(), CliError> {
    Kept::enter(settings, name, &permit, watched.clone());
    let mut held = Some(permit);
    let mut watch = Watch::new(watched.clone(), running);

    loop {
        let own_settings = settings.clone();
        let looked = tokio::task::spawn_blocking(move || {
            let sight = watch.look(|| Kept::is_over(&own_settings));
            (watch, sight)
        });
        let sight;
        (watch, sight) = looked
            .await
            .map_err(|cause| CliError::internal("the command cannot be watched", cause))?;

        match sight {
            Sight::Ended => return Ok(()),
            // A person may answer the permission prompt much later, so others get the slot in the meantime.
            Sight::Late => held = None,
            // It runs either way. If a slot is free, taking it shows others that it's in use.
            Sight::Runs if held.is_none() => {
                held = retry.clone().await.ok();
                held.iter()
                    .for_each(|permit| Kept::enter(settings, name, permit, watched.clone()));
            }
            Sight::Runs => {}
        }
    }
}

/// Shorter waits are not worth a word.
const NOTICEABLE: Duration = Duration::from_secs(2);

fn say(answer: &Answer) {
    output::print(&format!("{}\n", serde_json::to_string(answer).unwrap_or_default()));
}
