//! Builds the tree that a commit of only some of a checkout's changes would have.

use std::path::Path;

use agentcoord_system::files::is_executable;

use crate::checkout::Checkout;
use crate::command::{Git, split_nul};
use crate::error::{GitError, Result};
use crate::id::TreeId;
use crate::path::RepoPath;
use crate::tree::Mode;

/// Some of a checkout's changes. Each list is sorted.
#[derive(Clone, Debug, Default)]
pub struct TreeChanges {
    /// The files. Unless the other fields say otherwise, they're taken as they are on disk.
    pub files: Vec<RepoPath>,
    /// The files to remove from the tree, even if they exist on disk.
    pub removed: Vec<RepoPath>,
    /// The files that get a given mode, whichever one they have on disk.
    pub modes: Vec<(RepoPath, Mode)>,
}

impl Git {
    /// Returns whether git takes notice of a file's executable bit.
    pub fn reads_modes(&self) -> Result<bool> {
        let setting = self.command(["config", "--type=bool", "--default=true", "core.fileMode"]);
        Ok(setting.text()? == "true")
    }
}

impl Checkout {
    /// Stores the last commit's tree with these changes, without touching the checkout's index.
    pub fn tree_with(&self, changes: &TreeChanges) -> Result<TreeId> {
        let dir = self.temp_dir()?;
        let git = self.git.with_index(&dir.path().join("index"));
        if git.find_head()?.is_some() {
            git.command(["read-tree", "--no-recurse-submodules", "HEAD"]).run()?;
        }

        let TreeChanges { files, removed, modes } = changes;
        update_index(&git, &["--force-remove"], removed)?;

        let taken_from_disk = files.iter().filter(|file| removed.binary_search(file).is_err());
        update_index(&git, &["--add", "--remove", "--replace"], taken_from_disk)?;

        update_index(&git, &["--chmod=+x"], files_with_mode(modes, Mode::Executable))?;
        update_index(&git, &["--chmod=-x"], files_with_mode(modes, Mode::File))?;
        git.write_tree()
    }

    /// Finds the `files` with a staged change of mode that git wouldn't pick up from the disk, as after
    /// `git update-index --chmod=+x`. `files` must be sorted.
    pub fn find_modes_only_in_index(&self, files: &[RepoPath]) -> Result<Vec<(RepoPath, Mode)>> {
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let staged_modes = list_staged_modes(&self.git)?;
        let reads_modes = self.git.reads_modes()?;

        let mut modes = Vec::new();
        for (path, staged_mode) in staged_modes {
            if files.binary_search(&path).is_err() {
                continue;
            }
            let Some(mode_on_disk) = read_file_mode(&path.under(&self.root)) else {
                continue;
            };

            if !reads_modes || mode_on_disk != staged_mode {
                modes.push((path, staged_mode));
            }
        }
        Ok(modes)
    }
}

fn files_with_mode(modes: &[(RepoPath, Mode)], wanted: Mode) -> impl Iterator<Item = &RepoPath> {
    modes
        .iter()
        .filter(move |(_, mode)| *mode == wanted)
        .map(|(file, _)| file)
}

/// Lists the files that have gained or lost their executable bit in the index, each with its new mode.
fn list_staged_modes(git: &Git) -> Result<Vec<(RepoPath, Mode)>> {
    let diff = git
        .command(["diff", "--cached", "--raw", "--no-renames", "--no-relative", "-z"])
        .run()?;

    // Each file has two records: a header, and then its path.
    let mut records = split_nul(&diff);
    let mut modes = Vec::new();
    while let (Some(header), Some(path)) = (records.next(), records.next()) {
        if let Some(mode) = parse_mode_change(header)? {
            modes.push((RepoPath::new(path), mode));
        }
    }
    Ok(modes)
}

/// Returns the new mode in a header such as `:100644 100755 OLD_ID NEW_ID M`, if the executable bit has changed. The
/// old mode of a new file is `000000`.
fn parse_mode_change(header: &[u8]) -> Result<Option<Mode>> {
    let old_and_new_mode = header
        .get(..":100644 100755".len())
        .ok_or_else(|| GitError::unexpected(header))?;

    Ok(match old_and_new_mode {
        b":100644 100755" | b":000000 100755" => Some(Mode::Executable),
        b":100755 100644" => Some(Mode::File),
        _ => None,
    })
}

/// Returns the mode of a regular file. Anything that's missing, unreadable or of another kind has none.
fn read_file_mode(path: &Path) -> Option<Mode> {
    let metadata = path.symlink_metadata().ok()?;
    if !metadata.is_file() {
        return None;
    }
    Some(if is_executable(&metadata) {
        Mode::Executable
    } else {
        Mode::File
    })
}

/// Runs `git update-index` on `files`, unless there are none.
fn update_index<'a>(git: &Git, options: &[&str], files: impl IntoIterator<Item = &'a RepoPath>) -> Result<()> {
    let names: Vec<u8> = files
        .into_iter()
        .flat_map(|file| [file.as_bytes(), b"\0"].concat())
        .collect();
    if names.is_empty() {
        return Ok(());
    }

    let update = git.command(["update-index"]).args(options).args(["-z", "--stdin"]);
    update.stdin(names).run().map(drop)
}
