//! `doctor`: finds out why agents aren't coordinating. Hooks never fail, so nothing else would reveal a broken one.

mod snapshots;
mod view;

use std::time::{Duration, Instant};

use agentcoord::backend::{Connection, EngineKind};
use agentcoord::internal::{Condition, RedisNow, Workspace};
use agentcoord::settings::Settings;
use agentcoord_caller::BackendStatus;
use agentcoord_hooks::install::{self, Consumer, Gap, Protection, Report, probe};
use agentcoord_hooks::integrations::{HookCall, Integration};
use agentcoord_hooks::{CallLog, CallSource, DAEMON_ADVICE, is_daemon_running};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::environment::Environment;
use agentcoord_views::clock::{Stamp, ago};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use self::view::{Check, View};

/// How long a hook's failure keeps being reported.
const MAX_FAILURE_AGE: Duration = Duration::from_secs(24 * 60 * 60);

/// Whether to fix what's found.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Add anything that's missing from your coding agents' configuration
    #[arg(long)]
    fix: bool,
}

/// Checks the installed command, the settings, the backend, and the hooks of each coding agent that's in use here.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let settings = context.settings();
    let workspace = Workspace::discover(&settings.cwd, Some(&settings.state_dir))?;

    let mut checks = vec![check_installed_command(settings.environment())];
    for key in settings.unknown_keys() {
        checks.push(Check::warning("settings", key.to_string()));
    }
    checks.extend(check_backend(context).await);
    checks.extend(check_coding_agents(settings, &workspace, &args));
    checks.extend(snapshots::check_snapshots(settings));
    if is_daemon_running(&settings.state_dir) {
        checks.push(Check::good("daemon", DAEMON_ADVICE));
    }

    // A missing command has already been reported.
    let gaps = install::find_gaps(settings).into_iter();
    checks.extend(gaps.filter(|gap| gap.part != Protection::Command).map(Check::from));

    checks.extend(check_recent_failure(
        "hooks",
        CallLog::read(&settings.state_dir, CallSource::Unknown),
    ));
    Ok(View { checks })
}

/// Checks that hooks will find this version of `agentcoord`.
fn check_installed_command(environment: &Environment) -> Check {
    let our_version = env!("CARGO_PKG_VERSION");
    let Some(installed) = probe::installed_version(environment) else {
        return Gap::missing_command().into();
    };
    if installed != our_version {
        let message = format!("your PATH has agentcoord {installed}, but this is {our_version}");
        return Check::problem("command", message);
    }

    let next_step = probe::path_hidden_from_desktop().map(|path| {
        format!(
            "GUI apps may not see your PATH. To fix that: ln -s {} ~/.local/bin/",
            shell_quote(&path)
        )
    });
    Check::good("command", format!("agentcoord {our_version}")).with_next_step(next_step)
}

async fn check_backend(context: &Context) -> Vec<Check> {
    let BackendStatus { connection, condition } = match context.invocation().backend_status().await {
        Ok(status) => status,
        Err(error) => {
            let error = CliError::from(error);
            let next_step = error.next.into_iter().next().map(|next| next.command);
            return vec![Check::problem("backend", error.message).with_next_step(next_step)];
        }
    };

    let mut checks = vec![check_health(&connection, &condition).await];
    for risk in &condition.risks {
        checks.push(Check::warning("backend", risk.to_string()).with_next_step(risk.advice("the Redis server")));
    }
    checks
}

/// Reports the backend's most serious problem, or that it has none.
async fn check_health(connection: &Connection, condition: &Condition) -> Check {
    let backend = condition.engine.word();
    let name = if condition.engine == EngineKind::Sqlite {
        "SQLite"
    } else {
        "Redis"
    };
    let warn = |reason: &str| {
        Check::warning("backend", format!("{backend}: {reason}"))
            .with_text(format!("{name}: {reason}"))
            .with_next_step("agentcoord store".to_owned())
    };

    if !connection.has_space() {
        return warn(BackendStatus::DISK_FULL);
    }

    if let Err(error) = connection.probe_write_lock().await {
        return Check::problem("backend", CliError::from(error).message);
    }

    match &condition.redis {
        // An outage makes no difference if a person has moved the workspace to SQLite.
        RedisNow::Away(outage) if !condition.by_hand => {
            if connection.is_redis_full().await {
                report_full_redis(condition)
            } else if has_fallback(condition) {
                warn(condition.reason.as_ref().unwrap_or(outage))
            } else {
                Check::problem("backend", outage).with_next_step("agentcoord store".to_owned())
            }
        }
        // The reason for the failover no longer applies. If the move keeps failing, that command says why.
        RedisNow::Ready if condition.reason.is_some() && !condition.by_hand => {
            warn("Redis is back, but the workspace hasn't moved there yet")
                .with_next_step("agentcoord store use redis".to_owned())
        }
        _ if condition.degraded => {
            let default_reason = "Redis is configured, but the workspace hasn't moved there";
            warn(condition.reason.as_deref().unwrap_or(default_reason))
        }
        RedisNow::Other(problem) => warn(problem),
        _ => Check::good("backend", backend).with_text(name),
    }
}

