//! Decides what to reply when a hook can't do its job.
//!
//! In an outage, edits go ahead and the model is warned once. A file that's known to be locked stays locked, though,
//! and with `hooks.on_error = "closed"` all edits are refused. They're also refused if the settings are at fault,
//! because that doesn't pass by itself, and is quick to fix.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use agentcoord::core::lock::{Lock, LockMode, LockPath};
use agentcoord::internal::Workspace;
use agentcoord::settings::{HookMode, REPOSITORY_FILE, Settings, SettingsError};
use agentcoord_caller::nearest_coding_agent;
use agentcoord_caller::{Conversation, is_team_worktree};
use agentcoord_git::RepoPath;
use agentcoord_util::escape::{excerpt, mention};

use super::watchdog::Watchdog;
use crate::context::error::{HookError, Result};
use crate::context::is_in_other_checkout;
use crate::context::options::HookOptions;
use crate::dispatch::EventHandler;
use crate::event::Event;
use crate::event::targets::RepoChanges;
use crate::guard::discarding::{find_real_root, list_discarded_paths};
use crate::guard::held_files::{HeldFile, list_held_files};
use crate::integrations::{EventKind, HookCall, Reply};
use crate::state::call_log::{CallLog, CallSource};
use crate::state::conversation::{StateFile, Topic};
use crate::state::daemon::DAEMON_ADVICE;

/// How long git gets to list what a command discards. It may be why the hook has failed, and little time is left.
const LATE_QUERY_TIMEOUT: Duration = Duration::from_millis(900);

/// An event that couldn't be handled.
#[derive(Debug)]
pub(super) struct HookFailure {
    pub(super) error: Box<HookError>,
    /// Another agent's lock on one of the event's files, if the backend could still be read.
    known_lock: Option<KnownLock>,
}

impl From<HookError> for HookFailure {
    fn from(error: HookError) -> Self {
        Self {
            error: Box::new(error),
            known_lock: None,
        }
    }
}

/// Another agent's lock that we know about despite the outage.
#[derive(Debug)]
enum KnownLock {
    InBackend { path: LockPath, holder: String },
    InStateFile { path: LockPath, holder: String },
}

impl fmt::Display for KnownLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::InBackend { path, holder } | Self::InStateFile { path, holder }) = self;
        let path = mention(path);
        let holder = mention(holder);

        match self {
            Self::InBackend { .. } => write!(
                f,
                "{path} is locked by {holder}, and AgentCoord's backend can't record anything"
            ),
            Self::InStateFile { .. } => write!(
                f,
                "{path} was locked by {holder} when AgentCoord's backend was last available"
            ),
        }
    }
}

/// Checks whether another agent holds a file that was about to change. On a full disk nothing can be locked, but
/// existing locks can still be read.
pub(super) async fn investigate_failure(handler: &EventHandler, error: HookError) -> HookFailure {
    if handler.event.kind != EventKind::PreToolUse {
        return error.into();
    }

    // If reading fails too, the first error is the one to report.
    let known_lock = find_lock_in_backend(handler).await.unwrap_or_default();
    HookFailure {
        error: Box::new(error),
        known_lock,
    }
}

pub(super) fn reply_to_failure(handler: &EventHandler, failure: HookFailure) -> Option<Reply> {
    let HookFailure { error, known_lock } = failure;
    tracing::debug!(code = error.stored_code(), "could not handle the event");

    let is_warn_mode = handler.settings().hook_mode() == HookMode::Warn;
    if handler.event.kind == EventKind::PreToolUse && error.is_outage() && !is_warn_mode {
        let cause = error.full_message();

        if let Some(lock) = known_lock.or_else(|| find_lock_in_state_files(handler)) {
            return Some(Reply::BlockTool(format!(
                "{lock} ({cause}). Nothing was changed. Work on something else for now."
            )));
        }
        // The agent may need a command to fix the outage.
        if handler.settings().hooks_fail_closed() && handler.event.change.is_edit() {
            return Some(Reply::BlockTool(format!(
                "AgentCoord's backend is unavailable ({cause}), and hooks.on_error is `closed`. Nothing was \
                 changed."
            )));
        }
    }

    // A team's agent has its worktree to itself, and no user to tell.
    if handler.invocation.is_in_team() {
        return None;
    }
    if !is_warn_mode && let Some(refusal) = refuse_until_settings_work(&handler.event, &handler.changes, &error) {
        return Some(refusal);
    }
    warn_once(&handler.event, &handler.state, &error)
}

/// Refuses a call that the settings keep us from guarding, unless it only changes the settings themselves.
fn refuse_until_settings_work(event: &Event, changes: &RepoChanges, error: &HookError) -> Option<Reply> {
    let mut paths = changes.checkouts.values().flat_map(|checkout| &checkout.paths);
    let needs_guard = paths.any(|path| !path.as_str().ends_with(REPOSITORY_FILE))
        || changes.has_tree_wide_command()
        || !changes.commits.is_empty();
    if event.kind != EventKind::PreToolUse || !needs_guard || !error.is_in_settings() {
        return None;
    }

    let (problem, advice) = match error {
        HookError::Settings(SettingsError::NotApproved(_)) => (
            "this repository's settings haven't been approved".to_owned(),
            "Ask the user to run `agentcoord trust`",
        ),
        _ => (excerpt(&error.full_message()), "That has to be fixed first"),
    };
    Some(Reply::BlockTool(format!(
        "AgentCoord can't lock files, so this could harm another agent's work: {problem}. {advice}. Nothing was \
         changed."
    )))
}

