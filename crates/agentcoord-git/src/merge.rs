//! Merges that touch no checkout.

use std::ffi::OsStr;
use std::path::Path;

use agentcoord_system::files::path_of;
use tempfile::TempDir;

use crate::checkout::Checkout;
use crate::command::{Git, split_nul};
use crate::commit::Commit;
use crate::error::{GitError, Result};
use crate::id::{CommitId, TreeId};
use crate::index::{UnmergedFile, parse_stages};
use crate::path::RepoPath;
use crate::tree::TreeEntry;

/// Git's defaults for every setting that can change the result of a merge.
pub const MERGE_SETTINGS: [&str; 8] = [
    "core.attributesFile=/dev/null",
    "merge.default=text",
    "merge.directoryRenames=conflict",
    "merge.renameLimit=7000",
    "merge.renames=true",
    "merge.renormalize=false",
    "diff.algorithm=histogram",
    "rerere.enabled=false",
];

/// The result of a merge.
#[derive(Debug)]
pub struct MergedTree {
    /// The merged files. Those in conflict have markers, or only one side's content.
    pub tree: TreeId,
    /// The files in conflict.
    pub conflicts: Vec<UnmergedFile>,
    /// Whether there's a conflict that isn't about a file's lines, such as over a rename. It may name no file.
    pub has_structural_conflict: bool,
}

/// The `.gitattributes` files of one commit.
///
/// Git reads attributes from the working directory, which may have another branch checked out, and `--attr-source`
/// needs git 2.40. So this is a temporary working directory that holds nothing else.
#[derive(Debug)]
pub struct Attributes {
    git: Git,
    dir: TempDir,
}

impl Attributes {
    /// Extracts the attributes of a tree or commit.
    pub fn load(checkout: &Checkout, tree: impl AsRef<OsStr>) -> Result<Self> {
        let dir = checkout.temp_dir()?;
        let root = dir.path().join("tree");
        std::fs::create_dir(&root).map_err(GitError::io("create", &root))?;
        extract_attribute_files(&checkout.git, tree.as_ref(), &root)?;

        let git = Git::at(&root)
            .with_env("GIT_DIR", &checkout.git_dir)
            .with_env("GIT_WORK_TREE", &root)
            .with_index(&dir.path().join("index"))
            .with_config(&MERGE_SETTINGS)
            .with_config(&["core.fsmonitor=false", "core.sparseCheckout=false"]);
        Ok(Self { git, dir })
    }

    /// Returns a git that sees these attributes.
    pub fn git(&self) -> &Git {
        &self.git
    }

    /// Merges two commits, starting from their common ancestors.
    pub fn merge(&self, ours: &CommitId, theirs: &CommitId) -> Result<MergedTree> {
        let merge = self
            .git
            .command(["merge-tree", "--write-tree", "--messages", "-z"])
            .args([ours, theirs]);
        let output = merge.run_accepting(|code| code <= 1)?;

        // The tree comes first, then the conflicted files, an empty record, and the messages.
        let mut records = output.stdout.split(|byte| *byte == 0);
        let tree =
            TreeId::parse(records.next().unwrap_or_default()).map_err(|_| GitError::unexpected(&output.stderr))?;
        let conflicts = parse_stages(records.by_ref().take_while(|record| !record.is_empty()))?;

        // If a merge fails without any conflicted file, the cause can't be a file's lines.
        let has_failed = !output.status.success();
        let has_structural_conflict = has_failed && (conflicts.is_empty() || records.any(is_structural_conflict_type));
        Ok(MergedTree {
            tree,
            conflicts,
            has_structural_conflict,
        })
    }

    /// Applies the difference between `base` and `theirs` to the tree `ours`, as a cherry-pick does.
    pub fn merge_from(&self, base: &CommitId, ours: &TreeId, theirs: &CommitId) -> Result<MergedTree> {
        // `merge-tree --merge-base` needs git 2.40. A child of the base that has our files leads git to the same base.
        let stand_in = Commit::synthetic(ours.clone(), vec![base.clone()], "Stand-in for a merge");
        self.merge(&self.git.write_commit(&stand_in)?, theirs)
    }

    /// Stores a copy of a tree with some files replaced.
    pub fn replace_in_tree(&self, tree: &TreeId, entries: &[TreeEntry]) -> Result<TreeId> {
        let git = self.git.with_index(&self.dir.path().join("edit"));
        git.command(["read-tree", "--no-recurse-submodules"]).arg(tree).run()?;
        git.set_index_entries(entries)?;
        git.write_tree()
    }
}

/// Writes the `.gitattributes` files of a tree or commit to their places below `root`.
fn extract_attribute_files(git: &Git, tree: &OsStr, root: &Path) -> Result<()> {
    // `ls-tree` doesn't accept globs, so this lists the files by comparing the tree with an empty one.
    let empty_tree = git.empty_tree_like(tree)?;
    let paths = git
        .command(["diff-tree", "-r", "-z", "--name-only"])
        .about([empty_tree.as_ref(), tree])
        .args(["--", ":(top,glob)**/.gitattributes"])
        .list_paths()?;

    for path in paths {
        // A tree can hold a path that leads outside `root`. Git only rejects those when it checks them out.
        if path.parents().any(|parent| parent.file_name() == "..") {
            continue;
        }

        let content = git.read_file(tree, &path)?.unwrap_or_default();
        let file = path.under(root);
        std::fs::create_dir_all(file.parent().unwrap_or(root))
            .and_then(|()| std::fs::write(&file, content))
            .map_err(GitError::io("write", &file))?;
    }
    Ok(())
}

/// Returns whether a record among `merge-tree`'s messages is the type of a conflict that isn't about a file's lines.
///
/// Each message has a stable type, such as `CONFLICT (rename/delete)`, and then a sentence for people. The sentence may
/// start with the same words, but it has a colon.
fn is_structural_conflict_type(record: &[u8]) -> bool {
    let is_conflict_type = record.starts_with(b"CONFLICT") && !record.contains(&b':');
    is_conflict_type && record != b"CONFLICT (contents)"
}

impl Git {
    /// Returns the value of an attribute for a path: `set`, `unset`, `unspecified`, or the text it's set to.
    pub fn attribute(&self, name: &str, path: &RepoPath) -> Result<String> {
        let output = self
            .command(["check-attr", "-z", name, "--"])
            .arg(path_of(path.as_bytes()))
            .run()?;

        // The output has three fields: the path, the attribute's name and its value.
        Ok(String::from_utf8_lossy(split_nul(&output).nth(2).unwrap_or_default()).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn picking_a_commit_does_not_read_old_history() -> Result<()> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let git = Git::at(dir.path()).without_hooks();
        let git = git.with_config(&["user.name=t", "user.email=t@t", "commit.gpgSign=false"]);
        git.command(["init"]).run()?;

        let mut commits = Vec::new();
        for day in 1..=6 {
            let git = git.with_env("GIT_COMMITTER_DATE", format!("2020-01-0{day}T12:00:00"));
            git.command(["commit", "--allow-empty", "-m", "A change"]).run()?;
            commits.push(git.resolve_head()?);
        }
        // Without its first commit, anything that walks the whole history fails.
        let (folder, name) = commits[0].as_str().split_at(2);
        std::fs::remove_file(dir.path().join(".git/objects").join(folder).join(name)).expect("a loose object");

        let tree = git.tree_of(&commits[5])?;
        let attributes = Attributes::load(&Checkout::discover(dir.path())?, &tree)?;
        assert_eq!(attributes.merge_from(&commits[4], &tree, &commits[5])?.tree, tree);
        Ok(())
    }
}
