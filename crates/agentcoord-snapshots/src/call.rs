//! Tool calls. A change is attributed to those that were running when it happened.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentcoord_git::{RepoPath, raw_path};
use agentcoord_system::machine::file_clock;
use agentcoord_util::duration::{millis, now_millis};
use serde::{Deserialize, Serialize};

/// A call that's denied or interrupted never reports back, so it only counts as running for this long.
pub(crate) const MAX_CALL_TIME_MS: u64 = 600_000;

/// An agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Party {
    /// Its name, unless the backend was unavailable.
    pub name: Option<String>,
    /// The key of its conversation. An agent shares that with its subagents, and keeps it through `/clear`.
    pub conversation: String,
}

impl Party {
    /// Returns what to call it in a message.
    pub fn label(&self) -> &str {
        self.name.as_deref().unwrap_or("an agent")
    }
}

/// A use of a tool that could write.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    /// The same before and after the call, and unique in its conversation.
    pub id: String,
    /// Who makes it.
    pub agent: Party,
    /// The command without its secrets, or the name of the editing tool.
    pub action: String,
    /// Whether it's an edit, which only changes the files that it names.
    pub is_edit: bool,
    /// Whether it's a command that's known to drop stash entries.
    pub drops_stash: bool,
    /// The checkouts that it could write to.
    pub targets: Vec<Target>,
}

/// What a call is expected to change in one checkout.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Target {
    /// The root of the checkout.
    #[serde(with = "raw_path")]
    pub root: PathBuf,
    /// The files and directories that the call names.
    pub named: BTreeSet<RepoPath>,
    /// The files whose changes a git command is predicted to discard.
    pub discarded: BTreeSet<RepoPath>,
    /// The files and directories that it removes or replaces whole.
    #[serde(default)]
    pub destroyed: BTreeSet<RepoPath>,
    /// The files and directories in which it may remove what git ignores.
    #[serde(skip)]
    pub cleaned: BTreeSet<RepoPath>,
    /// The named paths at which there was nothing when the call began.
    #[serde(default)]
    pub absent: BTreeSet<RepoPath>,
}

impl Target {
    pub(crate) fn names(&self, path: &RepoPath) -> bool {
        self.named.contains(path) || path.parents().any(|dir| self.named.contains(&dir))
    }

    /// Whether nothing is expected to be left of a file's uncommitted content.
    pub(crate) fn destroys(&self, path: &RepoPath) -> bool {
        self.discarded.contains(path)
            || self.destroyed.contains(path)
            || path.parents().any(|dir| self.destroyed.contains(&dir))
    }
}

/// A call that has begun, and hasn't finished.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OpenCall {
    pub(crate) call: Call,
    /// Unlike the call's ID, this is never used again.
    pub(crate) key: Option<String>,
    /// In milliseconds, on the file system's clock.
    pub(crate) started_at: u64,
    /// Whether its tool has returned and left it in the background.
    #[serde(rename = "is_detached")]
    pub(crate) is_in_background: bool,
    /// Whether its turn has ended. It may never have run, so it isn't taken for the author of anything.
    #[serde(default)]
    pub(crate) is_abandoned: bool,
    /// The changes that hold its copies of ignored files.
    #[serde(default)]
    pub(crate) copies: Vec<String>,
    /// The losses that have been found while it ran, possibly by other agents' hooks.
    pub(crate) losses: Vec<String>,
}

impl OpenCall {
    pub(crate) fn new(call: Call, started_at: u64) -> Self {
        Self {
            key: Some(format!("{} {} {}", call.agent.conversation, call.id, now_millis())),
            call,
            started_at,
            is_in_background: false,
            is_abandoned: false,
            copies: Vec::new(),
            losses: Vec::new(),
        }
    }

    pub(crate) fn has_expired(&self) -> bool {
        file_clock_now().saturating_sub(self.started_at) > MAX_CALL_TIME_MS
    }

    /// Whether its agent has stopped waiting for it. It then only accounts for the files that it names or discards.
    pub(crate) fn is_detached(&self) -> bool {
        self.is_in_background || self.is_abandoned
    }

    pub(crate) fn may_write_anything(&self) -> bool {
        !self.call.is_edit && !self.is_detached()
    }

    pub(crate) fn discards(&self, root: &Path, path: &RepoPath) -> bool {
        self.find_target(root)
            .is_some_and(|target| target.discarded.contains(path))
    }

