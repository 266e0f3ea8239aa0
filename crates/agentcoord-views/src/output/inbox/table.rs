//! Shows the inbox in a terminal: the incidents, then the requests, and then what to do about them.

use std::collections::HashSet;

use agentcoord::monitoring::attention::NeedKind;

use super::{Inbox, IncidentRow, Topic};
use crate::clock::{Stamp, ago};
use crate::output::grid::{Grid, RowKind};
use crate::output::label::Label;
use crate::output::needs::{NeedView, QUESTION_ROWS, to_row_kind};
use crate::output::page::Page;
use crate::output::text::count;
use crate::output::tone::Tone;

/// This many incidents and their advice fit on a screen of 24 rows, if the agents make way.
const MIN_INCIDENT_ROWS: usize = 6;
const SHOW_ALL: &str = "agentcoord inbox";

impl Inbox {
    /// Adds about `max_rows` rows to the page, and at least one for each kind of incident.
    pub fn print(&self, page: &mut Page, max_rows: usize, is_for_agent: bool) {
        // Each incident may take a second row, for its advice.
        let incidents = choose_incidents(&self.rows, (max_rows / 2).max(MIN_INCIDENT_ROWS));
        if !incidents.is_empty() {
            page.grid(build_incident_grid(&incidents), usize::MAX, SHOW_ALL);
        }
        add_rest(page, self.rows.len() - incidents.len(), "more incident", SHOW_ALL);
        let unlisted = self.count_unlisted_failures();
        let list_failures = "agentcoord tasks --status failed --status dead";
        if self.ungrouped_failures > 0 {
            let fact = format!("Only the latest failures are grouped, which leaves out {unlisted} older ones");
            page.suggest_command(&fact, list_failures);
        } else {
            add_rest(page, unlisted, "older failure", list_failures);
        }

        let requests = self.add_requests(page, max_rows.saturating_sub(2 * incidents.len()));
        add_rest(page, self.omitted.questions, "older question", "agentcoord board");

        // This comes last, so that it's still on the screen after a long list.
        if !incidents.is_empty() {
            page.gap();
        }
        add_advice(page, &incidents);
        let hints = list_hints(&requests, is_for_agent);
        if incidents.is_empty() && !hints.is_empty() {
            page.gap();
        }
        for (label, hint) in hints {
            page.hint(label, hint);
        }
    }

    /// Returns the requests that have got a row in the table.
    fn add_requests(&self, page: &mut Page, max_rows: usize) -> Vec<&NeedView> {
        if max_rows == 0 {
            let are_approvals = self.requests().all(|need| need.kind == NeedKind::Approval);
            let noun = if are_approvals {
                "pending approval"
            } else {
                "other request"
            };
            add_rest(page, self.requests().count() + self.unread_approvals, noun, SHOW_ALL);
            return Vec::new();
        }

        // A row would cut a question short, so a terminal shows those above the table.
        let (questions, mut rows): (Vec<&NeedView>, Vec<&NeedView>) = self
            .requests()
            .partition(|need| page.is_terminal() && need.question.is_some());
        add_questions(page, &questions, max_rows);

        let mut grid = build_grid(&rows);
        if self.len() == 0 {
            grid = grid.or_line("nothing needs your attention");
        } else if !rows.is_empty() {
            page.gap();
        }
        page.partial_grid(grid, max_rows, self.unread_approvals, SHOW_ALL);
        rows.truncate(max_rows);
        rows
    }
}

/// Keeps the first incident of each kind, and as many others as there's room for.
fn choose_incidents(all: &[IncidentRow], max_rows: usize) -> Vec<&IncidentRow> {
    let mut unseen: HashSet<&str> = all.iter().map(|row| row.label).collect();
    let mut spare_rows = unseen.len()..max_rows;
    all.iter()
        .filter(|row| unseen.remove(row.label) || spare_rows.next().is_some())
        .collect()
}

fn build_incident_grid(incidents: &[&IncidentRow]) -> Grid {
    // A narrow table would drop a column called SINCE.
    let mut grid = Grid::new(["INCIDENT", "ABOUT", "BEGAN", "WHAT"]).prose(["WHAT"]);
    for incident in incidents {
        let since = incident.since.map(ago).unwrap_or_default();
        let row = grid.row(
            Tone::Bad,
            [
                incident.label.to_owned(),
                incident.subject.clone(),
                since,
                incident.what.clone(),
            ],
        );
        if let Some((row_kind, id, state)) = incident.target() {
            row.about(row_kind, id, state);
        }
    }
    grid
}

