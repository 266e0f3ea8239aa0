//! Where a shell agent is working, so that a person can find its checkout and its terminal.

use std::fmt;
use std::path::{Path, PathBuf};

use agentcoord_core::agent::Agent;
use serde::{Deserialize, Serialize};

use crate::backend::host::machine_name;

/// An agent's checkout and terminal. It's stored in the free-form metadata of the agent's registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentLocation {
    /// The root of its checkout.
    pub directory: PathBuf,
    /// The terminal device, such as `pts/3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tty: Option<String>,
    /// The tmux pane, such as `%3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tmux: Option<String>,
    /// The branch that's checked out, if the checkout is on this machine.
    #[serde(skip)]
    pub branch: Option<String>,
}

impl AgentLocation {
    /// Reads the location that an agent registered, and looks up its current branch.
    #[must_use]
    pub fn from_agent(agent: &Agent) -> Option<Self> {
        let mut location: Self = serde_json::from_str(agent.metadata.as_deref()?).ok()?;

        // On another machine, the same path can be a different checkout.
        if agent.host == machine_name() {
            location.branch = read_branch(&location.directory);
        }
        Some(location)
    }

    /// Serializes the location for a registration. This fails if the path isn't valid Unicode.
    #[must_use]
    pub fn to_metadata(&self) -> Option<String> {
        serde_json::to_string(self).ok()
    }

    /// Returns the tmux pane if there is one, and the terminal device otherwise.
    #[must_use]
    pub fn terminal(&self) -> Option<String> {
        let pane = self.tmux.as_ref().map(|pane| format!("tmux {pane}"));
        pane.or_else(|| self.tty.clone())
    }
}

/// Formats the location briefly, as in `shop on login, pts/3`.
impl fmt::Display for AgentLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self
            .directory
            .file_name()
            .unwrap_or(self.directory.as_os_str())
            .to_string_lossy();
        f.write_str(&name)?;

        if let Some(branch) = self.branch.as_ref().filter(|branch| **branch != name) {
            write!(f, " on {branch}")?;
        }
        if let Some(terminal) = self.terminal() {
            write!(f, ", {terminal}")?;
        }
        Ok(())
    }
}

/// Reads `HEAD` directly, because running git for every listed agent would be too slow.
fn read_branch(root: &Path) -> Option<String> {
    // In a linked worktree, `.git` is a file that points to the git directory.
    let dot_git = root.join(".git");
    let git_dir = match std::fs::read_to_string(&dot_git) {
        Ok(text) => root.join(text.trim().strip_prefix("gitdir: ")?),
        Err(_) => dot_git,
    };

    let head = std::fs::read_to_string(git_dir.join("HEAD")).ok()?;
    head.trim().strip_prefix("ref: refs/heads/").map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn branch_is_found_in_a_checkout_and_in_a_linked_worktree() {
        let dir = tempfile::tempdir().expect("a directory");
        let main = dir.path().join("shop");
        let second = dir.path().join("shop-login");

        std::fs::create_dir_all(main.join(".git/worktrees/login")).expect("written");
        std::fs::create_dir(&second).expect("written");
        std::fs::write(main.join(".git/HEAD"), "ref: refs/heads/shop\n").expect("written");
        std::fs::write(main.join(".git/worktrees/login/HEAD"), "ref: refs/heads/fix/login\n").expect("written");
        std::fs::write(second.join(".git"), "gitdir: ../shop/.git/worktrees/login\n").expect("written");

        let at = |directory: &Path| AgentLocation {
            directory: directory.to_owned(),
            tty: Some("pts/3".into()),
            tmux: None,
            branch: read_branch(directory),
        };

        assert_eq!(at(&main).to_string(), "shop, pts/3");
        assert_eq!(at(&second).to_string(), "shop-login on fix/login, pts/3");

        let location = AgentLocation {
            tmux: Some("%3".into()),
            ..at(&dir.path().join("gone"))
        };
        assert_eq!(location.to_string(), "gone, tmux %3");
    }
}
