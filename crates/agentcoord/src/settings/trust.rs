//! A person's approval of a repository's settings.
//!
//! Anyone can commit a settings file, so the values that run commands or move state only count once a person has seen
//! them and run `agentcoord trust`. That stores [digests](Digests) of the values, and of the key files that they name,
//! in the user's state directory. A value is approved for as long as a digest that covers it still matches.
//!
//! Each key file is read only once, so that later steps use exactly the bytes that the digests cover.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agentcoord_util::digest::digest;
use agentcoord_util::environment::Environment;

use super::error::{NotApproved, SettingsError, TRUST_VARIABLE};
use super::file::SettingsFile;
use super::keys::{APPROVERS, CHECK, Key, REVOKED_APPROVERS, SETUP, STATE_DIR};
use super::setting::Origin;
use crate::approver::{KeyList, read_named};
use crate::backend::state_file;
use crate::paths::workspace::Workspace;

/// How many characters of a digest are used as the name of an approvals file.
const APPROVALS_NAME_LEN: usize = 32;

/// A list of SSH keys that a setting names, as it was when the digest was computed.
#[derive(Clone, Debug)]
pub struct KeyFile {
    /// The setting that names it.
    pub key: Key,
    /// Where it is.
    pub path: PathBuf,
    /// What it contained.
    pub contents: Vec<u8>,
}

/// The settings in a repository's file that need a person's approval, and which of them have it.
#[derive(Clone, Debug)]
pub struct Trust {
    /// The repository's settings file.
    pub file: PathBuf,
    /// The values that need approval, sorted by key.
    pub values: Vec<(Key, String)>,
    /// An error here means that the values can't be approved at all.
    key_files: Result<Vec<KeyFile>, SettingsError>,
    /// The digests of the values and key files as they are now.
    digests: Digests,
    /// The file that lists this repository's approved digests, one per line, or `None` without a home directory.
    approvals_file: Option<PathBuf>,
    /// The digests in that file, and the one in [`TRUST_VARIABLE`].
    approved_digests: Vec<String>,
    /// Whether [`TRUST_VARIABLE`] is set, so that an error can point out that it doesn't match.
    has_digest_variable: bool,
}

/// An approval stores four digests, each of another part of the settings, so that editing a command doesn't withdraw
/// the approval of everything else:
///
/// | After a change to              | These still match                   | So these stay approved |
/// |--------------------------------|-------------------------------------|------------------------|
/// | `setup`                        | `without_setup`, `without_commands` | all but `setup`        |
/// | `check`                        | `setup_only`, `without_commands`    | all but `check`        |
/// | any other value, or a key file | `setup_only`                        | only `setup`           |
#[derive(Clone, Debug)]
struct Digests {
    /// Covers all values and key files.
    everything: String,
    /// Covers everything but `setup`.
    without_setup: String,
    /// Covers `setup` and nothing else.
    setup_only: String,
    /// Covers everything but `check` and `setup`. That includes other commands, such as `land.review`.
    without_commands: String,
}

impl Digests {
    fn compute(values: &[(Key, String)], key_files: &[KeyFile]) -> Self {
        let setup = values.iter().find(|(key, _)| *key == SETUP);
        let setup_command = setup.map_or("", |(_, command)| command);

        Self {
            everything: digest_settings(values, key_files, |_| true),
            without_setup: digest_settings(values, key_files, |key| key != SETUP),
            setup_only: digest([SETUP.name.as_bytes(), setup_command.as_bytes()]),
            without_commands: digest_settings(values, key_files, |key| !key.is_command()),
        }
    }
}

/// Digests the name and value of each setting that `is_included` selects, followed by the contents of every key file.
fn digest_settings(values: &[(Key, String)], key_files: &[KeyFile], is_included: fn(Key) -> bool) -> String {
    let settings = values
        .iter()
        .filter(|(key, _)| is_included(*key))
        .flat_map(|(key, value)| [key.name.as_bytes(), value.as_bytes()]);
    let contents = key_files.iter().map(|file| file.contents.as_slice());

    digest(settings.chain(contents))
}

