//! All defaults and limits, in one place.
//!
//! `cargo xtask docs` generates `docs/reference/limits.md` from this file. A `//` line above a group of constants
//! becomes a table's heading, each constant's doc comment becomes a row, and its trailing comment gives the unit.
//! The page leaves out the last group, whose constants only matter to the implementation.

// Agents

/// How long a long-running process can go without a heartbeat before its session expires.
pub const SESSION_TTL: u64 = 30_000; // ms
/// How long an agent that uses the CLI can go without running a command before its session expires.
pub const SHELL_SESSION_TTL: u64 = 3_600_000; // ms
/// How long an agent can hold a lock or task without progress before it counts as stuck (`stuck_after` setting).
pub const HUNG_THRESHOLD: u64 = 300_000; // ms
/// How long `hung` lists a process after its session has expired.
pub const EXPIRED_LISTING: u64 = 3_600_000; // ms

// Tasks

/// Default duration of a claim made with `tasks claim`. To override it, pass `--ttl` for the claim or the task.
pub const SHELL_TASK_LEASE: u64 = 3_600_000; // ms
/// Default number of attempts for a task that a library runs.
pub const LIBRARY_ATTEMPTS: u32 = 10;
/// Default number of attempts under `tasks work` or `team`, or for a claim from the CLI or MCP.
pub const MAX_ATTEMPTS: u32 = 3;
/// Number of worker crashes after which a task is marked as dead.
pub const MAX_CRASHES: u32 = 3;
/// Retry delay after a task's first failure. It doubles with each further failure.
pub const BACKOFF_FIRST: u64 = 1_000; // ms
/// Maximum retry delay.
pub const BACKOFF_MOST: u64 = 600_000; // ms
/// Random jitter on the retry delay, in either direction.
pub const BACKOFF_JITTER: u32 = 20; // %
/// Default task priority. Priorities range from 1 to 5, and 5 is claimed first.
pub const PRIORITY: u8 = 3;
/// Maximum tags per task or thread. The same limit applies to a task's required capabilities.
pub const TAGS: usize = 16;
/// Maximum limit of a group, which is how many of its tasks can be ready or running at once.
pub const GROUP_LIMIT: u32 = 256;
/// Maximum length of a group's name.
pub const GROUP_NAME_BYTES: usize = 112; // bytes
/// Maximum paths that a task can list in `touches`.
pub const TOUCHES: usize = 16;
/// Maximum tags to filter by when claiming a task. A definition counts as one, or as two if it has a cleanup.
pub const CLAIM_TAGS: usize = 256;
/// Maximum capabilities per agent.
pub const CAPABILITIES: usize = 32;
/// Maximum unfinished tasks that a new one can replace.
pub const REPLACED_TASKS: usize = 64;
/// Maximum time that other tasks wait for a cancelled or timed-out run to stop.
pub const STOP_TIMEOUT: u64 = 10_000; // ms
/// Maximum tasks created per request.
pub const CREATE_CHUNK: usize = 100;
/// Maximum dependencies across all the tasks in a request.
pub const DEPENDENCIES: usize = 256;

// Workflows

/// Maximum saved steps per task, including its waits and sections. Failed tries don't count. A task gets a warning once
/// it has used four fifths of them.
pub const SAVED_STEPS: usize = 25_000;
/// Maximum approvals and `subtasks` calls among those.
pub const STEPS_AT_ONCE: usize = 2_000;
/// Maximum size of the result of a task or a step. The same limit applies to all of a task's saved failures together.
pub const STEP_BYTES: usize = 8 << 20; // bytes
/// Maximum size of the saved steps that a worker keeps in memory between runs. One task can use half of that.
pub const STEP_CACHE_BYTES: usize = 64 << 20; // bytes
/// Maximum messages that a task can be sent. Each may be as large as a payload.
pub const TASK_MESSAGES: usize = 1_000;
/// Maximum size of the JSON that a handler can set as its task's state.
pub const STATE_BYTES: usize = 64 << 10; // bytes
/// Maximum length of the name of a step or a wait.
pub const STEP_NAME_BYTES: usize = 128; // bytes
/// The most digests in a step's identity. Python combines any further arguments.
pub const STEP_ARGUMENTS: usize = 32;
/// Time allowed for running steps to finish after their handler has failed.
pub const STEP_GRACE: u64 = 600_000; // ms
/// Maximum size of a task's stream.
pub const STREAM_BYTES: usize = 4 << 20; // bytes
/// How long Redis keeps a task's stream after its last write.
pub const STREAM_TTL: u64 = 24 * 3_600_000; // ms
/// Maximum warnings kept per task.
pub const TASK_WARNINGS: usize = 10;
/// Maximum subtasks per call.
pub const SUBTASKS: usize = 10_000;
/// A snooze or a retry delay up to this long is paused while the backend is down. A longer one keeps running.
pub const SHORT_DELAY: u64 = 60_000; // ms

