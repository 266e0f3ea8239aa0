//! The coding agent's conversation that a command belongs to.
//!
//! Coding agents run each command in a new shell, so a conversation is identified by what its shells have in common:
//! the session id that the coding agent exports, or else its process.

use std::cell::LazyCell;

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::agent::{ProcessIdentity, Register};
use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::internal::process::{self, Liveness};
use agentcoord_util::environment::Environment;
use serde::{Deserialize, Serialize};

use crate::ancestry::{ancestor_coding_agents, nearest_coding_agent, nearest_long_lived};
use crate::variables::CONVERSATION;

/// The variable in which each coding agent exports its session id. When one runs inside another, both ids count.
const SESSION_VARIABLES: [(&str, &str); 6] = [
    ("claude", "CLAUDE_CODE_SESSION_ID"),
    ("codex", "CODEX_THREAD_ID"),
    ("gemini", "GEMINI_SESSION_ID"),
    ("copilot", "COPILOT_AGENT_SESSION_ID"),
    ("amp", "AMP_CURRENT_THREAD_ID"),
    // Our plugin sets this one.
    ("opencode", "OPENCODE_SESSION_ID"),
];

/// The first half of a generated name when the coding agent is unknown.
const GENERIC_PREFIX: &str = "agent";

/// The second half of a generated name.
const BIRDS: [&str; 32] = [
    "avocet", "bittern", "bunting", "crane", "curlew", "dove", "dunlin", "eagle", "egret", "falcon", "finch", "gannet",
    "grebe", "heron", "hoopoe", "ibis", "jay", "kestrel", "kite", "lark", "linnet", "magpie", "martin", "osprey",
    "owl", "plover", "raven", "robin", "starling", "swan", "tern", "wren",
];

/// A coding agent's conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conversation {
    /// Identifies it among the workspace's agents.
    pub key: String,
    /// The name that its agent gets unless it chooses one.
    pub name: String,
    /// The other process that it's running in, if a person has resumed it twice. Each process gets its own agent.
    pub also_in: Option<u32>,
    prefix: &'static str,
}

/// The process that a conversation was first seen in, as cached in the user's state directory.
#[derive(Clone, Serialize, Deserialize)]
struct FirstProcess {
    key: String,
    process: ProcessIdentity,
    /// The coding agents among its ancestors.
    #[serde(rename = "above")]
    ancestors: Vec<u32>,
}

/// How we learned of a conversation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    HookEvent,
    ShellVariables,
}

impl Conversation {
    /// Detects the conversation that a command belongs to. There's none in a person's terminal.
    #[must_use]
    pub fn detect(environment: &Environment) -> Option<Self> {
        if let Some(key) = environment.variable(CONVERSATION) {
            return Some(Self::new(GENERIC_PREFIX, key));
        }
        if let Some(conversation) = Self::from_session_ids(None, environment) {
            return Some(conversation.split_if_resumed_twice(Source::ShellVariables, environment));
        }

        // A coding agent may also open a terminal for a person, so its process only counts in an agent's shell.
        if !environment.is_agent_shell() {
            return None;
        }
        Self::from_coding_agent()
    }

    /// The conversation that a hook's event names. Shells of the same session detect the same one, because the coding
    /// agent exports that id to them.
    #[must_use]
    pub fn from_hook_event(coding_agent: &'static str, session_id: &str, environment: &Environment) -> Self {
        Self::from_session_ids(Some((coding_agent, session_id)), environment)
            .unwrap_or_else(|| Self::new(coding_agent, session_id.to_owned()))
            .split_if_resumed_twice(Source::HookEvent, environment)
    }

    /// The conversation of an MCP client that no hook has registered. Only Codex sends a session id.
    pub(crate) fn from_mcp_client(session_id: Option<&str>, environment: &Environment) -> Self {
        session_id
            .and_then(|id| Self::from_session_ids(Some(("codex", id)), environment))
            .or_else(|| Self::detect(environment))
            .or_else(Self::from_coding_agent)
            .unwrap_or_else(Self::random)
    }

    /// The fallback for a plain shell: all commands from one interactive shell or program belong together, including
    /// the commands of its shell scripts.
    pub(crate) fn from_parent_shell() -> Option<Self> {
        nearest_long_lived().map(|process| Self::from_process(GENERIC_PREFIX, &process))
    }

    /// A new conversation, for an agent that has none and doesn't choose a name.
    #[must_use]
    pub fn random() -> Self {
        Self::new(GENERIC_PREFIX, Id::random().to_string())
    }

    /// Builds the request for one of this conversation's agents, noting whether its name is the generated one.
    #[must_use]
    pub fn registration(&self, register: Register) -> Register {
        Register {
            is_generated: register.name == self.name,
            ..register
        }
    }

    fn new(prefix: &'static str, key: String) -> Self {
        Self {
            name: format!("{prefix}-{}", choose_bird(&key)),
            key,
            also_in: None,
            prefix,
        }
    }

