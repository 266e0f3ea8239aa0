//! Says which tasks a search is for.

use agentcoord::core::record::TaskRecord;
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord::core::time::WallMs;
use agentcoord::flow::TaskScope;
use agentcoord::internal::error_matches;
use agentcoord::monitoring::task_state::TaskState;

/// A value of `--status`: either a status as JSON spells it (`in_progress`), or a state as tables show it (`active`).
#[derive(Clone, Copy, Debug)]
pub enum StateFilter {
    Status(TaskStatus),
    State(TaskState),
}

impl StateFilter {
    pub fn parse(word: &str) -> Result<Self, String> {
        if let Ok(status) = TaskStatus::parse(&word.replace([' ', '-'], "_")) {
            return Ok(Self::Status(status));
        }
        match TaskState::ALL.into_iter().find(|state| state.word() == word) {
            Some(state) => Ok(Self::State(state)),
            None => Err(format!(
                "expected one of {}",
                TaskState::ALL.map(TaskState::word).join(", ")
            )),
        }
    }

    pub fn statuses(self) -> Vec<TaskStatus> {
        match self {
            Self::Status(status) => vec![status],
            Self::State(state) => state.statuses(),
        }
    }

    pub fn matches(self, task: &Task) -> bool {
        match self {
            Self::Status(status) => task.status == status,
            Self::State(state) => TaskState::of(task) == state,
        }
    }

    /// Whether a task's status alone determines if it matches. That isn't so for states that share a status.
    pub(crate) fn is_by_status(self) -> bool {
        !matches!(
            self,
            Self::State(TaskState::Active | TaskState::Landing | TaskState::Waiting | TaskState::Paused)
        )
    }
}

/// A task has to meet all of these, apart from any that are empty.
#[derive(Clone, Debug, Default)]
pub struct Criteria {
    pub states: Vec<StateFilter>,
    /// It has any of these.
    pub tags: Vec<String>,
    pub is_untagged: bool,
    pub group: Option<String>,
    pub claimed_by: Option<String>,
    /// Its whole key, or the start of it followed by `*`.
    pub key: Option<String>,
    /// Its title contains this, which is in lowercase.
    pub title: Option<String>,
    pub error: Option<String>,
    /// Each of these, which are in lowercase, is in one of the texts that a list shows.
    pub words: Vec<String>,
    /// It was added, or finished, at this time or later.
    pub since: Option<WallMs>,
    /// It was added before this time.
    pub until: Option<WallMs>,
}

impl Criteria {
    /// Returns the statuses among these that a match can have.
    pub(super) fn select_statuses(&self, statuses: &[TaskStatus]) -> Vec<TaskStatus> {
        let is_possible = |status: &TaskStatus| {
            if self.states.is_empty() {
                // A task that has recovered keeps its last error, but nobody is looking for that.
                return self.error.is_none() || *status != TaskStatus::Completed;
            }
            self.states.iter().any(|state| state.statuses().contains(status))
        };
        statuses.iter().copied().filter(is_possible).collect()
    }

    pub fn matches(&self, task: &Task) -> bool {
        self.matches_state(task) && self.matches_names(task) && self.matches_time(task) && self.matches_texts(task)
    }

    fn matches_state(&self, task: &Task) -> bool {
        if self.states.is_empty() {
            return self.error.is_none() || task.status != TaskStatus::Completed;
        }
        self.states.iter().any(|state| state.matches(task))
    }

    fn matches_names(&self, task: &Task) -> bool {
        let facts = task.facts();
        let has_key = |pattern: &str| match pattern.strip_suffix('*') {
            Some(start) => facts.own_key().is_some_and(|key| key.starts_with(start)),
            None => task.record.key.as_deref() == Some(pattern),
        };

        (self.tags.is_empty() || self.tags.iter().any(|tag| task.is_selected_by(tag)))
            && (!self.is_untagged || task.tags.is_empty())
            && (self.group.is_none() || facts.group() == self.group.as_deref())
            && (self.claimed_by.is_none() || task.name == self.claimed_by)
            && self.key.as_deref().is_none_or(has_key)
    }

    fn matches_time(&self, task: &Task) -> bool {
        let latest = task.completed_at.unwrap_or(task.created_at);
        self.since.is_none_or(|since| latest >= since) && self.until.is_none_or(|until| task.created_at < until)
    }

    fn matches_texts(&self, task: &Task) -> bool {
        let has_title = |text: &str| task.title.to_lowercase().contains(text);
        self.title.as_deref().is_none_or(has_title) && has_error(task, self.error.as_deref()) && self.has_words(task)
    }

    fn has_words(&self, task: &Task) -> bool {
        if self.words.is_empty() {
            return true;
        }

        let facts = task.facts();
        let tags = &task.tags;
        let mut texts = vec![task.title.as_str(), TaskState::of(task).word()];
        texts.extend(tags.iter().map(String::as_str));
        texts.extend(
            [facts.own_key(), facts.group(), task.name.as_deref()]
                .into_iter()
                .flatten(),
        );
        if task.status != TaskStatus::Completed {
            texts.extend(task.error.as_deref());
        }

        let text = texts.join("\n").to_lowercase();
        // A short number would match many IDs by chance, so an ID has to be given in full.
        self.words.iter().all(|word| text.contains(word) || *word == task.key)
    }
}

pub(crate) fn has_error(task: &TaskRecord, pattern: Option<&str>) -> bool {
    pattern.is_none_or(|pattern| task.error.as_ref().is_some_and(|error| error_matches(error, pattern)))
}

/// Returns the tags to filter by, for a command that takes either `--tag` or `--group`.
pub fn select_tags(tags: Vec<String>, group: Option<String>) -> agentcoord::Result<Vec<String>> {
    match group {
        Some(name) => Ok(vec![TaskScope::Group(name).to_tag()?]),
        None => Ok(tags),
    }
}
