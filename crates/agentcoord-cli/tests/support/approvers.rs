//! A project whose approvers sign their votes with SSH keys.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::terminal::{Repository, Terminal};

/// A project with a list of approvers, whose keys are in their own home directories.
pub(crate) struct Project {
    pub(crate) repository: Repository,
    pub(crate) terminal: Terminal,
}

impl Project {
    pub(crate) fn new() -> Self {
        let repository = Repository::new();
        let terminal = repository
            .terminal()
            .variable("AGENTCOORD_APPROVERS", "allowed_signers");
        std::fs::write(repository.root().join("allowed_signers"), "# nobody yet\n").unwrap();
        Self { repository, terminal }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.repository.root().join(name)
    }

    pub(crate) fn home(&self, name: &str) -> String {
        self.path(&format!("homes/{name}")).display().to_string()
    }

    /// Adds an approver with a key in `ssh-keygen`'s default location, and returns their terminal.
    pub(crate) fn person(&self, name: &str) -> Terminal {
        let ssh = self.path(&format!("homes/{name}/.ssh"));
        std::fs::create_dir_all(&ssh).unwrap();
        ssh_keygen(&[
            "-q",
            "-t",
            "ed25519",
            "-N",
            "",
            "-C",
            name,
            "-f",
            path_str(&ssh.join("id_ed25519")),
        ]);

        self.add_approver(name, &ssh.join("id_ed25519.pub"));
        self.stranger(name)
    }

    /// Returns the terminal of a person without keys.
    pub(crate) fn stranger(&self, name: &str) -> Terminal {
        self.terminal
            .clone()
            .variable("HOME", &self.home(name))
            .variable("LOGNAME", name)
    }

    pub(crate) fn add_approver(&self, name: &str, public_key: &Path) {
        let key = std::fs::read_to_string(public_key).unwrap();
        let list = self.path("allowed_signers");
        let lines = std::fs::read_to_string(&list).unwrap();
        std::fs::write(list, format!("{lines}{name} {key}")).unwrap();
    }

    pub(crate) fn request_approval(&self, args: &[&str]) -> String {
        let args = [&["-o", "id", "approvals", "request", "deploy", "v2"], args].concat();
        let output = self.terminal.agent("ann").run(&args);
        assert_eq!(output.exit, 6, "{}", output.stderr);
        output.stdout.trim().to_owned()
    }

    /// Returns the exit code of `approvals wait`, without waiting.
    pub(crate) fn poll_approval(&self, id: &str) -> i32 {
        self.terminal
            .agent("ann")
            .run(&["approvals", "wait", id, "--wait", "0"])
            .exit
    }
}

pub(crate) fn path_str(path: &Path) -> &str {
    path.to_str().unwrap()
}

pub(crate) fn ssh_keygen(args: &[&str]) {
    let status = Command::new("ssh-keygen")
        .args(args)
        .stdout(Stdio::null())
        .status()
        .unwrap();
    assert!(status.success(), "ssh-keygen {args:?}");
}
