//! Every default and every bound, in one place.
//!
//! `cargo xtask docs` makes `docs/reference/limits.md` from this file. The `//` line above constants is the heading of their table,
//! the `///` lines of a constant are its row, and the comment behind it is its unit.

// Agents

/// Time to live of a process's session without heartbeats.
pub const SESSION_TTL: u64 = 30_000; // ms
/// Time to live of a shell agent's session without calls.
pub const SHELL_SESSION_TTL: u64 = 3_600_000; // ms
/// Time without progress after which an agent that holds something is stuck (setting `stuck_after`).
pub const HUNG_THRESHOLD: u64 = 300_000; // ms

// Waiting

/// Time to confirm an offered lock or task before it goes to the next waiter.
pub const OFFER: u64 = 2_000; // ms
/// Time at the beginning of an epoch in which no offer moves on, because clients reconnect.
pub const RECONNECT: u64 = 10_000; // ms

// Tasks

/// Lease of a claim in a shell, unless the claim or the task has its own.
pub const SHELL_TASK_LEASE: u64 = 3_600_000; // ms
/// Attempts at a task, unless it has its own number.
pub const MAX_ATTEMPTS: u32 = 3;
/// Lost workers after which a task is dead.
pub const MAX_CRASHES: u32 = 3;
/// Pause after the first failure of a task. Each further failure doubles it.
pub const BACKOFF_FIRST: u64 = 1_000; // ms
/// Longest pause after a failure.
pub const BACKOFF_MOST: u64 = 600_000; // ms
/// Random part of the pause, up or down.
pub const BACKOFF_JITTER: u32 = 20; // %
/// Priority of a task that names none. Priorities are 1 to 5, and 5 is claimed first.
pub const PRIORITY: u8 = 3;
/// Claims that may pass over the first ready task because others work on its paths.
pub const PASSES: u32 = 16;
/// Most tags of a task or thread, and most capabilities that a task requires.
pub const TAGS: usize = 16;
/// Most paths that a task touches.
pub const TOUCHES: usize = 16;
/// Most tags in a claim, and most capabilities of an agent.
pub const CLAIM_TAGS: usize = 32;
/// Most tasks in one request to create them.
pub const CREATE_CHUNK: usize = 100;
/// Most tasks that one `task/turn` ends, and most that it claims. A larger turn would save little, and would hold up other
/// steps.
pub const TURN: usize = 64;
/// Most dependencies of all tasks in one request.
pub const DEPENDENCIES: usize = 256;
/// Tasks that one page of a filtered listing looks at.
pub const TASKS_PER_LOOK: usize = 10_000;

// Approvals

/// Time for a decision, unless the request has its own.
pub const APPROVAL_EXPIRY: u64 = 3_600_000; // ms
/// Most people in a quorum, and most that a request can list as eligible.
pub const VOTERS: usize = 32;
/// Longest signature of a vote: twice that of the longest RSA keys.
pub const SIGNATURE_BYTES: usize = 8_192; // bytes

// Requests and events

/// Time for which a repeated idempotency key returns the first record.
pub const KEY_TTL: u64 = 24 * 3_600_000; // ms
/// Shortest time for which answers are kept after the last change by their client.
pub const REPLAY_TTL: u64 = 3_600_000; // ms
/// Latest requests of a client that have a stored answer.
pub const REPLAY_WINDOW: u64 = 256;
/// Events that are kept, at least.
pub const EVENT_WINDOW: u64 = 100_000;

// History

/// Time for which final records are kept (setting `retention`).
pub const RETENTION: u64 = 7 * 24 * 3_600_000; // ms
/// Most final records of a noun that are kept (setting `retained`).
pub const RETAINED: u64 = 100_000;

// Redis

/// Time without an answer or an accepted write after which the files take over (setting `detection`).
pub const DETECTION: u64 = 1_000; // ms
/// Time for which Redis must be healthy before the workspace returns to it (setting `return_after`).
pub const RETURN_AFTER: u64 = 10_000; // ms

// Work of one step

/// Due items that a mutation settles before its own work.
pub const REAP_PER_STEP: usize = 8;
/// Records that a step changes, and waiters that it checks, before it leaves the rest to later steps.
pub const WORK_PER_STEP: usize = 64;
/// Combinations of capabilities that one claim looks at, or one step for all tasks that it makes ready.
pub const SEEKS_PER_STEP: usize = 1_024;
/// Tasks and dependents that a prune checks before it leaves the rest to its next step.
pub const PRUNE_READS: usize = 512;
/// Ready tasks that a claim looks at to find one with free paths.
pub const TASKS_COMPARED: usize = 16;
/// Claimed tasks that this search looks at.
pub const CLAIMS_COMPARED: usize = 64;
/// Locks that this search looks at for each ready task.
pub const LOCKS_COMPARED: usize = 256;

// Internal

/// Audit entries with seals in one record.
pub const SEAL_RUN: u64 = 256;

// Locks

/// Most levels of owners: a session, its claims, the sessions of its commands and so on.
pub const OWNER_DEPTH: usize = 16;
/// Holders and waiters that the search for a deadlock looks at.
pub const LOCK_EDGES: usize = 4_096;
/// Locks and waits that one request is compared with.
pub const LOCK_ENTRIES: usize = 65_536;
/// Longest path.
pub const PATH_BYTES: usize = 4_096; // bytes
/// Most parts of a path.
pub const PATH_DEPTH: usize = 64;
/// Most paths in one request, and most files that one pattern stands for.
pub const PATHS: usize = 64;

// Texts, names and durations

/// Longest title.
pub const TITLE_BYTES: usize = 1_024; // bytes
/// Longest name of an agent, role, tag, capability or type.
pub const NAME_BYTES: usize = 128; // bytes
/// Longest intent, note, reason, status, or description of an approval.
pub const NOTE_BYTES: usize = 4_096; // bytes
/// Longest payload, result, description of a task, message, diff or audit entry.
pub const BLOB_BYTES: usize = 1 << 20; // bytes
/// Longest idempotency key.
pub const KEY_BYTES: usize = 256; // bytes
/// Longest duration that is accepted.
pub const DURATION: u64 = 10 * 365 * 24 * 3_600_000; // ms

// Board

/// Most addressees of a message, and most mentions in its text that count.
pub const ADDRESSEES: usize = 16;
/// Most participants of a thread.
pub const AUDIENCE: usize = 32;
/// Threads that one page of a search or a filtered listing looks at.
pub const THREADS_PER_LOOK: usize = 2_000;
/// Most unanswered questions that the inbox lists. It shows the newest, and counts the rest.
pub const QUESTIONS: usize = 1_000;
/// Messages that one page of a search looks at.
pub const MESSAGES_PER_LOOK: usize = 1_000;
