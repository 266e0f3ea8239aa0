//! Builds the tree that a commit of only some of a checkout's changes would have.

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
    /// Those to remove, whatever is on disk.
    pub removed: Vec<RepoPath>,
    /// Those that get this mode.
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
        let written = files.iter().filter(|file| removed.binary_search(file).is_err());
        update_index(&git, &["--force-remove"], removed)?;
        update_index(&git, &["--add", "--remove", "--replace"], written)?;
        for (option, wanted) in [("--chmod=+x", Mode::Executable), ("--chmod=-x", Mode::File)] {
            let files = modes.iter().filter(|(_, mode)| *mode == wanted);
            update_index(&git, &[option], files.map(|(file, _)| file))?;
        }
        git.write_tree()
    }

    /// Finds the `files` whose staged mode is new, and wouldn't be read from the disk. `git update-index --chmod` does
    /// that. The list must be sorted.
    pub fn find_modes_only_in_index(&self, files: &[RepoPath]) -> Result<Vec<(RepoPath, Mode)>> {
        if files.is_empty() {
            return Ok(Vec::new());
        }
        let diff = self
            .git
            .command(["diff", "--cached", "--raw", "--no-renames", "--no-relative", "-z"]);
        let diff = diff.run()?;
        let records: Vec<&[u8]> = split_nul(&diff).collect();
        let reads_modes = self.git.reads_modes()?;

        let mut modes = Vec::new();
        for pair in records.chunks_exact(2) {
            let mode = match pair[0].get(1..14).ok_or_else(|| GitError::unexpected(pair[0]))? {
                b"100644 100755" | b"000000 100755" => Mode::Executable,
                b"100755 100644" => Mode::File,
                _ => continue,
            };

            let path = RepoPath::new(pair[1]);
            let on_disk = path
                .under(&self.root)
                .symlink_metadata()
                .ok()
                .filter(|file| file.is_file());
            let differs = |file| !reads_modes || is_executable(&file) != (mode == Mode::Executable);
            if files.binary_search(&path).is_ok() && on_disk.is_some_and(differs) {
                modes.push((path, mode));
            }
        }
        Ok(modes)
    }
}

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
