//! The conversation of a coding agent that a command belongs to.
//!
//! Coding agents run each command in a new shell. A conversation is identified by what its shells have in common: the
//! session ids that the programs export, else the program's process above the shell.

use std::sync::OnceLock;

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::process::{self, Liveness};
use agentcoord_system::programs;
use serde::{Deserialize, Serialize};

use crate::config::state_home;
use crate::environment::{is_agents_shell, variable};
use crate::memo;

/// Variables with the session id of a program. When one program runs below another, the ids of both count.
const SESSIONS: [(&str, &str); 6] = [
    ("claude", "CLAUDE_CODE_SESSION_ID"),
    ("codex", "CODEX_THREAD_ID"),
    ("gemini", "GEMINI_SESSION_ID"),
    ("copilot", "COPILOT_AGENT_SESSION_ID"),
    ("amp", "AMP_CURRENT_THREAD_ID"),
    // Set by our plugin.
    ("opencode", "OPENCODE_SESSION_ID"),
];

/// Variable with the key of the conversation for which an MCP server runs a command.
pub(crate) const KEY: &str = "AGENTCOORD_CONVERSATION";

/// Programs that have one conversation at a time in a process: the next one ends the one before, and not all of them say so.
const SINGLE: [&str; 3] = ["claude", "copilot", "gemini"];

