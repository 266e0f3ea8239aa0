//! The kinds of events and tools that all coding agents have in common, whatever they call them.

/// A point in a conversation at which a hook runs. The names follow Claude Code's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// A session starts or resumes.
    SessionStart,
    /// A subagent starts.
    SubagentStart,
    /// The user has submitted a prompt.
    UserPromptSubmit,
    /// A tool is about to run.
    PreToolUse,
    /// The coding agent is asking its user whether a tool may run.
    PermissionRequest,
    /// A tool has run, successfully or not.
    PostToolUse,
    /// The model's turn is ending.
    Stop,
    /// A subagent has finished.
    SubagentStop,
    /// The session is ending.
    SessionEnd,
    /// The model's turn has been cut short, by the user or by an error, and can't be continued.
    Interrupt,
}

/// What a tool does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToolKind {
    /// Changes the files named in its input.
    Edit,
    /// Runs a command in the operating system's usual shell.
    SystemShell,
    /// Runs a command in a shell that understands `sh` syntax, even on Windows.
    PosixShell,
    /// Runs a command in PowerShell.
    PowerShell,
    /// Asks the user a question at the terminal, which no hook can answer for them.
    Question,
}

/// Where to find things in an event. Each is a list of JSON pointers, and the first one that has a value wins.
#[derive(Debug)]
pub struct EventFields {
    /// The event's name.
    pub event: &'static [&'static str],
    /// The session id. If there's none, all events from one process belong to the same session.
    pub session: &'static [&'static str],
    /// The working directory. If there's none, the hook uses its own.
    pub cwd: &'static [&'static str],
    /// The tool's name.
    pub tool: &'static [&'static str],
    /// The tool's input.
    pub input: &'static [&'static str],
}
