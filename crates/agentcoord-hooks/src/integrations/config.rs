//! Where a coding agent's hooks and MCP servers are configured. Paths are relative to the worktree root.
//!
//! Templates can contain these placeholders:
//!
//! | Placeholder | Replaced with |
//! |---|---|
//! | `$CALL` | the hook's command line for `sh` |
//! | `$BARE` | its command line for Windows |
//! | `$EITHER` | a command line that works in both `sh` and PowerShell (JSON entries only) |
//! | `$SHORT` | a shorter one, for coding agents that hide a hook's stderr (JSON entries only) |
//! | `$MATCHER` | the field that selects tools, if the event has one (JSON entries only) |
//! | `$SECONDS` | the hook's timeout (JSON entries only) |
//! | `$TURN` | the command line for `sh` that may wait for a build slot (owned files only) |

/// Where a coding agent looks for hooks.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "the only values are in a static table")]
pub(crate) enum HookConfig {
    /// Entries in a JSON file that's shared with the user's own settings.
    Json(JsonHookConfig),
    /// Files that contain nothing but our hooks.
    Files(&'static [OwnedFile]),
}

impl HookConfig {
    /// Returns the file whose contents show whether the hooks are installed.
    pub(crate) fn main_file(&self) -> &'static str {
        match self {
            Self::Json(config) => config.file,
            Self::Files(files) => files[0].path,
        }
    }

    /// Returns the template for our part of the main file.
    pub(super) fn main_template(&self) -> &'static str {
        match self {
            Self::Json(config) => config.entry,
            Self::Files(files) => files[0].template,
        }
    }
}

/// A JSON file with a list of hook entries for each event.
#[derive(Debug)]
pub(crate) struct JsonHookConfig {
    pub(crate) file: &'static str,
    /// What a new file has to contain besides the hooks.
    pub(crate) skeleton: Option<&'static str>,
    /// The template for an entry.
    pub(crate) entry: &'static str,
    /// The template for a separate entry that runs before shell commands, and may wait for a build slot.
    pub(crate) shell_entry: Option<&'static str>,
    /// A pattern that matches the tools that edit files.
    pub(crate) edit_matcher: &'static str,
    /// A pattern that matches the tools that run shell commands.
    pub(crate) shell_matcher: &'static str,
    /// A pattern that matches our MCP tools, if hooks and the server get the same ID for a call.
    pub(crate) mcp_matcher: Option<&'static str>,
    /// Whether the hook runs after every tool, rather than only after edits and commands.
    pub(crate) follows_every_tool: bool,
    /// The template for an entry that runs in the background after a turn, and can start another.
    pub(crate) wake_entry: Option<&'static str>,
    /// The events whose hooks may only run for a few seconds. A longer timeout causes a warning.
    pub(crate) brief_events: &'static [&'static str],
    pub(crate) competing_file: Option<CompetingFile>,
    pub(crate) off_switch: Option<OffSwitch>,
}

impl JsonHookConfig {
    /// Returns a pattern that matches the tools that edit files or run commands.
    pub(crate) fn match_changing_tools(&self) -> String {
        format!("{}|{}", self.edit_matcher, self.shell_matcher)
    }
}

/// A TOML file that can also define hooks. The coding agent only reads them from one of the two files.
#[derive(Debug)]
pub(crate) struct CompetingFile {
    pub(crate) path: &'static str,
    /// The top-level key that holds the hooks.
    pub(crate) key: &'static str,
}

/// A setting that turns off all of a coding agent's hooks.
#[derive(Debug)]
pub(crate) struct OffSwitch {
    /// The files that can set it, in order of precedence. They may start with `~/`.
    pub(crate) files: &'static [&'static str],
    /// The JSON pointer to the setting.
    pub(crate) pointer: &'static str,
    pub(crate) off_value: bool,
}

/// A file that AgentCoord writes in full, such as a plugin or a script.
#[derive(Debug)]
pub(crate) struct OwnedFile {
    pub(crate) path: &'static str,
    pub(crate) template: &'static str,
}

impl OwnedFile {
    pub(super) const fn new(path: &'static str, template: &'static str) -> Self {
        Self { path, template }
    }
}

/// Where a coding agent looks for MCP servers.
#[derive(Debug)]
pub(crate) enum McpConfig {
    /// A JSON file with an object that maps names to servers.
    Json {
        /// The names that the file can have.
        files: &'static [&'static str],
        /// The top-level key of the object.
        key: &'static str,
        /// The definition of our server.
        server: &'static str,
    },
    /// A TOML file with a table for each server.
    Toml { file: &'static str },
}
