//! Things that the user should hear about, but that don't stop an import.

use std::fmt;

/// The most items or tasks that one warning names.
const MAX_NAMED_ITEMS: usize = 5;

/// Something that the user should hear about. In each variant, `file` is the name of the source.
#[derive(Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Warning {
    /// Nothing in the text looks like a task.
    NoItems { file: String },
    /// The plan has checkboxes, but none of them is open.
    NoOpenItems { file: String },
    /// The plan has no checkboxes, so something else was taken for its tasks.
    GuessedItems { file: String, guess: Guess },
    /// These parts of the plan weren't imported.
    Skipped { reason: SkipReason, items: Vec<String> },
    /// These tasks differ from the plan in a way that an import doesn't fix.
    OutOfSync {
        file: String,
        mismatch: Mismatch,
        tasks: Vec<String>,
    },
    /// An issue was reopened after its task had been completed.
    IssueReopened { number: u32, task_id: String },
    /// An issue was closed while an agent is working on its task.
    IssueClosedWhileClaimed { number: u32, agent: String },
}

/// What stands in for checkboxes in a plan that has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guess {
    /// Headings such as `### 2. Add a reader`.
    NumberedHeadings,
    /// The top-level items of numbered lists.
    NumberedLists,
    /// The top-level items of bulleted lists.
    BulletLists,
}

/// Why part of a plan wasn't imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    /// The checkbox is neither open nor ticked, as in `[-]`.
    UnknownMark,
    /// The checkbox is inside a code block, a quote or a comment.
    NotInList,
    /// The numbered step has no checkbox, although other items do.
    StepWithoutCheckbox,
    /// The tracker's status is neither open nor done, as with `deferred`.
    UnknownStatus,
    /// The dependency refers to an id that isn't in the file.
    MissingDependency,
}

/// How a task differs from its plan. Warnings are reported in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mismatch {
    /// The item is still open, but its task has finished.
    OpenButFinished,
    /// The item was edited after an agent had started or finished its task.
    EditedButStarted,
    /// The item is done, but an agent is still working on its task.
    DoneButClaimed,
    /// The task is still queued, but its item is gone.
    Removed,
    /// The item now waits for new items. A task's dependencies are fixed when it's created.
    NewDependencies,
}

impl Warning {
    /// Creates a warning about skipped items, unless there are none.
    pub(crate) fn skipped(reason: SkipReason, items: Vec<String>) -> Option<Self> {
        (!items.is_empty()).then_some(Self::Skipped { reason, items })
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoItems { file } => write!(f, "{file} has no line such as `- [ ] title`"),
            Self::NoOpenItems { file } => write!(f, "{file} has no open item"),
            Self::GuessedItems { file, guess } => write!(f, "{file} has no check box, so its tasks are {guess}"),
            Self::Skipped { reason, items } => write!(f, "left out {}: {}", reason.describe(), abbreviate_list(items)),
            Self::OutOfSync { file, mismatch, tasks } => {
                write!(f, "{}: {}", mismatch.describe(file), abbreviate_list(tasks))
            }
            Self::IssueReopened { number, task_id } => write!(
                f,
                "#{number} was opened again, but its task {task_id} is done; add another task for the rest"
            ),
            Self::IssueClosedWhileClaimed { number, agent } => write!(
                f,
                "#{number} is closed, but {agent} works on it; to stop that: agentcoord tasks cancel '#{number}'"
            ),
        }
    }
}

impl fmt::Display for Guess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NumberedHeadings => "its numbered headings",
            Self::NumberedLists => "the items of its numbered lists",
            Self::BulletLists => "the items of its lists",
        })
    }
}

impl SkipReason {
    fn describe(self) -> &'static str {
        match self {
            Self::UnknownMark => "items with other marks than [ ] and [x]",
            Self::NotInList => "items in code, quotes and comments",
            Self::StepWithoutCheckbox => "numbered steps without a check box",
            Self::UnknownStatus => "items with another status",
            Self::MissingDependency => "dependencies that are not there",
        }
    }
}

impl Mismatch {
    fn describe(self, file: &str) -> String {
        match self {
            Self::OpenButFinished => format!("open in {file}, but their tasks have ended"),
            Self::EditedButStarted => format!("changed in {file}, but an agent has begun or finished them"),
            Self::DoneButClaimed => format!("done in {file}, but an agent works on them"),
            Self::Removed => format!("in the queue, but not in {file} any more"),
            Self::NewDependencies => "should wait for new items, but are older than those".to_owned(),
        }
    }
}

/// Joins the first few entries, and counts the rest.
fn abbreviate_list(entries: &[String]) -> String {
    match entries.len().saturating_sub(MAX_NAMED_ITEMS) {
        0 => entries.join("; "),
        more => format!("{}; and {more} more", entries[..MAX_NAMED_ITEMS].join("; ")),
    }
}
