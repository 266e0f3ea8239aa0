//! Things that the user should hear about, but that don't stop an import.

use std::fmt;

use agentcoord::core::limits;
use agentcoord_util::text::truncate;

/// The most items or tasks that one warning names.
const MAX_NAMED_ITEMS: usize = 5;
/// The most characters of a line or title that a warning quotes.
const MAX_EXCERPT_CHARS: usize = 100;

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
    /// This percentage of the plan's text belongs to no task.
    UnusedText { file: String, percent: usize },
    /// These parts of the plan weren't imported.
    Skipped { reason: SkipReason, items: Vec<String> },
    /// These tasks differ from the plan in a way that an import doesn't fix.
    OutOfSync {
        file: String,
        mismatch: Mismatch,
        tasks: Vec<String>,
    },
    /// New tasks wait for the earlier phases, waves or steps of their plan.
    PhasesInOrder,
    /// The plan's items are numbered, but that doesn't put them in order.
    NumbersIgnored,
    /// Ralph would do the stories in order of priority, but here they don't wait for each other.
    PrioritiesIgnored,
    /// The file has several lists of tasks, and all of them were imported.
    SeveralLists { names: Vec<String> },
    /// The file is one task, rather than a list of them.
    SingleTask { file: String, title: String },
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
    /// The section or numbered item could be work, but something else was taken for the plan's tasks.
    PossibleWork,
    /// The item is neither open nor done, as with `deferred`.
    OtherStatus,
    /// The item isn't ticked, but the text says that the item is done.
    DoneInWords,
    /// The item waits for another one that has no task.
    Postponed,
    /// The items wait for each other.
    Cycle,
    /// The text states an order that couldn't be followed.
    UnclearOrder,
    /// The item's dependencies contradict the order of the phases.
    PhaseConflict,
    /// The JSON document has more lists than the one with its tasks.
    OtherList,
    /// The dependency refers to an id that isn't in the file.
    MissingDependency,
    /// A tracker's task names another in a field that isn't understood.
    UnreadDependency,
    /// The field belongs to our own format, but the file was read as another tool's.
    OwnField,
    /// The tracker's file has a newer version of the same entry.
    OlderVersion,
}

/// How a task differs from its plan. Warnings are reported in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mismatch {
    /// The item is still open, but its task has finished.
    OpenButFinished,
    /// The item was edited after an agent had started or finished its task.
    EditedButStarted,
    /// The item isn't open any more, but an agent is still working on its task.
    ClosedButClaimed,
    /// Someone has begun the item, but its new task is there for any agent to claim.
    StartedButQueued,
    /// The item was cancelled, but its task had to be completed to release other tasks.
    CancelledButAwaited,
    /// The item can't be worked on for now, so its task is cancelled until a later import requeues it.
    Suspended,
    /// The task waits for more than its item does, so that others stay within the limit on dependencies.
    Bridged,
    /// The item is gone, so its task is cancelled until it comes back.
    Removed,
    /// The item waits for something that its task doesn't. A task's dependencies are fixed when it's created.
    NewDependencies,
    /// The item waits for nothing, but its task does.
    RemovedDependencies,
    /// The item's wording sounds like a state, but the task was created from that same wording.
    DoubtfulState,
    /// The item is closed, but other tasks wait for its task, which failed or was cancelled.
    ClosedButAbandoned,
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
            Self::NoItems { file } => write!(f, "no tasks found in {file}; Markdown tasks look like `- [ ] title`"),
            Self::NoOpenItems { file } => write!(f, "{file} has no open items"),
            Self::GuessedItems { file, guess } => write!(f, "{file} has no checkboxes, so its tasks are {guess}"),
            Self::UnusedText { file, percent } => write!(
                f,
                "{percent}% of the text in {file} belongs to no task; `agentcoord team --split agent` has a coding agent \
                 split all of it"
            ),
            Self::Skipped { reason, items } => write!(f, "ignoring {}: {}", reason.describe(), abbreviate_list(items)),
            Self::OutOfSync { file, mismatch, tasks } => {
                write!(f, "{}: {}", mismatch.describe(file), abbreviate_list(tasks))
            }
            Self::PhasesInOrder => f.write_str(
                "new tasks wait for the plan's earlier phases, waves and steps; --no-phases creates them without that order",
            ),
            Self::NumbersIgnored => f.write_str(
                "numbers alone don't order tasks, so these can run at once; to order them, write `Step 2` or `(depends on 1)`",
            ),
            Self::PrioritiesIgnored => f.write_str(
                "priorities don't order tasks, so these stories can run at once; to order them, rename `priority` to \
                 `step`, or list the IDs that a story needs in its `dependsOn`",
            ),
            Self::SeveralLists { names } => write!(
                f,
                "importing several lists; to work on one, pass its name to `tasks claim --tag`: {}",
                abbreviate_list(names)
            ),
            Self::SingleTask { file, title } => write!(f, "{file} describes a single task: {title}"),
            Self::IssueReopened { number, task_id } => write!(
                f,
                "#{number} was reopened, but its task {task_id} is done; add a new task for the remaining work"
            ),
            Self::IssueClosedWhileClaimed { number, agent } => write!(
                f,
                "#{number} is closed, but {agent} is working on it; to stop that: agentcoord tasks cancel '#{number}'"
            ),
        }
    }
}

