//! Where a run stands: whether a team is working on it, what's left, and the command that continues it.

use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::DurableFile;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::lock::LockPath;
use agentcoord::internal::process::{self, Liveness};
use agentcoord_git::branch_ref;
use agentcoord_land::LandContext;
use agentcoord_system::quote::shell_quote;
use serde::{Deserialize, Serialize};

use crate::error::{Result, TeamError};
use crate::git::refs::Refs;
use crate::record::dir::RUNS_DIR;
use crate::record::{Entry, Records, RunRecord};
use crate::team::{Team, ensure_not_checked_out};

/// Where a run stands.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RunStanding {
    /// The branch that has its work.
    pub branch: String,
    /// The branch that the work is meant for.
    pub base: Option<String>,
    /// Whether a team is working on it, here or on another machine.
    #[serde(rename = "running")]
    pub is_running: bool,
    /// Whether a team acts on feedback, because it's running or is waiting for that.
    #[serde(rename = "listening")]
    pub is_listening: bool,
    /// How many tasks it has.
    pub tasks: usize,
    /// How many of those are neither done nor cancelled.
    pub unfinished: usize,
    /// The shell command that continues it, with the agents and options that it last had on this machine.
    pub command: String,
    /// The command that frees its branch, if a team can't act on feedback while that's checked out.
    #[serde(skip)]
    pub leave_command: Option<String>,
}

/// How a run was last started on this machine. It has paths and arguments that don't belong in the pushed record.
#[derive(Debug, Serialize, Deserialize)]
struct LastStart {
    arguments: Vec<String>,
    dir: PathBuf,
    /// The runner, for as long as it's going to look at the record again.
    runner: Option<ProcessIdentity>,
    /// The same process, for as long as it would start another round for feedback.
    listener: Option<ProcessIdentity>,
    /// Whether the person has named the target, and so lets the team work while that's checked out.
    #[serde(default)]
    has_named_target: bool,
}

impl Team {
    /// Tells other commands that this process is working on the run.
    pub(crate) fn announce_start(&self) -> Result<()> {
        self.save_start(Some(process::own_identity()), self.options.waits_for_feedback)
    }

    pub(crate) fn announce_stop(&self) -> Result<()> {
        self.save_start(None, self.options.waits_for_feedback)
    }

    /// Tells other commands that this process no longer waits for feedback, even if it keeps running.
    pub(crate) fn announce_dismissal(&self) {
        if matches!(self.is_listener(), Ok(true))
            && let Err(error) = self.save_start(None, false)
        {
            tracing::warn!("could not announce that the team takes no more feedback: {error}");
        }
    }

    /// Returns whether feedback is still left to this process, rather than to a later start.
    pub(crate) fn is_listener(&self) -> Result<bool> {
        let start = open(&self.dir()).read()?;
        Ok(start.and_then(|start| start.listener) == Some(process::own_identity()))
    }

    fn save_start(&self, runner: Option<ProcessIdentity>, is_listening: bool) -> Result<()> {
        Ok(open(&self.dir()).write(&LastStart {
            arguments: self.options.arguments.clone(),
            dir: self.settings.cwd.clone(),
            runner,
            listener: is_listening.then(process::own_identity),
            has_named_target: self.options.onto.is_some(),
        })?)
    }
}

/// Returns whether a team has ever been started in the clone that has this git directory.
pub fn has_runs(common_dir: &Path) -> bool {
    common_dir.join(RUNS_DIR).exists()
}

/// Lists the runs that a team is working on, or that have stopped with work left, and an error for each record that
/// can't be read. This doesn't fetch.
pub async fn list_unfinished_runs(context: LandContext<'_>) -> Result<Vec<Result<RunStanding>>> {
    let refs = Refs::new(context);
    let mut runs = Vec::new();

    for record in Records(&refs).read_all()? {
        let mut record = match record {
            Ok(record) if record.entries.iter().all(Entry::is_finished) => continue,
            Ok(record) => record,
            Err(error) => {
                runs.push(Err(error));
                continue;
            }
        };
        // Deleting a run's branch is the way to give it up, but someone may still be waiting for a follow-up.
        let has_branch = refs.git().find_commit(&branch_ref(&record.target))?.is_some();
        let is_wanted = has_branch || record.list_open_follow_ups().next().is_some();
        if !is_wanted {
            continue;
        }
        let store = context.invocation.store().await?;
        record.copy_outcomes(&store, refs.git(), None).await?;

        let standing = read_standing(context, &record).await?;
        if standing.unfinished > 0 {
            runs.push(Ok(standing));
        }
    }
    Ok(runs)
}

