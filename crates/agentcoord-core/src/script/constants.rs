//! Generates the constants that the scripts share with the Rust rules.
//!
//! They're fields of tables, because Lua only allows a function 200 locals, and all the shared code is one function.

use crate::audit::chain;
use crate::key_table::KeyKind;
use crate::{ids, limiter, limits, schedule, time};

macro_rules! by_name {
    ($($module:ident::$name:ident,)+) => { &[$((stringify!($name), $module::$name as u64)),+] };
}

/// What scripts can read as `limits.NAME`.
pub(super) const LIMITS: &[(&str, u64)] = by_name![
    chain::HASH_DIGITS,
    ids::SHORT_ID,
    ids::TOKENS_OF_EPOCH,
    ids::TOKENS_OF_MS,
    ids::TOKENS_OF_TIME,
    ids::TOKEN_LEAP,
    ids::TOKEN_LIMIT,
    limiter::ASKING_DELAY,
    limiter::MAX_PRICE,
    limiter::MICROS_PER_MS,
    limiter::OLDEST_CALLER_TTL,
    limiter::SURPLUS_TTL,
    limits::AUDIENCE,
    limits::BACKOFF_FIRST,
    limits::BACKLOG_SAMPLING,
    limits::BACKOFF_JITTER,
    limits::BACKOFF_MOST,
    limits::CLAIMED_INPUT_BYTES,
    limits::CLAIMS_COMPARED,
    limits::CLAIM_TAGS,
    limits::STOP_TIMEOUT,
    limits::RUN_FOLLOWERS,
    limits::CRASH_GAP,
    limits::DEPENDENCIES,
    limits::DURATION,
    limits::EVENT_WINDOW,
    limits::KEY_TTL,
    limits::LAST_WORKER_TTL,
    limits::LOCKS_COMPARED,
    limits::LOCK_EDGES,
    limits::LOCK_ENTRIES,
    limits::MAX_ATTEMPTS,
    limits::MAX_CRASHES,
    limits::OFFER,
    limits::OUTCOME_REPEATS,
    limits::OUTCOME_TTL,
    limits::OWNER_DEPTH,
    limits::PASSES,
    limits::RECENT_RUNS,
    limits::RUNS_PERIOD,
    limits::PRIORITY,
    limits::PRUNE_READS,
    limits::REAP_PER_STEP,
    limits::RECHECK_BATCH,
    limits::RECHECK_FIRST,
    limits::RECHECK_MOST,
    limits::RECONNECT,
    limits::REPLACED_TASKS,
    limits::REPLAY_TTL,
    limits::REPLAY_WINDOW,
    limits::SEAL_RUN,
    limits::SEEKS_PER_STEP,
    limits::SHORT_DELAY,
    limits::SPARED_TTL,
    limits::STEPS_AT_ONCE,
    limits::TASKS_COMPARED,
    limits::TASK_MESSAGES,
    limits::TIMEOUT_WINDOW,
    limits::WAIT_READS,
    limits::WORK_PER_STEP,
    schedule::BID_DELAY,
    schedule::CLOCK_SLIP,
    time::NEVER,
    time::WALL_GAP_LIMIT,
    time::WALL_STEP_LIMIT,
];

pub(super) fn generate() -> String {
    let limits: Vec<String> = LIMITS.iter().map(|(name, value)| format!("{name} = {value}")).collect();
    let kinds: Vec<String> = KeyKind::ALL.iter().copied().map(generate_kind).collect();
    format!(
        "local limits = {{{}}}\nlocal key_kinds = {{{}}}\n",
        limits.join(", "),
        kinds.join(", ")
    )
}

fn generate_kind(kind: KeyKind) -> String {
    let prefix = kind.prefix();
    match kind.defaults() {
        Some(defaults) => format!("{kind:?} = {{prefix = '{prefix}', defaults = [=[{defaults}]=]}}"),
        None => format!("{kind:?} = {{prefix = '{prefix}'}}"),
    }
}
