//! A sheet: rows in full, and the action on them that a person is asked to confirm.

use super::wrap::wrapped;
use crate::commands::panes::{self, Action, Text};
use crate::error::CliError;
use crate::output::tone::Line;
use crate::output::{Answer, Page, Subject, text};

#[derive(Default)]
pub(super) struct Sheet {
    pub(super) subjects: Vec<Subject>,
    /// An answer for each row; empty until they were read.
    details: Vec<Detail>,
    /// The action that the person is asked about.
    pub(super) question: Option<Question>,
    /// The answers as lines of a width.
    lines: Vec<Line>,
    width: usize,
    /// The first line on the screen.
    first: usize,
}

struct Detail {
    answer: Result<Box<dyn Answer>, CliError>,
    /// The digest of an approval.
    digest: Option<String>,
}

/// An action on the rows of a sheet, before the person has confirmed it.
pub(super) struct Question {
    pub(super) action: Action,
    /// What the person has typed for it.
    pub(super) text: String,
}

impl Sheet {
    /// Creates a sheet about rows, which must be read.
    pub(super) fn about(subjects: Vec<Subject>) -> Self {
        Self {
            subjects,
            ..Self::default()
        }
    }

    pub(super) fn saying(answer: Box<dyn Answer>) -> Self {
        let mut sheet = Self::default();
        sheet.take(vec![Ok(answer)]);
        sheet
    }

    /// Takes new answers about the rows.
    pub(super) fn take(&mut self, answers: Vec<Result<Box<dyn Answer>, CliError>>) {
        // What a person decides about stays as it was shown.
        if self.question.is_none() || self.details.is_empty() {
            let digest = |answer: &Result<Box<dyn Answer>, _>| panes::digest(answer.as_ref().ok()?.as_ref());
            self.details = answers
                .into_iter()
                .map(|answer| Detail {
                    digest: digest(&answer),
                    answer,
                })
                .collect();
            // No screen has this width, so the new answers are laid out with the next picture.
            self.width = 0;
        }
    }

    /// Returns the command lines of the action, one for each row.
    pub(super) fn commands(&self) -> Vec<Vec<String>> {
        let Some(Question { action, text }) = &self.question else {
            return Vec::new();
        };
        let rows = self.subjects.iter().zip(&self.details);
        rows.map(|(subject, detail)| action.words(&subject.id, detail.digest.as_deref(), text))
            .collect()
    }

    /// Returns whether the person can confirm the action: every row was read, and a text was typed if it needs one.
    pub(super) fn is_ready(&self) -> bool {
        let is_typed = |Question { action, text }: &Question| action.text == Text::None || !text.trim().is_empty();
        let is_read = !self.details.is_empty() && self.details.iter().all(|detail| detail.answer.is_ok());
        is_read && self.question.as_ref().is_some_and(is_typed)
    }

    /// Returns the lines for a part of the screen, and the number of lines below.
    pub(super) fn lay_out(&mut self, width: usize, height: usize) -> (&[Line], usize) {
        if self.width != width {
            self.width = width;
            let mut page = Page::new(width, None).with_ways(|_| String::new());
            for detail in &self.details {
                page.gap();
                match &detail.answer {
                    Ok(answer) => answer.table(&mut page),
                    Err(error) => page.block(text::error(error), 0),
                }
            }
            self.lines = page.lines().iter().flat_map(|line| wrapped(line, width)).collect();
        }
        self.first = self.first.min(self.lines.len().saturating_sub(height));
        let end = self.lines.len().min(self.first + height);
        (&self.lines[self.first..end], self.lines.len() - end)
    }

    pub(super) fn step(&mut self, by: isize) {
        self.first = self.first.saturating_add_signed(by);
    }
}
