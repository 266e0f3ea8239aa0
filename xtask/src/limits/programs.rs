//! The limits that users meet outside of the rules. Each is a constant beside its code, and is read from there.

use std::fmt::Write;
use std::fs;

use anyhow::{Context, Result};

use crate::command;

/// Written as core's `limits.rs`. In the place of each value stand a file, without `crates/agentcoord`, and its constant.
const LIMITS: &str = "
// Hooks and tools of coding agents
/// Time for which a lock of a hook lasts after the agent's last action.
-hooks/src/guard/renewal.rs LOCK_TTL_MS; // ms
/// Time for which a running command counts as work.
-hooks/src/state/commands.rs MAX_COMMAND_TIME_MS; // ms
/// Time for which a hook waits for the store.
-hooks/src/pipeline/handle.rs STORE_TIMEOUT; // ms
/// Characters of a command that others can see.
-core/src/redact/command.rs MAX_COMMAND_CHARS;
/// Characters of a prompt that others can see.
-core/src/redact/prose.rs MAX_PROSE_CHARS;
/// Shortest time between two trial merges of two worktrees.
-hooks/src/guard/trial_merge.rs MERGE_INTERVAL_MS; // ms
/// How long hooks keep the state of a conversation after its last event.
-hooks/src/state/cleanup.rs CONVERSATION_RETENTION; // ms
/// How long a change that hasn't landed is included in trial merges.
-hooks/src/state/cleanup.rs EDIT_RETENTION; // ms
/// Most commits for which `log` remembers the agent.
-hooks/src/state/commit_credits.rs MAX_CREDITS;
/// Most files in one directory that a shell command locks individually; beyond that, it locks the directory.
-shell/src/summary.rs MAX_FILES_PER_DIR;
/// Most files that are checked for one shell command.
-shell/src/summary.rs MAX_FILES;
/// Deepest nesting of substitutions, groups and loops that's followed in a shell command.
-shell/src/syntax/tree.rs MAX_NESTING;
/// Most text that a shell command's variables, globs and loops are expanded to.
-shell/src/expansion/env.rs MAX_WORK; // bytes
/// Time that a hook spends on working out what a shell command changes.
-hooks/src/pipeline/handle.rs PREDICTION_TIMEOUT; // ms
/// Most directories that are searched for checkouts when a command removes a directory.
-hooks/src/event/nested_checkouts.rs MAX_SEARCHED_DIRS;
/// Longest wait of an MCP tool, in seconds.
-mcp/src/tools/arguments.rs WAIT;
/// Characters of other tasks' results in the response of one tool, or the text output of one command.
-cli/src/commands/tasks/outcome_view.rs RESULT_TEXT_CHARS;

// Python
/// Most handlers that one worker runs at a time.
-python/src/worker.rs MAX_CONCURRENCY;

// Turns and landings
/// Cores for each build that a machine runs at a time, by default.
-build-queue/src/capacity.rs CORES_PER_BUILD;
/// Memory for each of these builds.
-build-queue/src/capacity.rs MEMORY_BYTES_PER_BUILD; // bytes
/// Longest wait for a turn in a hook.
-build-queue/src/keeper/client.rs MAX_HOOK_WAIT; // ms
/// Time in which a command must begin to keep its slot.
-build-queue/src/keeper/watch.rs START_GRACE_PERIOD; // ms
/// Time after which an agent's idle command gives its slot up.
-build-queue/src/keeper/idle.rs IDLE_PERIOD; // ms
/// The same, if it's waiting for a build daemon.
-build-queue/src/keeper/idle.rs DAEMON_CLIENT_IDLE_PERIOD; // ms
/// Most branches that one check lands.
-land/src/batch/stack.rs MAX_BATCH;
/// Longest wait of a check for a build slot, after which it runs without one.
-build-queue/src/in_process.rs MAX_CHECK_WAIT; // ms
/// Longest wait of a landing for the lock on the merge queue.
-land/src/landing.rs MAX_QUEUE_WAIT; // ms
/// Most rounds of checks for one landing, while its target keeps moving.
-land/src/batch/head.rs MAX_ROUNDS;
/// Time after which `land` answers in the shell of a coding agent.
-cli/src/commands/land/mod.rs AGENT_WAIT; // ms

// Commands
/// Time from the signal to the kill, for a command of `run` or `locks run`.
-cli/src/process/child.rs KILL_GRACE_PERIOD; // ms
/// Largest plan for `tasks import`; JSON lines have no limit.
-plan/src/source/mod.rs MAX_TEXT_BYTES; // bytes
/// Deepest nesting of the items in a plan.
-plan/src/order/nesting.rs MAX_DEPTH;
/// Most items in a range such as `T001-T020` in a plan.
-plan/src/formats/prose/reference.rs MAX_RANGE_LABELS;
/// Pages that one call of `tasks` reads.
-cli/src/commands/tasks/listing.rs MAX_PAGES;
/// Pages that one call of `board search` reads.
-cli/src/commands/board/search.rs PAGES;
/// Most entries that one `audit` command seals.
-cli/src/commands/audit/view.rs SHARE;
/// Most recent failures that the inbox lists. It shows the newest, and counts the rest.
/src/attention/tasks.rs MAX_FAILED_TASKS;
/// Time between two background prunes.
/src/leader/history.rs PRUNE_INTERVAL; // ms
/// Time between two checks for unsealed audit entries by hooks and servers, when there's no leader.
/src/leader/history.rs UPKEEP_INTERVAL; // ms

// HTTP servers
/// Shortest token that `serve` and `mcp --http` accept.
-http/src/token.rs MIN_TOKEN_LENGTH; // bytes
/// Most idle connections to either server. Beyond that, the one that has been idle the longest is closed.
-http/src/server.rs MAX_IDLE_CONNECTIONS;
/// Time a client has to start a request, to send its body or to read the response, before its connection is closed.
-http/src/server.rs IDLE_TIMEOUT; // ms
/// Largest request body for `mcp --http`.
-mcp/src/http.rs MAX_REQUEST_BYTES; // bytes
/// Largest request body for `serve`.
-cli/src/ui/dashboard/server/routes.rs MAX_BODY_BYTES; // bytes

// Engines
/// Time for which a call waits for an engine, unless a Rust program sets `patience`.
/src/config.rs PATIENCE; // ms
/// Time for which a call waits for a busy database.
-fs/src/sqlite/connection.rs BUSY; // ms
/// Largest jump of the engine's wall clock that counts when the caller's clock disagrees.
-core/src/time.rs WALL_STEP_LIMIT; // ms
/// Largest database that a single command returns to Redis.
/src/failover/failback/timing.rs SMALL; // bytes
/// Longest name of a namespace.
-fs/src/layout.rs NAMESPACE_BYTES; // bytes
";

/// Returns the list with the values of the constants.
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
        let text = fs::read_to_string(command::root().join(&path)).with_context(|| format!("cannot read {path}"))?;
        let value = value_of(&text, name).with_context(|| format!("{path} has no constant {name}"))?;
        writeln!(source, "pub const {name}: u64 = {value};{unit}")?;
    }
    Ok(source)
}

/// Returns the expression of a constant; that of a duration in milliseconds.
fn value_of(text: &str, name: &str) -> Option<String> {
    let value = text
        .split_once(&format!("const {name}: "))?
        .1
        .split_once(" = ")?
        .1
        .split_once(';')?
        .0;
    let seconds = value
        .strip_prefix("Duration::from_secs(")
        .and_then(|rest| rest.strip_suffix(')'));
    Some(seconds.map_or_else(|| value.to_owned(), |seconds| format!("{seconds} * 1_000")))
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
