//! Decides which items of a plan to tick.

use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};

use agentcoord::backend::Store;
use serde::Serialize;

use super::error::TickError;
use super::file::replace_content;
use crate::diff::Plan;
use crate::error::PlanError;
use crate::formats::markdown::tick_lines;
use crate::import::Import;
use crate::item::{Item, ItemState};
use crate::matching::{Certainty, ImportedTask, MatchRater, Matches, PlanHistory, find_imported_tasks};
use crate::obstacle::Obstacle;
use crate::order::Phases;
use crate::progress::Progress;
use crate::source::Source;
use crate::split::{PlanFile, TrackedPart};

/// What ticking a plan would change. Nothing is written until [`Ticks::write`] is called.
#[derive(Debug)]
pub struct Ticks {
    /// The tasks whose items get ticked, in the plan's order.
    pub ticked: Vec<CompletedTask>,
    /// The IDs of those whose work a person has changed so much that it may be gone.
    pub changed_by_hand: Vec<String>,
    /// The tasks whose items can't be ticked.
    pub skipped: Vec<(CompletedTask, Obstacle)>,
    /// How many completed tasks have items that are already ticked.
    pub already_ticked: usize,
    file: String,
    location: PathBuf,
    old: Vec<u8>,
    new: Vec<u8>,
}

/// A completed task that was imported from a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CompletedTask {
    /// Its short ID.
    pub id: String,
    /// Its title.
    pub title: String,
    /// The line of its item, or of the likeliest candidate, starting at 1.
    pub line: Option<usize>,
}

impl Ticks {
    /// Compares the plan in `file` with its tasks. `file` may be relative to `cwd`, and `path` is what
    /// [`Import::read`] was given for it. If `team` has run the plan, `tracked` has that run's tasks.
    pub async fn find(
        store: &Store,
        cwd: &Path,
        file: &str,
        path: &str,
        tracked: Option<&[TrackedPart]>,
    ) -> Result<Self, TickError> {
        let location = cwd.join(file);
        let old = read_file(&location, cwd, file)?;
        let plan = parse_plan(&old, file, path)?;
        let items = plan.items();

        let (matches, _) = find_imported_tasks(store, plan.key(), items).await?;
        let has_tasks = !matches.orphans.is_empty() || matches.by_item.iter().any(Option::is_some);
        let is_unknown_plan = !has_tasks && tracked.is_none();
        if is_unknown_plan && items.iter().any(Item::is_open) {
            return Err(TickError::NotImported { file: file.to_owned() });
        }

        let mut ticks = Self {
            ticked: Vec::new(),
            changed_by_hand: Vec::new(),
            skipped: Vec::new(),
            already_ticked: 0,
            file: file.to_owned(),
            location,
            new: Vec::new(),
            old,
        };
        ticks.sort_out(items, &matches);

        let mut lines = Vec::new();
        if let Some(tracked) = tracked {
            let file = PlanFile::parse(ticks.old.clone(), path, Phases::InOrder)?;
            lines = ticks.add_parts(&file, tracked);
        }
        // This comes second, because a run can rule out an imported task that it has adopted.
        lines.extend(ticks.ticked.iter().filter_map(|task| task.line));
        lines.sort_unstable();
        lines.dedup();
        ticks.new = match tick_lines(&ticks.old, &lines) {
            Some(new)
                if parse_plan(&new, file, path).is_ok_and(|after| differs_only_in(&lines, items, after.items())) =>
            {
                new
            }
            // The ticked plan can't be written or parsed, or it means something else.
            _ => return Err(TickError::SideEffects { file: file.to_owned() }),
        };
        Ok(ticks)
    }

    /// Replaces the file atomically, unless there's nothing to tick. The caller should hold the file's lock.
    pub fn write(&self) -> Result<(), TickError> {
        if self.ticked.is_empty() {
            return Ok(());
        }

        let file = self.file.clone();
        match replace_content(&self.location, &self.old, &self.new) {
            Ok(true) => Ok(()),
            Ok(false) => Err(TickError::Changed { file }),
            Err(cause) => Err(TickError::Unwritable { file, cause }),
        }
    }

    /// Adds the tasks of a run, and returns the lines to tick for them.
    fn add_parts(&mut self, file: &PlanFile, tracked: &[TrackedPart]) -> Vec<usize> {
        let mut lines = Vec::new();

        for one in tracked.iter().filter(|one| one.is_done) {
            let TrackedPart { id, part, .. } = one;
            // The run may have adopted an imported task.
            self.ticked.retain(|task| task.id != *id);
            self.skipped.retain(|(task, _)| task.id != *id);

            let boxes = file.find(part).map(|part| file.list_open_boxes(&part));
            let task = CompletedTask {
                id: id.clone(),
                title: part.title.clone(),
                line: boxes.iter().flatten().next().copied(),
            };
            match (boxes, one.obstacle) {
                (None, _) => self.skipped.push((task, Obstacle::NotFound)),
                (Some(boxes), _) if boxes.is_empty() => self.already_ticked += 1,
                (Some(_), Some(obstacle)) => self.skipped.push((task, obstacle)),
                (Some(boxes), None) => {
                    if one.is_changed_by_hand {
                        self.changed_by_hand.push(id.clone());
                    }
                    self.ticked.push(task);
                    lines.extend(boxes);
                }
            }
        }
        lines
    }

