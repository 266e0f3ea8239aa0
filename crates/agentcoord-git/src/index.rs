//! The index, and how the files of a checkout differ from it.

use std::collections::BTreeMap;

use agentcoord_system::files::real;
use std::ffi::OsStr;

use crate::command::{Git, split_nul};
use crate::error::{GitError, Result};
use crate::id::{ObjectId, TreeId};
use crate::path::RepoPath;
use crate::path_list::{list_in_batches, query_in_batches};
use crate::tree::{Mode, TreeEntry, split_record};

/// A conflicted file, with its three index stages. A side that deleted the file, or never had it, is `None`.
#[derive(Clone, Debug)]
pub struct UnmergedFile {
    /// Where it is.
    pub path: RepoPath,
    /// The version that both sides started from.
    pub base: Option<TreeEntry>,
    /// The version in HEAD.
    pub ours: Option<TreeEntry>,
    /// The version being merged or picked.
    pub theirs: Option<TreeEntry>,
}

/// Groups records of the form `mode id stage<TAB>path` by file.
pub(crate) fn parse_stages<'a>(records: impl Iterator<Item = &'a [u8]>) -> Result<Vec<UnmergedFile>> {
    let mut files: Vec<UnmergedFile> = Vec::new();

    for record in records {
        let ([mode, id, stage], path) = split_record(record)?;
        let entry = Some(TreeEntry {
            path: path.clone(),
            mode: Mode::parse(mode)?,
            id: ObjectId::parse(id)?,
        });

        // The stages of a file are consecutive, so only the last file can be the same one.
        let known = files.pop_if(|file| file.path == path);
        let mut file = known.unwrap_or(UnmergedFile {
            path,
            base: None,
            ours: None,
            theirs: None,
        });
        match stage {
            b"1" => file.base = entry,
            b"2" => file.ours = entry,
            b"3" => file.theirs = entry,
            _ => return Err(GitError::unexpected(record)),
        }
        files.push(file);
    }
    Ok(files)
}

/// A line of `git status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusEntry {
    /// The file or directory.
    pub path: RepoPath,
    /// The two status letters. The first compares the index with `HEAD`, and the second the file with the index.
    code: [u8; 2],
}

impl StatusEntry {
    /// Returns whether git ignores it.
    pub fn is_ignored(&self) -> bool {
        self.code == *b"!!"
    }

    /// Returns whether it's neither in the index nor ignored.
    pub fn is_untracked(&self) -> bool {
        self.code == *b"??"
    }

    /// Returns whether its index entry differs from `HEAD`.
    pub fn is_staged(&self) -> bool {
        !b" ?!".contains(&self.code[0])
    }

    /// Returns whether it's in `HEAD`, but not in the index.
    pub fn is_removal_staged(&self) -> bool {
        self.code[0] == b'D'
    }

    /// Returns whether it's in the index, but not on disk.
    pub fn is_missing(&self) -> bool {
        self.code[1] == b'D'
    }

    /// Returns whether only its content on disk has changed.
    pub fn is_only_edited(&self) -> bool {
        self.code == *b" M"
    }

    /// Returns whether it's untracked, or differs from what's staged.
    pub fn is_unstaged(&self) -> bool {
        self.code[1] != b' ' && !self.is_ignored()
    }
}

impl Git {
    /// Lists the tracked files that match pathspecs, including deleted ones, relative to the directory git runs in.
    pub fn match_tracked_files(&self, pathspecs: &[&str]) -> Result<Vec<RepoPath>> {
        self.command(["ls-files", "-z", "--"]).args(pathspecs).list_paths()
    }

    /// Lists the submodules in the index, with their commits.
    pub fn list_submodules(&self) -> Result<BTreeMap<RepoPath, ObjectId>> {
        let mut submodules = BTreeMap::new();
        for record in split_nul(&self.command(["ls-files", "--stage", "-z"]).run()?) {
            let ([mode, id, _], path) = split_record(record)?;
            if mode == Mode::Submodule.octal().as_bytes() {
                submodules.insert(path, ObjectId::parse(id)?);
            }
        }
        Ok(submodules)
    }

    /// Lists the directories that `.gitmodules` declares. Unlike [`Self::list_submodules`], this doesn't read the index.
    pub fn list_declared_submodules(&self) -> Result<Vec<RepoPath>> {
        if !self.dir.join(".gitmodules").is_file() {
            return Ok(Vec::new());
        }
        let query = self.command([
            "config",
            "-z",
            "--file",
            ".gitmodules",
            "--get-regexp",
            r"^submodule\..*\.path$",
        ]);
        let output = query.run_optional()?.unwrap_or_default();

        // Each record is a key and a value, with a line break between them.
        let values = split_nul(&output).filter_map(|record| record.splitn(2, |byte| *byte == b'\n').nth(1));

        // A cloned repository mustn't be able to point at another one with `..` or a link.
        let root = real(&self.dir).map_err(GitError::io("resolve", &self.dir))?;
        let is_inside = |path: &RepoPath| {
            let dir = path.under(&root);
            dir.starts_with(&root) && real(&dir).is_ok_and(|found| found == dir)
        };
        Ok(values.map(RepoPath::new).filter(is_inside).collect())
    }

