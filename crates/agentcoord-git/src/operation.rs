//! The git operations that can be left open in a checkout.

use std::fmt;

/// An operation that has stopped and is waiting to be continued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each is the git command of its name")]
pub enum Operation {
    Rebase,
    Am,
    Merge,
    CherryPick,
    Revert,
    Bisect,
}

impl Operation {
    /// The file in the git directory that marks each operation, in the order to look for them.
    pub(crate) const MARKERS: [(&'static str, Self); 8] = [
        ("rebase-merge", Self::Rebase),
        ("rebase-apply/applying", Self::Am),
        ("rebase-apply", Self::Rebase),
        ("MERGE_HEAD", Self::Merge),
        ("CHERRY_PICK_HEAD", Self::CherryPick),
        ("REVERT_HEAD", Self::Revert),
        ("sequencer/todo", Self::CherryPick),
        ("BISECT_LOG", Self::Bisect),
    ];

    /// Returns the command that continues or ends it.
    pub fn finish_command(self) -> &'static str {
        match self {
            Self::Rebase => "git rebase --continue",
            Self::Am => "git am --continue",
            Self::Merge => "git merge --continue",
            Self::CherryPick => "git cherry-pick --continue",
            Self::Revert => "git revert --continue",
            Self::Bisect => "git bisect reset",
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rebase => "rebase",
            Self::Am => "git am",
            Self::Merge => "merge",
            Self::CherryPick => "cherry-pick",
            Self::Revert => "revert",
            Self::Bisect => "bisect",
        })
    }
}
