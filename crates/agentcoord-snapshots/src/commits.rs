//! Asks git where a version that has left the checkout may have gone.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use agentcoord_git::{CommitId, Git, GitError, Interrupt, Mode, ObjectId, RepoPath, TreeEntry, git_dir_of};

use crate::limits::{COPYING_TIMEOUT, MAX_FILE_BYTES};
use crate::store::{OBJECTS, Store};
use crate::version::hash_content;

/// How many of the repository's newest commits are searched, on any branch.
const MAX_RECENT_COMMITS: usize = 20;

/// The files in which git notes the changes that it has put aside during an operation.
const AUTOSTASH_FILES: [&str; 3] = ["rebase-merge/autostash", "rebase-apply/autostash", "MERGE_AUTOSTASH"];

/// What some commits have at some paths.
#[derive(Debug, Default)]
pub(crate) struct Committed {
    ids: HashMap<RepoPath, Vec<(CommitId, ObjectId)>>,
    blobs: HashMap<ObjectId, Blob>,
}

/// A file as git stores it, which filters and line endings may make different from the one in a checkout.
#[derive(Debug)]
pub(crate) struct Blob {
    pub(crate) content: Vec<u8>,
    pub(crate) hash: String,
}

impl Committed {
    /// Reads `paths` in the `known` commits, and in the newest commits and stash entries.
    pub(crate) fn read(root: &Path, known: BTreeSet<CommitId>, paths: &[&RepoPath]) -> Result<Self, GitError> {
        // A partial clone would otherwise download every version.
        let git = Git::at(root).with_env("GIT_NO_LAZY_FETCH", "1");
        let recent = list_recent_commits(&git, root)?;
        let all = Vec::from_iter(
            known
                .iter()
                .chain(recent.iter().filter(|commit| !known.contains(commit))),
        );

        let mut committed = Self::default();
        match committed.look_up(&git, &all, paths) {
            // Before 2.45, git exits at a version that hasn't been downloaded. Those aren't where local work has gone.
            Err(GitError::Failed { .. }) => {
                for commit in all {
                    match committed.look_up(&git, &[commit], paths) {
                        Err(GitError::Failed { .. }) if !known.contains(commit) => {}
                        result => result?,
                    }
                }
            }
            result => result?,
        }

        committed.read_blobs(&git)?;
        Ok(committed)
    }

    fn look_up(&mut self, git: &Git, commits: &[&CommitId], paths: &[&RepoPath]) -> Result<(), GitError> {
        // Git 2.34 only takes one name on each line.
        let questions: Vec<(&RepoPath, &CommitId)> = paths
            .iter()
            .filter(|path| !path.as_bytes().contains(&b'\n'))
            .flat_map(|path| commits.iter().map(move |commit| (*path, *commit)))
            .collect();
        let input: Vec<u8> = questions
            .iter()
            .flat_map(|(path, commit)| [commit.as_str().as_bytes(), b":", path.as_bytes(), b"\n"].concat())
            .collect();
        let command = git.command(["cat-file", "--batch-check=%(objectname) %(objecttype)"]);
        let output = command.stdin(input).until(&Interrupt::after(COPYING_TIMEOUT)).run()?;

        for ((path, commit), line) in questions.into_iter().zip(output.split(|byte| *byte == b'\n')) {
            if let Some(id) = line.strip_suffix(b" blob") {
                let found = self.ids.entry(path.clone()).or_default();
                found.push((commit.clone(), ObjectId::parse(id)?));
            }
        }
        Ok(())
    }

    fn read_blobs(&mut self, git: &Git) -> Result<(), GitError> {
        let ids: BTreeSet<&ObjectId> = self.ids.values().flatten().map(|(_, id)| id).collect();
        let to_entry = |id: &ObjectId| TreeEntry {
            path: RepoPath::default(),
            mode: Mode::File,
            id: id.clone(),
        };
        let entries: Vec<TreeEntry> = ids.into_iter().map(to_entry).collect();
        let contents = git.read_small_blobs(&entries, MAX_FILE_BYTES)?;

        for (entry, content) in entries.into_iter().zip(contents) {
            if let Some(content) = content {
                let hash = hash_content(&content);
                self.blobs.insert(entry.id, Blob { content, hash });
            }
        }
        Ok(())
    }

    pub(crate) fn find(&self, commit: Option<&CommitId>, path: &RepoPath) -> Option<&Blob> {
        let (_, id) = self.ids.get(path)?.iter().find(|(other, _)| Some(other) == commit)?;
        self.blobs.get(id)
    }

    /// Asks git which of a file's saved versions have been committed, given its filters. That takes a process.
    pub(crate) fn select<'h>(
        &self,
        store: &Store,
        root: &Path,
        path: &RepoPath,
        hashes: &[&'h str],
    ) -> Result<Vec<&'h str>, GitError> {
        let Some(known) = self.ids.get(path) else {
            return Ok(Vec::new());
        };
        let copies = hashes.iter().map(|hash| (*hash, store.dir.join(OBJECTS).join(hash)));
        let (hashes, copies): (Vec<&str>, Vec<_>) = copies.filter(|(_, copy)| copy.exists()).unzip();

        let ids = Git::at(root).hash_as(path, &copies, &Interrupt::after(COPYING_TIMEOUT))?;
        let is_known = |id: &ObjectId| known.iter().any(|(_, other)| other == id);
        let committed = hashes.into_iter().zip(ids).filter(|(_, id)| is_known(id));
        Ok(committed.map(|(hash, _)| hash).collect())
    }

    /// Lists the different versions of a file.
    pub(crate) fn list(&self, path: &RepoPath) -> Vec<&Blob> {
        let ids: BTreeSet<&ObjectId> = self.ids.get(path).into_iter().flatten().map(|(_, id)| id).collect();
        ids.into_iter().filter_map(|id| self.blobs.get(id)).collect()
    }
}

fn list_recent_commits(git: &Git, root: &Path) -> Result<Vec<CommitId>, GitError> {
    let list = git.command(["rev-list", "--no-walk=sorted", "--parents", "--reflog", "--all"]);
    let text = list.until(&Interrupt::after(COPYING_TIMEOUT)).text()?;

    let mut commits = Vec::new();
    for line in text.lines().take(MAX_RECENT_COMMITS) {
        // A stash entry has its untracked files in its third parent.
        for id in line.split(' ').step_by(3) {
            commits.push(CommitId::parse(id)?);
        }
    }

    let git_dir = git_dir_of(root);
    let read_id = |file: &str| CommitId::parse(std::fs::read(git_dir.join(file)).ok()?).ok();
    commits.extend(AUTOSTASH_FILES.into_iter().filter_map(read_id));
    Ok(commits)
}

/// Lists the files that `new` has, and `old` doesn't.
pub(crate) fn list_added_files(root: &Path, old: &CommitId, new: &CommitId) -> Result<Vec<RepoPath>, GitError> {
    let diff = Git::at(root).command([
        "diff-tree",
        "-r",
        "-z",
        "--name-only",
        "--no-renames",
        "--diff-filter=A",
    ]);
    diff.args([old, new])
        .until(&Interrupt::after(COPYING_TIMEOUT))
        .list_paths()
}
