//! The coding agents that we know how to run. Each reads its prompt from stdin, and prints a JSON event per line.

use self::Fact::{Cost, CostOfStep, Denied, Error, Message, MessagePart, ResetsAt, Session, Status, ToolUse};

/// A coding agent.
#[derive(Debug)]
pub struct Product {
    /// Its name in `--with`.
    pub name: &'static str,
    /// Its executable.
    pub program: &'static str,
    /// What it's allowed to do, to complete the phrase "it may …".
    pub permissions: &'static str,
    pub(super) start: &'static [&'static str],
    pub(super) resume: &'static [&'static str],
    /// The arguments that follow either of those.
    pub(super) options: &'static [&'static str],
    /// The option that lets it run a shell command without asking.
    pub(super) allow_command: Option<&'static str>,
    pub(super) rules: &'static [Rule],
    /// The exit codes that stand for an HTTP status.
    pub(super) statuses: &'static [(i32, u64)],
}

/// Where an event has a fact: the values that identify the event, and the fact's JSON pointer.
#[derive(Debug)]
pub(super) struct Rule(
    pub(super) &'static [(&'static str, &'static str)],
    pub(super) &'static str,
    pub(super) Fact,
);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fact {
    Session,
    Message,
    MessagePart,
    /// The text so far wasn't the final message.
    ToolUse,
    /// In dollars, for the whole session.
    Cost,
    CostOfStep,
    Error,
    /// The HTTP status of a failed request to the model.
    Status,
    /// When a usage limit ends, in Unix seconds.
    ResetsAt,
    /// What it wasn't permitted to do.
    Denied,
}

impl Product {
    /// Looks up a coding agent by its name or its executable's.
    pub fn find(name: &str) -> Option<&'static Self> {
        PRODUCTS
            .iter()
            .find(|product| [product.name, product.program].contains(&name))
    }

    /// Returns whether it says what it has spent.
    pub fn reports_cost(&self) -> bool {
        self.rules.iter().any(|rule| matches!(rule.2, Cost | CostOfStep))
    }
}

const EDIT_AND_CHECK: &str = "edit its worktree, run the check and the setup, and do whatever its own settings allow";

/// All the coding agents that `--with` accepts.
#[rustfmt::skip]
pub static PRODUCTS: [Product; 5] = [
    Product {
        name: "claude-code",
        program: "claude",
        permissions: EDIT_AND_CHECK,
        start: &[],
        resume: &["--resume=$SESSION"],
        options: &["--print", "--output-format=stream-json", "--verbose", "--permission-mode=acceptEdits"],
        allow_command: Some("--allowedTools=Bash($COMMAND:*)"),
        rules: &[
            Rule(&[("/type", "system")], "/session_id", Session),
            Rule(&[("/type", "result")], "/result", Message),
            Rule(&[("/type", "result")], "/total_cost_usd", Cost),
            Rule(&[("/type", "result")], "/api_error_status", Status),
            Rule(&[("/type", "result")], "/permission_denials", Denied),
            Rule(&[("/type", "result"), ("/terminal_reason", "api_error")], "/result", Error),
            Rule(&[("/rate_limit_info/status", "rejected")], "/rate_limit_info/resetsAt", ResetsAt),
        ],
        statuses: &[],
    },
    Product {
        name: "codex",
        program: "codex",
        permissions: "edit its worktree, and run any command inside its own sandbox",
        start: &["exec", "-"],
        resume: &["exec", "resume", "$SESSION", "-"],
        options: &["--json", "--config=sandbox_mode=\"workspace-write\""],
        allow_command: None,
        rules: &[
            Rule(&[("/type", "thread.started")], "/thread_id", Session),
            Rule(&[("/item/type", "agent_message")], "/item/text", Message),
            Rule(&[("/type", "error")], "/message", Error),
            Rule(&[("/type", "turn.failed")], "/error/message", Error),
        ],
        statuses: &[],
    },
    Product {
        name: "gemini",
        program: "gemini",
        permissions: EDIT_AND_CHECK,
        start: &[],
        resume: &["--resume=$SESSION"],
        // It refuses to work in a directory that nobody has trusted, and each worktree is new.
        options: &["--output-format=stream-json", "--skip-trust", "--approval-mode=auto_edit"],
        allow_command: Some("--allowed-tools=run_shell_command($COMMAND)"),
        rules: &[
            Rule(&[("/type", "init")], "/session_id", Session),
            Rule(&[("/type", "message"), ("/role", "assistant")], "/content", MessagePart),
            Rule(&[("/type", "tool_use")], "/tool_name", ToolUse),
            Rule(&[("/error/type", "policy_violation")], "/tool_id", Denied),
            Rule(&[("/type", "result")], "/error/message", Error),
        ],
        statuses: &[(173, 429), (145, 401), (41, 401)],
    },
    Product {
        name: "copilot",
        program: "copilot",
        permissions: EDIT_AND_CHECK,
        start: &[],
        resume: &["--resume=$SESSION"],
        options: &["--output-format=json", "--no-ask-user", "--allow-tool=write"],
        allow_command: Some("--allow-tool=shell($COMMAND)"),
        rules: &[
            Rule(&[("/type", "result")], "/sessionId", Session),
            Rule(&[("/type", "assistant.message")], "/data/content", Message),
            Rule(&[("/data/error/code", "denied")], "/data/error/message", Denied),
            Rule(&[("/type", "session.error")], "/data/message", Error),
            Rule(&[("/type", "session.error")], "/data/statusCode", Status),
        ],
        statuses: &[],
    },
    Product {
        name: "opencode",
        program: "opencode",
        permissions: "do whatever its own settings allow, which by default is to edit files and run any command",
        start: &["run"],
        resume: &["run", "--session=$SESSION"],
        // At a usage limit it waits in silence, and only its log says why.
        options: &["--format=json", "--print-logs", "--log-level=ERROR"],
        allow_command: None,
        rules: &[
            Rule(&[], "/sessionID", Session),
            Rule(&[("/type", "text")], "/part/text", Message),
            Rule(&[("/type", "step_finish")], "/part/cost", CostOfStep),
            Rule(&[("/type", "error")], "/error/data/message", Error),
            Rule(&[("/type", "error")], "/error/data/statusCode", Status),
        ],
        statuses: &[],
    },
];