pub(crate) async fn read_standing(context: LandContext<'_>, record: &RunRecord) -> Result<RunStanding> {
    let mut standing = read_local_standing(context, record);
    standing.is_running = standing.is_running || is_running_anywhere(context, record).await?;
    standing.is_listening |= standing.is_running;
    Ok(standing)
}

/// Leaves out other machines' runners, which only the backend knows of.
pub(super) fn read_local_standing(context: LandContext<'_>, record: &RunRecord) -> RunStanding {
    // A runner writes this file as it starts, so one that can't be read isn't a live runner's.
    let start = open(&record.dir(context.checkout)).read().unwrap_or_default();
    let runner = start.as_ref().and_then(|start| start.runner.as_ref());
    let listener = start.as_ref().and_then(|start| start.listener.as_ref());
    let is_alive = |one: &ProcessIdentity| process::is_alive(one) == Liveness::Alive;
    let is_running = runner.is_some_and(is_alive);
    let is_waiting = !is_running && listener.is_some_and(is_alive);
    let mut leave_command = None;
    if is_waiting
        && start.as_ref().is_some_and(|start| !start.has_named_target)
        && let Err(TeamError::TargetCheckedOut { command, .. }) =
            ensure_not_checked_out(context, &record.name, &record.target)
    {
        leave_command = Some(command);
    }
    let own = || {
        record
            .entries
            .iter()
            .filter(|entry| !entry.is_earlier && entry.is_reported())
    };

    RunStanding {
        branch: record.target.clone(),
        base: record.base.clone(),
        is_running,
        is_listening: is_running || is_waiting,
        tasks: own().count(),
        unfinished: own().filter(|entry| !entry.is_finished()).count(),
        command: write_command(context, record, start),
        leave_command,
    }
}

/// Each machine's runner holds a shared lock.
async fn is_running_anywhere(context: LandContext<'_>, record: &RunRecord) -> Result<bool> {
    if !context.invocation.settings().names_shared_workspace() {
        return Ok(false);
    }
    let path = LockPath::parse(&format!("@team/{}", record.name))?;
    let locks = context.invocation.store().await?.locks().around(&path).await?;
    Ok(locks.iter().any(|(_, state)| !state.holders.is_empty()))
}

fn write_command(context: LandContext<'_>, record: &RunRecord, start: Option<LastStart>) -> String {
    let settings = context.invocation.settings();
    let (mut arguments, dir) = match start {
        Some(start) => (start.arguments, start.dir),
        // It was started on another machine, or by an earlier release.
        None => {
            let mut arguments = vec!["team".to_owned()];
            arguments.extend(record.plan.clone());
            if record.target != format!("team/{}", record.name) {
                arguments.extend(["--onto".to_owned(), record.target.clone()]);
            }
            (arguments, settings.root.clone())
        }
    };

    // Without this, the command would do nothing.
    let mut unfinished = record.entries.iter().filter(|entry| !entry.is_finished()).peekable();
    if unfinished.peek().is_some() && unfinished.all(Entry::has_failed) {
        let end = arguments.iter().position(|word| word == "--");
        arguments.insert(end.unwrap_or(arguments.len()), "--retry".to_owned());
    }

    let words: Vec<String> = arguments.iter().map(|word| shell_quote(word)).collect();
    let mut command = format!("agentcoord {}", words.join(" "));
    if dir != settings.cwd {
        command = format!("cd {} && {command}", shell_quote(&dir.to_string_lossy()));
    }
    let checked_out = context.checkout.git.current_branch().unwrap_or_default();
    leave_branch_first(record, checked_out.as_deref(), command)
}

/// Neither `team` nor `land` works while the run's own branch is checked out.
pub(super) fn leave_branch_first(record: &RunRecord, checked_out: Option<&str>, command: String) -> String {
    match &record.base {
        Some(base) if checked_out == Some(&record.target) => format!("git switch {} && {command}", shell_quote(base)),
        _ => command,
    }
}

fn open(dir: &Path) -> DurableFile<LastStart> {
    DurableFile::new(dir.join("start.json"))
}