/// Programs that are identified by their process when they export no session id.
const PROGRAMS: [&str; 11] = [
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

/// Second halves of generated agent names.
const BIRDS: [&str; 32] = [
    "avocet", "bittern", "bunting", "crane", "curlew", "dove", "dunlin", "eagle", "egret", "falcon", "finch", "gannet",
    "grebe", "heron", "hoopoe", "ibis", "jay", "kestrel", "kite", "lark", "linnet", "magpie", "martin", "osprey",
    "owl", "plover", "raven", "robin", "starling", "swan", "tern", "wren",
];

/// The conversation that a hook's event names. A process handles one event.
static OF_EVENT: OnceLock<Conversation> = OnceLock::new();

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Conversation {
    pub(crate) key: String,
    /// The generated name of its agent, for an agent that chooses none.
    pub(crate) name: String,
    /// The process in which the conversation also runs, when a person has resumed it twice. Each process has an agent of its
    /// own.
    pub(crate) also_in: Option<u32>,
}

/// The process in which a conversation runs: a note in the user's state directory. Conversations share the notes, so that
/// their number is bounded.
#[derive(Clone, Serialize, Deserialize)]
struct First {
    key: String,
    process: ProcessIdentity,
    /// The coding agents above it.
    above: Vec<u32>,
}

impl Conversation {
    /// Returns the conversation that this command belongs to; none in a person's terminal.
    pub(crate) fn current() -> Option<Self> {
        let by_key = || variable(KEY).map(|key| Self::of("agent", key));
        let by_sessions = || Self::by_sessions(None).map(|found| found.in_this_process(false));
        OF_EVENT
            .get()
            .cloned()
            .or_else(by_key)
            .or_else(by_sessions)
            .or_else(Self::by_process)
    }

    /// Returns the conversation of an MCP client that no hook knows. `session` is what the client says about it.
    pub(crate) fn of_client(session: Option<&str>) -> Self {
        let named = session.and_then(|session| Self::by_sessions(Some(("codex", session))));
        named.or_else(Self::current).unwrap_or_else(|| match program_above() {
            Some((program, process)) => Self::of_process(program, &process),
            None => Self::unknown(),
        })
    }

    /// Makes the session that a hook's event names the current conversation, and returns it. Shells of the same session
    /// belong to the same conversation: a program passes the id on to them in its variable.
    pub(crate) fn adopt(program: &'static str, session: &str) -> Self {
        let named = || Self::by_sessions(Some((program, session))).unwrap_or_else(|| Self::of(program, session.into()));
        OF_EVENT.get_or_init(|| named().in_this_process(true)).clone()
    }

    /// Returns the conversation of the sessions that variables name. `event` replaces the session of its program.
    fn by_sessions(event: Option<(&'static str, &str)>) -> Option<Self> {
        let ids = SESSIONS.into_iter().filter_map(|(program, name)| match event {
            Some((sender, session)) if sender == program => Some((program, session.to_owned())),
            _ => Some((program, variable(name)?)),
        });
        let ids: Vec<(&str, String)> = ids.collect();
        let (program, _) = ids.last()?;
        Some(Self::of(
            program,
            ids.iter().map(|(_, id)| id.as_str()).collect::<Vec<_>>().join("+"),
        ))
    }

    /// Returns a new conversation, for an agent that chooses no name.
    pub(crate) fn unknown() -> Self {
        Self::of("agent", Id::random().to_string())
    }

    /// Returns the conversation of a shell that nothing else names: all commands in one interactive shell, or below one program
    /// that is no shell, belong together.
    pub(crate) fn of_shell() -> Option<Self> {
        let (pid, _) = process::ancestors().find(|(_, command)| !is_passing(command))?;
        process::of(pid).map(|process| Self::of_process("agent", &process))
    }

    fn of(program: &str, key: String) -> Self {
        let digest = sha256(key.as_bytes());
        let pick = digest
            .get(..4)
            .and_then(|digits| usize::from_str_radix(digits, 16).ok())
            .unwrap_or(0);
        Self {
            key,
            name: format!("{program}-{}", BIRDS[pick % BIRDS.len()]),
            also_in: None,
        }
    }

    /// Returns the conversation, or one of its own for this process if it already runs in another one. An event of a
    /// conversation that runs nowhere else notes its process.
    fn in_this_process(self, is_event: bool) -> Self {
        let slot = &sha256(self.key.as_bytes())[..3];
        let Some(path) = state_home().map(|home| home.join("agentcoord/conversations").join(slot)) else {
            return self;
        };
        let mut above = programs_above();
        // Without a note, no hook has noted a process, and a shell has nothing to compare with.
        let Some((_, process)) = above.next().filter(|_| is_event || path.exists()) else {
            return self;
        };
        let above: Vec<u32> = above.map(|(_, process)| process.pid).collect();
        // A conversation that a person resumes later is not in two processes: the first one has ended.
        let is_first = |first: &First| first.key == self.key && process::is_alive(&first.process) == Liveness::Alive;
        let first = memo::change(&path, |known: &mut Option<First>| {
            let first = known.clone().filter(is_first);
            if first.is_none() && is_event {
                *known = Some(First {
                    key: self.key.clone(),
                    process: process.clone(),
                    above: above.clone(),
                });
            }
            first
        });
        match first {
            // A program may run its hooks and its shells in processes below each other.
            Some(First {
                process: first,
                above: around,
                ..
            }) if first != process && !above.contains(&first.pid) && !around.contains(&process.pid) => {
                let program = self.name.rsplit_once('-').map_or("agent", |(program, _)| program);
                let own = Self::of(program, format!("{}@{}:{}", self.key, process.pid, process.started));
                Self {
                    also_in: Some(first.pid),
                    ..own
                }
            }
            _ => self,
        }
    }

    /// Returns the conversation of the nearest coding agent above this process.
    fn by_process() -> Option<Self> {
        // A terminal that a coding agent has opened may be a person's: only an agent's shell counts.
        if !is_agents_shell() {
            return None;
        }
        program_above().map(|(program, process)| Self::of_process(program, &process))
    }

    fn of_process(
        program: &str,
        ProcessIdentity {
            pid, started, boot_id, ..
        }: &ProcessIdentity,
    ) -> Self {
        Self::of(program, format!("{program}:{pid}:{started}:{boot_id}"))
    }
}

/// Returns whether a process was only started to run a command, such as `bash -c`, or `timeout 60 agentcoord me`.
fn is_passing(command: &[String]) -> bool {
    let is_call = |word: &String| programs::name(word) == "agentcoord" || word.starts_with("npm exec agentcoord");
    is_interactive(command) == Some(false) || command.iter().any(is_call)
}

/// Returns the nearest process above this one that is no shell.
fn above_shells() -> Option<u32> {
    process::ancestors()
        .find(|(_, command)| is_interactive(command).is_none())
        .map(|(pid, _)| pid)
}

/// Returns whether a shell stays for more commands; none for another program.
fn is_interactive(command: &[String]) -> Option<bool> {
    let (program, words) = command.split_first()?;
    let is_option = |word: &String| word.starts_with("--") || word.starts_with('-') && !word.ends_with('c');
    let has = |option: &str| words.iter().any(|word| word.eq_ignore_ascii_case(option));
    // A login shell has a dash before its name.
    match programs::name(program).trim_start_matches('-') {
        "sh" | "bash" | "dash" | "zsh" | "fish" | "ksh" => Some(words.iter().all(is_option)),
        // The terminals of editors give PowerShell a first command, and let it stay.
        "pwsh" | "powershell" | "cmd" => Some(has("-noexit") || !["-c", "-command", "/c"].into_iter().any(has)),
        _ => None,
    }
}

/// Returns an id for the process that runs this hook, if the program names no session. Its shell does not count.
pub(crate) fn session_of_process() -> Option<String> {
    let pid = above_shells()?;
    process::of(pid).map(|process| format!("process-{pid}-{}", process.started))
}

/// Returns the process that starts the commands of this conversation: the coding agent, or else what has called this hook.
pub(crate) fn starter() -> Option<u32> {
    program_above().map(|(_, process)| process.pid).or_else(above_shells)
}

/// Returns the process of the coding agent that has called this hook; none outside of a hook.
pub(crate) fn process_of_event() -> Option<ProcessIdentity> {
    OF_EVENT.get().and_then(|_| program_above()).map(|(_, process)| process)
}

/// Returns the process of this conversation, if that ends its earlier ones; none when several can go on in one process.
pub(crate) fn process_of_one_conversation() -> Option<ProcessIdentity> {
    let (program, process) = program_above().filter(|_| OF_EVENT.get().is_some())?;
    SINGLE.contains(&program).then_some(process)
}

/// Returns the nearest coding agent above this process.
pub(crate) fn program_above() -> Option<(&'static str, ProcessIdentity)> {
    programs_above().next()
}

/// Returns the coding agents above this process, the nearest first.
fn programs_above() -> impl Iterator<Item = (&'static str, ProcessIdentity)> {
    process::ancestors().filter_map(|(pid, command)| {
        // The program itself, or the script that an interpreter runs.
        let mut words = command.iter().take(2).map(|word| programs::name(word));
        let program = words.find_map(|word| PROGRAMS.into_iter().find(|program| word == *program))?;
        Some((program, process::of(pid)?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two tabs of a terminal would be one agent if their shells counted as passing.
    #[test]
    fn shells_of_windows_pass_only_when_they_run_one_command() {
        for (line, passes) in [
            ("pwsh -NoProfile -Command make", true),
            ("cmd /d /C make", true),
            ("powershell -ExecutionPolicy Bypass", false),
            ("pwsh -NoExit -Command prepare", false),
            ("pwsh worker.ps1", false),
            ("cmd /k prepare", false),
        ] {
            assert_eq!(
                is_passing(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()),
                passes,
                "{line}"
            );
        }
    }
}
