//! The keeper of a slot: a process that waits for it, and holds it until the command has ended. No program tells each end of a
//! command, so the slot belongs to the command's processes and not to events.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::{Duration, Instant};

use agentcoord::CoordinationClient;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::lock::Grant;
use agentcoord::core::op::Actor;
use agentcoord::process::{self, Liveness};
use agentcoord_system::signals::{in_background, leave_terminal};
use agentcoord_system::terminal::reader_gone;
use serde::{Deserialize, Serialize};

use super::last;
use super::machine::{BUILD, LONGEST, context as machine_of, number};
use super::slots::Request;
use super::standing::{self, Used};
use super::watched::{self, Sight, Watch, Watched};
use crate::config::Settings;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::memo;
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
    Slot { slot: usize, waited_ms: u64, behind: Option<String> },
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
        command.args(["turn-keeper", name, "--intent", intent, "--most", &most.as_millis().to_string()]);
        command.current_dir(&settings.root).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = in_background(&mut command).spawn().map_err(fail)?;
        let stdin = child.stdin.take().ok_or_else(|| CliError::internal("the turn cannot be taken", "no pipe"))?;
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
        answered.await.map_err(|cause| CliError::internal("the turn was not taken", cause))?
    }

    fn answer(&mut self) -> Result<Answer, CliError> {
        let mut line = String::new();
        let fail = |cause: String| CliError::internal("the turn was not taken", cause);
        let stdout = self.child.stdout.take().ok_or_else(|| fail("it has answered".to_owned()))?;
        BufReader::new(stdout).read_line(&mut line).map_err(|error| fail(error.to_string()))?;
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

/// Waits for a slot, and holds it until the value is dropped. Returns none where a command needs no turn, and when none can be
/// taken: the work then goes on without one.
pub(crate) async fn take(settings: &Settings, intent: &str) -> Option<Keeper> {
    if number(settings, BUILD) == 0 || around(settings, BUILD).is_some() {
        return None;
    }
    let keeper = Keeper::start(settings, BUILD, intent, LONGEST).ok()?;
    keeper.answered().await.ok().map(|(keeper, _)| keeper)
}

/// Waits for a slot, and holds it while the command runs.
///
/// # Errors
/// When the store of the machine cannot be used.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // A signal to the terminal or the process group of the command does not end it.
    leave_terminal();
    let settings = context.settings();
    // The workspace of the machine has its own store, so that all repositories share the slots.
    let machine = machine_of(settings);
    let connection = machine.staying().await?;
    let session = CoordinationClient::session("turn").role("command").dir(&machine.settings().cwd);
    let client = session.on(connection.clone()).await?;
    let request = Request {
        connection,
        actor: Actor::Session(client.session_id().clone()),
        name: &args.name,
        number: number(settings, &args.name).max(1),
        preferred: last::of(settings, &args.name),
        intent: &args.intent,
    };
    // Read before the wait: at its end, the commands that it was for have ended.
    let (began, before) = (Instant::now(), standing::read(&machine, &args.name).await?);
    // The caller may be killed while it waits, and must not keep its place in the queue.
    let gone = in_thread("agentcoord-caller", reader_gone)?;
    let (slot, grant) = tokio::select! {
        slot = request.wait() => slot?,
        () = gone => return Ok(Exit::Done),
        () = tokio::time::sleep(Duration::from_millis(args.most)) => {
            let standing = standing::read(&machine, &args.name).await?;
            // This request is one of those that wait.
            say(&Answer::Busy { running: standing.running, waiting: standing.waiting.saturating_sub(1) });
            return Ok(Exit::Done);
        }
    };
    last::keep(settings, &args.name, slot);
    let waited = began.elapsed();
    let behind = before.running.into_iter().next().map(|used| used.intent).filter(|_| waited >= NOTICEABLE);
    // The command begins after the answer.
    let running = watched::running();
    say(&Answer::Slot { slot, waited_ms: u64::try_from(waited.as_millis()).unwrap_or(u64::MAX), behind });
    let mut line = String::new();
    // A caller that ends without a word has started no command, and the slot is free at once.
    let read = tokio::task::spawn_blocking(move || std::io::stdin().read_line(&mut line).map(|_| line)).await;
    if let Some(watched) = read.ok().and_then(Result::ok).and_then(|line| serde_json::from_str::<Watched>(&line).ok()) {
        // Commands inside of the watched one look for its slot there.
        Kept::enter(settings, args.name.clone(), slot, watched.clone());
        hold(settings, &Request { preferred: Some(slot), ..request }, grant, Watch::new(watched, running)).await?;
        Kept::leave(settings);
    }
    client.close().await?;
    Ok(Exit::Done)
}

