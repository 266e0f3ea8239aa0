//! Asks git where a version that has left the checkout may have gone.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use agentcoord_git::{CommitId, Git, GitError, Interrupt, Mode, ObjectId, RepoPath, TreeEntry, git_dir_of};

use crate::limits::{COPYING_TIMEOUT, MAX_FILE_BYTES};
use crate::version::hash_content;
use crate::words::is_binary;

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

#[derive(Debug)]
pub(crate) struct Blob {
    pub(crate) content: Vec<u8>,
    hash: String,
}

impl Blob {
    /// Whether a file with this hash is the same to git, which may have converted its line endings.
    pub(crate) fn matches(&self, hash: &str) -> bool {
        self.hash == hash || hash_content(&self.to_crlf()) == hash
    }

    /// Returns the content with the same line endings as `file`.
    pub(crate) fn to_match(&self, file: &[u8]) -> Vec<u8> {
        if has_crlf(file) {
            self.to_crlf()
        } else {
            self.content.clone()
        }
    }

    fn to_crlf(&self) -> Vec<u8> {
        if is_binary(&self.content) || has_crlf(&self.content) {
            return self.content.clone();
        }
        let lines: Vec<&[u8]> = self.content.split(|byte| *byte == b'\n').collect();
        lines.join(&b"\r\n"[..])
    }
}

fn has_crlf(content: &[u8]) -> bool {
    let line_end = content.iter().position(|byte| *byte == b'\n');
    line_end.is_some_and(|at| content[..at].ends_with(b"\r"))
}

impl Committed {
    /// Reads `paths` in the `known` commits, and in the newest commits and stash entries.
    pub(crate) fn read(root: &Path, known: BTreeSet<CommitId>, paths: &[&RepoPath]) -> Result<Self, GitError> {
        let git = Git::at(root);
        let mut commits = known;
        commits.extend(list_recent_commits(&git, root)?);

        let questions: Vec<(&RepoPath, &CommitId)> = paths
            .iter()
            .flat_map(|path| commits.iter().map(move |commit| (*path, commit)))
            .collect();
        let name =
            |(path, commit): &(&RepoPath, &CommitId)| [commit.as_str().as_bytes(), b":", path.as_bytes()].concat();
        let input: Vec<u8> = questions
            .iter()
            .flat_map(|question| name(question).into_iter().chain([0]))
            .collect();
        let command = git.command(["cat-file", "-z", "--batch-check=%(objectname) %(objecttype)"]);
        let output = command.stdin(input).until(&Interrupt::after(COPYING_TIMEOUT)).run()?;

        let mut committed = Self::default();
        let mut rest = output.as_slice();
        for question in &questions {
            // Git repeats a name that it can't find, which may contain line breaks.
            rest = rest.strip_prefix(name(question).as_slice()).unwrap_or(rest);
            let end = rest
                .iter()
                .position(|byte| *byte == b'\n')
                .map_or(rest.len(), |at| at + 1);
            let (line, later) = rest.split_at(end);
            rest = later;

            if let Some(id) = line.strip_suffix(b" blob\n") {
                let (path, commit) = *question;
                let found = committed.ids.entry(path.clone()).or_default();
                found.push((commit.clone(), ObjectId::parse(id)?));
            }
        }

        committed.read_blobs(&git)?;
        Ok(committed)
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
