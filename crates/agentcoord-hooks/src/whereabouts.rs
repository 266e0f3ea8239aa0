//! Tells commands what the hooks have seen of a conversation. One MCP server works for a main agent and all its
//! subagents, and stays in its first directory wherever they go.

use std::path::{Path, PathBuf};

use agentcoord::core::agent::Agent;
use agentcoord::internal::Workspace;
use agentcoord::settings::{HookMode, Settings};

use crate::state::conversation::StateFile;
use crate::state::session::{SessionState, session_file};

/// Who made an MCP call, and where.
#[derive(Debug, Default)]
pub struct CallOrigin {
    /// The caller's name, if it's known to be a subagent.
    pub subagent: Option<String>,
    /// The root of the caller's checkout, unless that's the server's own.
    pub checkout: Option<PathBuf>,
    /// Whether the call may be about a different checkout.
    pub is_uncertain: bool,
}

/// Looks up the call with this ID among a conversation's agents. A call that no hook has seen counts as the main agent's.
#[must_use]
pub fn find_call_origin(server: &Settings, conversation_key: &str, call_id: Option<&str>) -> CallOrigin {
    let agents = read_agents(&server.state_dir, conversation_key);
    let has_made_call = |agent: &&SessionState| agent.mcp_calls.iter().any(|id| Some(id.as_str()) == call_id);

    let known_caller = agents.iter().find(has_made_call);
    let main_agent = agents.iter().find(|agent| agent.subagent.is_none());
    let root = known_caller.or(main_agent).map_or(&server.root, |agent| &agent.root);

    // An agent can work in a worktree by its path, without ever moving there.
    let may_mean_another = |agent: &SessionState| agent.root != *root || agent.has_worked_elsewhere;

    let mut origin = CallOrigin {
        subagent: known_caller.and_then(|agent| agent.subagent.clone()),
        checkout: None,
        is_uncertain: known_caller.map_or_else(|| agents.iter().any(may_mean_another), may_mean_another),
    };
    if *root == server.root {
        return origin;
    }

    if is_worktree_of(server, root) {
        origin.checkout = Some(root.clone());
    } else {
        // The agent has left the repository, or its worktree has been removed.
        origin.is_uncertain = true;
    }
    origin
}

/// Whether hooks are locking the files that this conversation edits.
#[must_use]
pub fn has_working_hooks(settings: &Settings, conversation_key: &str) -> bool {
    settings.hook_mode() != HookMode::Off && !read_agents(&settings.state_dir, conversation_key).is_empty()
}

/// Describes the agents on this machine by their latest prompts, unless they've said what they're working on. Only their
/// person may see the result.
pub fn add_prompts(state_dir: &Path, agents: &mut [Agent]) {
    for agent in agents.iter_mut().filter(|agent| agent.working_on.is_none()) {
        let session = session_file(state_dir, &agent.session).read_existing();
        agent.working_on = session.and_then(|session| session.prompt);
        if agent.tasks == 0 && agent.working_on.is_some() {
            agent.doing.clone_from(&agent.working_on);
        }
    }
}

fn read_agents(state_dir: &Path, conversation_key: &str) -> Vec<SessionState> {
    let conversation = StateFile::new(state_dir, conversation_key)
        .read_existing()
        .unwrap_or_default();
    let sessions = conversation.session.iter().chain(&conversation.subagents);

    sessions
        .filter_map(|session| session_file(state_dir, session).read_existing())
        .collect()
}

fn is_worktree_of(server: &Settings, root: &Path) -> bool {
    match (Workspace::discover(root, None), Workspace::discover(&server.root, None)) {
        (Ok(other), Ok(own)) => other.root == root && other.state_dir == own.state_dir,
        _ => false,
    }
}
