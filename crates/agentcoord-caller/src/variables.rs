//! The environment variables through which a command learns about the agent, session and lock around it.

/// The name of the agent that commands act for.
pub const AGENT: &str = "AGENTCOORD_AGENT";

/// The session that `run` and `tasks work` open for their command.
pub const SESSION: &str = "AGENTCOORD_SESSION";

/// The owner of the locks that commands take, as `SESSION/LANE/`.
pub const OWNER: &str = "AGENTCOORD_OWNER";

/// The key of the conversation that an MCP server runs a command for.
pub const CONVERSATION: &str = "AGENTCOORD_CONVERSATION";

/// The lock that commands write under, as `NAMESPACE/ID`.
pub const LOCK: &str = "AGENTCOORD_LOCK";

/// The fencing token of the lock held by `locks run`, or of the claim held by `tasks work`.
pub const FENCING_TOKEN: &str = "AGENTCOORD_FENCING_TOKEN";

/// The task that `tasks work` runs a command for.
pub const TASK_ID: &str = "AGENTCOORD_TASK_ID";

/// The token of the claim on that task. Unlike the fencing token, `locks run` doesn't replace it.
pub const TASK_TOKEN: &str = "AGENTCOORD_TASK_TOKEN";

/// The name of the run, for an agent that `team` has started.
pub const TEAM: &str = "AGENTCOORD_TEAM";

/// The number of the permit that `locks run --slots` holds for its command.
pub const PERMIT: &str = "AGENTCOORD_PERMIT";
