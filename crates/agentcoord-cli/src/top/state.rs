//! Everything that the screen shows, and the ways it can change.

use agentcoord_util::escape::escape_line;
use agentcoord_views::error::CliError;
use agentcoord_views::output::tone::Line;
use agentcoord_views::output::{Subject, Tone, text};
use agentcoord_views::panes::actions::{Access, Action, available_actions};
use agentcoord_views::panes::command_line::CommandLine;

use super::details::{Confirmation, Details};
use super::list::List;
use super::snapshot::{Query, Snapshot};
use super::tab::Tab;

#[derive(Default)]
pub(super) struct State {
    pub(super) access: Access,
    pub(super) tab: Tab,
    pub(super) list: List,
    /// Whether keys are going into the list's filter.
    pub(super) is_editing_filter: bool,
    /// What the user has opened, or else a preview of the selected row.
    pub(super) details: Details,
    /// Whether the details cover the list.
    pub(super) are_details_open: bool,
    /// The outcome of the last action.
    pub(super) notices: Vec<Line>,
    /// Why the backend isn't responding, or why another one is standing in.
    pub(super) warning: Option<String>,
    /// How many things need a person.
    pub(super) need_count: usize,
}

/// How one command of an action went.
pub(super) struct Outcome {
    pub(super) command: CommandLine,
    pub(super) result: Result<(), CliError>,
}

impl State {
    /// What has to be loaded for the current screen.
    pub(super) fn query(&self) -> Query {
        Query {
            tab: self.tab,
            subjects: self.details.subjects.clone(),
        }
    }

    /// Shows the parts of a snapshot that are still wanted. The user may have moved on while it was loading.
    pub(super) fn apply_snapshot(&mut self, snapshot: Snapshot) {
        self.need_count = snapshot.need_count.unwrap_or(self.need_count);
        self.warning = snapshot.fallback_warning;

        let list = match snapshot.list {
            Ok(list) => list,
            Err(error) => {
                // The previous output stays on the screen, below the warning.
                self.warning = Some(escape_line(&error.message));
                return;
            }
        };

        if snapshot.query.tab == self.tab {
            self.list.set_output(list);
        }
        if snapshot.query.subjects == self.details.subjects && !self.details.subjects.is_empty() {
            self.details.set_results(snapshot.details);
        }
    }

    /// Reports how an action went, and returns to the list.
    pub(super) fn show_outcomes(&mut self, outcomes: &[Outcome]) {
        self.notices = outcomes.iter().flat_map(Outcome::to_lines).collect();

        // The next action must not apply to the rows that this one was meant for.
        self.list.marked.clear();
        self.close_details();
    }

    /// Lists the actions for the open row, or else the marked rows, or else the selected row.
    pub(super) fn available_actions(&self) -> Vec<Action> {
        if self.access == Access::ReadOnly {
            return Vec::new();
        }

        let subject = if self.are_details_open {
            self.details.subjects.first()
        } else {
            self.list.action_targets().first().copied()
        };
        subject.map_or_else(Vec::new, |subject| {
            available_actions(subject.row_kind, Some(subject.state))
        })
    }

    /// Shows the rows that an action applies to, and asks the user to confirm it.
    pub(super) fn ask_to_confirm(&mut self, action: Action) {
        if !self.are_details_open {
            // This loads the rows again, so the user sees their latest state before they can confirm.
            let targets = self.list.action_targets().into_iter().cloned().collect();
            self.open_details(Details::for_subjects(targets));
        }

        self.details.confirmation = Some(Confirmation {
            action,
            text: String::new(),
        });
    }

    /// The text that the user is typing, if any.
    pub(super) fn active_input(&mut self) -> Option<&mut String> {
        if self.is_editing_filter {
            return Some(&mut self.list.filter);
        }

        let confirmation = self.details.confirmation.as_mut()?;
        confirmation.action.input.is_some().then_some(&mut confirmation.text)
    }

    /// Sets the row to preview beside the list, unless details are open.
    pub(super) fn set_preview(&mut self, subject: Option<Subject>) {
        if !self.are_details_open && self.details.subjects != subject.as_slice() {
            self.details = Details::for_subjects(subject.into_iter().collect());
        }
    }

    pub(super) fn open_details(&mut self, details: Details) {
        self.details = details;
        self.are_details_open = true;
    }

    fn close_details(&mut self) {
        self.details = Details::default();
        self.are_details_open = false;
    }

    /// Closes the details, or else clears the filter, or else clears the marks.
    pub(super) fn go_back(&mut self) {
        if self.are_details_open {
            self.close_details();
        } else if self.is_editing_filter || !self.list.filter.is_empty() {
            self.is_editing_filter = false;
            self.list.filter.clear();
        } else {
            self.list.marked.clear();
        }
    }

    /// Scrolls the open details, or else moves the selection. A negative distance moves up.
    pub(super) fn move_by(&mut self, rows: isize) {
        if self.are_details_open {
            self.details.scroll_by(rows);
        } else {
            self.list.move_selection(rows);
        }
    }

    pub(super) fn switch_tab(&mut self, tab: Tab) {
        self.close_details();
        if tab != self.tab {
            self.list = List::default();
            self.tab = tab;
        }
    }
}

impl Outcome {
    fn to_lines(&self) -> Vec<Line> {
        match &self.result {
            Ok(()) => vec![(Tone::Added, format!("done: {}", escape_line(&self.command.to_string())))],
            Err(error) => text::error(error)
                .lines()
                .map(|line| (Tone::Bad, line.to_owned()))
                .collect(),
        }
    }
}
