//! What only the runner knows about a run, saved when it stops.
//!
//! The file has the whole state as it was then, because earlier releases read it as the report. It's never patched.

use std::io::ErrorKind;
use std::path::Path;

use agentcoord::backend::state_file::DurableFile;
use serde::Deserialize;

use super::run::RunState;
use super::task::RunTask;
use crate::agent::Cost;
use crate::error::{Result, TeamError};
use crate::event::{RetiredAgent, Stop};
use crate::git::changes::Changes;
use crate::record::RunRecord;

const FILE: &str = "summary.json";

/// The fields of a [`RunState`] that can't be derived later.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct LastStop {
    pub(crate) finished_at: u64,
    pub(crate) stopped: Option<Stop>,
    pub(crate) retired_agents: Vec<RetiredAgent>,
    pub(crate) done_earlier: Vec<String>,
    pub(crate) gaps: Vec<String>,
    /// For a run of an earlier release, whose record has no cost.
    #[serde(flatten)]
    pub(crate) cost: Cost,
    /// These have the sizes of commits that git may garbage-collect, and the tasks that were added by hand.
    pub(crate) changes: Option<Changes>,
    pub(crate) tasks: Vec<RunTask>,
}

impl LastStop {
    /// Reads it from the run's directory, unless another machine has begun a new run since.
    ///
    /// A file that can't be read is ignored. The state can do without it, and the next stop writes another.
    pub(crate) fn read(dir: &Path, record: &RunRecord) -> Option<Self> {
        let stop = DurableFile::<Self>::new(dir.join(FILE))
            .read()
            .unwrap_or_else(|error| {
                tracing::debug!(%error, "could not read the summary in {}", dir.display());
                None
            })?;

        let own = record.entries.iter().filter(|entry| !entry.is_earlier);
        let mut originals = own.flat_map(|entry| record.find_dropped(entry).into_iter().chain([entry]));
        let is_same_run = stop.tasks.is_empty() || originals.any(|entry| stop.find_task(&entry.id).is_some());
        is_same_run.then_some(stop)
    }

    pub(crate) fn save(dir: &Path, state: &RunState) -> Result<()> {
        Ok(DurableFile::new(dir.join(FILE)).write(&serde_json::json!(state))?)
    }

    /// Forgets it, because the run is starting again.
    pub(crate) fn remove(dir: &Path) -> Result<()> {
        let path = dir.join(FILE);
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(TeamError::io("remove", &path)(error)),
            _ => Ok(()),
        }
    }

    pub(crate) fn find_task(&self, id: &str) -> Option<&RunTask> {
        self.tasks.iter().find(|task| task.name.id == id)
    }
}
