//! An item of a plan, in a form that's independent of the plan's format.

use crate::warning::excerpt;

/// An item of a plan. Each open item gets a task.
///
/// Items refer to each other by their indices in the plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Item {
    /// Its id in the tool that it comes from. Markdown items have none.
    pub(crate) id: Option<String>,
    pub(crate) state: ItemState,
    /// Only Markdown items can have one.
    pub(crate) checkbox: Option<Checkbox>,
    /// The indices of its own lines, excluding nested items. Only Markdown items have any.
    pub(crate) lines: Vec<usize>,
    /// Where its state comes from, if that was guessed from prose.
    pub(crate) guessed_from: Option<Wording>,
    pub(crate) title: String,
    /// The headings and items that enclose it, as in `Shop > Login`.
    pub(crate) context: String,
    pub(crate) description: Option<String>,
    pub(crate) priority: Option<u8>,
    pub(crate) tags: Vec<String>,
    /// The files that its text names.
    pub(crate) touches: Vec<String>,
    /// What the plan says it depends on. It can't start without these, even if they're cancelled or deferred.
    pub(crate) dependencies: Vec<usize>,
    /// What it consists of. It waits for these, unless they're cancelled or deferred.
    pub(crate) parts: Vec<usize>,
    /// The phases or steps before it. It waits for these as it does for its parts, unless a dependency says otherwise.
    pub(crate) predecessors: Vec<usize>,
    /// A group with one of these holds up whatever depends on it, unless an earlier task turns out to have the label.
    pub(crate) unknown_label: Option<UnknownLabel>,
}

/// A dependency that looks like the labels of the plan's items, but doesn't identify one.
#[derive(Clone, Debug)]
pub struct UnknownLabel {
    /// The label, as in `T3`.
    pub text: String,
    /// Whether the plan's own numbers start after it, so that it probably continues another plan.
    pub is_earlier: bool,
}

/// The checkbox in front of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Checkbox {
    /// The number of its line, starting at 1.
    pub(crate) line: usize,
    pub(crate) is_ticked: bool,
}

/// Prose that may or may not be meant as a state. Each variant has the index of an item, which may be a section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wording {
    Title(usize),
    Description(usize),
}

/// An item's state according to the plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ItemState {
    #[default]
    Open,
    /// Open, but someone has begun.
    Started,
    Done,
    Cancelled,
    /// No longer in the plan, which counts as cancelled. Only its task is left.
    Deleted,
    /// Postponed. The rest of the plan goes ahead without it.
    Deferred,
    /// Waiting for something outside the plan.
    Blocked,
    /// A decision that only a person can make. It gets no task, and whatever follows it has to wait.
    Undecided,
    /// Anything else, such as "in review". It gets no task, and a task that it already has is left alone.
    Unknown,
    /// Not work in its own right, but a name for everything that it waits for, such as a phase. Groups keep the number
    /// of references linear when many items wait for many others.
    Group,
}

/// What GSD calls a decision that it leaves to a person.
pub(crate) const DECISION_STATUS: &str = "checkpoint:decision";

/// What trackers and people call each state, in lowercase.
const STATUS_WORDS: &[(ItemState, &[&str])] = &[
    (
        ItemState::Open,
        &[
            "",
            "open",
            "pending",
            "todo",
            "to do",
            "not started",
            "ready",
            "new",
            "backlog",
            "planned",
        ],
    ),
    (
        ItemState::Started,
        &["in progress", "inprogress", "started", "doing", "wip"],
    ),
    (
        ItemState::Done,
        &[
            "done",
            "completed",
            "complete",
            "finished",
            "closed",
            "resolved",
            "tombstone",
        ],
    ),
    (
        ItemState::Cancelled,
        &[
            "cancelled",
            "canceled",
            "dropped",
            "skipped",
            "abandoned",
            "obsolete",
            "wontfix",
            "won't fix",
            "won't do",
            "not planned",
            "out of scope",
        ],
    ),
    (
        ItemState::Deferred,
        &["deferred", "postponed", "on hold", "paused", "icebox", "someday"],
    ),
    (ItemState::Blocked, &["blocked"]),
    (ItemState::Undecided, &[DECISION_STATUS]),
];

impl ItemState {
    /// Interprets a status such as `In_Progress`.
    pub(crate) fn from_status(status: &str) -> Self {
        let status = status.trim().to_lowercase().replace(['_', '-'], " ").replace('’', "'");

        STATUS_WORDS
            .iter()
            .find(|(_, words)| words.contains(&status.as_str()))
            .map_or(Self::Unknown, |&(state, _)| state)
    }

    /// What notes call it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Open | Self::Group => "open",
            Self::Started => "in progress",
            Self::Done => "done",
            Self::Cancelled => "cancelled",
            Self::Deleted => "deleted",
            Self::Deferred => "deferred",
            Self::Blocked => "blocked",
            Self::Undecided => "needs your decision",
            Self::Unknown => "status unknown",
        }
    }
}

impl Item {
    /// Creates an open item, collapsing the whitespace in its title.
    pub(crate) fn titled(title: &str) -> Self {
        Self {
            title: title.split_whitespace().collect::<Vec<_>>().join(" "),
            ..Self::default()
        }
    }

    /// Creates a group that stands for `parts`.
    pub(crate) fn group(parts: Vec<usize>) -> Self {
        Self {
            state: ItemState::Group,
            parts,
            ..Self::default()
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, ItemState::Open | ItemState::Started)
    }

    pub(crate) fn is_group(&self) -> bool {
        self.state == ItemState::Group
    }

    /// Names an item that holds up others, and says why it does.
    pub(crate) fn describe_obstacle(&self) -> String {
        match &self.unknown_label {
            Some(label) => format!("{} (unknown or ambiguous label)", label.text),
            None => format!("{} ({})", excerpt(&self.title), self.state.name()),
        }
    }

    /// Everything that it waits for, whatever the reason.
    pub(crate) fn prerequisites(&self) -> impl Iterator<Item = usize> {
        let lists = [&self.dependencies, &self.parts, &self.predecessors];
        lists.into_iter().flatten().copied()
    }
}
