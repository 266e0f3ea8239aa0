//! A set of planned changes, and the report on what became of them.

use agentcoord::internal::Workspace;
use agentcoord::settings::{REPOSITORY_FILE, Settings, approve_shown_commands};
use agentcoord_caller::is_agent;
use serde::Serialize;

use super::file_change::{Consumer, Edited, FileChange, Skipped};
use super::project_commands::ProjectCommand;

/// The changes that would install or remove AgentCoord's configuration. Nothing has been written yet.
#[derive(Debug)]
pub struct Plan {
    pub(super) workspace: Workspace,
    pub(super) files: Vec<FileChange>,
    pub(super) skipped: Vec<Skipped>,
    pub(super) edited: Vec<Edited>,
    /// The commands being added to the repository's settings, which only run once a person has approved them.
    pub(super) new_commands: Vec<ProjectCommand>,
}

impl Plan {
    /// Lists the files that the plan covers. When installing, that includes those that are already up to date.
    pub fn files(&self) -> &[FileChange] {
        &self.files
    }

    /// Returns whether applying the plan would write anything.
    pub fn has_changes(&self) -> bool {
        self.files.iter().any(FileChange::is_changed)
    }

    /// Reports what would happen, without writing anything.
    pub fn preview(self) -> Report {
        Report {
            written: false,
            files: self.files,
            skipped: self.skipped,
            edited: self.edited,
        }
    }

    /// Writes the files. Those that can't be written are reported as skipped.
    ///
    /// If a person is running this, the commands that it adds to the settings count as approved, so show them the plan.
    pub fn apply(mut self, settings: &Settings) -> Report {
        self.write_files();
        self.approve_new_commands(settings);

        Report {
            written: self.has_changes(),
            files: self.files,
            skipped: self.skipped,
            edited: self.edited,
        }
    }

    /// Records that a file can't be changed.
    pub(super) fn skip(&mut self, skipped: Skipped) {
        // Hooks and MCP servers can share a file, which then fails twice for the same reason.
        if !self.skipped.contains(&skipped) {
            tracing::debug!(file = skipped.file, "skipping a configuration file");
            self.skipped.push(skipped);
        }
    }

    pub(super) fn write_files(&mut self) {
        for change in std::mem::take(&mut self.files) {
            let Err(reason) = change.write() else {
                self.files.push(change);
                continue;
            };

            for consumer in change.consumers {
                self.skip(Skipped {
                    file: change.file.clone(),
                    consumer,
                    reason: reason.clone(),
                });
            }
        }
    }

    fn approve_new_commands(&mut self, settings: &Settings) {
        if self.new_commands.is_empty() {
            return;
        }
        let is_settings_file = |change: &&mut FileChange| change.file == REPOSITORY_FILE && change.is_changed();
        let Some(change) = self.files.iter_mut().find(is_settings_file) else {
            return;
        };

        let shown: Vec<_> = self
            .new_commands
            .iter()
            .map(|command| (command.key, command.line.clone()))
            .collect();
        // A person has seen the commands in the plan, but an agent can't approve them on a person's behalf.
        let is_person = !is_agent(settings);
        // If the approval can't be stored, `agentcoord trust` will say why.
        let is_approved =
            approve_shown_commands(&shown, is_person, &self.workspace, settings.environment()).unwrap_or(false);

        if !is_approved {
            let next_step = "a person needs to approve the check once: agentcoord trust";
            change.next_steps.push(next_step.to_owned());
        }
    }
}

/// The outcome of applying or previewing a [`Plan`].
#[derive(Debug, Serialize)]
pub struct Report {
    /// Whether any file was written.
    pub written: bool,
    /// The files that were changed, would be changed, or are already up to date.
    pub files: Vec<FileChange>,
    /// The files that couldn't be changed.
    #[serde(rename = "missing")]
    pub skipped: Vec<Skipped>,
    /// The parts that weren't updated or removed, because the user has edited them.
    pub edited: Vec<Edited>,
}

impl Report {
    /// Iterates over the files that were changed, or would be.
    pub fn changed_files(&self) -> impl Iterator<Item = &FileChange> {
        self.files.iter().filter(|change| change.is_changed())
    }

    /// Lists the files that still have to be written for a consumer, which is only the case after a preview.
    pub fn pending_files(&self, consumer: Consumer) -> Vec<&str> {
        if self.written {
            return Vec::new();
        }
        self.changed_files()
            .filter(|change| change.consumers.contains(&consumer))
            .map(|change| change.file.as_str())
            .collect()
    }

    /// Whether no essential file had to be skipped.
    pub fn is_complete(&self) -> bool {
        self.skipped
            .iter()
            .all(|skipped| skipped.consumer == Consumer::Permissions)
    }

    /// Describes each skipped file as `FILE: REASON`.
    pub fn describe_skipped(&self) -> Vec<String> {
        describe_once(self.skipped.iter())
    }

    /// Describes each skipped file that a consumer needs, as `FILE: REASON`.
    pub fn describe_skipped_for(&self, consumer: Consumer) -> Vec<String> {
        describe_once(self.skipped.iter().filter(|skipped| skipped.consumer == consumer))
    }
}

fn describe_once<'a>(skipped: impl Iterator<Item = &'a Skipped>) -> Vec<String> {
    let mut lines: Vec<String> = skipped
        .map(|Skipped { file, reason, .. }| format!("{file}: {reason}"))
        .collect();
    // Several coding agents can read the same file.
    lines.dedup();
    lines
}
