//! One saved step with its whole result, as `tasks show --step` prints it.

use agentcoord::backend::Store;
use agentcoord::core::json::JsonText;
use agentcoord::core::task::Task;
use agentcoord::workflow::StepKind;
use agentcoord_util::escape::quote;
use agentcoord_util::text::shorten_title;
use serde::Serialize;

use super::details::print_section;
use super::values::split_typed;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::payload::split_payload;
use crate::output::reply::{ModelReply, Tokens};
use crate::output::{Label, Page, Render, Stamp, ago};

#[derive(Debug, Serialize)]
pub struct WholeStep {
    /// The task's short ID.
    task: String,
    #[serde(skip)]
    title: String,
    name: String,
    saved_at: Stamp,
    /// What its function returned, or the message that it received.
    result: JsonText,
    /// What the model said, if the result is a model's reply.
    text: Option<String>,
    tokens: Option<Tokens>,
}

impl WholeStep {
    pub async fn read(store: &Store, task: &Task, name: &str) -> Result<Self, CliError> {
        let steps = store.saved_steps(&task.id).await?;
        let found = steps
            .iter()
            .filter(|step| step.name == name)
            .find_map(|step| match step.kind {
                StepKind::Step { .. } => Some((step, JsonText::parse_or_quote(step.value.as_deref()?))),
                _ => Some((step, JsonText::parse_or_quote(step.message()?))),
            });
        let Some((step, result)) = found else {
            let message = format!("task {} has no saved result for a step named {}", task.key, quote(name));
            let list = format!("agentcoord tasks show {} --all", task.key);
            return Err(CliError::new(Exit::NotFound, "NOT_FOUND", message).next("list its steps", list));
        };

        let ModelReply { text, tokens } = ModelReply::from_step(step);
        Ok(Self {
            task: task.key.clone(),
            title: shorten_title(&task.title).to_owned(),
            name: step.name.clone(),
            saved_at: Stamp(step.saved_at),
            result,
            text,
            tokens,
        })
    }
}

impl Render for WholeStep {
    fn table(&self, page: &mut Page) {
        let (class, result) = match split_typed(&self.result) {
            Some((class, value)) => (Some(class), value),
            None => (None, self.result.clone()),
        };
        page.fields([
            (Label::Subject("step"), Some(self.name.clone())),
            (Label::Task("task"), Some(format!("{} {}", self.task, self.title))),
            (Label::Plain("saved"), Some(ago(self.saved_at))),
            (Label::Plain("type"), class),
            (Label::Plain("tokens"), self.tokens.map(Tokens::describe)),
        ]);

        if let Some(text) = &self.text {
            print_text("reply", text, page);
            print_section("result", &result.pretty(), page);
        } else if let Some(text) = result.to_text().filter(|text| !text.trim().is_empty()) {
            print_text("result", &text, page);
        } else {
            let split = split_payload(&result);
            print_section("result", &split.outline, page);
            for (name, text) in &split.texts {
                print_text(name, text, page);
            }
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.task.clone()]
    }
}

fn print_text(heading: &str, text: &str, page: &mut Page) {
    page.gap();
    page.line(heading);
    page.draft(text, 2);
}
