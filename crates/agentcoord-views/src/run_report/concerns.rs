//! Picks out of a run what needs the person's attention.

use std::cmp::Reverse;
use std::path::PathBuf;

use agentcoord_team::{Delivery, Fate, LeftOutItem, RunTask, Stop, TaskName};
use agentcoord_util::text::shorten_title;

use super::{RunReport, describe_fate};
use crate::output::Tone;

/// Something to look at before landing a run. Its texts may come from agents.
#[derive(Debug, Default)]
pub struct Concern<'a> {
    pub tone: Tone,
    pub task: Option<&'a TaskName>,
    /// What it's about, if that isn't a task.
    pub topic: &'static str,
    /// What's the matter, with a line for each point.
    pub points: Vec<String>,
    /// A question, or the end of a log.
    pub quote: &'a str,
    pub log: Option<&'a PathBuf>,
    /// What to do about it.
    pub next: Option<String>,
}

impl<'a> RunReport<'a> {
    /// Lists what needs attention, with the reason for a stop first, and then the failures.
    pub fn list_concerns(self) -> Vec<Concern<'a>> {
        let left_out = self
            .0
            .left_out
            .iter()
            .filter(|item| item.is_required)
            .map(|item| Concern {
                tone: Tone::Warn,
                topic: "The plan",
                points: describe_left_out(item),
                next: Some(advise_on_left_out(item).to_owned()),
                ..Concern::default()
            });
        let abandoned = self.0.abandoned.iter().map(|task| {
            let mut concern = examine(self, task);
            concern.points.insert(0, "no longer part of the run".to_owned());
            concern
        });

        let mut items: Vec<Concern<'a>> = left_out
            .chain(self.0.tasks.iter().map(|task| examine(self, task)))
            .chain(self.0.unplanned.iter().map(examine_unplanned))
            .chain(abandoned)
            .collect();
        items.sort_by_key(|concern| {
            let is_failure = concern.tone == Tone::Bad;
            let has_next_step = concern.next.is_some();
            Reverse((is_failure, has_next_step))
        });

        let mut concerns = vec![self.examine_stop(), self.examine_gaps()];
        concerns.extend(items);

        // Examining something always gives a concern, which has no points if nothing is the matter.
        concerns.retain(|concern| !concern.points.is_empty());
        concerns
    }

    fn examine_stop(self) -> Concern<'a> {
        let tone = match self.0.stopped {
            Some(Stop::NoAgents | Stop::Outage(_)) => Tone::Bad,
            Some(Stop::Interrupted | Stop::Deadline | Stop::CostCap) | None => Tone::Warn,
        };
        Concern {
            tone,
            topic: "The run",
            points: self
                .0
                .describe_stop()
                .into_iter()
                .chain(self.0.describe_retired_agents())
                .collect(),
            ..Concern::default()
        }
    }

    fn examine_gaps(self) -> Concern<'a> {
        let mut points = self.0.gaps.clone();
        if !points.is_empty() {
            points.insert(0, "This report is incomplete.".to_owned());
        }
        Concern {
            tone: Tone::Warn,
            topic: "This report",
            points,
            ..Concern::default()
        }
    }
}

fn examine_unplanned(task: &TaskName) -> Concern<'_> {
    Concern {
        tone: Tone::Warn,
        task: Some(task),
        points: vec!["its item has been deleted or reworded, but its work would still land".to_owned()],
        next: Some(format!(
            "if you don't want it, agentcoord tasks cancel {} --revert",
            task.id
        )),
        ..Concern::default()
    }
}

