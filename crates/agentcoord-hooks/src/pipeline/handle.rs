//! The entry point for an event.

use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use agentcoord::core::boxed;
use agentcoord::internal::Workspace;
use agentcoord::settings::{HookMode, Overrides, Settings};
use agentcoord_caller::Conversation;
use agentcoord_util::environment::Environment;

use super::conversion::convert_in_background;
use super::delivery::{combine_replies, deliver};
use super::outage::{HookFailure, investigate_failure, reply_to_failure, reply_without_settings};
use super::watchdog::Watchdog;
use crate::build_slot::find_heavy_command;
use crate::context::error::{HookError, Result};
use crate::context::new_runtime;
use crate::context::options::HookOptions;
use crate::context::outcomes::RECORDING_TIMEOUT;
use crate::context::wakeable::allows_waking;
use crate::dispatch::EventHandler;
use crate::event::Event;
use crate::event::targets::{Effort, RepoChanges, group_by_repo};
use crate::integrations::{EventKind, HookCall, Reply, Response, add_user_notes, escape_for_model};
use crate::permission::prompt::approval_wait;
use crate::state::call_log::{CallLog, CallSource};
use crate::state::daemon::record_daemon;
use crate::state::subagent_links::link_subagent;

/// How long a hook waits for the backend.
const STORE_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a hook spends on working out what a command changes. That can involve git and a slow file system.
const PREDICTION_TIMEOUT: Duration = Duration::from_secs(2);

/// At the end of a session, Claude Code kills the hook after 1.5 seconds.
const SESSION_END_TIMEOUT: Duration = Duration::from_millis(1_200);

/// How long a snapshot may take after the backend has failed, which may have used up most of the hook's time.
const LATE_SNAPSHOT_TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long cleaning up may hold back a refusal.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Handles an event, and returns the response in the coding agent's format. With `None`, the coding agent just
/// continues.
///
/// This blocks, so don't call it from async code. It doesn't fail: problems are recorded in the [`CallLog`], and the
/// model is warned once that its edits aren't protected.
#[must_use]
pub fn handle_event(mut event: Event, options: &HookOptions) -> Option<Response> {
    let environment = &options.environment;
    tracing::debug!(kind = ?event.kind, sender = event.sender, "handling an event");

    // The event's files may be in a usable workspace even if its directory isn't.
    let home_workspace = Workspace::discover(&event.cwd, environment.state_home().as_deref()).ok();
    if let Some(workspace) = &home_workspace {
        link_subagent(&mut event, &workspace.state_dir);
        record_daemon(&event, &workspace.state_dir);
        event.home_root = Some(workspace.root.clone());
    }
    let conversation = Conversation::from_hook_event(event.sender, &event.session_id, environment);

    if options.call == HookCall::Wake {
        return wait_to_wake(&event, &conversation, options);
    }

    // Each repository locks its own files. If one refuses, the locks in the others stay until they expire.
    let repos = predict_changes(&event, home_workspace, environment);
    let directories: Vec<PathBuf> = repos.iter().map(|changes| changes.directory.clone()).collect();
    let mut user_notes = Vec::new();
    let mut reply = repos
        .into_iter()
        .filter_map(|changes| handle_in_repo(&event, changes, &conversation, options, &mut user_notes))
        .reduce(combine_replies)?;

    // This comes last, because a refused command mustn't take a slot.
    let is_about_to_run = event.kind == EventKind::PreToolUse && !matches!(reply, Reply::BlockTool(_));
    if is_about_to_run
        && options.call == HookCall::BeforeShell
        && let Some(slot_reply) = queue_for_build_slot(&event, &conversation, options)
    {
        reply = combine_replies(reply, slot_reply);
    }

    // Any repository, the build queue or a person may have refused the command after others had recorded it as running.
    if event.change.as_shell().is_some() && matches!(reply, Reply::BlockTool(_) | Reply::Deny(_)) {
        for directory in &directories {
            forget_refused_command(&event, directory, &conversation, options);
        }
    }

    let response = event.integration.encode_reply(event.sender, &event.name, reply);
    add_user_notes(response, event.sender, &user_notes)
}

