//! Decides whether two environments are equivalent, so that a check that has run in one counts for the other.
//!
//! Any variable might select tests or hold a secret, so they all count, except those that are known to be incidental.
//! One that's missing from that list only costs an extra check.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use agentcoord_git::Checkout;
use agentcoord_system::files::real;
use agentcoord_util::digest::short_digest;
use agentcoord_util::environment::AGENT_MARKERS;
use glob::Pattern;

use super::relocate::Relocator;
use super::settings::ScratchSettings;
use super::variables::choose_overrides;

/// Patterns for the variables that differ between any two terminals or agents.
const INCIDENTAL: &[&str] = &[
    // Shells, and the tools that hook into them.
    "_ PWD OLDPWD SHLVL PS1 VIRTUAL_ENV_PROMPT ATUIN_* DIRENV_* FNM_MULTISHELL_PATH STARSHIP_* __MISE_*",
    // Terminals and editors.
    "TERM TERM_PROGRAM* TERM_SESSION_ID COLORTERM COLUMNS LINES GPG_TTY WINDOWID *PAGER *EDITOR GIT_ASKPASS VSCODE_*",
    "ALACRITTY_* GHOSTTY_* GNOME_TERMINAL_* ITERM_* KITTY_* KONSOLE_* WEZTERM_* WT_* STY WINDOW TMUX* ZELLIJ*",
    // Logins.
    "SECURITYSESSIONID SHELL_SESSION_ID XDG_SESSION_ID SSH_CLIENT SSH_CONNECTION SSH_TTY WSL_INTEROP XPC_*",
    // Agents.
    "AGENTCOORD_* CLAUDECODE CLAUDE_CODE_* CLAUDE_EFFORT CLAUDE_PID CLAUDE_PROJECT_DIR CODEX_* COPILOT_*",
    "CURSOR_TRACE_ID GEMINI_SESSION_ID OPENCODE_*",
];

/// The exceptions: credentials, and a sandbox in which some tests can't run.
const SIGNIFICANT: &[&str] = &[
    "*_API_KEY *_ACCESS_TOKEN *_GITHUB_TOKEN *_OAUTH_* *_PASSWORD CODEX_SANDBOX*",
    "AGENTCOORD_MCP_TOKEN AGENTCOORD_NTFY_TOKEN AGENTCOORD_SERVE_TOKEN",
];

impl ScratchSettings {
    /// Hashes the variables that a check would get. Equivalent environments have the same hash, whichever of the
    /// repository's checkouts they lead into.
    pub fn hash_environment(&self, checkout: &Checkout) -> String {
        // This stands for any scratch worktree, and doesn't exist.
        let relocator = Relocator::new(checkout, &checkout.common_dir.join("agentcoord/any-worktree"));
        let mut overrides = choose_overrides(&self.variables, &relocator, &[], false);

        let mut parts = Vec::new();
        for (name, value) in self.variables.iter().filter(|(name, _)| !is_incidental(name)) {
            let value = overrides.remove(name).flatten().unwrap_or_else(|| value.clone());
            let is_path = name.eq_ignore_ascii_case("PATH");
            parts.push(name.clone());
            parts.push(if is_path { resolve_path(&value) } else { value });
        }
        short_digest(parts.iter().map(|part| part.as_encoded_bytes()))
    }
}

fn is_incidental(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    let is_listed = |lists: &[&str]| {
        let mut patterns = lists.iter().flat_map(|list| list.split(' '));
        patterns.any(|pattern| Pattern::new(pattern).is_ok_and(|pattern| pattern.matches(&name)))
    };
    (is_listed(INCIDENTAL) || is_listed(AGENT_MARKERS)) && !is_listed(SIGNIFICANT)
}

/// Rids `PATH` of what belongs to one session: Codex's directory of helpers, and links such as fnm makes for each shell.
fn resolve_path(path: &OsStr) -> OsString {
    let dirs: Vec<PathBuf> = std::env::split_paths(path)
        .filter(|dir| !dir.to_string_lossy().contains("codex-arg0"))
        .map(|dir| {
            if dir.is_absolute() {
                real(&dir).unwrap_or(dir)
            } else {
                dir
            }
        })
        .collect();

    // Joining fails if a link leads to a name that contains the separator.
    std::env::join_paths(dirs).unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_variables_and_credentials_count() {
        for name in [
            "PYTEST_ADDOPTS",
            "_JAVA_OPTIONS",
            "CODEX_API_KEY",
            "CLAUDE_CODE_OAUTH_TOKEN",
            "CODEX_SANDBOX",
            "SSH_AUTH_SOCK",
            "TEST_SESSION_ID",
        ] {
            assert!(!is_incidental(name.as_ref()), "{name}");
        }
        for name in ["_", "AI_AGENT", "AGENTCOORD_TASK_TOKEN", "GEMINI_SESSION_ID"] {
            assert!(is_incidental(name.as_ref()), "{name}");
        }
    }
}
