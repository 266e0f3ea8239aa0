//! The wrong lines of an import, and the error that lists them.

use serde_json::{Value, json};

use crate::error::CliError;

/// Wrong lines that an error lists.
pub(super) const LISTED: usize = 20;

/// Wrong lines or issues: their number, and the first of them.
#[derive(Debug)]
pub(super) struct Bad {
    what: &'static str,
    pub(super) count: usize,
    pub(super) first: Vec<(usize, String)>,
}

impl Bad {
    pub(super) fn of(what: &'static str) -> Self {
        Self {
            what,
            count: 0,
            first: Vec::new(),
        }
    }

    pub(super) fn note(&mut self, line: usize, why: String) {
        self.count += 1;
        // The checks run one after the other, so wrong lines do not come in order.
        let at = self.first.partition_point(|(other, _)| *other <= line);
        if at < LISTED {
            self.first.insert(at, (line, why));
            self.first.truncate(LISTED);
        }
    }

    pub(super) fn refusal(self, name: &str) -> CliError {
        let what = self.what;
        let lines: Vec<Value> = self
            .first
            .iter()
            .map(|(line, why)| json!({what: line, "why": why}))
            .collect();
        let count = if self.count == 1 {
            format!("1 {what} is")
        } else {
            format!("{} {what}s are", self.count)
        };
        let mut notes: Vec<String> = self
            .first
            .iter()
            .map(|(line, why)| format!("{what} {line}: {why}"))
            .collect();
        if self.count > LISTED {
            notes.push(format!("and {} more", self.count - LISTED));
        }
        CliError::invalid(format!("{name}: {count} invalid; nothing was written"))
            .details(json!({"bad": self.count, format!("{what}s"): lines}))
            .notes(notes)
    }
}
