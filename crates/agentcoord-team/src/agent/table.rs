//! The coding agents that we know how to run. Each reads its prompt from stdin, and prints a JSON event per line.

use self::Fact::{
    Call, Cost, CostOfStep, End, Error, Interim, Limit, Message, MessagePart, Refusal, ResetsAt, Session, Status,
    Subagent, Work,
};
use super::additions::Additions;

/// A coding agent.
#[derive(Debug)]
pub struct Product {
    /// Its name in `--with`.
    pub name: &'static str,
    /// Its executable.
    pub program: &'static str,
    /// The arguments that come before the person's own.
    pub(super) options: &'static [&'static str],
    /// The option that sets its permission mode, unless the person has given one of `mode_options`.
    pub(super) mode: Option<&'static str>,
    pub(super) mode_options: &'static [&'static str],
    /// The arguments that come last, to start a session or to resume one.
    pub(super) start: &'static [&'static str],
    pub(super) resume: &'static [&'static str],
    /// The option that lets it run one shell command without asking, and what it may do with only those.
    pub(super) allow_command: Option<&'static str>,
    pub(super) permissions: &'static str,
    /// The same for any command.
    pub(super) allow_all: &'static str,
    pub(super) permissions_for_all: &'static str,
    /// What else it gets along with any command, unless the person has chosen its mode.
    pub(super) additions: Additions,
    /// The variables from which it takes an API key.
    pub(super) api_keys: &'static [&'static str],
    pub(super) rules: &'static [Rule],
    /// The exit codes that stand for an HTTP status.
    pub(super) statuses: &'static [(i32, u64)],
    /// What it logs before it retries a request, if it waits out a usage limit without any other sign.
    pub(super) retry_log: Option<&'static str>,
}

