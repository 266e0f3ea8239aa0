//! Recognises coding agents and shells among this process's ancestors.

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::internal::process::{self, Liveness};
use agentcoord_system::programs;

const CODING_AGENTS: [&str; 11] = [
    "aider",
    "amp",
    "auggie",
    "claude",
    "cline",
    "codex",
    "copilot",
    "cursor-agent",
    "gemini",
    "goose",
    "opencode",
];

/// These run one conversation at a time per process. A new one replaces the last, though not all of them report that.
const SINGLE_CONVERSATION_AGENTS: [&str; 3] = ["claude", "copilot", "gemini"];

/// A running coding agent.
#[derive(Clone, Debug)]
pub struct CodingAgent {
    /// The name of its executable, such as `claude`.
    pub name: &'static str,
    /// Its process.
    pub process: ProcessIdentity,
    /// Whether it's Codex's daemon, which serves every terminal with the environment of the first.
    pub is_daemon: bool,
}

impl CodingAgent {
    /// Whether a new conversation in this process means that the earlier ones are over.
    #[must_use]
    pub fn has_single_conversation(&self) -> bool {
        SINGLE_CONVERSATION_AGENTS.contains(&self.name)
    }
}

/// Finds the closest ancestor that's a coding agent.
#[must_use]
pub fn nearest_coding_agent() -> Option<CodingAgent> {
    ancestor_coding_agents().next()
}

/// Lists the ancestors that are coding agents, closest first.
pub(crate) fn ancestor_coding_agents() -> impl Iterator<Item = CodingAgent> {
    process::ancestors().filter_map(|(pid, command)| {
        let name = name_coding_agent(&command)?;
        Some(CodingAgent {
            name,
            process: process::identify(pid)?,
            is_daemon: name == "codex" && command.iter().any(|word| word == "--managed-daemon"),
        })
    })
}

fn name_coding_agent(command: &[String]) -> Option<&'static str> {
    // The second word is the script, if the first is an interpreter.
    let mut names = command.iter().take(2).map(|word| programs::name(word));
    names.find_map(|name| CODING_AGENTS.into_iter().find(|known| name == *known))
}

/// Whether a process is running, and has started this one, directly or indirectly, or has become it. A shell may
/// `exec` its last command.
pub(crate) fn is_self_or_ancestor(candidate: &ProcessIdentity) -> bool {
    process::is_alive(candidate) == Liveness::Alive
        && (candidate.pid == std::process::id() || process::ancestors().any(|(pid, _)| pid == candidate.pid))
}

/// Lists the scripts that this command runs for, innermost first.
///
/// Those are the shells around it, up to the first other program. That program is a script too if it has run the
/// command itself or with `sh -c`, as a Python script does, unless it's a coding agent.
pub(crate) fn enclosing_scripts() -> Vec<ProcessIdentity> {
    let mut scripts = Vec::new();
    let mut has_script_file = false;

    for (pid, command) in process::ancestors() {
        let is_agentcoord = command.first().is_some_and(|word| programs::name(word) == "agentcoord");
        if is_agentcoord || name_coding_agent(&command).is_some() {
            break;
        }

        match classify(&command) {
            ProcessKind::InteractiveShell => break,
            ProcessKind::NonInteractiveShell => {
                has_script_file |= !command.iter().skip(1).any(|word| is_command_option(word));
                scripts.push(pid);
            }
            ProcessKind::Other if is_short_lived(&command) => {}
            ProcessKind::Other if has_script_file => break,
            ProcessKind::Other => {
                scripts.push(pid);
                break;
            }
        }
    }
    scripts.into_iter().filter_map(process::identify).collect()
}

/// Finds the process that will start the commands a hook is asked about: the coding agent, or else whatever ran the
/// hook.
#[must_use]
pub fn find_command_parent() -> Option<u32> {
    nearest_coding_agent()
        .map(|agent| agent.process.pid)
        .or_else(nearest_non_shell)
}

/// Makes up a session id from the process that ran this hook, for coding agents whose events don't have one.
#[must_use]
pub fn session_id_from_process() -> Option<String> {
    let pid = nearest_non_shell()?;
    process::identify(pid).map(|process| format!("process-{pid}-{}", process.started))
}

/// Finds the closest ancestor that isn't a shell script or a wrapper, such as an interactive shell or a Python program.
pub(crate) fn nearest_long_lived() -> Option<ProcessIdentity> {
    let (pid, _) = process::ancestors().find(|(_, command)| !is_short_lived(command))?;
    process::identify(pid)
}

fn nearest_non_shell() -> Option<u32> {
    process::ancestors()
        .find(|(_, command)| classify(command) == ProcessKind::Other)
        .map(|(pid, _)| pid)
}

/// Whether a process exists only to run one command, like `bash -c …` or `timeout 60 agentcoord me`.
fn is_short_lived(command: &[String]) -> bool {
    let runs_us = |word: &String| programs::name(word) == "agentcoord" || word.starts_with("npm exec agentcoord");
    classify(command) == ProcessKind::NonInteractiveShell || command.iter().any(runs_us)
}

#[derive(Debug, PartialEq, Eq)]
enum ProcessKind {
    InteractiveShell,
    NonInteractiveShell,
    Other,
}

fn classify(command: &[String]) -> ProcessKind {
    let Some((program, arguments)) = command.split_first() else {
        return ProcessKind::Other;
    };

    // A login shell's name starts with a dash.
    let is_interactive = match programs::name(program).trim_start_matches('-') {
        "sh" | "bash" | "dash" | "zsh" | "fish" | "ksh" => is_interactive_unix_shell(arguments),
        "pwsh" | "powershell" | "cmd" => is_interactive_windows_shell(arguments),
        _ => return ProcessKind::Other,
    };

    if is_interactive {
        ProcessKind::InteractiveShell
    } else {
        ProcessKind::NonInteractiveShell
    }
}

/// A Unix shell is interactive unless it's given something to run: a script, or a command after `-c`.
fn is_interactive_unix_shell(arguments: &[String]) -> bool {
    let is_script = |word: &String| !word.starts_with('-');
    !arguments.iter().any(|word| is_script(word) || is_command_option(word))
}

/// Short options can be combined, as in `bash -lc make`. A long option such as `--norc` is something else.
fn is_command_option(word: &str) -> bool {
    word.starts_with('-') && word.ends_with('c') && !word.starts_with("--")
}

/// PowerShell and `cmd` count as interactive unless they're told to run one command and exit.
fn is_interactive_windows_shell(arguments: &[String]) -> bool {
    let has_option = |option: &str| arguments.iter().any(|word| word.eq_ignore_ascii_case(option));
    let has_command = ["-c", "-command", "/c"].into_iter().any(has_option);

    // Editor terminals give PowerShell a first command, and then keep it open.
    !has_command || has_option("-noexit")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two terminal tabs would become one agent if their shells counted as short-lived.
    #[test]
    fn shell_is_short_lived_only_when_it_runs_one_command() {
        for (line, expected) in [
            ("bash -lc make", true),
            ("-zsh", false),
            ("timeout 60 agentcoord me", true),
            ("pwsh -NoProfile -Command make", true),
            ("cmd /d /C make", true),
            ("powershell -ExecutionPolicy Bypass", false),
            ("pwsh -NoExit -Command prepare", false),
            ("pwsh worker.ps1", false),
            ("cmd /k prepare", false),
        ] {
            let command: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(is_short_lived(&command), expected, "{line}");
        }
    }
}
