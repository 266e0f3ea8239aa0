//! Words each piece of advice so that the agent can follow it.

use agentcoord::settings::Settings;
use agentcoord::settings::keys::HOOKS_SNAPSHOTS;
use agentcoord_caller::Invocation;

use crate::event::Event;

/// Who reads a hook's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// An agent that can run `agentcoord` commands.
    Shell,
    /// An agent whose commands can't write to the workspace. Its MCP server runs outside the sandbox.
    Sandboxed,
    /// A team's agent. It has no MCP tools and no user, and its prompt already says how it has to work.
    Team,
}

impl Audience {
    pub(crate) fn new(event: &Event, invocation: &Invocation) -> Self {
        if invocation.is_in_team() {
            Self::Team
        } else if event.integration.has_sandbox {
            Self::Sandboxed
        } else {
            Self::Shell
        }
    }

    /// Says how to reach the other agents.
    pub(crate) fn list_first_steps(self) -> &'static str {
        match self {
            Self::Shell => {
                "Shell: `agentcoord status`, `agentcoord tasks claim`, `agentcoord board post TITLE TEXT --to @NAME`; \
                 more in `agentcoord help agents`."
            }
            Self::Sandboxed => {
                "Its shell commands fail in a sandbox, so use its MCP tools, such as `status`, `task_claim` and \
                 `board_post`."
            }
            Self::Team => "",
        }
    }

    /// Names a shell command, or the MCP tool that does the same.
    pub(crate) fn name_action(self, command: &str, tool: &str) -> String {
        match self {
            Self::Shell | Self::Team => format!("`agentcoord {command}`"),
            Self::Sandboxed => format!("the MCP tool `{tool}`"),
        }
    }

    /// Says what to do about a file that another agent has locked.
    pub(crate) fn advise_on_locked_file(self, wait_command: &str, will_be_woken: bool) -> String {
        if will_be_woken {
            return "Work on something else, or end your turn: you'll be woken once it's free.".to_owned();
        }
        let meanwhile = "Work on something else, and try again later.";

        match self {
            Self::Shell => format!("{meanwhile} To wait for it: {wait_command}"),
            Self::Sandboxed => format!("{meanwhile} To wait for it, call the MCP tool `lock_acquire` with `wait_s`."),
            Self::Team => {
                "Do the rest of your task. If you can't finish without this, end with `QUESTION:`.".to_owned()
            }
        }
    }

    /// Says what to do if a command has changed a file that `holder` has locked.
    pub(crate) fn advise_on_changed_file(self, holder: &str) -> String {
        match self {
            Self::Shell | Self::Sandboxed => format!("If your command did it, tell {holder}."),
            Self::Team => "If your command did it, mention that in your last message.".to_owned(),
        }
    }

    /// Returns a sentence to append to a greeting, if uncommitted work can be brought back.
    pub(crate) fn mention_restore(self, settings: &Settings) -> &'static str {
        match self {
            _ if settings.value(HOOKS_SNAPSHOTS) == Some("off") => "",
            Self::Shell | Self::Team => " If uncommitted work is erased, `agentcoord restore` can bring it back.",
            Self::Sandboxed => " If uncommitted work is erased, your user can bring it back with `agentcoord restore`.",
        }
    }

    /// Says how another agent's changes can be discarded after all.
    pub(crate) fn advise_on_discarding(self) -> &'static str {
        match self {
            Self::Shell | Self::Sandboxed => {
                "If your user wants those changes gone, they can run the command themselves."
            }
            Self::Team => "If those changes have to go, end with `QUESTION:`.",
        }
    }

    /// Completes a suggestion with the alternative of leaving a shared checkout.
    pub(crate) fn offer_own_worktree(self, suggestion: &str) -> String {
        match self {
            Self::Shell => format!("{suggestion}, or use your own worktree: git worktree add"),
            // A sandbox can't write to git, and a team's agent has to stay in the worktree that it was given.
            Self::Sandboxed | Self::Team => format!("{suggestion}."),
        }
    }

    /// Says where to find the whole thread of a message.
    pub(crate) fn point_to_thread(self, key: &str) -> String {
        match self {
            Self::Shell => format!("agentcoord board show {key}"),
            Self::Sandboxed => format!("MCP tool `board_read`, thread {key}"),
            Self::Team => format!("thread {key}"),
        }
    }
}