fn examine<'a>(report: RunReport<'a>, task: &'a RunTask) -> Concern<'a> {
    let mut concern = Concern {
        tone: Tone::Warn,
        task: Some(&task.name),
        ..Concern::default()
    };
    let state = describe_fate(&task.fate);

    match &task.fate {
        Fate::Failed { reason } => {
            concern.tone = Tone::Bad;
            concern.points.push(format!("{state}: {reason}"));
            concern.quote = &task.output;
            concern.log = task.log.as_ref();
            concern.next = Some(format!(
                "agentcoord tell {} ADVICE, or start the team with --retry",
                task.name.id
            ));
        }
        Fate::Asking { question, .. } => {
            concern.points.push(state.to_owned());
            concern.quote = question;
            concern.next = Some(format!("agentcoord tell {} ANSWER", task.name.id));
        }
        // Deleting the branch is a decision about the whole run.
        Fate::Missing { commit, .. } if report.0.delivery != Delivery::Deleted => {
            concern.points.extend(report.describe_placement(task));
            concern.next = Some(format!(
                "compare with `git show {}`, and make sure that its item is only ticked if it's done",
                commit.short()
            ));
        }
        Fate::Landed { .. } if task.is_left_behind => {
            concern.points.extend(report.describe_placement(task));
        }
        Fate::Lost => concern
            .points
            .push(format!("{state}; if it didn't come from a plan, add it again")),
        _ => {}
    }

    if let Some(commit) = &task.dropped_commit {
        concern.tone = Tone::Bad;
        concern.points.extend(report.describe_placement(task));
        concern.next = Some(format!(
            "run `git revert {}` there, and untick its item",
            commit.short()
        ));
    }
    for title in &task.built_on_dropped {
        concern.points.push(format!(
            "was built on a task that has been dropped: {}",
            shorten_title(title)
        ));
    }
    for file in task.changes.iter().flat_map(|changes| changes.list_weakened_tests()) {
        let path = &file.path;
        concern.points.push(match file.deleted {
            true => format!("deleted the test file {path}"),
            false => format!("shortened the test file {path} (+{} -{})", file.added, file.removed),
        });
    }
    concern.points.extend(task.remarks.iter().cloned());
    concern.points.extend(describe_caveats(report, task));

    let worktree = task.worktree.iter().map(|root| root.display().to_string());
    let places: Vec<String> = task.branches.iter().cloned().chain(worktree).collect();
    if !places.is_empty() {
        concern
            .points
            .push(format!("work that hasn't landed: {}", places.join(", ")));
    }
    concern
}

/// A follow-up may have dealt with a caveat, but only the person can tell, so they see the two together.
fn describe_caveats(report: RunReport<'_>, task: &RunTask) -> Vec<String> {
    let origin = task.follow_up_of.as_ref().unwrap_or(&task.name.id);
    let later = report
        .0
        .tasks
        .iter()
        .skip_while(|other| other.name.id != task.name.id)
        .skip(1);
    let follow_ups: Vec<&RunTask> = later
        .filter(|other| other.follow_up_of.as_ref() == Some(origin) && matches!(other.fate, Fate::Landed { .. }))
        .collect();

    let mut points = Vec::new();
    for caveat in task.list_caveats() {
        let is_current = !caveat.is_earlier && follow_ups.is_empty();
        let verb = if is_current { "says" } else { "said earlier" };
        points.push(format!("its agent {verb}: {}", caveat.text));
    }
    if !points.is_empty() {
        points.extend(
            follow_ups
                .iter()
                .map(|follow_up| format!("done since: {}", follow_up.name.title)),
        );
    }
    points
}

/// Returns a line for the item, and then one for each open checkbox that it doesn't name already.
pub fn describe_left_out(item: &LeftOutItem) -> Vec<String> {
    let what = match (item.is_required, item.is_deferred) {
        (true, false) => "Left for you",
        (true, true) => "Left for later",
        (false, _) => "Left out",
    };
    let reason = &item.reason;

    let (heading, boxes) = match &item.open_boxes[..] {
        // The item is a single checkbox.
        [only] if *only == item.title => (only.clone(), &[][..]),
        // The item is only named after its first checkbox, which would be a misleading heading for the others.
        [first, ..] if *first == item.title => (format!("{} items", item.open_boxes.len()), &item.open_boxes[..]),
        boxes => (item.title.clone(), boxes),
    };
    let boxes = boxes.iter().map(|title| format!("[ ] {title}"));
    std::iter::once(format!("{what}: {heading} ({reason})"))
        .chain(boxes)
        .collect()
}

fn advise_on_left_out(item: &LeftOutItem) -> &'static str {
    if item.is_deferred {
        "to have it done, remove the wording in the plan that defers it, and run the team again"
    } else {
        "do it, and tick or remove it in the plan"
    }
}
