//! User-visible limits outside the coordination rules. Each value is read from a constant next to the code that uses
//! it.

use std::fmt::Write;
use std::fs;

use anyhow::{Context, Result};

use crate::command;

/// Uses the same format as core's `limits.rs`, except that each declaration is replaced by a file path (without the
/// `crates/agentcoord` prefix) and the name of a constant in that file.
const LIMITS: &str = "
// Coding agent hooks and tools
/// How long hooks keep a file locked after the agent's last action.
-hooks/src/guard/renewal.rs LOCK_TTL_MS; // ms
/// How long a single command can run before its agent may be reported as stuck.
-hooks/src/state/commands.rs MAX_COMMAND_TIME_MS; // ms
/// How many times other agents can wake an agent or extend its turn, after each prompt from you.
-hooks/src/state/session.rs MAX_WAKES;
/// How many additional wake-ups are allowed, as long as each leads to a completed task or reports one.
-hooks/src/state/session.rs MAX_EARNED_WAKES;
/// Largest file in a snapshot.
-snapshots/src/limits.rs MAX_FILE_BYTES; // bytes
/// Maximum uncommitted files that snapshots save per checkout.
-snapshots/src/limits.rs MAX_CHECKOUT_FILES;
/// Maximum total size of the uncommitted files that are saved per checkout.
-snapshots/src/limits.rs MAX_CHECKOUT_BYTES; // bytes
/// How long a file's saved version is kept after the file has been replaced or removed.
-snapshots/src/limits.rs RETENTION; // ms
/// Maximum total size of those versions per repository. Versions from ordinary edits are deleted first, then lost work.
-snapshots/src/limits.rs MAX_HISTORY_BYTES; // bytes
/// Maximum recorded changes that `agentcoord restore` can revert.
-snapshots/src/limits.rs MAX_CHANGES;
/// How long a hook waits for the backend.
-hooks/src/pipeline/handle.rs STORE_TIMEOUT; // ms
/// Maximum characters of an agent's command that other agents and people can see.
-core/src/redact/command.rs MAX_COMMAND_CHARS;
/// Maximum characters of an agent's prompt that `status` shows to you.
-core/src/redact/prose.rs MAX_PROSE_CHARS;
/// Maximum age of unmerged changes that are checked for conflicts with other worktrees.
-hooks/src/state/cleanup.rs EDIT_RETENTION; // ms
/// Number of recent commits that `agentcoord log` can attribute to an agent.
-commit/src/credits.rs MAX_CREDITS;
/// Maximum files checked per shell command.
-shell/src/summary.rs MAX_FILES;
/// Maximum nesting depth of substitutions, groups and loops analyzed in a shell command.
-shell/src/syntax/tree.rs MAX_NESTING;
/// Maximum text produced by expanding a shell command's variables, globs and loops.
-shell/src/expansion/env.rs MAX_WORK; // bytes
/// How long a hook spends working out what a shell command will change.
-hooks/src/pipeline/handle.rs PREDICTION_TIMEOUT; // ms
/// Maximum time an MCP tool waits, in seconds.
-mcp/src/tools/arguments.rs WAIT;
/// Maximum characters of task results in an MCP tool's response or a command's text output.
-views/src/tasks/outcome_view.rs RESULT_TEXT_CHARS;

// Python
/// Maximum concurrent handlers per worker.
-python/src/worker.rs MAX_CONCURRENCY;

// Build queue and merge queue
/// Cores per build slot, by default.
-build-queue/src/capacity.rs CORES_PER_BUILD;
/// Memory per build slot, by default.
-build-queue/src/capacity.rs MEMORY_BYTES_PER_BUILD; // bytes
/// Maximum time a hook waits for a build slot.
-build-queue/src/keeper/client.rs MAX_HOOK_WAIT; // ms
/// How long an agent's command can be idle before it gives up its slot.
-build-queue/src/keeper/idle.rs IDLE_PERIOD; // ms
/// How long an idle command keeps its build slot while waiting for a build daemon.
-build-queue/src/keeper/idle.rs DAEMON_CLIENT_IDLE_PERIOD; // ms
/// Maximum branches that the merge queue checks and lands together.
-land/src/queue/estimate.rs MAX_BATCH;
/// Maximum time a check waits for a build slot before running without one.
-build-queue/src/in_process.rs MAX_CHECK_WAIT; // ms
/// Maximum time a landing waits for the merge queue's lock.
-land/src/worker/waiter.rs MAX_QUEUE_WAIT; // ms
/// Maximum rounds of checks per landing, for example if others keep committing to the target branch.
-land/src/batch/head.rs MAX_ROUNDS;
/// How long `land` waits in a coding agent's shell before continuing in the background.
-cli/src/commands/land/mod.rs AGENT_WAIT; // ms
/// How long a task stays claimed if the process that's landing it is killed.
-land/src/custody.rs HOLDER_TTL; // ms
/// How long a team's task stays claimed if the process that's landing it is killed.
-land/src/custody.rs TEAM_HOLDER_TTL; // ms
/// How long a branch that keeps conflicting reserves the conflicted files.
-land/src/submission/record.rs RESERVATION_PERIOD; // ms
/// Number of recent landings that a branch is compared with, to see whether it undoes one.
-land/src/history/undone.rs MAX_LANDINGS;
/// How long the merge queue remembers a failure that nobody deals with.
-land/src/queue/store.rs MAX_FAILURE_AGE; // ms