/// Returns whether SQLite has taken over from Redis, or is ready to.
fn has_fallback(condition: &Condition) -> bool {
    condition.degraded || condition.protected
}

fn report_full_redis(condition: &Condition) -> Check {
    let (effect, next_step) = if has_fallback(condition) {
        (
            "agents fall back to SQLite",
            "raise `maxmemory` on the Redis server; or free memory with `agentcoord store prune --older-than 0s \
             --events`; or stay on SQLite with `agentcoord store use sqlite`",
        )
    } else {
        (
            "it refuses new tasks, messages, approvals and audit entries",
            "raise `maxmemory` on the Redis server; or finish or cancel tasks, and delete them with `agentcoord store \
             prune --older-than 0s --events`; or move the workspace with `agentcoord store use sqlite`",
        )
    };
    Check::problem("backend", format!("Redis is full, so {effect}")).with_next_step(next_step.to_owned())
}

/// Checks each coding agent's configuration, completing it first with `--fix`, and then tries its hooks.
fn check_coding_agents(settings: &Settings, workspace: &Workspace, args: &Args) -> Vec<Check> {
    let integrations = install::detect_coding_agents(&workspace.root, settings.environment());
    if integrations.is_empty() {
        let warning = Check::warning("hooks", "no coding agent was found here");
        return vec![warning.with_next_step("agentcoord init --host NAME".to_owned())];
    }

    let plan = install::plan_repair(workspace, &integrations);
    let report = if args.fix { plan.apply(settings) } else { plan.preview() };

    let mut checks = Vec::new();
    for integration in integrations {
        match check_configuration(&report, integration) {
            Some(problem) => checks.push(problem),
            None => checks.extend(check_hooks(settings, integration)),
        }
    }

    for edited in &report.edited {
        let message = format!("{} has been edited, so it isn't kept up to date", edited.file);
        let next_step = "to regenerate it, delete it and run `agentcoord init`".to_owned();
        checks.push(Check::warning(edited.consumer.title(), message).with_next_step(next_step));
    }
    checks
}

/// Reports a problem if a coding agent's configuration files are incomplete.
fn check_configuration(report: &Report, integration: &'static Integration) -> Option<Check> {
    let consumer = Consumer::CodingAgent(integration);

    let skipped = report.describe_skipped_for(consumer);
    if !skipped.is_empty() {
        return Some(Check::problem(integration.title, skipped.join("; ")));
    }

    let pending = report.pending_files(consumer);
    if !pending.is_empty() {
        let message = format!("outdated or not set up in {}", pending.join(", "));
        let next_step = format!("agentcoord init --host {}", integration.name);
        return Some(Check::problem(integration.title, message).with_next_step(next_step));
    }
    None
}

/// Tests a coding agent's hooks, and reports on its real calls to them.
fn check_hooks(settings: &Settings, integration: &'static Integration) -> Vec<Check> {
    let subject = integration.title;
    let result = time_test_call(settings, integration);
    let calls = CallLog::read(&settings.state_dir, CallSource::CodingAgent(integration));

    let check = match result {
        Err(reason) => Check::problem(subject, format!("the hooks don't work: {reason}")),
        Ok(elapsed) => {
            let works = format!("the hooks work ({} ms)", elapsed.as_millis());
            if calls.last_call_at > 0 {
                Check::good(
                    subject,
                    format!("{works}; last call {}", ago(Stamp(calls.last_call_at))),
                )
            } else if let Some(advice) = integration.advice {
                Check::warning(subject, format!("{works}; not called yet")).with_next_step(advice.to_owned())
            } else {
                Check::good(subject, format!("{works}; not called yet"))
            }
        }
    };

    let mut checks = vec![check];
    checks.extend(check_recent_failure(subject, calls));
    checks
}

/// Calls a hook with an event that changes nothing. Returns how long that took, or what went wrong.
fn time_test_call(settings: &Settings, integration: &Integration) -> Result<Duration, String> {
    // A hook exits with 0 whatever happens, so that proves nothing. Instead, it records the call and any failure here.
    CallLog::clear(&settings.state_dir, CallSource::Doctor);

    let start = Instant::now();
    let was_accepted = probe::hook_accepts_sample_event(integration, &settings.cwd, settings.environment());
    let elapsed = start.elapsed();

    let recorded = CallLog::read(&settings.state_dir, CallSource::Doctor);
    match recorded.problem {
        Some(problem) => Err(problem.message),
        None if was_accepted && recorded.last_call_at > 0 => Ok(elapsed),
        None => Err(format!(
            "`{}` didn't respond",
            integration.bare_command(HookCall::Standard)
        )),
    }
}

/// Warns if a hook has recently failed to do its job.
fn check_recent_failure(subject: &'static str, calls: CallLog) -> Option<Check> {
    let problem = calls.problem?;
    let age = Duration::from_millis(Stamp::now().0.saturating_sub(problem.at));
    if age >= MAX_FAILURE_AGE {
        return None;
    }

    let message = format!("a hook failed {}: {}", ago(Stamp(problem.at)), problem.message);
    Some(Check::warning(subject, message))
}