    /// Combines the exported session ids into one key, such as `s1+t1` for Codex running inside Claude Code. The name
    /// comes from the last coding agent in [`SESSION_VARIABLES`] that has an id. Returns `None` if none has one.
    ///
    /// `known` is a coding agent and the session id that it sent us, which takes the place of its variable.
    fn from_session_ids(known: Option<(&str, &str)>, environment: &Environment) -> Option<Self> {
        let mut prefix = None;
        let mut ids = Vec::new();

        for (coding_agent, variable) in SESSION_VARIABLES {
            let id = match known {
                Some((sender, id)) if sender == coding_agent => Some(id.to_owned()),
                _ => environment.variable(variable),
            };
            if let Some(id) = id {
                prefix = Some(coding_agent);
                ids.push(id);
            }
        }
        Some(Self::new(prefix?, ids.join("+")))
    }

    fn from_coding_agent() -> Option<Self> {
        nearest_coding_agent().map(|agent| Self::from_process(agent.name, &agent.process))
    }

    fn from_process(prefix: &'static str, process: &ProcessIdentity) -> Self {
        Self::new(
            prefix,
            format!("{prefix}:{}:{}:{}", process.pid, process.started, process.boot_id),
        )
    }

    /// Gives this process a conversation of its own if the same one is already running elsewhere. Otherwise, a hook
    /// records this process as the first.
    fn split_if_resumed_twice(self, source: Source, environment: &Environment) -> Self {
        let Some(file) = self.first_process_file(environment) else {
            return self;
        };

        // If no hook has recorded a process, a shell has nothing to compare itself with.
        if source == Source::ShellVariables && !file.path().exists() {
            return self;
        }

        let mut coding_agents = ancestor_coding_agents().map(|agent| agent.process);
        let Some(process) = coding_agents.next() else {
            return self;
        };
        let key = self.key.clone();

        // Usually this process is the recorded one, and then there's no need to inspect the rest of its ancestors.
        let current = LazyCell::new(|| FirstProcess {
            key,
            process: process.clone(),
            ancestors: coding_agents.map(|ancestor| ancestor.pid).collect(),
        });

        let recorded = file.update(|cached| {
            if let Some(first) = cached.as_ref()
                && first.is_running_conversation(&self.key, &process)
            {
                return Some(first.clone());
            }

            if source == Source::HookEvent {
                *cached = Some(FirstProcess::clone(&current));
            }
            None
        });

        let Some(first) = recorded else {
            return self;
        };
        if first.process == process || first.is_nested_with(&current) {
            return self;
        }

        let key = format!("{}@{}:{}", self.key, process.pid, process.started);
        Self {
            also_in: Some(first.process.pid),
            ..Self::new(self.prefix, key)
        }
    }

    /// Returns the file that records this conversation's first process. Conversations share a fixed number of these
    /// files, so it may hold another one's record.
    fn first_process_file(&self, environment: &Environment) -> Option<CacheFile<Option<FirstProcess>>> {
        let bucket = &sha256(self.key.as_bytes())[..3];
        let state_home = environment.state_home()?;

        Some(CacheFile::new(state_home.join("agentcoord/conversations").join(bucket)))
    }
}

/// Whether `name` was generated for the conversation with this key, with or without a number after it.
pub(crate) fn is_generated_name(name: &str, key: &str) -> bool {
    !key.is_empty() && name.split('-').nth(1) == Some(choose_bird(key))
}

fn choose_bird(key: &str) -> &'static str {
    let digest = sha256(key.as_bytes());
    let number = usize::from_str_radix(&digest[..4], 16).unwrap_or_default();

    BIRDS[number % BIRDS.len()]
}

impl FirstProcess {
    /// Whether this record is for the conversation with this key, and its process is still running. There's no need to
    /// ask the system about `own_process`, which is our ancestor.
    fn is_running_conversation(&self, key: &str, own_process: &ProcessIdentity) -> bool {
        if self.key != key {
            return false;
        }
        self.process == *own_process || process::is_alive(&self.process) == Liveness::Alive
    }

    /// A coding agent may run its hooks and its shells from different processes, one inside the other.
    fn is_nested_with(&self, other: &Self) -> bool {
        self.ancestors.contains(&other.process.pid) || other.ancestors.contains(&self.process.pid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hook_and_shell_of_one_session_are_the_same_conversation() {
        let from_hook = Conversation::from_hook_event("claude", "s1", &Environment::default());
        let from_shell = Conversation::detect(&Environment::fixed([("CLAUDE_CODE_SESSION_ID", "s1")]));

        assert!(from_hook.name.starts_with("claude-"));
        assert_eq!(from_shell, Some(from_hook));
    }

    #[test]
    fn coding_agent_inside_another_one_is_a_separate_conversation() {
        let outer = Environment::fixed([("CLAUDE_CODE_SESSION_ID", "s1")]);
        let inner = Conversation::from_hook_event("codex", "t1", &outer);

        assert_eq!(inner.key, "s1+t1");
        assert!(inner.name.starts_with("codex-"));
    }

    #[test]
    fn persons_terminal_has_no_conversation() {
        assert_eq!(Conversation::detect(&Environment::default()), None);
    }
}