    /// Works out what to do for each completed task.
    fn sort_out(&mut self, items: &[Item], matches: &Matches) {
        let rater = MatchRater::new(items, matches);
        let history = PlanHistory::new(items, matches);
        let is_completed = |task: &&ImportedTask| task.progress() == Progress::Completed;

        let mut ticked_titles = HashSet::new();
        let mut unticked_titles = HashSet::new();
        for item in items {
            let Some(checkbox) = item.checkbox else { continue };
            if checkbox.is_ticked {
                ticked_titles.insert(item.title.as_str());
            } else {
                unticked_titles.insert(item.title.as_str());
            }
        }

        for (item, task) in items.iter().zip(&matches.by_item) {
            let (Some(checkbox), Some(task)) = (item.checkbox, task.as_ref().filter(is_completed)) else {
                continue;
            };
            let completed = CompletedTask::new(task, Some(checkbox.line));
            let is_set_aside = matches!(
                item.state,
                ItemState::Cancelled | ItemState::Deferred | ItemState::Blocked
            );

            match rater.rate(item, task) {
                // The task may really be for an unticked twin, even if this one is ticked.
                Certainty::Ambiguous if unticked_titles.contains(item.title.as_str()) => {
                    self.skipped.push((completed, Obstacle::Ambiguous));
                }
                _ if checkbox.is_ticked => self.already_ticked += 1,
                Certainty::Certain if is_set_aside => self.skipped.push((completed, Obstacle::NotOpen)),
                Certainty::Certain if history.is_replaced_since(task) => {
                    self.skipped.push((completed, Obstacle::PlanReplaced));
                }
                Certainty::Certain => self.ticked.push(completed),
                Certainty::Ambiguous | Certainty::Guessed => self.skipped.push((completed, Obstacle::NotFound)),
            }
        }

        // These tasks no longer match any item.
        for task in matches
            .orphans
            .iter()
            .filter(is_completed)
            .filter(|task| !task.is_pruned)
        {
            // People move the items that they tick to a section such as "Done".
            let title = task.record.title.as_str();
            if ticked_titles.contains(title) && !unticked_titles.contains(title) {
                self.already_ticked += 1;
            } else {
                self.skipped.push((CompletedTask::new(task, None), Obstacle::NotFound));
            }
        }
    }
}

impl CompletedTask {
    fn new(task: &ImportedTask, line: Option<usize>) -> Self {
        Self {
            id: task.record.key.clone(),
            title: task.record.title.clone(),
            line,
        }
    }
}

fn read_file(location: &Path, cwd: &Path, file: &str) -> Result<Vec<u8>, PlanError> {
    // Opening a pipe would block, and there would be nothing to write back to.
    if location.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err(PlanError::Unreadable {
            file: file.to_owned(),
            cause: io::Error::other("not a regular file"),
        });
    }
    Source::open(cwd, file)?.read_all()
}

fn parse_plan(bytes: &[u8], file: &str, path: &str) -> Result<Plan, TickError> {
    // The warnings are about what an import would do, so they don't belong here.
    let import = Import::read(Source::from_reader(file, bytes)?, Some(path), Phases::InOrder, &())?;
    let has_checkbox = |item: &Item| item.checkbox.is_some();

    let format = match import {
        Import::Plan(plan) if plan.items().iter().any(has_checkbox) || plan.items().iter().all(Item::is_group) => {
            return Ok(plan);
        }
        Import::Plan(plan) if plan.items().iter().any(|item| item.id.is_some()) => "another tool's task list",
        Import::Plan(_) => "a plan without checkboxes",
        Import::Issues(_) => "a list of GitHub issues",
        Import::JsonLines(_) => "a list of tasks in JSON",
    };
    Err(TickError::UnsupportedFormat {
        file: file.to_owned(),
        format,
    })
}

/// Whether a later import would read the same items, except that those on `lines` are ticked. `lines` must be
/// sorted.
fn differs_only_in(lines: &[usize], old: &[Item], new: &[Item]) -> bool {
    let old = old.iter().filter_map(|item| {
        let mut checkbox = item.checkbox?;
        checkbox.is_ticked |= lines.binary_search(&checkbox.line).is_ok();
        Some((checkbox, &item.title, &item.context, &item.description))
    });
    let new = new
        .iter()
        .filter_map(|item| Some((item.checkbox?, &item.title, &item.context, &item.description)));
    old.eq(new)
}