/// Returns the response to give if [`handle_event`] hangs or panics, so that a tool never runs unchecked in silence.
#[must_use]
pub fn response_if_abandoned(event: &Event) -> Option<Response> {
    if event.kind != EventKind::PreToolUse || !event.response_reaches_model() {
        return None;
    }

    let list = if event.integration.has_sandbox {
        "the MCP tool `status`, if you have it"
    } else {
        "agentcoord locks"
    };
    let warning = format!(
        "AgentCoord couldn't check this tool call in time, so it may change files that other agents hold. To list \
         them: {list}"
    );
    event
        .integration
        .encode_reply(event.sender, &event.name, Reply::from_line(warning))
}

/// Waits while the agent is idle, and returns the response that wakes the agent if there's a reason to.
fn wait_to_wake(event: &Event, conversation: &Conversation, options: &HookOptions) -> Option<Response> {
    // The ordinary hook gets the same event, and reports any problem with the settings or the backend.
    let settings = resolve_settings(&event.cwd, options).ok()?;
    let period = settings.wake_period()?;
    if !event.begins_idleness() || settings.hook_mode() == HookMode::Off {
        return None;
    }

    let handler = EventHandler::new(event, RepoChanges::default(), conversation, settings, options);
    if !allows_waking(event, &handler.invocation) {
        return None;
    }

    let news = new_runtime().and_then(|runtime| runtime.block_on(handler.wait_for_news(period)));
    let lines = news
        .inspect_err(|error| tracing::debug!(%error, "could not wait for news"))
        .ok()??;
    let escaped: Vec<String> = lines.iter().map(|line| escape_for_model(line)).collect();
    Some(Response::Fail(escaped.join("\n")))
}

/// Works out what an event changes. If that takes too long for a command, what the command spells out still counts.
fn predict_changes(event: &Event, home: Option<Workspace>, environment: &Environment) -> Vec<RepoChanges> {
    if event.change.as_shell().is_none() {
        return group_by_repo(event, home, environment, Effort::Full);
    }

    let watchdog = {
        let event = event.clone();
        let home = home.clone();
        let environment = environment.clone();
        Watchdog::spawn(move || group_by_repo(&event, home, &environment, Effort::Full))
    };
    watchdog
        .wait(PREDICTION_TIMEOUT)
        .unwrap_or_else(|| group_by_repo(event, home, environment, Effort::LiteralOnly))
}

/// Handles the part of an event that concerns one repository. Returns `None` if hooks are off there, or if they failed
/// and have nothing to say about it.
fn handle_in_repo(
    event: &Event,
    changes: RepoChanges,
    conversation: &Conversation,
    options: &HookOptions,
    user_notes: &mut Vec<String>,
) -> Option<Reply> {
    let settings = match resolve_settings(&changes.directory, options) {
        Ok(settings) => settings,
        Err(error) => return reply_without_settings(event, &changes, conversation, options, &error),
    };
    if settings.hook_mode() == HookMode::Off {
        tracing::debug!(root = %settings.root.display(), "hooks are turned off");
        return None;
    }

    let handler = Arc::new(EventHandler::new(event, changes, conversation, settings, options));
    let mut outcome = dispatch_with_time_limit(Arc::clone(&handler));
    if outcome.as_ref().is_err_and(|failure| failure.error.needs_conversion())
        && let Some(executable) = &options.executable
        && convert_in_background(executable, &handler.changes.directory)
    {
        outcome = dispatch_with_time_limit(Arc::clone(&handler));
    }

    let problem = outcome.as_ref().err().map(|failure| failure.error.full_message());
    let source = CallSource::from_call(options.call, event.integration);
    CallLog::record(&handler.settings().state_dir, source, problem);

    // `doctor` reads the call log, and expects no response.
    if options.call == HookCall::SelfTest {
        return None;
    }

    let reply = match outcome {
        // Notices are about the workspace, which is the concern of whoever runs the team.
        Ok(reply) if handler.invocation.is_in_team() => deliver(reply, Vec::new(), event, &handler.state),
        Ok(reply) => deliver(reply, handler.notices.texts(), event, &handler.state),
        Err(failure) => {
            let reply = reply_to_failure(&handler, failure);
            if !matches!(reply, Some(Reply::BlockTool(_))) {
                let handler = Arc::clone(&handler);
                Watchdog::spawn(move || handler.save_without_backend())
                    .wait(LATE_SNAPSHOT_TIMEOUT)
                    .unwrap_or_default();
            }
            reply
        }
    };

    user_notes.extend(handler.user_notes.get().into_iter().flatten().cloned());
    reply.or_else(|| (!user_notes.is_empty()).then_some(Reply::Silence))
}

