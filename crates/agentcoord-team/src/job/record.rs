//! The little about a job that has to survive its runner.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::DurableFile;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::core::task::TaskDetail;
use agentcoord_git::{CommitId, RepoPath};
use agentcoord_land::Queue;
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

use super::state::Progress;
use super::submodule_state::Submodule;
use crate::agent::Keyword;
use crate::error::Result;
use crate::formats;
use crate::marks::Mark;
use crate::record::dir::JOB_DIR;
use crate::team::Team;

/// What's stored about a task until it's done.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct JobRecord {
    pub(crate) progress: Progress,
    /// A digest of the task's text, which a person can edit.
    pub(super) text: Option<String>,

    /// The worktree that has its work. Without one, the work is on its branch.
    pub(crate) worktree: Option<usize>,
    /// The environment variables to set or remove, so that commands there don't use another checkout's files.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) variables: Vec<(OsString, Option<OsString>)>,
    /// The tracked files that the setup has changed, with a digest of each, and the commit that has the originals.
    pub(super) setup_edits: Vec<(RepoPath, String)>,
    pub(super) filled_from: Option<CommitId>,
    /// The ignored files that were copied into the worktree.
    pub(super) provided: BTreeSet<RepoPath>,
    /// The files and ignored directories that the setup has added.
    pub(super) installed: BTreeSet<RepoPath>,
    /// The files that the setup has added and that git didn't ignore at the time, with a digest of each.
    pub(super) loose: Vec<(RepoPath, String)>,
    /// The size and time of each file that was copied or added, except dependencies and caches.
    pub(super) stamps: Vec<(RepoPath, String)>,
    /// What the submodules had once the setup had run.
    pub(super) submodules: BTreeMap<RepoPath, Submodule>,
    /// The files that its agents have written with their editing tools, rather than through a command.
    pub(super) edited: BTreeSet<RepoPath>,
    /// The ignored files that its agent has written, which are set aside while it's parked.
    pub(crate) set_aside: Vec<RepoPath>,
    /// The files that its agent has written while git ignored them. They may be secrets, so they stay uncommitted even if
    /// another task changes what's ignored.
    pub(super) was_ignored: BTreeSet<RepoPath>,
    /// The files that got conflict markers when the tasks that it has waited for were merged in.
    pub(super) marked: Vec<RepoPath>,
    /// Whether the last commit with its trailer was made by the runner, which may therefore replace it.
    pub(super) has_own_commit: bool,
    /// Where its branch was before its latest conflict.
    pub(super) before_conflict: Option<CommitId>,

    /// The agent that's running in the worktree.
    pub(super) process: Option<ProcessIdentity>,
    pub(crate) session: Option<Session>,
    /// How many turns in a row have ended with an error of the agent's.
    pub(super) errors: u32,
    /// Whether the setup failed in its last landing, and passed on the target right afterwards.
    #[serde(skip)]
    pub(super) is_setup_suspect: bool,

    /// What its agents have said at the end of their latest turns.
    pub(super) messages: Vec<String>,
    /// The caveats from all its turns.
    pub(super) caveats: Vec<String>,
    /// What they've said about the work that's to land, and the subject that they've chosen for its commit.
    pub(super) summary: Option<String>,
    pub(super) subject: Option<String>,
    /// Why the work hasn't landed, and the log with the details.
    pub(super) feedback: Option<String>,
    pub(crate) log: Option<PathBuf>,
    /// How the last turn ended, and what was wrong with that.
    pub(super) keyword: Option<Keyword>,
    pub(super) reminder: Option<String>,
}

impl JobRecord {
    /// Selects the uncommitted files that are worth telling anyone about. If the setup or the check writes a file too,
    /// the agent has probably just run that command, unless it has used its editing tools.
    pub(crate) fn select_authored(&self, queue: &Queue, paths: &[RepoPath]) -> Vec<RepoPath> {
        let outputs = queue.list_check_outputs();
        let is_regenerated = |path: &RepoPath| self.installed.contains(path) || outputs.contains(path);
        let authored = paths
            .iter()
            .filter(|path| self.edited.contains(*path) || !is_regenerated(path));
        authored.cloned().collect()
    }

    /// Returns whether the work was done for what the task says now.
    pub(crate) fn is_for(&self, detail: &TaskDetail) -> bool {
        self.text.as_ref().is_none_or(|text| *text == digest_text(detail))
    }
}

/// A conversation that can be resumed. Agents store those by directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) id: String,
    pub(crate) agent: String,
    pub(crate) worktree: usize,
    pub(crate) cost: f64,
}

#[derive(Default, Deserialize)]
struct StoredJob(#[serde(deserialize_with = "formats::job::deserialize")] JobRecord);

/// Reads a job from the directory of its run.
pub(crate) fn read_job(run_dir: &Path, mark: &Mark) -> Result<JobRecord> {
    let StoredJob(record) = DurableFile::new(locate_job(run_dir, mark)).read()?.unwrap_or_default();
    Ok(record)
}

fn locate_job(run_dir: &Path, mark: &Mark) -> PathBuf {
    run_dir.join(JOB_DIR).join(format!("{mark}.json"))
}

impl Team {
    pub(crate) fn read_job(&self, mark: &Mark) -> Result<JobRecord> {
        read_job(&self.dir(), mark)
    }

    pub(crate) fn job_path(&self, mark: &Mark) -> PathBuf {
        locate_job(&self.dir(), mark)
    }
}

pub(super) fn digest_text(detail: &TaskDetail) -> String {
    short_digest([&detail.task.title, detail.description.as_deref().unwrap_or_default()])
}
