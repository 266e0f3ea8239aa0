//! Compares the other views with the report. All the wording that these tests rely on is at the top of this file.

use serde_json::Value;

use super::files::Files;
use super::report::{Advice, Delivery, Fate, Report, Row};
use super::run::Run;
use super::step::Task;
use crate::support::terminal::Terminal;

/// What comes before the name of the base, if a task is there.
const ON_BASE_IN_TASK: &str = "its work is on";
const ON_BASE_IN_DASHBOARD: &str = "on";
/// The words for the other fates. A view has to use one of them.
const PHRASES: [(Fate, &[&str]); 3] = [
    (Fate::ChangedByHand, &["changed by hand"]),
    (Fate::Removed, &["removed", "deleted"]),
    (Fate::Dropped, &["dropped"]),
];
const PARTLY_MERGED: &str = "Only part of";
const LAND_COMMAND: &str = "agentcoord land";
const LAND_BUTTON: &str = r#"data-action="land""#;

pub(super) struct Views<'a> {
    pub(super) terminal: &'a Terminal,
    pub(super) run: &'a Run,
    pub(super) report: &'a Report,
}

impl Views<'_> {
    /// Lists whatever contradicts the report. `page` is the run's page in the dashboard.
    pub(super) fn compare(&self, files: &Files, page: &str) -> Vec<String> {
        let mut faults = Vec::from_iter(self.compare_inbox());
        faults.extend(
            ["status", "inbox"]
                .into_iter()
                .filter_map(|view| self.compare_advice(view)),
        );
        faults.extend(self.compare_button(page));
        faults.extend(self.compare_partial_merge(page));

        let ticks = self
            .terminal
            .run(&["tasks", "tick", self.run.plan, "--dry-run", "--json"]);
        for row in self
            .report
            .tasks
            .iter()
            .filter(|row| self.run.tasks.contains(&row.task()))
        {
            let shown = keep_sentences(&self.terminal.run(&["tasks", "show", &row.id]).stdout);
            faults.extend(self.compare_words("`tasks show`", &shown, ON_BASE_IN_TASK, row));

            match find_state(page, &row.id) {
                Some(state) => faults.extend(self.compare_words("the dashboard", state, ON_BASE_IN_DASHBOARD, row)),
                None => faults.push(format!(
                    "the dashboard doesn't list {:?} under the report's ID",
                    row.task()
                )),
            }
            if files.open_items.contains(&row.task()) {
                faults.extend(compare_tick(&ticks.data()["plans"][0], row));
            }
        }
        faults
    }

    fn compare_inbox(&self) -> Option<String> {
        let needs = self.terminal.data(&["status"])["needs"].take();
        let items = self.terminal.data(&["inbox"])["items"].take();
        if needs != items {
            return Some(format!("`status` has {needs}, but the inbox has {items}"));
        }

        let items = items.as_array().unwrap().iter();
        let reviews = items.filter(|item| item["branch"] == self.run.branch).count();
        let delivery = self.report.delivery;
        (reviews != usize::from(self.report.awaits_review()))
            .then(|| format!("the inbox has {reviews} reviews of a run that's {delivery:?}"))
    }

    fn compare_advice(&self, view: &str) -> Option<String> {
        if !self.report.awaits_review() {
            return None;
        }

        let text = self.terminal.run(&[view]).stdout;
        let command = self.report.command().unwrap_or_default();
        if !text.contains(command) {
            return Some(format!("`{view}` doesn't advise `{command}`"));
        }
        // Another run's branch may start with the same name.
        let land = format!("{LAND_COMMAND} {}", self.run.branch);
        let advises_landing = text.split(&land).skip(1).any(|rest| !rest.starts_with('-'));
        (advises_landing && self.would_land_refuse()).then(|| format!("`{view}` advises a `land` that would refuse"))
    }

    fn compare_partial_merge(&self, page: &str) -> Option<String> {
        self.report.tasks.iter().find(|row| row.left_behind)?;
        let wanted = match self.report.delivery {
            Delivery::Unpulled => PARTLY_MERGED,
            _ if self.run.has_pull_request => "land --pr",
            _ => return None,
        };
        let text = self.terminal.run(&["report", &self.run.branch]).stdout;
        (!text.contains(wanted) || !page.contains(wanted))
            .then(|| format!("a view of a partial merge lacks `{wanted}`"))
    }

    fn compare_button(&self, page: &str) -> Option<String> {
        match (page.contains(LAND_BUTTON), self.report.advice()) {
            // The button has no options, so the page gives the command that updates a pull request.
            (false, Some(Advice::Land)) if self.run.has_pull_request && page.contains(self.report.command()?) => None,
            (false, Some(Advice::Land)) => Some("the dashboard doesn't offer to land".to_owned()),
            (true, _) if self.would_land_refuse() => Some("the dashboard offers a `land` that would refuse".to_owned()),
            _ => None,
        }
    }

    fn would_land_refuse(&self) -> bool {
        let is_told = self.run.unfinished.contains(&Task::Follow);
        is_told || matches!(self.report.advice(), None | Some(Advice::Pull | Advice::TakeCommits))
    }

    fn compare_words(&self, view: &str, text: &str, on_base: &str, row: &Row) -> Option<String> {
        let text = text.to_lowercase();
        let fate = row.fate();

        let is_used = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));
        let used = PHRASES.iter().filter(|(_, phrases)| is_used(phrases));
        let mut said: Vec<Fate> = used.map(|(fate, _)| *fate).collect();
        if text.contains(&format!("{on_base} {}", self.run.base)) {
            said.push(Fate::OnBase);
        }

        let agrees = match fate {
            Fate::Unfinished | Fate::OnBranch | Fate::Cancelled => said.is_empty(),
            Fate::OnBase => said == [Fate::OnBase],
            _ => said.contains(&fate) && (row.merged || !said.contains(&Fate::OnBase)),
        };
        (!agrees).then(|| format!("{view} calls {:?} {said:?}, but the report says {fate:?}", row.task()))
    }
}

/// Checks what `tasks tick` would do with an open item.
fn compare_tick(plan: &Value, row: &Row) -> Option<String> {
    let task = row.task();
    let is_in = |list: &str| {
        plan[list]
            .as_array()
            .into_iter()
            .flatten()
            .any(|item| item["id"] == row.id)
    };

    let fate = row.fate();
    let is_due = matches!(fate, Fate::OnBranch | Fate::OnBase | Fate::ChangedByHand);
    match (is_due, is_in("ticked")) {
        (true, false) => Some(format!("`tasks tick` skips {task:?}, which is {fate:?}")),
        (false, true) => Some(format!("false success: `tasks tick` ticks {task:?}, which is {fate:?}")),
        _ if fate == Fate::Removed && !is_in("skipped") => Some(format!("`tasks tick` skips {task:?} silently")),
        _ => None,
    }
}

/// Leaves out the fields and the history in `tasks show`, which can mention other tasks and earlier states.
fn keep_sentences(shown: &str) -> String {
    let is_sentence = |line: &&str| !line.starts_with(' ') && (line.ends_with('.') || line.starts_with("Its work"));
    shown.lines().filter(is_sentence).collect()
}

/// Finds the words for a task's state on the run's page.
fn find_state<'a>(page: &'a str, id: &str) -> Option<&'a str> {
    let (_, row) = page.split_once(&format!(r#"id="task-{id}""#))?;
    let (_, tag) = row.split_once(r#"class="state"#)?;
    tag.split(['>', '<']).nth(1)
}
