//! The first step of an import: detecting a source's format and parsing it, without touching the workspace.

use std::collections::BTreeSet;

use agentcoord::core::op::sha256;
use serde_json::Value;

use crate::diff::{Issues, Plan};
use crate::error::PlanError;
use crate::formats::markdown::{Document, TooDeep};
use crate::formats::trackers::TaskList;
use crate::formats::{Content, backlog, detect_content, issues, markdown, trackers, unsupported};
use crate::item::{Item, ItemState};
use crate::order::{MAX_DEPTH, Phases, find_cycles, resolve_conflicts, set_aside_cycles};
use crate::reporter::Reporter;
use crate::source::Source;
use crate::stream::JsonLines;
use crate::warning::{SkipReason, Warning};

/// The most tasks that are taken from a text without checkboxes. In a longer text, most lists aren't a plan.
const MAX_GUESSED_ITEMS: usize = 100;
/// How much text has to belong to no task before that's worth a note.
const MIN_UNUSED_BYTES: usize = 80;
const MIN_UNUSED_PERCENT: usize = 20;

/// A source whose format is known.
#[derive(Debug)]
pub enum Import {
    /// A Markdown plan, or the tasks of another tracker.
    Plan(Plan),
    /// GitHub issues.
    Issues(Issues),
    /// Tasks in AgentCoord's own JSON format.
    JsonLines(JsonLines),
}

impl Import {
    /// Detects the format of `source`, and parses it unless it can be streamed.
    ///
    /// Later imports recognise a plan by its `path`, which should therefore be relative to the worktree root. Without a
    /// path, a plan counts as new unless its text is unchanged or all its items have ids.
    pub fn read(
        mut source: Source,
        path: Option<&str>,
        phases: Phases,
        reporter: &dyn Reporter,
    ) -> Result<Self, PlanError> {
        let file = source.name().to_owned();
        let reader = PlanReader {
            file: &file,
            path,
            phases,
            reporter,
        };

        match detect_content(&mut source, reporter)? {
            Content::JsonLines => {
                tracing::debug!(file, "importing JSON lines");
                Ok(Self::JsonLines(JsonLines::new(source)))
            }
            Content::Issues(values) => {
                tracing::debug!(file, "importing GitHub issues");
                let export = issues::parse_export(&file, values)?;
                Ok(Self::Issues(Issues::new(file, export)))
            }
            Content::Tracker(lists) => {
                tracing::debug!(file, "importing the tasks of another tracker");
                reader.read_tracker(lists, &source.read_all()?).map(Self::Plan)
            }
            Content::Text(text) => {
                tracing::debug!(file, "importing Markdown");
                reader.read_markdown(&text).map(Self::Plan)
            }
        }
    }

    /// Gives an open item a new task even if its last one was completed, provided that it has been pruned since.
    #[must_use]
    pub fn ignoring_pruned(mut self) -> Self {
        match &mut self {
            Self::Plan(plan) => plan.ignores_pruned = true,
            Self::Issues(issues) => issues.ignores_pruned = true,
            Self::JsonLines(_) => {}
        }
        self
    }
}

/// Reads the formats that become a [`Plan`].
struct PlanReader<'a> {
    file: &'a str,
    path: Option<&'a str>,
    phases: Phases,
    reporter: &'a dyn Reporter,
}