/// Uses a thread rather than an async timeout, because file operations can block.
fn dispatch_with_time_limit(handler: Arc<EventHandler>) -> Result<Reply, HookFailure> {
    let limit = match handler.event.kind {
        EventKind::SessionEnd => SESSION_END_TIMEOUT,
        EventKind::PermissionRequest => {
            STORE_TIMEOUT + approval_wait(&handler.event, handler.settings()).unwrap_or_default()
        }
        _ => STORE_TIMEOUT,
    };

    let deadline = Instant::now() + limit;
    let (refusal_sender, refusal_receiver) = mpsc::channel();

    let watchdog = Watchdog::spawn(move || {
        new_runtime()?.block_on(async move {
            let reply = try_dispatch(&handler).await?;

            // A refusal is handed over before it's recorded, so that it stands even if recording hangs.
            if matches!(reply, Reply::BlockTool(_)) && refusal_sender.send(reply.clone()).is_ok() {
                handler.record_refusal().await;
            }
            Ok(reply)
        })
    });

    // Without a refusal, this returns as soon as the work ends and drops the sender.
    let refusal = refusal_receiver.recv_timeout(limit);
    let time_left = deadline.saturating_duration_since(Instant::now());

    if let Ok(refusal) = refusal {
        drop(watchdog.wait(RECORDING_TIMEOUT.min(time_left)));
        return Ok(refusal);
    }
    watchdog
        .wait(time_left)
        .unwrap_or_else(|| Err(HookError::TimedOut(limit).into()))
}

#[boxed(?Send)]
async fn try_dispatch(handler: &EventHandler) -> Result<Reply, HookFailure> {
    if handler.options.call == HookCall::SelfTest {
        handler.invocation.store().await.map_err(HookError::from)?;
        return Ok(Reply::Silence);
    }

    match handler.dispatch().await {
        Ok(reply) => {
            handler.invocation.credit_task_with_writes().await;
            handler.help_with_upkeep().await;
            Ok(reply)
        }
        Err(error) => Err(investigate_failure(handler, error).await),
    }
}

/// Makes a heavy command wait for a build slot. If that fails, the command runs straight away.
fn queue_for_build_slot(event: &Event, conversation: &Conversation, options: &HookOptions) -> Option<Reply> {
    // `handle_in_repo` has already reported unusable settings.
    let settings = resolve_settings(&event.cwd, options).ok()?;
    if settings.hook_mode() == HookMode::Off {
        return None;
    }

    let command = find_heavy_command(event, &settings)?;
    let handler = EventHandler::new(event, RepoChanges::default(), conversation, settings, options);

    new_runtime()
        .and_then(|runtime| runtime.block_on(handler.on_heavy_command(command)))
        .inspect_err(|error| tracing::debug!(%error, "running the command without a build slot"))
        .ok()
}

/// If this fails, the command is forgotten at the end of the turn.
fn forget_refused_command(event: &Event, directory: &Path, conversation: &Conversation, options: &HookOptions) {
    // `handle_in_repo` has already reported unusable settings.
    let Ok(settings) = resolve_settings(directory, options) else {
        return;
    };
    if settings.hook_mode() == HookMode::Off {
        return;
    }

    let handler = EventHandler::new(event, RepoChanges::default(), conversation, settings, options);
    let watchdog = Watchdog::spawn(move || new_runtime()?.block_on(handler.on_command_refused()));

    if let Some(Err(error)) = watchdog.wait(CLEANUP_TIMEOUT) {
        tracing::debug!(%error, "could not forget a refused command");
    }
}

fn resolve_settings(directory: &Path, options: &HookOptions) -> Result<Settings> {
    let overrides = Overrides::in_dir(directory).for_hooks();
    Ok(Settings::resolve(&overrides, &options.environment)?)
}