impl Trust {
    /// Looks up the approvals for a repository's file. Returns `None` if nothing in it needs one.
    pub(super) fn load(file: &SettingsFile, workspace: &Workspace, environment: &Environment) -> Option<Self> {
        let values = file.values_needing_approval();
        if values.is_empty() {
            return None;
        }

        let key_files = read_key_files(&file.path, &values, workspace, environment);
        // If a key file is unreadable, `has_approval` refuses every digest, so it doesn't matter what they cover.
        let digests = Digests::compute(&values, key_files.as_deref().unwrap_or_default());

        let approvals_file = locate_approvals(&file.path, workspace, environment);
        let digest_variable = environment.variable(TRUST_VARIABLE);
        let mut approved_digests = approvals_file.as_deref().map(read_approvals).unwrap_or_default();
        let has_digest_variable = digest_variable.is_some();
        if let Some(from_variable) = digest_variable {
            approved_digests.push(from_variable);
        }

        Some(Self {
            file: file.path.clone(),
            values,
            key_files,
            digests,
            approvals_file,
            approved_digests,
            has_digest_variable,
        })
    }

    /// The digest of all the values and key files.
    #[must_use]
    pub fn digest(&self) -> &str {
        &self.digests.everything
    }

    /// The key files that the values name. This fails if one is unreadable, or a path leads out of the repository.
    pub fn key_files(&self) -> Result<&[KeyFile], SettingsError> {
        self.key_files.as_deref().map_err(Clone::clone)
    }

    /// Whether a person has approved exactly these values and files.
    #[must_use]
    pub fn is_fully_approved(&self) -> bool {
        self.has_approval(&self.digests.everything)
    }

    /// Whether a person has approved the value of `key`.
    pub(super) fn covers(&self, key: Key) -> bool {
        if self.is_fully_approved() {
            return true;
        }

        match key {
            SETUP => self.has_approval(&self.digests.setup_only),
            CHECK => self.has_approval(&self.digests.without_setup),
            // If the file sets nothing but the check and the setup, it has no other value to approve.
            _ if self.sets_only_commands() => true,
            _ => self.has_approval(&self.digests.without_commands) || self.has_approval(&self.digests.without_setup),
        }
    }

    fn sets_only_commands(&self) -> bool {
        self.values.iter().all(|(key, _)| key.is_command())
    }

    /// Whether a person has approved a digest. This is always false if the key files couldn't be read.
    fn has_approval(&self, digest: &String) -> bool {
        self.key_files.is_ok() && self.approved_digests.contains(digest)
    }

    /// Returns the key file that `key` names, with the contents that the digests cover.
    pub(super) fn key_list(&self, key: Key) -> Option<KeyList> {
        let key_files = self.key_files.as_ref().ok()?;
        let file = key_files.iter().find(|file| file.key == key)?;
        Some(KeyList::Read(file.path.clone(), file.contents.clone()))
    }

    /// Stores the approval. Earlier ones are kept, because another branch or worktree may still have those values.
    pub fn approve(&self) -> Result<(), SettingsError> {
        let Digests {
            everything,
            without_setup,
            setup_only,
            without_commands,
        } = &self.digests;
        let lines = format!("{everything}\n{without_setup}\n{setup_only}\n{without_commands}");

        let stored = match &self.approvals_file {
            Some(path) => state_file::append_private(path, &lines),
            None => Err(io::Error::other("neither HOME nor XDG_STATE_HOME is set")),
        };
        stored.map_err(|cause| SettingsError::ApprovalNotStored(Arc::new(cause)))
    }

    /// Builds the error for a caller that would use an unapproved value.
    pub(super) fn refusal(&self, is_agent: bool) -> SettingsError {
        if let Err(error) = &self.key_files {
            return error.clone();
        }

        let unapproved = self.values.iter().filter(|(key, _)| !self.covers(*key));
        SettingsError::NotApproved(NotApproved {
            file: self.file.clone(),
            keys: unapproved.map(|(key, _)| key.name).collect(),
            has_other_digest: self.has_digest_variable,
            is_agent,
        })
    }
}

