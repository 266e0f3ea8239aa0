//! Remembers the version of the plan that a run's record describes, so that an edit can be compared with it.
//!
//! It stays on this machine. The record may be pushed, and the plan may have been kept out of git on purpose.

use std::path::Path;

use agentcoord::backend::state_file::DurableFile;
use agentcoord_git::CommitId;
use agentcoord_plan::PlanFile;
use serde::{Deserialize, Serialize};

use super::{parse, to_repo_path};
use crate::error::Result;
use crate::git::refs::Refs;
use crate::record::RunRecord;

#[derive(Debug)]
pub(crate) struct SavedPlan {
    pub(crate) file: PlanFile,
    /// The person's copy that it was read from, by [`Refs::name_copy`]. One that comes from a commit has none.
    pub(crate) copy: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    copy: String,
    text: String,
}

impl SavedPlan {
    /// `dir` is the run's directory.
    pub(crate) fn save(refs: &Refs, dir: &Path, file: &PlanFile) -> Result<()> {
        let stored = Stored {
            copy: refs.name_copy()?,
            text: file.to_text(),
        };
        Ok(open(dir).write(&stored)?)
    }

    /// Looks in git if the run was last started on another machine, or by an earlier release.
    pub(crate) fn find(refs: &Refs, dir: &Path, record: &RunRecord) -> Result<Option<Self>> {
        let Some(name) = &record.plan else { return Ok(None) };
        let parse_if_current = |bytes| parse(bytes, name).filter(|file| file.digest == record.digest);

        if let Some(Stored { copy, text }) = open(dir).read()?
            && let Some(file) = parse_if_current(text.into_bytes())
        {
            return Ok(Some(Self { file, copy: Some(copy) }));
        }

        let Some(path) = to_repo_path(name) else {
            return Ok(None);
        };
        let additions = record.entries.iter().rev().filter_map(|entry| entry.added_at.as_ref());
        let mut commits: Vec<&CommitId> = additions.chain(&record.tip).collect();
        commits.dedup();

        for commit in commits {
            if refs.git().find_commit(commit.as_str())?.is_some()
                && let Some(file) = refs.git().read_file(commit, &path)?.and_then(parse_if_current)
            {
                return Ok(Some(Self { file, copy: None }));
            }
        }
        Ok(None)
    }
}

fn open(dir: &Path) -> DurableFile<Stored> {
    DurableFile::new(dir.join("plan.json"))
}
