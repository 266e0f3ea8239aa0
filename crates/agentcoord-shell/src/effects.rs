//! The result of analyzing a command line.

use std::path::PathBuf;

use agentcoord_system::files::real;

/// What a command line is expected to change.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Effects {
    /// The files and directories that it writes or removes, sorted and without duplicates.
    pub files: Vec<PathBuf>,
    /// The files and directories whose content it removes or replaces whole, unlike those that it edits or moves.
    pub destroyed: Vec<PathBuf>,
    /// The files and directories in which it may remove what git ignores.
    pub cleaned: Vec<PathBuf>,
    /// The directories that it removes or moves, along with any checkouts inside them.
    pub removed_dirs: Vec<PathBuf>,
    /// The files and directories that it only changes in git's index, as `git rm --cached` does.
    pub index_only: Vec<PathBuf>,
    /// The files and directories that it removes from the index and from the disk alike.
    pub removed_by_git: Vec<PathBuf>,
    /// Commands that switch a checkout's branch or change files all over it, such as `git reset --hard`.
    pub tree_wide: Vec<TreeWideCommand>,
    /// Git commands that throw away uncommitted changes.
    pub discards: Vec<Discard>,
    /// What its git commands stage, unstage and stash, which affects what later ones discard.
    pub moved_changes: MovedChanges,
    /// The existing files that its inline scripts mention, and so may change, or `None` if it has no such script.
    pub script_files: Option<Vec<PathBuf>>,
    /// Commands that apply or drop stash entries.
    pub stash_uses: Vec<StashUse>,
    /// Commands that make commits, and so would become part of a rebase or merge that's in progress.
    pub commits: Vec<RepoCommand>,
    /// Commands that drop or replace commits.
    pub rewrites: Vec<HistoryRewrite>,
    /// The directories in which it runs programs that aren't known to be read-only. Those could write anything.
    pub work_dirs: Vec<PathBuf>,
    /// Whether it runs any such program, even in an unknown directory.
    pub may_write_anything: bool,
    /// Whether something keeps running after the command line returns.
    pub runs_in_background: bool,
    /// Why the prediction may be incomplete. What it does list is still expected to change.
    pub doubt: Option<Doubt>,
}

impl Effects {
    /// Adds files that are written from scratch. Writing to a link replaces its target.
    pub(crate) fn add_overwritten(&mut self, paths: Vec<PathBuf>) {
        let existing = paths.iter().filter(|path| path.is_file());
        self.destroyed.extend(existing.filter_map(|path| real(path).ok()));
        self.files.extend(paths);
    }
}

/// Why a command line may change more than predicted, from the mildest reason to the most serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// It writes files whose names are only known once it runs, as in `rm $(cat list)`.
    UnknownTargets,
    /// It's too large or too deeply nested to follow completely.
    TooComplex,
}

/// A command that acts on a checkout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepoCommand {
    /// A directory in the checkout.
    pub dir: PathBuf,
    /// The command's name for messages, such as `git clean`.
    pub command: String,
}

impl RepoCommand {
    /// Returns whether this is `git commit`, which takes changes from the working tree, unlike `git merge` and the like.
    #[must_use]
    pub fn is_git_commit(&self) -> bool {
        self.command == "git commit"
    }
}

/// A command that acts on a checkout without naming any files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TreeWideCommand {
    /// The directory that it runs in.
    pub dir: PathBuf,
    /// The command's name for messages, such as `git clean`.
    pub command: String,
    /// What it can change.
    pub extent: Extent,
}

/// How much of a checkout a [`TreeWideCommand`] can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Any file.
    Checkout,
    /// The files below its directory.
    Directory,
    /// The ignored files below its directory.
    IgnoredFiles,
    /// No file. It only starts a branch at the commit that's checked out.
    NewBranch,
}

/// A git command that throws away uncommitted changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Discard {
    /// The directory that its pathspecs are relative to.
    pub dir: PathBuf,
    /// The command's name for messages, such as `git restore`.
    pub command: String,
    /// The files that it applies to. There's always at least one pathspec.
    pub pathspecs: Vec<String>,
    /// Which of their changes are lost.
    pub loss: Loss,
}

/// What the earlier commands in a line stage, unstage or stash. Git can't report that, since they haven't run yet.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct MovedChanges {
    /// What would be lost along with the files that it has added to the index.
    pub(crate) added: Vec<Discard>,
    /// What would be lost along with the stash entry that it has made.
    pub(crate) stashed: Vec<Discard>,
    pub(crate) has_unstaged: bool,
}

/// The changes that a [`Discard`] throws away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Those that aren't in the index.
    Unstaged,
    /// All changes to tracked files.
    Tracked,
    /// The new files in the index.
    Added,
    /// The untracked files that `git ls-files --others` lists with these options.
    Untracked(Vec<String>),
}

/// A command that applies or drops stash entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StashUse {
    /// A directory in the checkout.
    pub dir: PathBuf,
    /// The command's name for messages, such as `git stash pop`.
    pub command: String,
    /// The entries that it uses.
    pub entries: StashEntries,
}

/// A selection of stash entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StashEntries {
    /// The entry at this index, where 0 is the newest.
    One(usize),
    /// The whole stash.
    All,
}

impl StashEntries {
    /// Returns whether the entry at `index` is selected.
    pub fn contains(self, index: usize) -> bool {
        self == Self::All || self == Self::One(index)
    }
}

/// A command that drops or replaces the commits in `base..HEAD`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryRewrite {
    /// A directory in the checkout.
    pub dir: PathBuf,
    /// The command's name for messages, such as `git commit --amend`.
    pub command: String,
    /// The newest commit that's kept, as a revision such as `HEAD^`.
    pub base: String,
}