// Commands
/// Time allowed for a command to exit after SIGTERM, before `run` or `locks run` kills it.
-cli/src/process/child.rs KILL_GRACE_PERIOD; // ms
/// Maximum plan size for `tasks import`. JSON Lines input has no limit.
-plan/src/source/mod.rs MAX_TEXT_BYTES; // bytes
/// Maximum nesting depth of a plan's items.
-plan/src/order/nesting.rs MAX_DEPTH;
/// Maximum items in a plan range such as `T001-T020`.
-plan/src/formats/prose/reference.rs MAX_RANGE_LABELS;
/// Maximum failed tasks listed one by one in the inbox. Older ones are only counted, unless they block other tasks.
/src/monitoring/attention/tasks.rs MAX_FAILED_TASKS;

// HTTP servers
/// Minimum token length for `serve` and `mcp --http`.
-http/src/token.rs MIN_TOKEN_LENGTH; // bytes
/// Time allowed for a client to start a request, send its body or read the response before it's disconnected.
-http/src/server.rs IDLE_TIMEOUT; // ms
/// Maximum request body size for `mcp --http`.
-mcp/src/http.rs MAX_REQUEST_BYTES; // bytes
/// Maximum request body size for `serve`.
-dashboard/src/server/routes.rs MAX_BODY_BYTES; // bytes

// Backends
/// How long a call waits for an unavailable backend, unless a Rust program sets `patience`.
/src/backend/config.rs DEFAULT_PATIENCE; // ms
/// How long a call waits for a busy SQLite database.
-fs/src/sqlite/connection.rs BUSY_TIMEOUT; // ms
/// Largest SQLite database that a short-lived command will automatically copy to Redis after an outage.
/src/backend/failover/failback/timing.rs MAX_COMMAND_COPY_BYTES; // bytes
/// Maximum length of a namespace name.
-fs/src/layout.rs MAX_NAMESPACE_BYTES; // bytes
";

/// Returns [`LIMITS`] with each constant's value filled in.
pub(super) fn as_source() -> Result<String> {
    let mut source = String::new();
    for line in LIMITS.lines() {
        let Some((file, (name, unit))) = line
            .split_once(".rs ")
            .and_then(|(f, rest)| Some((f, rest.split_once(';')?)))
        else {
            writeln!(source, "{line}")?;
            continue;
        };
        let path = format!("crates/agentcoord{file}.rs");
        let text = fs::read_to_string(command::root().join(&path)).with_context(|| format!("could not read {path}"))?;
        let value = value_of(&text, name).with_context(|| format!("{path} has no constant {name}"))?;
        writeln!(source, "pub const {name}: u64 = {value};{unit}")?;
    }
    Ok(source)
}

/// Returns the expression that defines a constant. Durations are converted to milliseconds.
fn value_of(text: &str, name: &str) -> Option<String> {
    let value = text
        .split_once(&format!("const {name}: "))?
        .1
        .split_once(" = ")?
        .1
        .split_once(';')?
        .0;

    let argument_of = |constructor: &str| value.strip_prefix(constructor)?.strip_suffix(')');
    Some(match argument_of("Duration::from_secs(") {
        Some(seconds) => format!("{seconds} * 1_000"),
        None => argument_of("Duration::from_millis(").unwrap_or(value).to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_is_found_by_its_whole_name() {
        let text = "const LAST_WAIT: u64 = 1;\npub(crate) const WAIT: Duration = Duration::from_secs(30 * 60);";
        assert_eq!(value_of(text, "WAIT").as_deref(), Some("30 * 60 * 1_000"));
        assert_eq!(value_of(text, "LAST_WAIT").as_deref(), Some("1"));
        assert_eq!(value_of(text, "LAST"), None);
    }
}
