//! Uncommitted work that has vanished, as `restore`, `status` and `inbox` show it.

use std::path::Path;

use agentcoord_snapshots::{Change, ChangeKind, Party};
use agentcoord_util::text::summarize;
use serde::Serialize;

use super::page::Page;
use super::tone::Tone;
use crate::clock::{Stamp, ago};

const MAX_LISTED: usize = 2;

#[derive(Debug, Serialize)]
pub struct LossView {
    pub id: String,
    pub at: Stamp,
    kind: ChangeKind,
    checkout: String,
    /// Whether the files were in a stash entry.
    stash: bool,
    files: Vec<String>,
    /// The agents whose work it was. `null` stands for changes that have no known owner.
    owners: Vec<Option<String>>,
    running: Vec<RunningView>,
    /// The agent whose call names the files.
    culprit: Option<String>,
    #[serde(skip)]
    other_checkout: Option<String>,
}

#[derive(Debug, Serialize)]
struct RunningView {
    agent: String,
    command: String,
}

impl LossView {
    pub fn new(change: &Change, own_root: &Path) -> Self {
        let name = |agent: &Party| agent.label().to_owned();
        let running = change.running.iter().map(|running| RunningView {
            agent: name(&running.agent),
            command: running.action.clone(),
        });
        let root = change.root();

        Self {
            id: change.id.clone(),
            at: Stamp(change.at),
            kind: change.kind,
            checkout: root.display().to_string(),
            stash: change.is_stash,
            files: change.files.iter().map(|file| file.path.to_string()).collect(),
            owners: change.list_owners().into_iter().map(|owner| owner.map(name)).collect(),
            running: running.collect(),
            culprit: change.culprit().map(|culprit| name(&culprit.agent)),
            other_checkout: (root != own_root).then(|| root.file_name().unwrap_or_default().display().to_string()),
        }
    }

    pub fn summarize_files(&self) -> String {
        let mut files = summarize(&self.files, MAX_LISTED);
        if self.kind == ChangeKind::PossibleLoss {
            files.push_str(" (unconfirmed)");
        }

        match &self.other_checkout {
            _ if self.stash => format!("{files} in a stash"),
            Some(checkout) => format!("{files} in {checkout}"),
            None => files,
        }
    }

    pub fn summarize_owners(&self) -> String {
        let owners = self.owners.iter().map(|owner| owner.as_deref().unwrap_or("unknown"));
        summarize(owners, MAX_LISTED)
    }

    pub fn summarize_running(&self) -> String {
        if self.kind == ChangeKind::Restore {
            return "agentcoord restore".to_owned();
        }
        let describe = |running: &RunningView| format!("{}: {}", running.agent, running.command);
        summarize(self.running.iter().map(describe), MAX_LISTED)
    }
}

/// Adds one line about the losses that a person should look at, if there are any.
pub(crate) fn add_loss_line(page: &mut Page, losses: &[LossView]) {
    let line = match losses {
        [] => return,
        [only] => format!(
            "erased  uncommitted work in {}, {}",
            only.summarize_files(),
            ago(only.at)
        ),
        [latest, ..] => format!(
            "erased  uncommitted work {} times, last {}",
            losses.len(),
            ago(latest.at)
        ),
    };
    page.toned(Tone::Warn, format!("{line}; run `agentcoord restore`"));
}
