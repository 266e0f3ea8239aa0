//! The details panel: shows rows in full, along with an action on them that's waiting to be confirmed.

use agentcoord_views::output::tone::Line;
use agentcoord_views::output::{Answer, Page, Subject, text};
use agentcoord_views::panes::Loaded;
use agentcoord_views::panes::actions::Action;
use agentcoord_views::panes::request::Request;

use super::wrap::wrap_line;

#[derive(Default)]
pub(super) struct Details {
    pub(super) subjects: Vec<Subject>,
    /// One entry for each subject, or none until they've been loaded.
    entries: Vec<Entry>,
    pub(super) confirmation: Option<Confirmation>,
    /// The entries, wrapped to `wrapped_width`.
    lines: Vec<Line>,
    /// Zero if the entries have changed since they were last wrapped.
    wrapped_width: usize,
    /// The index of the first line on the screen.
    scroll: usize,
}

struct Entry {
    result: Loaded,
    /// Only approvals and locks have a digest.
    digest: Option<String>,
}

/// An action that the user has chosen but not yet confirmed.
pub(super) struct Confirmation {
    pub(super) action: Action,
    /// What they've typed for the action's input.
    pub(super) text: String,
}

/// The part of the details that fits on the screen.
pub(super) struct Viewport<'a> {
    pub(super) lines: &'a [Line],
    pub(super) lines_below: usize,
}

impl Details {
    /// Creates a panel for rows that still have to be loaded.
    pub(super) fn for_subjects(subjects: Vec<Subject>) -> Self {
        Self {
            subjects,
            ..Self::default()
        }
    }

    /// Creates a panel with fixed content, such as the help.
    pub(super) fn for_output(output: Box<dyn Answer>) -> Self {
        let mut details = Self::default();
        details.set_results(vec![Ok(output)]);
        details
    }

    /// Replaces the content with freshly loaded results.
    pub(super) fn set_results(&mut self, results: Vec<Loaded>) {
        // What the user is deciding on must stay as it was shown.
        if self.confirmation.is_some() && !self.entries.is_empty() {
            return;
        }

        self.entries = results.into_iter().map(Entry::new).collect();
        self.wrapped_width = 0;
    }

    /// Lists what confirming would do, one for each row.
    pub(super) fn list_requests(&self) -> Vec<Request> {
        let Some(Confirmation { action, text }) = &self.confirmation else {
            return Vec::new();
        };

        self.subjects
            .iter()
            .zip(&self.entries)
            .map(|(subject, entry)| Request {
                action: *action,
                id: subject.id.clone(),
                digest: entry.digest.clone(),
                text: text.clone(),
                topic: None,
                reply: None,
            })
            .collect()
    }

    /// Whether every row has been loaded, and the user has typed any text that the action needs.
    pub(super) fn can_confirm(&self) -> bool {
        let Some(Confirmation { action, text }) = &self.confirmation else {
            return false;
        };

        let is_loaded = !self.entries.is_empty() && self.entries.iter().all(|entry| entry.result.is_ok());
        let has_input = action.input.is_none() || !text.trim().is_empty();
        is_loaded && has_input
    }

    pub(super) fn scroll_by(&mut self, lines: isize) {
        self.scroll = self.scroll.saturating_add_signed(lines);
    }

    /// Fits the content into an area of the screen.
    pub(super) fn lay_out(&mut self, width: usize, height: usize) -> Viewport<'_> {
        if self.wrapped_width != width {
            self.wrapped_width = width;
            self.lines = self.render_lines(width);
        }

        self.scroll = self.scroll.min(self.lines.len().saturating_sub(height));
        let end = self.lines.len().min(self.scroll + height);
        Viewport {
            lines: &self.lines[self.scroll..end],
            lines_below: self.lines.len() - end,
        }
    }

    fn render_lines(&self, width: usize) -> Vec<Line> {
        // Keys do the work here, so leave out the commands that the output would suggest.
        let mut page = Page::new(width, None).with_command_hints(|_| String::new());
        for entry in &self.entries {
            page.gap();
            match &entry.result {
                Ok(output) => output.table(&mut page),
                Err(error) => page.block(text::error(error), 0),
            }
        }

        page.lines().iter().flat_map(|line| wrap_line(line, width)).collect()
    }
}

impl Entry {
    fn new(result: Loaded) -> Self {
        let digest = result.as_deref().ok().and_then(|shown| shown.digest());
        Self { result, digest }
    }
}