fn add_advice(page: &mut Page, incidents: &[&IncidentRow]) {
    let mut advised = HashSet::new();
    for IncidentRow {
        label,
        subject,
        advice,
        topic,
        ..
    } in incidents
    {
        match topic {
            // One example is enough for a list of tasks.
            Topic::One(need) if to_row_kind(need.kind) == RowKind::Task && !advised.insert(need.kind) => {}
            Topic::One(_) => page.hint(&format!("{subject} ({label})"), advice),
            // No key in `top` can stand in for this advice.
            _ => page.toned(Tone::Faint, format!("{subject} ({label}): {advice}")),
        }
    }
}

/// Says how many things aren't shown, and which command lists them.
fn add_rest(page: &mut Page, number: usize, noun: &str, command: &str) {
    if number > 0 {
        page.suggest_command(&count(number as u64, noun), command);
    }
}

/// Shows as many questions as fit into about `max_rows` rows, and counts the rest.
fn add_questions(page: &mut Page, questions: &[&NeedView], max_rows: usize) {
    let max_questions = (max_rows / QUESTION_ROWS).max(1);
    for need in questions.iter().take(max_questions) {
        need.add_question(page, max_rows.min(page.rows()) / questions.len());
    }
    if questions.len() > max_questions {
        let more = count((questions.len() - max_questions) as u64, "more question");
        page.toned(Tone::Faint, format!("{more}: agentcoord board"));
    }
}

fn build_grid(needs: &[&NeedView]) -> Grid {
    let header = [
        Label::Id("ID"),
        Label::Plain("NEEDS YOU"),
        Label::Agent("AGENT"),
        Label::Subject("WHAT"),
        Label::Plain("SINCE"),
        Label::Plain("EXPIRES"),
        Label::Plain("WHERE"),
    ];
    let mut grid = Grid::new(header).prose(["WHAT", "WHERE"]);
    for need in needs {
        add_row(&mut grid, need);
    }
    grid
}

fn add_row(grid: &mut Grid, need: &NeedView) {
    // An agent's ID is its name, which already has a column.
    let is_about_agent = matches!(need.kind, NeedKind::Prompt | NeedKind::TurnOver);
    let cells = [
        if is_about_agent { String::new() } else { need.id.clone() },
        need.label().to_owned(),
        need.agent.clone().unwrap_or_default(),
        need.description.clone(),
        ago(need.since),
        need.expires_at.map(Stamp::ahead).unwrap_or_default(),
        need.location.clone().unwrap_or_default(),
    ];
    let tone = match need.kind {
        _ if need.branch.is_some() => Tone::Warn,
        NeedKind::Approval => Tone::Warn,
        _ => Tone::Bad,
    };

    grid.row(tone, cells)
        .about(to_row_kind(need.kind), &need.id, need.state);
}

/// Lists the commands that deal with these requests: the steps of each review, and then one for each other kind.
fn list_hints<'a>(requests: &[&'a NeedView], is_for_agent: bool) -> Vec<(&'static str, &'a str)> {
    let reviews = requests
        .iter()
        .flat_map(|need| &need.review)
        .flat_map(|review| &review.steps);
    let mut hints: Vec<_> = reviews.map(|(purpose, command)| (*purpose, command.as_str())).collect();

    for need in requests.iter().filter(|need| need.branch.is_none()) {
        hints.push(match need.kind {
            // A model tends to run whichever command it's shown, and only people may vote.
            NeedKind::Approval if is_for_agent => continue,
            NeedKind::Approval => (
                "To decide",
                "agentcoord approve ID, reject ID -m WHY, or approve to review each",
            ),
            NeedKind::Question => ("To answer", "agentcoord board reply ID TEXT, or board resolve ID"),
            _ => (
                "If an agent is waiting",
                "answer in its terminal; in tmux: tmux switch-client -t PANE",
            ),
        });
    }
    // Requests are sorted by kind, so any duplicates are next to each other.
    hints.dedup();
    hints
}