    pub(crate) fn find_target(&self, root: &Path) -> Option<&Target> {
        self.call.targets.iter().find(|target| target.root == root)
    }
}

/// The calls that may have changed a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Suspects<'a> {
    pub(crate) calls: Vec<&'a OpenCall>,
    /// Whether they name the file, rather than merely having run at the time.
    pub(crate) is_named: bool,
    /// Whether a git command was predicted to discard the file's changes.
    pub(crate) is_discarded: bool,
    /// Whether they name this very file, and change it in place instead of replacing it.
    pub(crate) is_edited: bool,
    /// Whether a command was running in the background of its checkout, which is too little to blame it.
    pub(crate) has_background_work: bool,
}

impl<'a> Suspects<'a> {
    pub(crate) fn find(calls: &'a [OpenCall], root: &Path, path: &RepoPath) -> Self {
        let mut suspects = Self::select(
            calls,
            |open| {
                open.find_target(root).is_some_and(|target| target.names(path))
                    || (open.is_detached() && open.discards(root, path))
            },
            |open| open.find_target(root).is_some(),
        );
        let mut targets = suspects.calls.iter().filter_map(|open| open.find_target(root));
        let edits_it = |target: &Target| target.named.contains(path) && !target.destroys(path);
        suspects.is_edited = suspects.is_named && targets.all(edits_it);
        suspects.has_background_work = calls
            .iter()
            .any(|open| open.is_in_background && open.find_target(root).is_some());
        suspects.is_discarded = suspects.calls.iter().any(|open| open.discards(root, path));
        suspects
    }

    /// Picks the calls that name what has changed. If there are none, it picks the commands that ran near it.
    pub(crate) fn select(
        calls: &'a [OpenCall],
        names_it: impl Fn(&OpenCall) -> bool,
        is_near: impl Fn(&OpenCall) -> bool,
    ) -> Self {
        let naming: Vec<&OpenCall> = calls.iter().filter(|open| names_it(open)).collect();
        if !naming.is_empty() {
            return Self {
                calls: naming,
                is_named: true,
                ..Self::default()
            };
        }

        let nearby = calls.iter().filter(|open| open.may_write_anything() && is_near(open));
        Self {
            calls: nearby.collect(),
            ..Self::default()
        }
    }

    /// Whether there was nothing at a path that they name when they began.
    pub(crate) fn found_nothing_at(&self, root: &Path, path: &RepoPath) -> bool {
        let targets = self.calls.iter().filter_map(|open| open.find_target(root));
        targets
            .flat_map(|target| &target.absent)
            .any(|absent| path.starts_with(absent))
    }

    pub(crate) fn include_command(&self) -> bool {
        self.calls.iter().any(|open| !open.call.is_edit)
    }

    pub(crate) fn include(&self, agent: &Party) -> bool {
        self.calls
            .iter()
            .any(|open| open.call.agent.conversation == agent.conversation)
    }

    /// Lists who may have written a version of the file, given when that happened.
    pub(crate) fn list_origins(&self, written_at: u64) -> Vec<Origin> {
        let mut origins = Vec::new();
        for open in self
            .calls
            .iter()
            .filter(|open| open.started_at <= written_at && !open.is_abandoned)
        {
            let agent = open.call.agent.clone();
            origins.push(match (open.call.is_edit, self.is_named) {
                (true, _) => Origin::Edit(agent),
                (false, true) => Origin::Command(agent),
                (false, false) => Origin::SideEffect(agent),
            });
        }

        if origins.is_empty() {
            origins.push(Origin::Unknown);
        }
        origins
    }
}

/// Where a version of a file has come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Origin {
    /// No agent's tool was running, so it's probably a person's.
    Unknown,
    Edit(Party),
    /// A command that names the file.
    Command(Party),
    /// A command that was running when it appeared. It may be that command's output, or something that a person saved.
    SideEffect(Party),
}

impl Origin {
    /// Returns whose work it is, if that's known. Timing alone doesn't prove it.
    pub(crate) fn owner(&self) -> Option<&Party> {
        match self {
            Self::Unknown | Self::SideEffect(_) => None,
            Self::Edit(agent) | Self::Command(agent) => Some(agent),
        }
    }
}

/// The current time on the clock that files are stamped with.
pub(crate) fn file_clock_now() -> u64 {
    millis(file_clock())
}