/// Approves the commands that `init` has just written and shown, provided that a person ran it.
///
/// Returns whether the file is now approved. It isn't if it has other values that nobody has approved.
pub fn approve_shown_commands(
    shown: &[(Key, String)],
    is_person: bool,
    workspace: &Workspace,
    environment: &Environment,
) -> Result<bool, SettingsError> {
    let file = SettingsFile::read_repository_file(&workspace.root, &workspace.root, environment)?;
    let Some(trust) = file.and_then(|file| Trust::load(&file, workspace, environment)) else {
        return Ok(false);
    };
    if trust.is_fully_approved() {
        return Ok(true);
    }

    // Another program may have changed the file in the meantime, so make sure that the person has seen every value that
    // this would approve.
    let mut unapproved = trust.values.iter().filter(|(key, _)| !trust.covers(*key));
    let has_seen_all = unapproved.all(|value| shown.contains(value));
    if !is_person || !has_seen_all {
        return Ok(false);
    }

    trust.approve()?;
    Ok(true)
}

/// Reads the key files that the values refer to, and checks that every path stays inside the repository. A repository's
/// settings must not affect outside data, such as another project's state.
fn read_key_files(
    settings_file: &Path,
    values: &[(Key, String)],
    workspace: &Workspace,
    environment: &Environment,
) -> Result<Vec<KeyFile>, SettingsError> {
    let origin = Origin::Repository(settings_file.to_owned());
    let base = origin.base_dir().unwrap_or(settings_file);
    let resolve_path = |key: Key, value: &str| {
        let path = environment.expand_path(value, base);
        workspace
            .within(&path)
            .ok_or_else(|| SettingsError::PathOutsideRepository {
                file: settings_file.to_owned(),
                key,
                given: value.to_owned(),
            })
    };

    let mut key_files = Vec::new();
    for (key, value) in values {
        match *key {
            APPROVERS | REVOKED_APPROVERS => {
                let path = resolve_path(*key, value)?;
                let contents = read_named(key.name, &path)?;
                key_files.push(KeyFile {
                    key: *key,
                    path,
                    contents,
                });
            }
            // A directory has no contents to approve, so only its location is checked.
            STATE_DIR => {
                resolve_path(*key, value)?;
            }
            _ => {}
        }
    }
    Ok(key_files)
}

/// Locates the approvals for a settings file. All worktrees of a repository share them.
fn locate_approvals(settings_file: &Path, workspace: &Workspace, environment: &Environment) -> Option<PathBuf> {
    let repository = workspace.git_dir.as_ref().unwrap_or(&workspace.root);
    let relative = settings_file.strip_prefix(&workspace.root).unwrap_or(settings_file);

    let name = digest([repository, relative].map(|path| path.as_os_str().as_encoded_bytes()));
    let dir = environment.state_home()?.join("agentcoord/trust");
    Some(dir.join(&name[..APPROVALS_NAME_LEN]))
}

/// A file that's missing or unreadable approves nothing, which is the safe outcome.
fn read_approvals(path: &Path) -> Vec<String> {
    let bytes = read_named("trust", path).unwrap_or_default();
    String::from_utf8_lossy(&bytes).split('\n').map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::REPOSITORY_FILE;
    use crate::settings::keys::NAMESPACE;
    use crate::settings::testing::Project;

    const APPROVED: &str = "namespace = 'team'\ncheck = 'make test'\nsetup = 'make deps'\napprovers = 'keys'";

    fn approved_keys(project: &Project) -> Vec<&'static str> {
        let settings = project.resolve(&[]).expect("valid settings");
        let approved = [NAMESPACE, CHECK, SETUP]
            .into_iter()
            .filter(|key| settings.value(*key).is_some());
        approved.map(|key| key.name).collect()
    }

    #[test]
    fn change_withdraws_the_approval_of_whatever_depends_on_it() {
        for (file, contents, still_approved) in [
            (
                REPOSITORY_FILE,
                APPROVED.to_owned(),
                &["namespace", "check", "setup"][..],
            ),
            (
                REPOSITORY_FILE,
                APPROVED.replace("deps", "evil"),
                &["namespace", "check"],
            ),
            (
                REPOSITORY_FILE,
                APPROVED.replace("test", "evil"),
                &["namespace", "setup"],
            ),
            (REPOSITORY_FILE, APPROVED.replace("team", "evil"), &["setup"]),
            ("keys", "another key".to_owned(), &["setup"]),
        ] {
            let project = Project::new(APPROVED);
            project.write("keys", "a key");
            assert_eq!(approved_keys(&project), [""; 0]);

            project.approve();
            project.write(file, &contents);
            assert_eq!(approved_keys(&project), still_approved, "{contents}");
        }
    }
}