// Approvals

/// Default time allowed for a decision.
pub const APPROVAL_EXPIRY: u64 = 3_600_000; // ms
/// Default time allowed for a decision that a workflow has asked for.
pub const WORKFLOW_APPROVAL_EXPIRY: u64 = 604_800_000; // ms
/// Maximum eligible voters per request. The same limit applies to the quorum.
pub const VOTERS: usize = 32;
/// Maximum size of a vote's signature.
pub const SIGNATURE_BYTES: usize = 8_192; // bytes

// Requests and events

/// Minimum time that an idempotency key is remembered. Reusing the key within this time returns the original record.
pub const KEY_TTL: u64 = 24 * 3_600_000; // ms
/// Minimum time that a client's responses stay cached after its last write, in case it retries a request.
pub const REPLAY_TTL: u64 = 3_600_000; // ms
/// Minimum number of events kept, unless Redis is nearly full or you run `store prune --events`.
pub const EVENT_WINDOW: u64 = 100_000;

// History

/// How long finished records are kept (`retention` setting).
pub const RETENTION: u64 = 7 * 24 * 3_600_000; // ms
/// Maximum finished records kept of each kind (`retained` setting).
pub const RETAINED: u64 = 100_000;

// Redis

/// How long Redis can be unresponsive or reject writes before the workspace switches to SQLite (`detection` setting).
pub const DETECTION: u64 = 1_000; // ms
/// How long Redis must stay healthy before the workspace switches back to it (`return_after` setting).
pub const RETURN_AFTER: u64 = 10_000; // ms

// Locks

/// Maximum nesting depth of lock owners. For example, a lock can belong to a command, which belongs to a claimed task,
/// which belongs to a worker's session.
pub const OWNER_DEPTH: usize = 16;
/// Maximum path length.
pub const PATH_BYTES: usize = 4_096; // bytes
/// Maximum components per path.
pub const PATH_DEPTH: usize = 64;
/// Maximum paths per request. A pattern can also match at most this many files.
pub const PATHS: usize = 64;

// Text, names and durations

/// Maximum title length.
pub const TITLE_BYTES: usize = 1_024; // bytes
/// Maximum length of an agent name, role, tag, capability or type.
pub const NAME_BYTES: usize = 128; // bytes
/// Maximum length of a lock's intent, a note, a reason, a status or an approval's description.
pub const NOTE_BYTES: usize = 4_096; // bytes
/// Maximum size of a payload, task description, message, diff or audit entry.
pub const BLOB_BYTES: usize = 1 << 20; // bytes
/// Maximum nesting depth of the JSON in a payload, a result or a task's message.
pub const JSON_DEPTH: usize = 256;
/// Maximum length of an idempotency key.
pub const KEY_BYTES: usize = 256; // bytes
/// Maximum duration.
pub const DURATION: u64 = 10 * 365 * 24 * 3_600_000; // ms

// Board

/// Maximum recipients per message. The same limit applies to mentions in its text.
pub const ADDRESSEES: usize = 16;
/// Maximum participants per thread.
pub const AUDIENCE: usize = 32;
/// Maximum unanswered questions listed in the inbox. Older ones are shown only as a count.
pub const QUESTIONS: usize = 1_000;

// Internal

