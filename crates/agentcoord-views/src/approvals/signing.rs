//! Signs votes. We use `ssh-keygen`, because it supports key files, passphrases, SSH agents and security keys.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use agentcoord::approval::approver::{Roll, SIGNATURE_NAMESPACE};
use agentcoord::settings::Settings;
use agentcoord::settings::keys::SIGNING_KEY;
use agentcoord_system::machine::HOME;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::environment::Environment;
use tempfile::NamedTempFile;

use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Stamp;

/// The key files to try by default, in the same order as `ssh`.
const DEFAULT_KEY_FILES: &[&str] = &["id_ed25519", "id_ed25519_sk", "id_ecdsa", "id_ecdsa_sk", "id_rsa"];

/// The name that a person votes under.
#[derive(Clone, Copy)]
pub(super) struct Voter<'a> {
    pub(super) name: &'a str,
    /// Whether the name was given with `--by`. Otherwise it's the login name, which the approver list may override.
    pub(super) is_explicit: bool,
}

/// A key that can sign.
pub(super) struct SigningKey {
    path: PathBuf,
    /// The public key line, if it's readable.
    line: Option<String>,
    /// A temporary file holding the public key, for a key that's in the SSH agent.
    _public: Option<NamedTempFile>,
}

impl SigningKey {
    /// Returns the signing key and the name of the voter it signs for.
    ///
    /// The key comes from `--key`, then the `signing_key` setting, then the first key in the SSH agent or the default
    /// key files that belongs to an approver. The name is the voter's, unless that's just the login name and the key is
    /// listed under a different name.
    ///
    /// # Errors
    /// `NO_KEY` if no key was specified and none is suitable, or `INVALID` if the key file doesn't exist.
    pub(super) fn find(
        settings: &Settings,
        key_path: Option<&Path>,
        roll: Option<&Roll>,
        voter: Voter<'_>,
    ) -> Result<(Self, String), CliError> {
        let key_path = match key_path {
            Some(path) => Some(settings.cwd.join(path)),
            None => settings.path(SIGNING_KEY),
        };

        if let Some(path) = key_path {
            let key = Self::from_file(path)?;
            // A key that was chosen is used even if it isn't listed for this voter. In that case, the vote is refused.
            let listed_name = roll.and_then(|roll| key.listed_name(roll, voter));
            return Ok((key, listed_name.unwrap_or_else(|| voter.name.to_owned())));
        }

        let mut keys = Self::list_agent_keys().into_iter().chain(Self::list_default_files());

        // The requester requires signatures, but this machine has no approver list to pick a key from, so use the first
        // one.
        let Some(roll) = roll else {
            let key = keys.next().ok_or_else(|| no_key_error("you have no SSH key"))?;
            return Ok((key, voter.name.to_owned()));
        };

        for key in keys {
            if let Some(name) = key.listed_name(roll, voter) {
                return Ok((key, name));
            }
        }

        let owner = if voter.is_explicit {
            format!("the approver {}", voter.name)
        } else {
            "an approver".to_owned()
        };
        Err(no_key_error(&format!("none of your SSH keys belongs to {owner}")))
    }

    /// Returns the name under which the approver list lets this key vote, unless the voter asked for a different one.
    fn listed_name(&self, roll: &Roll, voter: Voter<'_>) -> Option<String> {
        let name = roll.voter(self.line.as_deref()?, &[voter.name], Stamp::now().0)?;
        if voter.is_explicit && name != voter.name {
            return None;
        }
        Some(name)
    }

    /// Signs `text`.
    ///
    /// # Errors
    /// `NOT_SIGNED`, with the error message from `ssh-keygen`.
    pub(super) fn sign(&self, text: &str, has_terminal: bool) -> Result<String, CliError> {
        let failed = |reason: String| {
            let message = format!("could not sign with {}: {reason}", self.path.display());
            CliError::new(Exit::Failed, "NOT_SIGNED", message)
        };

        // On a terminal, `ssh-keygen` may ask the user to touch a security key. Otherwise, its stderr goes in the
        // error.
        let stderr = if has_terminal { Stdio::inherit() } else { Stdio::piped() };
        let mut child = Command::new("ssh-keygen")
            .args(["-q", "-Y", "sign", "-n", SIGNATURE_NAMESPACE, "-f"])
            .arg(&self.path)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(stderr)
            .spawn()
            .map_err(|error| {
                failed(format!(
                    "could not start ssh-keygen ({error}); it comes with the OpenSSH client"
                ))
            })?;

        if let Some(mut stdin) = child.stdin.take() {
            // `ssh-keygen` may exit before it has read everything, in which case its own message explains why.
            drop(stdin.write_all(text.as_bytes()));
        }

        let output = child.wait_with_output().map_err(|error| failed(error.to_string()))?;
        let signature = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() && !signature.is_empty() {
            return Ok(signature);
        }

        let stderr = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
        let reason = if stderr.is_empty() {
            output.status.to_string()
        } else {
            stderr
        };
        Err(failed(reason))
    }

    /// Loads a private or public key file. Given a public key, `ssh-keygen` looks for the private key in the SSH agent
    /// or next to the file.
    fn from_file(key: PathBuf) -> Result<Self, CliError> {
        if !key.is_file() {
            return Err(CliError::invalid(format!("key file not found: {}", key.display())));
        }

        // `read_named` refuses pipes and devices, where a read could block forever. The key can sign without
        // its public half, which is only needed to find it in the approver list.
        let line = agentcoord::approval::approver::read_named("signing_key", &public_key_path(&key))
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok());

        Ok(Self {
            path: key,
            line,
            _public: None,
        })
    }

    fn list_default_files() -> impl Iterator<Item = Self> {
        let home = Environment::process().variable(HOME).map(PathBuf::from);
        let paths = home
            .into_iter()
            .flat_map(|home| DEFAULT_KEY_FILES.iter().map(move |name| home.join(".ssh").join(name)));
        paths.filter_map(|key| Self::from_file(key).ok())
    }

    /// Returns the keys in the SSH agent.
    fn list_agent_keys() -> Vec<Self> {
        if Environment::process().variable("SSH_AUTH_SOCK").is_none() {
            return Vec::new();
        }

        let listed = Command::new("ssh-add").arg("-L").stderr(Stdio::null()).output();
        let Some(output) = listed.ok().filter(|output| output.status.success()) else {
            return Vec::new();
        };

        String::from_utf8_lossy(&output.stdout)
            .lines()
            .filter_map(Self::from_agent_line)
            .collect()
    }

    fn from_agent_line(line: &str) -> Option<Self> {
        // To sign with a key in the SSH agent, `ssh-keygen` needs the public key in a file.
        let mut file = NamedTempFile::with_suffix(".pub").ok()?;
        writeln!(file, "{line}").ok()?;

        Some(Self {
            path: file.path().to_owned(),
            line: Some(line.to_owned()),
            _public: Some(file),
        })
    }
}

fn public_key_path(key: &Path) -> PathBuf {
    if key.extension().is_some_and(|extension| extension == "pub") {
        return key.to_owned();
    }

    let mut name = key.as_os_str().to_owned();
    name.push(".pub");
    name.into()
}

fn no_key_error(message: &str) -> CliError {
    CliError::new(Exit::Refused, "NO_KEY", message)
        .next("use a key file", "agentcoord approve ID --key FILE")
        .next(
            "or set the key for this shell",
            format!("export AGENTCOORD_SIGNING_KEY={}", shell_quote("~/.ssh/id_ed25519")),
        )
        .next("show the list of approvers", "agentcoord config show")
}
