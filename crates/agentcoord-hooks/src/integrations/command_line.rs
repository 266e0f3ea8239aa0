//! The command lines that coding agents run to call the hook.
//!
//! They all wrap the *bare* command, such as `agentcoord hook codex`, so that it's found without the user's `PATH` and
//! does no harm where AgentCoord isn't installed. Coding agents run hooks in different shells, so there are several
//! forms. A placeholder in the integration's [template](super::config) selects one:
//!
//! | Placeholder | Form | Works in |
//! |---|---|---|
//! | `$BARE` | [`Integration::bare_command`] | any shell, if `agentcoord` is on `PATH` |
//! | `$CALL` | [`Integration::sh_command`] | any shell on a system that has `sh` |
//! | `$SHORT` | [`Integration::short_command`] | `sh`, fish and PowerShell |
//! | `$EITHER` | [`Integration::polyglot_command`] | `sh` and PowerShell |

use agentcoord_system::programs::USES_POWERSHELL;

use super::Integration;
use super::response::ResponseFormat;

/// The directories that installers put `agentcoord` in. A coding agent that was launched from the desktop doesn't have
/// them on its `PATH`.
pub(crate) const INSTALL_DIRS: [&str; 4] = ["~/.cargo/bin", "~/.local/bin", "/opt/homebrew/bin", "/usr/local/bin"];

/// The ways to call the hook, which differ in an argument after the coding agent's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookCall {
    /// The call for most events.
    Standard,
    /// The call before a shell command. It has a long timeout, so the command can wait for a build slot.
    BeforeShell,
    /// The call that waits in the background after a turn, to wake the agent.
    Wake,
    /// A call from `doctor`, which tests the hook without changing anything.
    SelfTest,
}

impl HookCall {
    /// Returns the argument that selects this kind of call.
    pub fn argument(self) -> Option<&'static str> {
        match self {
            Self::Standard => None,
            Self::BeforeShell => Some("shell"),
            Self::Wake => Some("wake"),
            Self::SelfTest => Some("--check"),
        }
    }

    /// Returns whether any of a hook's arguments selects this kind of call.
    pub fn is_selected_by(self, arguments: &[String]) -> bool {
        arguments.iter().any(|given| Some(given.as_str()) == self.argument())
    }
}

/// Returns `sh` code that adds the usual install directories to `PATH`, and succeeds if `agentcoord` is then found.
pub(crate) fn find_agentcoord_script() -> String {
    // Gemini CLI expands `$PATH` in its settings, to a value that may contain spaces. It leaves `${PATH-}` alone, which
    // means the same to `sh`.
    format!(
        "PATH=${{PATH-}}:{}; command -v agentcoord >/dev/null",
        INSTALL_DIRS.join(":")
    )
}

impl Integration {
    /// Returns the plain command, such as `agentcoord hook codex`. It works in any shell on Windows, where there may be
    /// no `sh`.
    pub fn bare_command(&self, call: HookCall) -> String {
        match call.argument() {
            Some(argument) => format!("agentcoord hook {} {argument}", self.name),
            None => format!("agentcoord hook {}", self.name),
        }
    }

    /// Returns the command line for systems that have `sh`.
    ///
    /// **This text must never change.** Users commit it, and Codex skips a changed hook until every user trusts it again.
    ///
    /// It has this shape:
    ///
    /// ```text
    /// sh -c 'FIND_AGENTCOORD && HOOK || { FORWARD_BLOCK DISCARD_EVENT } 3<&0'
    /// ```
    ///
    /// The part in braces runs if `agentcoord` is missing or the hook fails. It turns that into a success, because some
    /// coding agents block the edit when a hook fails. The line names `sh` explicitly, because some coding agents run
    /// hooks in the user's shell, which may be fish.
    pub(crate) fn sh_command(&self, call: HookCall) -> String {
        let find = find_agentcoord_script();
        let hook = self.bare_command(call);

        // Only coding agents that take exit code 2 to mean "blocked" may ever see a failure.
        let forward_block = match self.response_format {
            ResponseFormat::ExitCode => "[ $? -eq 2 ] && exit 2; ",
            _ => "",
        };

        // Something has to read the event from stdin, because a coding agent that can't write it reports an error. Some
        // of them never close stdin, so `cat` runs in the background. There `sh` would give it an empty stdin, so it
        // reads from descriptor 3, which `3<&0` makes a copy of the real one.
        let discard_event = "cat <&3 >/dev/null 2>&1 &";

        format!("sh -c '{find} && {hook} || {{ {forward_block}{discard_event} }} 3<&0'")
    }

    /// Returns a command line that's short enough to review, and works in `sh`, fish and PowerShell.
    ///
    /// It's only for coding agents that hide a hook's stderr and don't need its exit code. Copilot CLI would block every
    /// edit if the hook failed.
    fn short_command(&self, call: HookCall) -> String {
        let dirs = INSTALL_DIRS.join(":");
        let hook = self.bare_command(call);

        if call == HookCall::Wake {
            // This exit code matters, and `exec` passes it on. A teammate's earlier version ignores `wake`, so `--check`
            // keeps that from handling the event a second time.
            return format!(
                r#"export PATH="$PATH":{dirs}; command -v agentcoord >/dev/null && exec {hook} --check; exit 0"#
            );
        }
        format!(r#"export PATH="$PATH":{dirs}; {hook}; exit 0"#)
    }

    /// Returns a command line that works in both `sh` and PowerShell, and prints nothing if `agentcoord` is missing.
    ///
    /// Each shell skips the other's part, because they read `\''` differently:
    ///
    /// ```text
    /// echo \'' | Out-Null; POWERSHELL_PART; exit 0 #' >/dev/null; SH_PART
    /// ```
    ///
    /// - For `sh`, `\'` is an escaped quote, and the next `'` opens a string that lasts until `#'`. So it echoes the
    ///   PowerShell part to `/dev/null`, and then runs its own.
    /// - For PowerShell, a backslash escapes nothing and `''` is an empty string. So it runs its own part, and
    ///   everything from `#` on is a comment.
    pub(crate) fn polyglot_command(&self, call: HookCall) -> String {
        let hook = self.bare_command(call);
        let powershell = format!("if (Get-Command agentcoord -ErrorAction Ignore) {{ {hook} }}");
        let sh = self.sh_command(call);

        format!(r"echo \'' | Out-Null; {powershell}; exit 0 #' >/dev/null; {sh}")
    }

    /// Returns the command line that `init` writes for this coding agent.
    pub(crate) fn installed_command(&self, call: HookCall) -> String {
        match self.hooks.main_template() {
            template if template.contains("$SHORT") => self.short_command(call),
            template if template.contains("$EITHER") => self.polyglot_command(call),
            _ => self.sh_command(call),
        }
    }

    /// Returns whether this coding agent's hooks run through `sh` on the current system.
    pub(crate) fn needs_sh(&self) -> bool {
        if !USES_POWERSHELL {
            return true;
        }

        let template = self.hooks.main_template();
        let has_windows_command = ["$BARE", "$EITHER", "$SHORT"]
            .iter()
            .any(|name| template.contains(name));

        !has_windows_command
    }
}
