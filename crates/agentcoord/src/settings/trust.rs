//! A person's approval of a repository's file: a digest of the values and of the files that they name, stored in the
//! user's state home. Each file is read only once, so that later steps use the bytes that the digest covers.

use std::path::{Path, PathBuf};

use agentcoord::Workspace;
use agentcoord::approver::KeyList;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::file::{self, File};
use super::keys::{CHECK, COMMANDS, SETUP};
use super::private;
use crate::environment::variable;
use crate::error::CliError;
use crate::exit::Exit;

/// Variable with the approved digest, for places without a person, such as CI.
const VARIABLE: &str = "AGENTCOORD_TRUST";

/// Keys that name files. The digest covers the content of these files.
const FILES: [&str; 2] = ["approvers", "revoked_approvers"];

/// A file that a value names: its key, its path, and its content when the digest was made.
type Named = (&'static str, PathBuf, Vec<u8>);

/// The values of a repository's file that need a person's approval.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// The repository's file.
    pub(crate) file: PathBuf,
    /// Keys and values.
    pub(crate) values: Vec<(&'static str, String)>,
    /// The files that values name; an error when the values cannot be approved.
    pub(crate) named: Result<Vec<Named>, CliError>,
    /// The digest of the values and the named files.
    pub(crate) digest: String,
    /// The file with the approvals for this repository, a digest a line; none without a home directory.
    kept: Option<PathBuf>,
    /// The digests of parts of the values, which stay approved when the rest changes: everything except the setup
    /// command, the setup command alone, and everything except both commands.
    partial_digests: [String; 3],
    /// Whether a person has approved exactly these values and files.
    pub(crate) is_trusted: bool,
    is_check_trusted: bool,
    is_setup_trusted: bool,
    /// Whether a person has approved all values except for the two commands.
    are_others_trusted: bool,
}

impl Request {
    /// Reads the values that need approval; none when there are none.
    pub(super) fn of(project: &File, workspace: &Workspace) -> Option<Self> {
        let values = project.asks_for();
        if values.is_empty() {
            return None;
        }
        let named = read_paths(project, &values, workspace);
        let digest_of = |counts: &dyn Fn(&str) -> bool| {
            let values = values.iter().filter(|(key, _)| counts(key));
            let texts = values.flat_map(|(key, value)| [key.as_bytes(), value.as_bytes()]);
            digest(texts.chain(named.iter().flatten().map(|(_, _, bytes)| bytes.as_slice())))
        };
        let setup = project.value(SETUP).unwrap_or_default();
        let of_setup = digest([SETUP.as_bytes(), setup.as_bytes()].into_iter());
        let partial_digests = [
            digest_of(&|key| key != SETUP),
            of_setup,
            digest_of(&|key| !COMMANDS.contains(&key)),
        ];
        let digest = digest_of(&|_| true);

        let kept = kept(&project.path, workspace);
        let digests = kept
            .as_ref()
            .and_then(|path| agentcoord::read_named("trust", path).ok())
            .unwrap_or_default();
        let is_agreed = |digest: &String| {
            let is_kept = digests
                .split(|byte| *byte == b'\n')
                .any(|line| line == digest.as_bytes());
            named.is_ok() && (is_kept || variable(VARIABLE).as_ref() == Some(digest))
        };
        let is_trusted = is_agreed(&digest);
        let [is_check_trusted, is_setup_trusted, are_others_trusted] =
            partial_digests.each_ref().map(|digest| is_trusted || is_agreed(digest));
        let has_only_commands = values.iter().all(|(key, _)| COMMANDS.contains(key));
        let are_others_trusted = are_others_trusted || is_check_trusted || has_only_commands;

        Some(Self {
            file: project.path.clone(),
            values,
            named,
            digest,
            kept,
            partial_digests,
            is_trusted,
            is_check_trusted,
            is_setup_trusted,
            are_others_trusted,
        })
    }

    /// Returns whether a person has approved the value of a key.
    pub(super) fn covers(&self, key: &str) -> bool {
        match key {
            CHECK => self.is_check_trusted,
            SETUP => self.is_setup_trusted,
            _ => self.are_others_trusted,
        }
    }

    /// Returns the key list that a value names, as it was when the digest was made.
    pub(super) fn key_list(&self, key: &str) -> Option<KeyList> {
        let (_, path, bytes) = self.named.iter().flatten().find(|(named, ..)| *named == key)?;
        Some(KeyList::Read(path.clone(), bytes.clone()))
    }

    /// Stores the approval beside earlier ones: another branch or worktree may still have their values.
    ///
    /// # Errors
    /// When it cannot be written.
    pub(crate) fn agree(&self) -> Result<(), CliError> {
        let failed = |cause: &dyn std::fmt::Display| CliError::internal("the approval cannot be stored", cause);
        let path = self
            .kept
            .as_ref()
            .ok_or_else(|| failed(&"neither HOME nor XDG_STATE_HOME is set"))?;
        private::append(path, &format!("{}\n{}", self.digest, self.partial_digests.join("\n"))).map_err(|e| failed(&e))
    }

    /// Returns the error for every command that would use the values. It tells an agent to ask a person.
    pub(super) fn refusal(&self, is_agent: bool) -> CliError {
        if let Err(error) = &self.named {
            return error.clone();
        }
        let keys: Vec<&str> = self
            .values
            .iter()
            .map(|(key, _)| *key)
            .filter(|key| !self.covers(key))
            .collect();
        let other = variable(VARIABLE).map(|_| format!(" ({VARIABLE} is the digest of other values)"));
        let other = other.unwrap_or_default();
        let message = format!(
            "{} sets {}, which a person must approve first{other}; nothing was read or written",
            self.file.display(),
            keys.join(", ")
        );
        let details = json!({"file": self.file.display().to_string(), "keys": keys});
        let refuse = |message| CliError::new(Exit::Refused, "NOT_TRUSTED", message).details(details);
        if is_agent {
            return refuse(format!("{message}. Ask a person to run `agentcoord trust`"));
        }
        refuse(message).next("review and approve it", "agentcoord trust")
    }
}

/// Approves the commands that `init` has just written, if a person has seen them and let it do so. Returns whether the
/// file is approved now, which it isn't while it has other values that nobody has approved.
///
/// # Errors
/// When the file cannot be read, or the approval not be written.
pub(crate) fn agree_to_commands(
    shown: &[(&str, String)],
    by_person: bool,
    workspace: &Workspace,
) -> Result<bool, CliError> {
    let file = File::of_project(&workspace.root, &workspace.root)?;
    let Some(request) = file.and_then(|file| Request::of(&file, workspace)) else {
        return Ok(false);
    };

    // Another program may have changed the file in the meantime.
    let was_shown = |key: &str, value: &String| shown.iter().any(|(name, command)| *name == key && command == value);
    let is_all_seen = request
        .values
        .iter()
        .all(|(key, value)| request.covers(key) || was_shown(key, value));
    if request.is_trusted || !is_all_seen || !by_person {
        return Ok(request.is_trusted);
    }
    request.agree().map(|()| true)
}

/// Reads the files that values name. All paths in a repository's file must be inside the repository: it must not decide
/// about other data, such as the state of another project.
///
/// # Errors
/// `INVALID` for a path outside the repository, and for a file that cannot be read.
fn read_paths(
    project: &File,
    values: &[(&'static str, String)],
    workspace: &Workspace,
) -> Result<Vec<Named>, CliError> {
    let mut named = Vec::new();
    for (key, value) in values
        .iter()
        .filter(|(key, _)| *key == "state_dir" || FILES.contains(key))
    {
        let path = file::place(value, file::base(&project.path, true));
        let inside = workspace
            .within(&path)
            .ok_or_else(|| outside(&project.path, key, value))?;
        if FILES.contains(key) {
            let bytes = agentcoord::read_named(key, &inside)?;
            named.push((*key, inside, bytes));
        }
    }
    Ok(named)
}

fn outside(file: &Path, key: &str, value: &str) -> CliError {
    let (given, allowed) = (
        value.escape_debug().to_string(),
        "a path inside the worktree or its git directory",
    );
    let message = format!(
        "{}: invalid {key}: `{given}` (allowed: {allowed}); for another path, set AGENTCOORD_{}",
        file.display(),
        key.to_uppercase()
    );
    CliError::invalid(message).details(json!({"field": key, "given": given, "allowed": allowed}))
}

/// Returns the file with the approvals for a repository. All its worktrees share it.
fn kept(file: &Path, workspace: &Workspace) -> Option<PathBuf> {
    let repository = workspace.git_dir.as_ref().unwrap_or(&workspace.root);
    let below = file.strip_prefix(&workspace.root).unwrap_or(file);
    let name = digest(
        [repository, below]
            .map(|path| path.as_os_str().as_encoded_bytes())
            .into_iter(),
    );
    Some(file::state_home()?.join("agentcoord/trust").join(&name[..32]))
}

/// Hashes parts with their lengths, so that no two lists of parts have one digest.
fn digest<'a>(parts: impl Iterator<Item = &'a [u8]>) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}
