//! Where a shell agent works, so that a person finds its terminal: its checkout, and the terminal of its program.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use agentcoord::core::agent::Agent;
use serde::{Deserialize, Serialize};

use super::conversation;
use crate::environment::variable;

/// The place of an agent. It is kept among the free-form facts of its registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Place {
    /// The root of its checkout.
    pub(crate) directory: PathBuf,
    /// The terminal device, such as `pts/3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tty: Option<String>,
    /// The pane of tmux, such as `%3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tmux: Option<String>,
    /// The branch of the checkout, if it is on this machine and on a branch.
    #[serde(skip)]
    pub(crate) branch: Option<String>,
}

impl Place {
    pub(crate) fn here() -> Option<Self> {
        let cwd = std::env::current_dir().ok()?;
        let directory = cwd
            .ancestors()
            .find(|dir| dir.join(".git").exists())
            .unwrap_or(&cwd)
            .to_path_buf();
        Some(Self {
            directory,
            tty: tty(),
            tmux: variable("TMUX_PANE"),
            branch: None,
        })
    }

    pub(crate) fn of(agent: &Agent) -> Option<Self> {
        let place: Self = serde_json::from_str(agent.metadata.as_deref()?).ok()?;
        // Another machine can have another checkout at the same path.
        let is_here = agent.host == agentcoord::machine_name();
        Some(Self {
            branch: is_here.then(|| branch(&place.directory)).flatten(),
            ..place
        })
    }

    pub(crate) fn metadata(&self) -> Option<String> {
        serde_json::to_string(self).ok()
    }

    pub(crate) fn terminal(&self) -> Option<String> {
        let pane = self.tmux.as_ref().map(|pane| format!("tmux {pane}"));
        pane.or_else(|| self.tty.clone())
    }

    /// Returns the place in a few words, such as `shop on login, pts/3`.
    pub(crate) fn words(&self) -> String {
        let name = self
            .directory
            .file_name()
            .map(Path::new)
            .unwrap_or(&self.directory)
            .display()
            .to_string();
        let branch = self
            .branch
            .as_ref()
            .filter(|branch| **branch != name)
            .map(|branch| format!(" on {branch}"));
        let terminal = self.terminal().map(|terminal| format!(", {terminal}"));
        name + &branch.unwrap_or_default() + &terminal.unwrap_or_default()
    }
}

fn branch(root: &Path) -> Option<String> {
    let git = root.join(".git");
    // That of a second worktree is a file, which names the directory.
    let dir = match std::fs::read_to_string(&git) {
        Ok(text) => root.join(text.trim().strip_prefix("gitdir: ")?),
        Err(_) => git,
    };
    let head = std::fs::read_to_string(dir.join("HEAD")).ok()?;
    head.trim().strip_prefix("ref: refs/heads/").map(str::to_owned)
}

/// Returns the terminal of the coding agent above this process, or else of this process. Hooks have none themselves.
fn tty() -> Option<String> {
    let process = conversation::program_above().map_or_else(std::process::id, |(_, process)| process.pid);
    let output = Command::new("ps")
        .args(["-o", "tty=", "-p", &process.to_string()])
        .stderr(Stdio::null())
        .output();
    let tty = String::from_utf8(output.ok()?.stdout).ok()?.trim().to_owned();
    (!tty.is_empty() && !tty.starts_with('?')).then_some(tty)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn branch_of_a_checkout_and_of_a_second_worktree_is_found() {
        let dir = tempfile::tempdir().expect("a directory");
        let (main, second) = (dir.path().join("shop"), dir.path().join("shop-login"));
        std::fs::create_dir_all(main.join(".git/worktrees/login")).expect("written");
        std::fs::create_dir(&second).expect("written");
        std::fs::write(main.join(".git/HEAD"), "ref: refs/heads/shop\n").expect("written");
        std::fs::write(main.join(".git/worktrees/login/HEAD"), "ref: refs/heads/fix/login\n").expect("written");
        std::fs::write(second.join(".git"), "gitdir: ../shop/.git/worktrees/login\n").expect("written");
        let at = |directory: &Path| Place {
            directory: directory.to_owned(),
            tty: Some("pts/3".into()),
            tmux: None,
            branch: branch(directory),
        };
        assert_eq!(at(&main).words(), "shop, pts/3");
        assert_eq!(at(&second).words(), "shop-login on fix/login, pts/3");
        let place = Place {
            tmux: Some("%3".into()),
            ..at(&dir.path().join("gone"))
        };
        assert_eq!(place.words(), "gone, tmux %3");
    }
}
