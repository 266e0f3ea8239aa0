//! The change to one configuration file, and how it's written to disk.

use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use agentcoord_system::files;
use serde::{Serialize, Serializer};

use super::error::ConfigError;
use crate::integrations::Integration;

/// What happens to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// The file is new.
    Create,
    /// Our part is added to an existing file, or brought up to date.
    Extend,
    /// Our part is removed, and so is the file if nothing else is in it.
    Remove,
    /// The file stays as it is.
    None,
}

/// Something that reads a configuration file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consumer {
    /// A coding agent, which reads its hooks and MCP servers.
    CodingAgent(&'static Integration),
    /// Claude Code's permission check. Everything works without our rules for it, but the person is asked more often.
    Permissions,
    /// Git, which runs the pre-commit hook.
    Git,
    /// `agentcoord try`, which runs the project's check.
    Try,
}

impl Consumer {
    /// Returns its name in messages and JSON.
    pub fn title(self) -> &'static str {
        match self {
            Self::CodingAgent(integration) => integration.title,
            Self::Permissions => "permissions",
            Self::Git => "git",
            Self::Try => "agentcoord try",
        }
    }
}

impl Serialize for Consumer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.title())
    }
}

/// A file that couldn't be changed, and needs a person's attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Skipped {
    /// The file, relative to the worktree root if it's inside.
    pub file: String,
    /// What the change was for.
    #[serde(rename = "program")]
    pub consumer: Consumer,
    /// What's wrong, and what to do about it.
    #[serde(rename = "why")]
    pub reason: ConfigError,
}

/// A hook, server or setting that's left as it is, because the user has edited it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Edited {
    /// The file, relative to the worktree root if it's inside.
    pub file: String,
    /// What reads it.
    #[serde(rename = "program")]
    pub consumer: Consumer,
    /// The command that it runs, or originally ran.
    pub command: String,
}

/// A configuration file, and what it's going to contain.
#[derive(Debug, Serialize)]
pub struct FileChange {
    /// The file, relative to the worktree root if it's inside.
    pub file: String,
    /// What happens to it.
    #[serde(rename = "change")]
    pub kind: ChangeKind,
    /// Everything that reads our part of it.
    #[serde(rename = "programs")]
    pub consumers: Vec<Consumer>,
    /// The commands that it makes them run.
    pub commands: Vec<String>,
    /// The shell code that's written to run them.
    pub lines: Vec<String>,
    /// What a person has to do once it's written.
    #[serde(rename = "next")]
    pub next_steps: Vec<String>,
    /// The file's real path, with links resolved.
    #[serde(skip)]
    pub(super) path: PathBuf,
    /// Its contents when the change was planned, or `None` if it didn't exist.
    #[serde(skip)]
    pub(super) old_text: Option<String>,
    /// Its contents after the change, or `None` if it won't exist.
    #[serde(skip)]
    pub(super) new_text: Option<String>,
}

impl FileChange {
    /// Reads a file, which doesn't have to exist, and starts a change that leaves it as it is.
    pub(super) fn read(file: &str, path: PathBuf) -> Result<Self, ConfigError> {
        let exists = path.symlink_metadata().is_ok();
        let old_text = if exists { Some(read_config(&path)?) } else { None };

        Ok(Self {
            file: file.to_owned(),
            kind: ChangeKind::None,
            consumers: Vec::new(),
            commands: Vec::new(),
            lines: Vec::new(),
            next_steps: Vec::new(),
            path,
            new_text: old_text.clone(),
            old_text,
        })
    }

    /// Returns whether the file ends up any different.
    pub fn is_changed(&self) -> bool {
        self.kind != ChangeKind::None
    }

    /// Returns whether the file won't exist after the change.
    pub fn is_deleted(&self) -> bool {
        self.new_text.is_none()
    }

    /// Records that this file makes `consumer` run `command`.
    pub(super) fn add_consumer(&mut self, consumer: Consumer, command: String) {
        if !self.consumers.contains(&consumer) {
            self.consumers.push(consumer);
        }
        if !self.commands.contains(&command) {
            self.commands.push(command);
        }
    }

    /// Replaces or deletes the file.
    pub(super) fn write(&self) -> Result<(), ConfigError> {
        if !self.is_changed() {
            return Ok(());
        }

        // A coding agent or an editor may have saved it while we were waiting for confirmation.
        if fs::read_to_string(&self.path).ok() != self.old_text {
            return Err(ConfigError::ChangedSincePlanned);
        }

        // A new file has no metadata yet.
        let permissions = self.path.metadata().ok().map(|metadata| metadata.permissions());
        if permissions.as_ref().is_some_and(Permissions::readonly) {
            return Err(ConfigError::ReadOnly);
        }

        let result = match &self.new_text {
            Some(text) => replace_atomically(&self.path, text, permissions),
            None => remove_with_empty_parents(&self.path),
        };
        result.map_err(|error| ConfigError::Unwritable(error.to_string()))
    }
}

/// Reads a configuration file as text.
pub(super) fn read_config(path: &Path) -> Result<String, ConfigError> {
    let bytes = agentcoord::approval::approver::read_named("configuration", path)
        .map_err(|error| ConfigError::Unreadable(error.to_string()))?;
    String::from_utf8(bytes).map_err(|_| ConfigError::NotUtf8)
}

fn replace_atomically(path: &Path, text: &str, old_permissions: Option<Permissions>) -> io::Result<()> {
    let dir = path.parent().unwrap_or(path);
    fs::create_dir_all(dir)?;

    // The draft is a new file with a random name, so a link in the repository can't redirect the write.
    let mut builder = tempfile::Builder::new();
    let default_mode = if text.starts_with("#!") { 0o777 } else { 0o666 };
    if let Some(permissions) = old_permissions.clone().or_else(|| files::permissions(default_mode)) {
        builder.permissions(permissions);
    }
    let mut draft = builder.prefix(".agentcoord-").tempfile_in(dir)?;

    // The umask has been applied to the draft, but an existing file keeps its exact mode.
    if let Some(permissions) = old_permissions {
        draft.as_file().set_permissions(permissions)?;
    }

    draft.write_all(text.as_bytes())?;
    // Without this, a crash after the rename could leave an empty file.
    draft.as_file().sync_all()?;
    draft.persist(path)?;
    Ok(())
}

fn remove_with_empty_parents(path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;

    for dir in path.ancestors().skip(1) {
        // This fails at the first directory that still has something in it.
        if fs::remove_dir(dir).is_err() {
            break;
        }
    }
    Ok(())
}
