//! The results of `doctor`'s checks, and how they're shown.

use agentcoord_hooks::install::Gap;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Page, Render, Tone};
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Good,
    Warning,
    Problem,
}

/// The result of one check.
#[derive(Debug, Serialize)]
pub(super) struct Check {
    #[serde(rename = "about")]
    subject: &'static str,
    verdict: Verdict,
    message: String,
    /// Replaces `message` in text output.
    #[serde(skip)]
    text: Option<String>,
    #[serde(rename = "next")]
    next_step: Option<String>,
}

impl Check {
    pub(super) fn good(subject: &'static str, message: impl Into<String>) -> Self {
        Self::new(subject, Verdict::Good, message.into())
    }

    pub(super) fn warning(subject: &'static str, message: impl Into<String>) -> Self {
        Self::new(subject, Verdict::Warning, message.into())
    }

    pub(super) fn problem(subject: &'static str, message: impl Into<String>) -> Self {
        Self::new(subject, Verdict::Problem, message.into())
    }

    fn new(subject: &'static str, verdict: Verdict, message: String) -> Self {
        Self {
            subject,
            verdict,
            message,
            text: None,
            next_step: None,
        }
    }

    pub(super) fn with_next_step(mut self, next_step: impl Into<Option<String>>) -> Self {
        self.next_step = next_step.into();
        self
    }

    pub(super) fn with_text(mut self, text: impl Into<String>) -> Self {
        self.text = Some(text.into());
        self
    }
}

impl From<Gap> for Check {
    fn from(gap: Gap) -> Self {
        Self::problem(gap.part.name(), gap.reason).with_next_step(gap.fix.map(str::to_owned))
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    pub(super) checks: Vec<Check>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let width = self
            .checks
            .iter()
            .map(|check| check.subject.len())
            .max()
            .unwrap_or_default();

        for check in &self.checks {
            let (label, tone) = match check.verdict {
                Verdict::Good => ("ok", Tone::Plain),
                Verdict::Warning => ("warning", Tone::Warn),
                Verdict::Problem => ("problem", Tone::Bad),
            };
            let text = check.text.as_ref().unwrap_or(&check.message);
            page.toned(tone, format!("{label:7}  {:width$}  {text}", check.subject));

            if let Some(next_step) = &check.next_step {
                page.toned(Tone::Faint, format!("{:7}  {:width$}  -> {next_step}", "", ""));
            }
        }
    }

    fn exit(&self) -> Exit {
        let has_problem = self.checks.iter().any(|check| check.verdict == Verdict::Problem);
        if has_problem { Exit::CheckFailed } else { Exit::Done }
    }
}
