//! All defaults and limits, in one place.
//!
//! `cargo xtask docs` generates `docs/reference/limits.md` from this file. A `//` line above a group of constants
//! becomes a table's heading, each constant's doc comment becomes a row, and its trailing comment gives the unit.

// Agents

/// How long a process's session survives without a heartbeat.
pub const SESSION_TTL: u64 = 30_000; // ms
/// How long the session of an agent that works from a shell survives between `agentcoord` commands.
pub const SHELL_SESSION_TTL: u64 = 3_600_000; // ms
/// How long an agent can hold a lock or task without progress before it counts as stuck (`stuck_after` setting).
pub const HUNG_THRESHOLD: u64 = 300_000; // ms

// Waiting

/// How long a waiting agent has to accept a lock or task that's offered to it. After that, the next agent in line gets
/// the offer.
pub const OFFER: u64 = 2_000; // ms
/// Time allowed for clients to reconnect when a new epoch starts, such as after a failover. Offers don't expire during
/// this time.
pub const RECONNECT: u64 = 10_000; // ms

// Tasks

/// How long a claim made from a shell lasts, if `--ttl` wasn't given for the claim or the task.
pub const SHELL_TASK_LEASE: u64 = 3_600_000; // ms
/// Default number of attempts per task.
pub const MAX_ATTEMPTS: u32 = 3;
/// Number of times a task can lose its worker before it's marked dead.
pub const MAX_CRASHES: u32 = 3;
/// Retry delay after a task's first failure. It doubles with each further failure.
pub const BACKOFF_FIRST: u64 = 1_000; // ms
/// Maximum retry delay.
pub const BACKOFF_MOST: u64 = 600_000; // ms
/// Random jitter on the retry delay, in either direction.
pub const BACKOFF_JITTER: u32 = 20; // %
/// Default task priority. Priorities range from 1 to 5, and 5 is claimed first.
pub const PRIORITY: u8 = 3;
/// Maximum number of times the next ready task can be skipped because its paths are in use.
pub const PASSES: u32 = 16;
/// Maximum tags per task or thread, and required capabilities per task.
pub const TAGS: usize = 16;
/// Maximum paths that a task can list in `touches`.
pub const TOUCHES: usize = 16;
/// Maximum tags per claim, and capabilities per agent.
pub const CLAIM_TAGS: usize = 32;
/// Maximum tasks created per request.
pub const CREATE_CHUNK: usize = 100;
/// Maximum tasks that a worker can finish in one `task/turn` request. The same limit applies to the tasks it claims.
pub const TURN: usize = 64;
/// Maximum dependencies across all the tasks in a request.
pub const DEPENDENCIES: usize = 256;
/// Tasks scanned per page of a filtered listing.
pub const TASKS_PER_LOOK: usize = 10_000;

// Approvals

/// Default time allowed for a decision.
pub const APPROVAL_EXPIRY: u64 = 3_600_000; // ms
/// Maximum quorum, and maximum eligible voters per request.
pub const VOTERS: usize = 32;
/// Maximum size of a vote's signature (twice what the largest RSA keys need).
pub const SIGNATURE_BYTES: usize = 8_192; // bytes

// Requests and events

/// How long an idempotency key is remembered. Reusing the key within this time returns the original record.
pub const KEY_TTL: u64 = 24 * 3_600_000; // ms
/// Minimum time that responses are kept after a client's last write, in case the client resends a request.
pub const REPLAY_TTL: u64 = 3_600_000; // ms
/// Number of recent responses that are kept for each client.
pub const REPLAY_WINDOW: u64 = 256;
/// Minimum number of events kept.
pub const EVENT_WINDOW: u64 = 100_000;

// History

/// How long finished records are kept (`retention` setting).
pub const RETENTION: u64 = 7 * 24 * 3_600_000; // ms
/// Maximum finished records kept of each kind (`retained` setting).
pub const RETAINED: u64 = 100_000;
/// How long an agent's latest outcome, such as a refused edit, is remembered in order to spot repeats.
pub const OUTCOME_TTL: u64 = 3_600_000; // ms
/// Maximum times in a row that the same refusal is added to the event log. Further repeats are dropped.
pub const OUTCOME_REPEATS: u32 = 20;
/// Maximum size of the description of an outcome, such as a refused edit.
pub const OUTCOME_BYTES: usize = 32_768; // bytes

// Redis

/// How long Redis can go without responding or accepting a write before failover to SQLite (`detection` setting).
pub const DETECTION: u64 = 1_000; // ms
/// How long Redis must stay healthy before the workspace switches back to it (`return_after` setting).
pub const RETURN_AFTER: u64 = 10_000; // ms

// Work per step

/// Maximum overdue items, such as expired locks, that a write cleans up before doing its own work.
pub const REAP_PER_STEP: usize = 8;
/// Maximum records changed, and maximum waiters checked, in one step (one atomic write). Any remaining work is left for
/// later steps.
pub const WORK_PER_STEP: usize = 64;
/// Maximum combinations of capabilities searched per claim. When a step makes several tasks ready, they share this
/// limit.
pub const SEEKS_PER_STEP: usize = 1_024;
/// Maximum tasks and dependent tasks checked in one step while old records are being pruned.
pub const PRUNE_READS: usize = 512;
/// Ready tasks that a claim examines while searching for one whose paths are free.
pub const TASKS_COMPARED: usize = 16;
/// Claimed tasks examined while searching for a task whose paths are free.
pub const CLAIMS_COMPARED: usize = 64;
/// Locks examined for each ready task, to find out whether its paths are free.
pub const LOCKS_COMPARED: usize = 256;

// Internal

/// Number of audit entries whose seals (the hashes that reveal tampering) are stored together in one record.
pub const SEAL_RUN: u64 = 256;

// Locks

/// Maximum nesting depth of lock owners. For example, a claim is nested in the session that made it.
pub const OWNER_DEPTH: usize = 16;
/// Holders and waiters examined by deadlock detection.
pub const LOCK_EDGES: usize = 4_096;
/// Locks and waiters that one request is checked against.
pub const LOCK_ENTRIES: usize = 65_536;
/// Maximum path length.
pub const PATH_BYTES: usize = 4_096; // bytes
/// Maximum components per path.
pub const PATH_DEPTH: usize = 64;
/// Maximum paths per request, and files matched per pattern.
pub const PATHS: usize = 64;

// Text, names and durations

/// Maximum title length.
pub const TITLE_BYTES: usize = 1_024; // bytes
/// Maximum length of an agent name, role, tag, capability or type.
pub const NAME_BYTES: usize = 128; // bytes
/// Maximum length of an intent, note, reason, status or approval description.
pub const NOTE_BYTES: usize = 4_096; // bytes
/// Maximum size of a payload, result, task description, message, diff or audit entry.
pub const BLOB_BYTES: usize = 1 << 20; // bytes
/// Maximum length of an idempotency key.
pub const KEY_BYTES: usize = 256; // bytes
/// Maximum duration.
pub const DURATION: u64 = 10 * 365 * 24 * 3_600_000; // ms

// Board

/// Maximum recipients per message, and mentions recognized in its text.
pub const ADDRESSEES: usize = 16;
/// Maximum participants per thread.
pub const AUDIENCE: usize = 32;
/// Threads scanned per page of a search or filtered listing.
pub const THREADS_PER_LOOK: usize = 2_000;
/// Maximum unanswered questions listed in the inbox. It shows the newest and counts the rest.
pub const QUESTIONS: usize = 1_000;
/// Messages scanned per page of a search.
pub const MESSAGES_PER_LOOK: usize = 1_000;
