//! SSH keys and signatures, created by the real `ssh-keygen`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use agentcoord::approval::approver::{Approvers, KeyList, SIGNATURE_NAMESPACE};

/// A directory of key pairs, along with the files that assign them to people.
pub(crate) struct SshKeys {
    dir: tempfile::TempDir,
}

impl SshKeys {
    pub(crate) fn new() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn key_path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Generates a key pair. `kind` holds arguments such as `["-t", "ed25519"]`.
    pub(crate) fn generate(&self, name: &str, kind: &[&str]) {
        let mut command = Command::new("ssh-keygen");
        command
            .args(["-q", "-N", "", "-C", name, "-f"])
            .arg(self.key_path(name))
            .args(kind);
        assert!(
            command.status().unwrap().success(),
            "ssh-keygen failed to generate {kind:?}"
        );
    }

    pub(crate) fn public_key(&self, name: &str) -> String {
        let public = std::fs::read_to_string(self.key_path(name).with_extension("pub")).unwrap();
        public.split_whitespace().take(2).collect::<Vec<_>>().join(" ")
    }

    fn write_file(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Writes the allowed signers and revoked keys. Each line is a pair of principals with options, and a key name.
    pub(crate) fn approvers(&self, lines: &[(&str, &str)], revoked: &[&str]) -> Approvers {
        let lines: String = lines
            .iter()
            .map(|(principals, key)| format!("{principals} {}\n", self.public_key(key)))
            .collect();
        let revoked: String = revoked
            .iter()
            .map(|key| format!("{}\n", self.public_key(key)))
            .collect();

        Approvers {
            allowed_signers: self.write_file("allowed_signers", &lines).into(),
            revoked_keys: Some(self.write_file("revoked_keys", &revoked).into()),
        }
    }

    /// Signs a text with `ssh-keygen -Y sign`.
    pub(crate) fn sign(&self, key: &str, text: &str) -> String {
        self.sign_for(SIGNATURE_NAMESPACE, key, text)
    }

    pub(crate) fn sign_for(&self, namespace: &str, key: &str, text: &str) -> String {
        let mut command = Command::new("ssh-keygen");
        command
            .args(["-q", "-Y", "sign", "-n", namespace, "-f"])
            .arg(self.key_path(key));

        let (succeeded, signature) = run_with_input(&mut command, text);
        assert!(succeeded, "ssh-keygen failed to sign with {key}");
        signature
    }

    /// Returns whether `ssh-keygen -Y verify` accepts a signature.
    pub(crate) fn accepts(&self, approvers: &Approvers, name: &str, text: &str, signature: &str) -> bool {
        let mut command = Command::new("ssh-keygen");
        command
            .args(["-q", "-Y", "verify", "-n", SIGNATURE_NAMESPACE, "-I", name, "-f"])
            .arg(approvers.allowed_signers.path());
        command.arg("-s").arg(self.write_file("signature", signature));

        let revoked_keys = approvers.revoked_keys.as_ref().map(KeyList::path);
        if let Some(revoked) = revoked_keys.filter(|path| !is_empty(path)) {
            command.arg("-r").arg(revoked);
        }

        run_with_input(&mut command, text).0
    }
}

fn is_empty(path: &Path) -> bool {
    std::fs::metadata(path).unwrap().len() == 0
}

/// Runs a command with `text` as its input. Returns whether it succeeded, and its output.
fn run_with_input(command: &mut Command, text: &str) -> (bool, String) {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();

    let output = child.wait_with_output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}