    /// Lists the conflicted files.
    pub fn unmerged_files(&self) -> Result<Vec<UnmergedFile>> {
        parse_stages(split_nul(&self.command(["ls-files", "--unmerged", "-z"]).run()?))
    }

    /// Lists what isn't committed among `paths`, or in the whole checkout if there are none.
    ///
    /// `options` are passed to `git status`, and override the defaults here.
    pub fn status(&self, options: &[&str], paths: &[RepoPath]) -> Result<Vec<StatusEntry>> {
        // Otherwise git would lock the index to refresh it, and another agent's commit could fail.
        let git = self.with_env("GIT_OPTIONAL_LOCKS", "0");
        let status = [
            "status",
            "--porcelain=v1",
            "-z",
            "--no-renames",
            "--untracked-files=normal",
        ];
        let records = query_in_batches(paths, || git.command(status).args(options))?;

        let entry = |record: &[u8]| match record {
            [staged, unstaged, b' ', path @ ..] => Ok(StatusEntry {
                path: RepoPath::new(path),
                code: [*staged, *unstaged],
            }),
            _ => Err(GitError::unexpected(record)),
        };
        records.iter().map(Vec::as_slice).map(entry).collect()
    }

    /// Lists the changed, deleted and new files among `paths`, or in the whole checkout if there are none.
    pub fn uncommitted_files(&self, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
        let status = self.status(&["--untracked-files=all"], paths)?;
        Ok(status.into_iter().map(|entry| entry.path).collect())
    }

    /// Lists the files among `paths` that aren't in the index, including ignored ones.
    pub fn files_outside_index(&self, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
        list_in_batches(paths, || self.command(["ls-files", "--others", "-z"]))
    }

    /// Lists the files among `paths` whose changes git ignores because of skip-worktree or assume-unchanged.
    pub fn overlooked_paths(&self, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
        let records = query_in_batches(paths, || self.command(["ls-files", "-v", "-z"]))?;
        // The tag before a path is `S` for skip-worktree, and in lower case for assume-unchanged.
        let overlooked = |record: &[u8]| match record {
            [b'S' | b'a'..=b'z', b' ', path @ ..] => Some(RepoPath::new(path)),
            _ => None,
        };
        Ok(records.iter().map(Vec::as_slice).filter_map(overlooked).collect())
    }

    /// Stages files that exist. It fails if one of them is ignored.
    pub fn add(&self, files: &[RepoPath]) -> Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        self.command(["add"]).many_paths(files).run().map(drop)
    }

    /// Stages files that exist, even ignored ones.
    pub fn force_add(&self, files: &[RepoPath]) -> Result<()> {
        if files.is_empty() {
            return Ok(());
        }
        self.command(["add", "--force"]).many_paths(files).run().map(drop)
    }

    /// Stages the changes to all files that are already in the index.
    pub fn add_tracked(&self) -> Result<()> {
        self.command(["add", "--update"]).run().map(drop)
    }

    /// Resets the index entries of exactly these `paths` to a tree or commit, and leaves the files alone.
    pub fn reset_index(&self, source: impl AsRef<OsStr>, paths: &[RepoPath]) -> Result<()> {
        if paths.is_empty() {
            return Ok(());
        }
        self.command(["reset", "--quiet"])
            .arg(source)
            .many_paths(paths)
            .run()
            .map(drop)
    }

    /// Puts entries into the index, replacing any conflict at their paths.
    pub fn set_index_entries(&self, entries: &[TreeEntry]) -> Result<()> {
        let record = |entry: &TreeEntry| {
            [
                format!("{} {}\t", entry.mode.octal(), entry.id).as_bytes(),
                entry.path.as_bytes(),
                b"\0",
            ]
            .concat()
        };
        let records: Vec<u8> = entries.iter().flat_map(record).collect();
        self.command(["update-index", "-z", "--index-info"])
            .stdin(records)
            .run()
            .map(drop)
    }

    /// Updates the index's record of file times, so that a file that was only touched doesn't count as changed.
    pub fn refresh_index(&self) -> Result<()> {
        self.command(["update-index", "-q", "--unmerged", "--refresh"])
            .run_optional()
            .map(drop)
    }

    /// Stores the index as a tree.
    pub fn write_tree(&self) -> Result<TreeId> {
        TreeId::parse(self.command(["write-tree"]).run()?)
    }
}