/// Holds a slot until its command has ended.
async fn hold(settings: &Settings, request: &Request<'_>, grant: Grant, mut watch: Watch) -> Result<(), CliError> {
    let mut held = Some(grant);
    loop {
        let settings = settings.clone();
        let looked = tokio::task::spawn_blocking(move || {
            let sight = watch.look(|| Kept::is_over(&settings));
            (watch, sight)
        });
        let sight;
        (watch, sight) = looked.await.map_err(|cause| CliError::internal("the command cannot be watched", cause))?;
        match sight {
            Sight::Ended => return Ok(()),
            Sight::Late => {
                // Others use the slot meanwhile: a person may answer the permission prompt much later.
                if let Some(grant) = held.take() {
                    request.release(grant.number).await?;
                }
            }
            // It runs anyway. If a slot is free, others see that it is used.
            Sight::Runs if held.is_none() => held = request.try_one().await?.map(|(_, grant)| grant),
            Sight::Runs => {}
        }
    }
}

/// Shorter waits are not worth a word.
const NOTICEABLE: Duration = Duration::from_secs(2);

fn say(answer: &Answer) {
    output::print(&format!("{}\n", serde_json::to_string(answer).unwrap_or_default()));
}

/// A slot that a keeper holds. Commands below its own one use the same slot: with a second one, a single slot would be a
/// deadlock.
#[derive(Clone, Serialize, Deserialize)]
struct Kept {
    keeper: ProcessIdentity,
    name: String,
    slot: usize,
    watched: Watched,
    /// Whether the program has told the end of the command.
    #[serde(default)]
    is_over: bool,
}

impl Kept {
    fn change<T>(settings: &Settings, change: impl FnOnce(&mut Vec<Self>) -> T) -> T {
        memo::change(&settings.of_machine().state_dir.join("turns"), |all: &mut Vec<Self>| {
            // A killed keeper has not removed its entry.
            all.retain(|kept| process::is_alive(&kept.keeper) == Liveness::Alive);
            change(all)
        })
    }

    fn enter(settings: &Settings, name: String, slot: usize, watched: Watched) {
        let kept = Self { keeper: process::own_identity(), name, slot, watched, is_over: false };
        Self::change(settings, |all| all.push(kept));
    }

    fn is_over(settings: &Settings) -> bool {
        let own = process::own_identity();
        Self::change(settings, |all| all.iter().any(|kept| kept.keeper == own && kept.is_over))
    }

    fn leave(settings: &Settings) {
        let own = process::own_identity();
        Self::change(settings, |all| all.retain(|kept| kept.keeper != own));
    }
}

/// Tells the keepers of a command that its program has reported its end.
pub(crate) fn end(settings: &Settings, watched: &Watched) {
    // To read the note creates the directory. Without it, nothing has ever taken a turn.
    if settings.of_machine().state_dir.exists() {
        Kept::change(settings, |all| all.iter_mut().for_each(|kept| kept.is_over |= kept.watched == *watched));
    }
}

pub(super) fn around(settings: &Settings, name: &str) -> Option<usize> {
    let kept = Kept::change(settings, |all| all.clone());
    kept.into_iter().find(|kept| kept.name == name && kept.watched.is_above()).map(|kept| kept.slot)
}