/// How many recent runs, and how many recent worker crashes, are kept for each tag.
pub const RECENT_RUNS: usize = 20;
/// After a worker's session has ended, its runs are kept for at least this long, and at most twice as long.
pub const RUNS_PERIOD: u64 = 7 * 24 * 3_600_000; // ms
/// Crashes that are noticed within this time count as one.
pub const CRASH_GAP: u64 = 250; // ms
/// How long a tag's last worker is remembered after it has exited.
pub const LAST_WORKER_TTL: u64 = 400 * 24 * 3_600_000; // ms
/// Minimum time between samples of the queue's length, which show whether a backlog is growing.
pub const BACKLOG_SAMPLING: u64 = 30_000; // ms
/// Time allowed for a waiting agent to accept a lock or task before it's offered to the next agent in line.
pub const OFFER: u64 = 2_000; // ms
/// Time allowed for clients to reconnect after a change of backend, or after Redis may have lost data. Offers don't
/// expire during this time.
pub const RECONNECT: u64 = 10_000; // ms
/// Maximum tasks that start as soon as a cancelled run has stopped. Any others wait until its time is up.
pub const RUN_FOLLOWERS: usize = 8;
/// An expired claim counts as a timeout, rather than a crash, if its worker was still sending heartbeats this close to
/// the deadline.
pub const TIMEOUT_WINDOW: u64 = 2_000; // ms
/// Maximum tasks that a worker can finish in one batch. It can claim up to the same number in that batch.
pub const TURN: usize = 64;
/// The largest input that comes with the reply to a claim. A worker reads a larger one separately.
pub const CLAIMED_INPUT_BYTES: u32 = 16 << 10; // bytes
/// Tasks scanned per page of a filtered listing.
pub const TASKS_PER_LOOK: usize = 10_000;
/// Maximum number of times a task can be skipped because another agent is using its files.
pub const PASSES: u32 = 16;
/// Time until a wait for subtasks is first rechecked, in case one can never run. The interval then doubles.
pub const RECHECK_FIRST: u64 = 30_000; // ms
/// Maximum time between those rechecks.
pub const RECHECK_MOST: u64 = 3_600_000; // ms
/// Number of recent responses cached per client.
pub const REPLAY_WINDOW: u64 = 256;
/// Maximum held or requested locks that a new request is checked against.
pub const LOCK_ENTRIES: usize = 65_536;
/// A recheck may run this much earlier than planned, so that many waits can be checked together.
pub const RECHECK_BATCH: u64 = 10_000; // ms
/// Time until a task tries a wait again, if Redis was too full to store it.
pub const FULL_SNOOZE: u64 = 30_000; // ms
/// How long pruning remembers which failed tasks it has passed over, instead of reading them again.
pub const SPARED_TTL: u64 = 3_600_000; // ms
/// Time window for detecting a repeated event, such as the same edit being blocked again.
pub const OUTCOME_TTL: u64 = 3_600_000; // ms
/// Maximum consecutive identical refusals that are logged. Further repeats are dropped.
pub const OUTCOME_REPEATS: u32 = 20;
/// Maximum size of a note in the event log, such as one about a blocked edit or a landing.
pub const OUTCOME_BYTES: usize = 32_768; // bytes
/// Maximum lock holders and waiting agents examined when checking for a deadlock.
pub const LOCK_EDGES: usize = 4_096;
/// Threads scanned per page of a search or filtered listing.
pub const THREADS_PER_LOOK: usize = 2_000;
/// Messages scanned per page of a search.
pub const MESSAGES_PER_LOOK: usize = 1_000;
/// Number of audit entries whose seals (the hashes that reveal tampering) are stored together in one record.
pub const SEAL_RUN: u64 = 256;
/// Maximum records changed in one transaction. It also checks at most this many
/// waiting agents. Any remaining work is left for later transactions.
pub const WORK_PER_STEP: usize = 64;
/// Maximum expired items, such as locks, that a transaction cleans up before doing its own work.
pub const REAP_PER_STEP: usize = 8;
/// Maximum combinations of required capabilities that one transaction tries when matching tasks to agents.
pub const SEEKS_PER_STEP: usize = 1_024;
/// Maximum tasks examined in one pruning transaction, including the tasks that depend on them.
pub const PRUNE_READS: usize = 512;
/// Maximum subtasks examined at once, to wake or cancel their parent. The same limit applies to the dependencies that
/// are searched to find out whether one subtask can still run.
pub const WAIT_READS: usize = 512;
/// Maximum waits that one request withdraws.
pub const WITHDRAWN_WAITS: usize = 16;
/// Maximum ready tasks that a claim considers, looking for one whose files aren't in use.
pub const TASKS_COMPARED: usize = 16;
/// Maximum tasks in progress that a claim checks for overlapping files.
pub const CLAIMS_COMPARED: usize = 64;
/// Maximum locks that a claim checks for overlapping files, per task considered.
pub const LOCKS_COMPARED: usize = 256;