/// Where an event has a fact: the values that identify the event, and the fact's JSON pointer. A value that starts
/// with `*` only has to be part of the event's.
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
    /// A message that's only reported as final if nothing follows it.
    Interim,
    /// It's still working, so the text so far wasn't the final message.
    Work,
    /// The message is final.
    End,
    /// The input of a tool, whose ID is at this pointer.
    Call(&'static str),
    /// The calls that it wasn't permitted to make, or the input or the ID of one.
    Refusal,
    /// In dollars, for the whole session.
    Cost,
    CostOfStep,
    /// It has started a subagent whose cost it doesn't report.
    Subagent,
    Error,
    /// The HTTP status of a failed request to the model.
    Status,
    /// It has hit a usage limit, but reports no status.
    Limit,
    /// When a usage limit ends, in Unix seconds.
    ResetsAt,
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

/// All the coding agents that `--with` accepts.
#[rustfmt::skip]
pub static PRODUCTS: [Product; 5] = [
    Product {
        name: "claude-code",
        program: "claude",
        options: &["--print", "--output-format=stream-json", "--verbose"],
        mode: Some("--permission-mode=acceptEdits"),
        mode_options: &["--permission-mode", "--dangerously-skip-permissions"],
        start: &[],
        resume: &["--resume=$SESSION"],
        allow_command: Some("--allowedTools=Bash($COMMAND:*)"),
        permissions: "edit files and run the check, the setup and read-only commands, but not rename a file, run a \
            formatter or a script, or add a dependency, unless its own settings allow that",
        allow_all: "--allowedTools=Bash",
        permissions_for_all: "edit files, run any command, read outside the worktree, write temporary files, and search \
            and read the web",
        additions: Additions::Tools,
        api_keys: &["ANTHROPIC_API_KEY"],
        rules: &[
            Rule(&[("/type", "system")], "/session_id", Session),
            Rule(&[("/type", "assistant")], "", Work),
            Rule(&[("/type", "assistant"), ("/parent_tool_use_id", "null")], "/message/content/0/text", Interim),
            Rule(&[("/type", "result")], "/result", Message),
            Rule(&[("/type", "result")], "/total_cost_usd", Cost),
            Rule(&[("/type", "result")], "/api_error_status", Status),
            Rule(&[("/type", "result")], "/permission_denials", Refusal),
            Rule(&[("/type", "result"), ("/is_error", "true")], "/result", Error),
            Rule(&[("/type", "result"), ("/terminal_reason", "api_error")], "/result", Error),
            Rule(&[("/type", "result")], "", End),
            Rule(&[("/rate_limit_info/status", "rejected")], "/rate_limit_info/resetsAt", ResetsAt),
        ],
        statuses: &[],
        retry_log: None,
    },
    Product {
        name: "codex",
        program: "codex",
        options: &["exec", "--json"],
        mode: Some("--config=sandbox_mode=\"workspace-write\""),
        mode_options: &["--sandbox", "-s", "sandbox_mode", "--dangerously-bypass-approvals-and-sandbox", "--yolo"],
        start: &["-"],
        resume: &["resume", "$SESSION", "-"],
        allow_command: None,
        permissions: "edit files and run commands in its own sandbox, but not open a socket, add a dependency or write \
            to git",
        allow_all: "--config=sandbox_workspace_write.network_access=true",
        permissions_for_all: "edit files and run any command in its own sandbox, which can use the network but can't \
            write to git. npm, pnpm, uv, pip and cargo work there, with separate caches in $CACHES",
        additions: Additions::Caches,
        api_keys: &["CODEX_API_KEY"],
        rules: &[
            Rule(&[("/type", "thread.started")], "/thread_id", Session),
            Rule(&[("/type", "item.started")], "", Work),
            Rule(&[("/item/type", "agent_message")], "/item/text", Message),
            Rule(&[("/item/status", "failed"), ("/item/exit_code", "null")], "/item", Refusal),
            Rule(&[("/type", "turn.completed")], "", End),
            Rule(&[("/type", "error")], "/message", Error),
            Rule(&[("/type", "turn.failed")], "/error/message", Error),
            Rule(&[("/type", "error"), ("/message", "*status: 429")], "", Limit),
            Rule(&[("/type", "turn.failed"), ("/error/message", "*usage limit")], "", Limit),
        ],
        statuses: &[],
        retry_log: None,
    },
    Product {
        name: "gemini",
        program: "gemini",
        // It refuses to work in a directory that nobody has trusted, and each worktree is new.
        options: &["--output-format=stream-json", "--skip-trust"],
        mode: Some("--approval-mode=auto_edit"),
        mode_options: &["--approval-mode", "--yolo", "-y"],
        start: &[],
        resume: &["--resume=$SESSION"],
        allow_command: Some("--allowed-tools=run_shell_command($COMMAND)"),
        permissions: "edit files and run the check and the setup, but not delete or rename a file or run any other \
            command, unless its own settings allow that",
        allow_all: "--allowed-tools=run_shell_command",
        permissions_for_all: "edit files and run any command",
        additions: Additions::Nothing,
        api_keys: &["GEMINI_API_KEY", "GOOGLE_API_KEY"],
        rules: &[
            Rule(&[("/type", "init")], "/session_id", Session),
            Rule(&[("/type", "message"), ("/role", "assistant")], "/content", MessagePart),
            Rule(&[("/type", "tool_use")], "", Work),
            Rule(&[("/type", "tool_use")], "/parameters", Call("/tool_id")),
            Rule(&[("/error/type", "policy_violation")], "/tool_id", Refusal),
            Rule(&[("/type", "result")], "/error/message", Error),
            Rule(&[("/type", "result")], "", End),
        ],
        statuses: &[(173, 429), (145, 401), (41, 401)],
        retry_log: None,
    },
    Product {
        name: "copilot",
        program: "copilot",
        options: &["--output-format=json", "--no-ask-user", "--allow-tool=write"],
        mode: None,
        mode_options: &["--allow-all-tools", "--allow-all", "--yolo"],
        start: &[],
        resume: &["--resume=$SESSION"],
        allow_command: Some("--allow-tool=shell($PROGRAM:*)"),
        permissions: "edit files and run read-only commands and the programs of the check and the setup, but not make a \
            directory, delete or rename a file, or run any other program",
        allow_all: "--allow-tool=shell",
        permissions_for_all: "edit files and run any command that names no URL and no path outside the worktree",
        additions: Additions::Nothing,
        api_keys: &["COPILOT_PROVIDER_API_KEY"],
        rules: &[
            Rule(&[("/type", "result")], "/sessionId", Session),
            Rule(&[("/type", "assistant.message")], "/data/content", Message),
            Rule(&[("/type", "tool.execution_start")], "", Work),
            Rule(&[("/type", "tool.execution_start")], "/data/arguments", Call("/data/toolCallId")),
            Rule(&[("/data/error/code", "denied")], "/data/toolCallId", Refusal),
            Rule(&[("/type", "session.error")], "/data/message", Error),
            Rule(&[("/type", "session.error")], "/data/statusCode", Status),
            Rule(&[("/type", "result")], "", End),
        ],
        statuses: &[],
        retry_log: None,
    },
    Product {
        name: "opencode",
        program: "opencode",
        options: &["run", "--format=json", "--print-logs", "--log-level=ERROR"],
        mode: None,
        mode_options: &["--auto"],
        start: &[],
        resume: &["--session=$SESSION"],
        allow_command: None,
        permissions: "edit files and run commands, but not read .env or touch anything outside the worktree, which ends \
            the turn, unless its own settings say otherwise",
        allow_all: "--auto",
        permissions_for_all: "do anything that its own settings don't deny",
        additions: Additions::Nothing,
        api_keys: &["ANTHROPIC_API_KEY", "OPENAI_API_KEY", "OPENROUTER_API_KEY", "GEMINI_API_KEY"],
        rules: &[
            Rule(&[], "/sessionID", Session),
            Rule(&[("/type", "text")], "/part/text", Message),
            Rule(&[("/type", "tool_use")], "", Work),
            Rule(&[("/part/state/error", "*this specific tool call")], "/part/state", Refusal),
            Rule(&[("/part/tool", "task")], "", Subagent),
            Rule(&[("/type", "step_finish")], "/part/cost", CostOfStep),
            Rule(&[("/type", "step_finish"), ("/part/reason", "stop")], "", End),
            Rule(&[("/type", "error")], "/error/data/message", Error),
            Rule(&[("/type", "error")], "/error/data/statusCode", Status),
        ],
        statuses: &[],
        retry_log: Some("message=\"stream error\""),
    },
];