impl PlanReader<'_> {
    fn read_tracker(&self, lists: Vec<TaskList>, text: &[u8]) -> Result<Plan, PlanError> {
        let export = trackers::parse_export(lists, self.phases).map_err(|error| self.invalid_entry(error))?;
        if export.has_unclear_priorities {
            return Err(self.invalid_entry(
                "it's unclear whether low or high numbers come first, so write each priority as P0 (most urgent) to P4, \
                 or as high, normal or low",
            ));
        }
        self.warn(export.warnings);

        let mut items = export.items;
        self.resolve_conflicts(&mut items);

        // Ids leave no room for misunderstanding, so a cycle is a mistake in the file.
        match find_cycles(&items).first() {
            None => {
                let mut plan = self.build_plan(items, text);
                plan.may_share_ids = self.path.is_none() && !export.has_unique_ids;
                Ok(plan)
            }
            Some(cycle) => {
                let members = cycle.iter().map(|&index| &items[index]).filter(|item| !item.is_group());
                Err(PlanError::DependencyCycle {
                    file: self.file.to_owned(),
                    titles: members.map(|item| item.title.clone()).collect(),
                })
            }
        }
    }

    fn read_markdown(&self, text: &str) -> Result<Plan, PlanError> {
        let file = self.file.to_owned();
        let document = markdown::parse_document(text, self.phases).map_err(|TooDeep| PlanError::TooDeep {
            file: file.clone(),
            max_depth: MAX_DEPTH,
        })?;

        if let Some(task) = backlog::parse_task(text, &document).map_err(|error| self.invalid_entry(error))? {
            return self.read_task_file(task);
        }
        // Naming the format is more helpful than listing the lines that were skipped, so this comes first.
        if let Some(format) = unsupported::detect_text_format(&file, text, &document) {
            return Err(PlanError::UnsupportedFormat { file, format });
        }

        let explanation = self.explain_selection(&document)?;
        let unused = self.measure_unused_text(text, &document);
        self.warn(document.warnings.into_iter().chain(explanation).chain(unused));

        let mut items = document.items;
        self.resolve_conflicts(&mut items);
        self.warn(Warning::skipped(SkipReason::Cycle, set_aside_cycles(&mut items)));
        Ok(self.build_plan(items, text.as_bytes()))
    }

    /// Says how much of the text, apart from its headings, belongs to no item, if that's more than an introduction.
    fn measure_unused_text(&self, text: &str, document: &Document) -> Option<Warning> {
        let used: BTreeSet<&usize> = document.items.iter().flat_map(|item| &item.lines).collect();
        let lines = text.lines().enumerate().filter(|(_, line)| !line.starts_with('#'));

        let mut total = 0;
        let mut unused = 0;
        for (index, line) in lines {
            total += line.trim().len();
            unused += if used.contains(&index) { 0 } else { line.trim().len() };
        }

        let percent = (unused * 100).checked_div(total)?;
        let file = self.file.to_owned();
        (unused >= MIN_UNUSED_BYTES && percent >= MIN_UNUSED_PERCENT).then_some(Warning::UnusedText { file, percent })
    }

    /// Says what was taken for a Markdown plan's tasks, if that isn't obvious.
    fn explain_selection(&self, document: &Document) -> Result<Option<Warning>, PlanError> {
        let file = self.file.to_owned();
        let count = document.tasks().count();

        Ok(match document.guess {
            Some(_) if count == 0 => Some(Warning::NoItems { file }),
            Some(guess) if count > MAX_GUESSED_ITEMS => {
                return Err(PlanError::TooManyGuessedItems { file, guess, count });
            }
            Some(guess) => Some(Warning::GuessedItems { file, guess }),
            None if !document.tasks().any(Item::is_open) => Some(Warning::NoOpenItems { file }),
            None => None,
        })
    }

    /// Reads a file that holds one task. Its dependencies are other files, so they all count as one plan.
    fn read_task_file(&self, task: Value) -> Result<Plan, PlanError> {
        let entries = backlog::with_dependencies(task);
        let export = trackers::parse_export(vec![TaskList::unnamed(entries)], self.phases);
        // The export's warnings would be about the stand-ins for its dependencies.
        let items = export.map_err(|error| self.invalid_entry(error))?.items;

        let file = self.path.unwrap_or(self.file).to_owned();
        let title = items[0].title.clone();
        let unknown = (items[0].state == ItemState::Unknown).then(|| title.clone());
        self.warn([Warning::SingleTask {
            file: file.clone(),
            title,
        }]);
        self.warn(Warning::skipped(SkipReason::OtherStatus, Vec::from_iter(unknown)));

        Ok(Plan::new(backlog::PLAN_KEY.to_owned(), file, self.path, items))
    }

    fn resolve_conflicts(&self, items: &mut [Item]) {
        let moved = resolve_conflicts(items)
            .into_iter()
            .map(|index| items[index].title.clone());
        self.warn(Warning::skipped(SkipReason::PhaseConflict, moved.collect()));
    }

    fn build_plan(&self, items: Vec<Item>, text: &[u8]) -> Plan {
        let file = self.path.unwrap_or(self.file).to_owned();

        let has_ids = items.iter().all(|item| item.id.is_some() || item.is_group());
        let key = if self.path.is_some() || has_ids {
            file.clone()
        } else {
            sha256(text)
        };
        Plan::new(key, file, self.path, items)
    }

    fn warn(&self, warnings: impl IntoIterator<Item = Warning>) {
        for warning in warnings {
            self.reporter.warn(&warning);
        }
    }

    fn invalid_entry(&self, reason: impl ToString) -> PlanError {
        PlanError::InvalidTrackerEntry {
            file: self.file.to_owned(),
            reason: reason.to_string(),
        }
    }
}
