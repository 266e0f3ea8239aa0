//! Passes any number of paths to git. Windows allows only 32,767 characters in a command line, so long lists are sent
//! through stdin, or in batches if the command can't read them from there.

use std::collections::HashSet;

use crate::command::{GitCommand, split_nul};
use crate::error::Result;
use crate::path::RepoPath;

/// Returns the contents of a file for `--pathspec-from-file`, which must be used with `--pathspec-file-nul`.
pub fn pathspec_file(paths: &[RepoPath]) -> Vec<u8> {
    join_pathspecs(paths, b'\0')
}

fn join_pathspecs(paths: &[RepoPath], terminator: u8) -> Vec<u8> {
    let record = |path: &RepoPath| path.pathspec().into_encoded_bytes().into_iter().chain([terminator]);
    paths.iter().flat_map(record).collect()
}

/// Runs a command that prints NUL-separated records about `paths`, as often as it takes, and returns each record once.
/// To git, an empty list means all files.
pub(crate) fn query_in_batches(paths: &[RepoPath], command: impl Fn() -> GitCommand) -> Result<Vec<Vec<u8>>> {
    let mut records = Vec::new();
    let mut rest = paths;

    loop {
        let (batch, later) = rest.split_at(GitCommand::count_fitting(rest));
        records.extend(split_nul(&command().paths(batch).run()?).map(<[u8]>::to_vec));

        rest = later;
        if rest.is_empty() {
            break;
        }
    }

    // A file can be in one batch, and its directory in another.
    let mut seen = HashSet::new();
    records.retain(|record| seen.insert(record.clone()));
    Ok(records)
}

/// Runs a command that prints NUL-separated paths, as often as it takes to pass it all of `paths`.
pub fn list_in_batches(paths: &[RepoPath], command: impl Fn() -> GitCommand) -> Result<Vec<RepoPath>> {
    Ok(query_in_batches(paths, command)?.iter().map(RepoPath::new).collect())
}

// Short lists stay on the command line, which is the only place where git on macOS composes their Unicode.
impl GitCommand {
    /// Limits a command that has `--pathspec-from-file`, such as `git add`, to any number of paths.
    pub fn many_paths(self, paths: &[RepoPath]) -> Self {
        if Self::count_fitting(paths) == paths.len() {
            return self.paths(paths);
        }
        self.args(["--pathspec-from-file=-", "--pathspec-file-nul"])
            .stdin(pathspec_file(paths))
    }

    /// Limits `git log` to the commits of `HEAD` that changed any number of paths. They can't contain line breaks.
    pub(crate) fn many_log_paths(self, paths: &[RepoPath]) -> Self {
        if Self::count_fitting(paths) == paths.len() {
            return self.paths(paths);
        }
        self.arg("--stdin")
            .stdin([b"HEAD\n--\n".to_vec(), join_pathspecs(paths, b'\n')].concat())
    }
}
