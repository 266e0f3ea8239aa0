//! Picks out of an agent's output the few facts that a run needs. Anything else is only logged.

use serde_json::Value;

use super::table::{Fact, Product, Rule};

/// How much of the end of a text is kept.
const MAX_TEXT_BYTES: usize = 8_000;

/// The exit codes with which any other command reports an outage, from `sysexits.h`, and their HTTP statuses.
const COMMAND_STATUSES: [(i32, u64); 2] = [(75, 429), (77, 401)];

/// Some errors have no status, only words.
const LIMIT_PHRASES: [&str; 5] = ["usage limit", "rate limit", "too many requests", "quota", "overloaded"];
const LOGIN_PHRASES: [&str; 4] = ["not logged in", "unauthorized", "no authentication", "auth method"];

/// A reason for a failure that has nothing to do with the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// It will pass.
    Limit,
    /// A person has to log in.
    Login,
}

/// What an agent has reported during one run.
#[derive(Debug, Default)]
pub(crate) struct Transcript {
    product: Option<&'static Product>,
    pub(crate) session: Option<String>,
    /// A coding agent's final message, or the end of another command's stdout.
    pub(crate) message: String,
    /// What its session has cost in dollars, including the runs before this one.
    pub(crate) session_cost: Option<f64>,
    /// When its usage limit ends, in Unix seconds.
    pub(crate) resets_at: Option<u64>,
    /// What it wasn't permitted to do.
    pub(crate) denied: String,
    /// Whether the last thing that it printed was about a limit.
    pub(super) is_held_up: bool,
    max_message_bytes: usize,
    earlier_cost: f64,
    error: Option<String>,
    status: Option<u64>,
    stderr: String,
}

impl Transcript {
    pub(crate) fn new(product: Option<&'static Product>, earlier_cost: f64) -> Self {
        Self {
            product,
            earlier_cost,
            max_message_bytes: MAX_TEXT_BYTES,
            ..Self::default()
        }
    }

    /// Makes it keep more of the final message.
    pub(crate) fn keeping(self, max_message_bytes: usize) -> Self {
        Self {
            max_message_bytes,
            ..self
        }
    }

    pub(super) fn read_stdout(&mut self, line: &str) {
        let Some(product) = self.product else {
            return append(&mut self.message, line, self.max_message_bytes);
        };
        let event: Value = serde_json::from_str(line).unwrap_or_default();

        self.is_held_up = false;
        for Rule(conditions, pointer, fact) in product.rules {
            let is_met = |(pointer, wanted): &(&str, &str)| event.pointer(pointer).is_some_and(|value| value == wanted);
            if let Some(value) = event.pointer(pointer).filter(|_| conditions.iter().all(is_met)) {
                self.record(*fact, value);
            }
        }
    }

    pub(super) fn read_stderr(&mut self, line: &str) {
        self.is_held_up = self.product.is_some() && mentions(line, &LIMIT_PHRASES);
        append(&mut self.stderr, line, MAX_TEXT_BYTES);
    }

    fn record(&mut self, fact: Fact, value: &Value) {
        let text = value.as_str().unwrap_or_default();

        match fact {
            Fact::Session => self.session = value.as_str().map(str::to_owned),
            Fact::Message | Fact::ToolUse => {
                self.message.clear();
                let text = if fact == Fact::Message { text } else { "" };
                append(&mut self.message, text, self.max_message_bytes);
            }
            Fact::MessagePart => append(&mut self.message, text, self.max_message_bytes),
            Fact::Cost => self.session_cost = value.as_f64().or(self.session_cost),
            Fact::CostOfStep => {
                let so_far = self.session_cost.unwrap_or(self.earlier_cost);
                self.session_cost = Some(so_far + value.as_f64().unwrap_or_default());
            }
            Fact::Error => {
                self.is_held_up = mentions(text, &LIMIT_PHRASES);
                self.error = Some(text.to_owned());
            }
            Fact::Status => self.status = value.as_u64(),
            Fact::ResetsAt => self.resets_at = value.as_u64(),
            Fact::Denied if value.as_array().is_some_and(Vec::is_empty) => {}
            Fact::Denied => append(&mut self.denied, &format!("{value} "), MAX_TEXT_BYTES),
        }
    }

    /// Returns what this run has cost, if the agent says.
    pub(crate) fn cost(&self) -> Option<f64> {
        Some((self.session_cost? - self.earlier_cost).max(0.0))
    }

    /// Works out whether a run that failed with this exit code ran into an outage.
    pub(super) fn find_outage(&self, code: Option<i32>) -> Option<Outage> {
        let statuses = self.product.map_or(&COMMAND_STATUSES[..], |product| product.statuses);
        let of_code = statuses.iter().find(|(known, _)| Some(*known) == code);
        let text = self.error.as_ref().unwrap_or(&self.stderr);

        match self.status.or(of_code.map(|(_, status)| *status)) {
            Some(429 | 500..) => Some(Outage::Limit),
            Some(401..=403) => Some(Outage::Login),
            _ if self.product.is_none() => None,
            _ if mentions(text, &LOGIN_PHRASES) => Some(Outage::Login),
            _ => mentions(text, &LIMIT_PHRASES).then_some(Outage::Limit),
        }
    }

    /// Returns the line that best explains a failure.
    pub(crate) fn last_words(&self) -> &str {
        let texts = [self.error.as_deref().unwrap_or_default(), &self.message, &self.stderr];
        let mut lines = texts.into_iter().filter_map(|text| text.trim().lines().next_back());
        lines.next().unwrap_or("it said nothing")
    }
}

fn mentions(text: &str, phrases: &[&str]) -> bool {
    let text = text.to_lowercase();
    phrases.iter().any(|phrase| text.contains(phrase))
}

fn append(text: &mut String, more: &str, max_bytes: usize) {
    text.push_str(more);
    let excess = text.len().saturating_sub(max_bytes);
    let start = (excess..=text.len()).find(|at| text.is_char_boundary(*at));
    text.drain(..start.unwrap_or_default());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(name: &str, lines: &[&str]) -> Transcript {
        let mut transcript = Transcript::new(Product::find(name), 1.0);
        lines.iter().for_each(|line| transcript.read_stdout(line));
        transcript
    }

    #[test]
    fn only_an_error_can_be_an_outage() {
        let talk = r#"{"type":"item.completed","item":{"type":"agent_message","text":"Added a rate limit"}}"#;
        let limit = r#"{"type":"turn.failed","error":{"message":"You've hit your usage limit."}}"#;

        assert_eq!(read("codex", &[talk, "not JSON", "{}"]).find_outage(Some(1)), None);
        assert_eq!(read("codex", &[talk, limit]).find_outage(Some(1)), Some(Outage::Limit));
        assert_eq!(read("other", &["quota"]).find_outage(Some(1)), None);
        assert_eq!(read("other", &[]).find_outage(Some(77)), Some(Outage::Login));
    }

    #[test]
    fn cost_excludes_the_sessions_earlier_runs() {
        let step = r#"{"type":"step_finish","part":{"cost":0.25}}"#;

        assert_eq!(
            read("claude", &[r#"{"type":"result","total_cost_usd":1.5}"#]).cost(),
            Some(0.5)
        );
        assert_eq!(read("opencode", &[step, step]).cost(), Some(0.5));
        assert_eq!(read("codex", &[]).cost(), None);
    }
}