impl fmt::Display for Guess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NumberedHeadings => "its numbered headings",
            Self::NumberedLists => "its numbered list items",
            Self::BulletLists => "its list items",
        })
    }
}

impl SkipReason {
    fn describe(self) -> &'static str {
        match self {
            Self::UnknownMark => "items with marks other than [ ] and [x]",
            Self::NotInList => "items in code, quotes and comments",
            Self::PossibleWork => "parts that look like work (to import one, give it a checkbox)",
            Self::OtherStatus => "items because of their status",
            Self::DoneInWords => "items that are described as done",
            Self::Postponed => "items that can't start yet (import the plan again when they can)",
            Self::Cycle => "items that depend on each other",
            Self::UnclearOrder => "dependencies that couldn't be matched to tasks (items are imported without them)",
            Self::PhaseConflict => "the order of the phases where a dependency contradicts it",
            Self::OlderVersion => "the older versions of entries that appear more than once",
            Self::OtherList => "other lists in the file",
            Self::MissingDependency => "dependencies that don't exist",
            Self::UnreadDependency => "possible dependencies (to make a task wait, list them in `dependencies`)",
            Self::OwnField => {
                "these fields, because the file looks like another tool's export (to keep them, only use the fields that \
                 `agentcoord tasks import --help` lists, without `id` or `status`)"
            }
        }
    }
}

impl Mismatch {
    fn describe(self, file: &str) -> String {
        match self {
            Self::OpenButFinished => {
                format!("open in {file}, but their tasks have finished (to queue one again, change its title)")
            }
            Self::EditedButStarted => format!("changed in {file}, but an agent has already started or finished them"),
            Self::ClosedButClaimed => format!("not open in {file}, but an agent is working on them"),
            Self::StartedButQueued => format!("in progress in {file}, but any agent can claim their tasks"),
            Self::CancelledButAwaited => {
                format!("cancelled or deleted in {file}, but completed so that later tasks can start")
            }
            Self::Suspended => {
                format!("cancelled for now, because they can't start yet (import {file} again when they can)")
            }
            Self::Bridged => format!(
                "a task can have at most {} dependencies, so these tasks also wait for part of their own phase, which \
                 keeps later tasks within that limit",
                limits::DEPENDENCIES
            ),
            Self::RemovedDependencies => {
                format!("no longer blocked in {file}, but their tasks keep the dependencies they were created with")
            }
            Self::DoubtfulState => format!(
                "left as they are, because only their wording in {file} suggests a state (mark them `[x]` or `[-]` to close them)"
            ),
            Self::ClosedButAbandoned => format!(
                "closed in {file}, but their tasks failed or were cancelled and still hold up others (run `agentcoord tasks retry` on them, then import again)"
            ),
            Self::Removed => format!("cancelled, because they're no longer in {file}"),
            Self::NewDependencies => {
                format!("already in the queue, so they won't wait for these items as {file} says they should")
            }
        }
    }
}

/// Shortens a text so that a warning can quote it.
pub(crate) fn excerpt(text: &str) -> String {
    truncate(text, MAX_EXCERPT_CHARS)
}

/// Joins the first few entries, and counts the rest.
fn abbreviate_list(entries: &[String]) -> String {
    match entries.len().saturating_sub(MAX_NAMED_ITEMS) {
        0 => entries.join("; "),
        more => format!("{}; and {more} more", entries[..MAX_NAMED_ITEMS].join("; ")),
    }
}