async fn find_lock_in_backend(handler: &EventHandler) -> Result<Option<KnownLock>> {
    let checkouts = handler.checkouts();
    let store = handler.invocation.store().await?;
    let own_path = match handler.identify_agent().await {
        Ok(agent) => agent.owner_path(&store).await?,
        // A new agent can't be registered now, but it doesn't hold anything either.
        Err(_) => String::new(),
    };

    for (root, changes) in checkouts.changed {
        // If the checkout's id can't be written, any lock on the path counts.
        let checkout = checkouts.id(root).ok();
        let blocks_edit = |lock: &Lock| {
            let is_elsewhere = checkout.as_ref().is_some_and(|id| is_in_other_checkout(lock, id));
            lock.mode == LockMode::Exclusive && !own_path.starts_with(&lock.owner) && !is_elsewhere
        };

        for path in &changes.paths {
            let overlapping = store.locks().around(path).await?;
            let mut locks = overlapping.into_iter().flat_map(|(_, state)| state.holders);

            if let Some(lock) = locks.find(blocks_edit) {
                return Ok(Some(KnownLock::InBackend {
                    path: path.clone(),
                    holder: lock.name.clone(),
                }));
            }
        }
    }
    Ok(None)
}

fn find_lock_in_state_files(handler: &EventHandler) -> Option<KnownLock> {
    for (root, changes) in &handler.changes.checkouts {
        if let Some(lock) = find_held_file(handler, root, |path| changes.may_affect(root, path)) {
            return Some(lock);
        }
    }

    // Git's pre-commit hook can't check any locks now, so a commit could include every held file.
    for commit in handler.changes.commits.iter().filter(|commit| commit.is_git_commit()) {
        if let Some(root) = find_real_root(&commit.dir)
            && let Some(lock) = find_held_file(handler, &root, |_| true)
        {
            return Some(lock);
        }
    }

    // This comes last, so that waiting for git can't delay another refusal.
    let discards = handler.changes.discards.clone();
    let discarded = Watchdog::spawn(move || list_discarded_paths(&discards)).wait(LATE_QUERY_TIMEOUT)?;
    discarded
        .iter()
        .find_map(|(root, lost)| find_held_file(handler, root, |path| lost.contains(&RepoPath::new(path.as_str()))))
}

fn find_held_file(handler: &EventHandler, root: &Path, is_endangered: impl Fn(&LockPath) -> bool) -> Option<KnownLock> {
    let checkouts = handler.checkouts();
    // Nothing can have been recorded about a checkout that has no id.
    let checkout = checkouts.id(root).ok()?;

    let (own, others): (Vec<_>, Vec<_>) = list_held_files(checkouts.state_dir, &handler.state, &checkout)
        .into_iter()
        .filter(|file| is_endangered(&file.path))
        .partition(|file| file.is_in_own_conversation);

    // An agent can have more than one state file.
    let is_own = |file: &HeldFile| own.iter().any(|own| own.record.agent_name == file.record.agent_name);
    let HeldFile { path, record, .. } = others.into_iter().find(|file| !is_own(file))?;
    Some(KnownLock::InStateFile {
        path,
        holder: record.agent_name,
    })
}

/// Replies to an event in a directory whose settings or repository can't be used.
pub(super) fn reply_without_settings(
    event: &Event,
    changes: &RepoChanges,
    conversation: &Conversation,
    options: &HookOptions,
    error: &HookError,
) -> Option<Reply> {
    tracing::debug!(code = error.stored_code(), "could not resolve the settings");

    let workspace = Workspace::discover(&changes.directory, None).ok();
    let root = workspace
        .as_ref()
        .map_or(&changes.directory, |workspace| &workspace.root);
    let mode = Settings::read_hook_mode(&changes.directory, root, &options.environment);
    if mode == HookMode::Off {
        return None;
    }

    if let Some(workspace) = &workspace {
        let source = CallSource::from_call(options.call, event.integration);
        CallLog::record(&workspace.state_dir, source, Some(error.full_message()));
    }

    // `doctor` reads the call log, and expects no response.
    if options.call == HookCall::SelfTest {
        return None;
    }

    match workspace {
        Some(workspace) if is_team_worktree(&workspace.root) => None,
        Some(workspace) => refuse_until_settings_work(event, changes, error)
            .filter(|_| mode == HookMode::Auto)
            .or_else(|| warn_once(event, &StateFile::new(&workspace.state_dir, &conversation.key), error)),
        // There's nowhere to record the warning, as in another user's repository, so only give it at the start.
        None if event.kind == EventKind::SessionStart && event.response_reaches_model() => {
            Some(unprotected_warning(error))
        }
        None => None,
    }
}

/// Warns that edits aren't protected, once for each kind of error. Otherwise every edit would repeat it.
fn warn_once(event: &Event, state: &StateFile, error: &HookError) -> Option<Reply> {
    let error_code = error.stored_code();
    let is_news = event.response_reaches_model() && state.mark_told(Topic::Unprotected { error_code });

    is_news.then(|| unprotected_warning(error))
}

fn unprotected_warning(error: &HookError) -> Reply {
    let mut cause = excerpt(error.full_message().trim_end_matches('.'));
    if nearest_coding_agent().is_some_and(|agent| agent.is_daemon) {
        cause = format!("{cause}. {DAEMON_ADVICE}");
    }
    Reply::from_line(format!(
        "AgentCoord isn't protecting your edits right now: {cause}. Tell the user."
    ))
}
