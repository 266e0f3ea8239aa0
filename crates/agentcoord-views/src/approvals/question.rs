//! What an approval shows if it's a question, which takes a reply.

use agentcoord::Result;
use agentcoord::backend::Store;
use agentcoord::core::approval::{ApprovalDetail, ApprovalStatus, Question};
use agentcoord::core::json::JsonText;
use agentcoord::workflow::WaitCause;
use serde::Serialize;

use super::changes::describe_changes;
use super::draft::Draft;
use super::view::print_json;
use crate::output::{Label, Page, Tone};

#[derive(Clone, Debug, Serialize)]
pub(super) struct QuestionView {
    /// The approval that it repeats, because that one's reply didn't fit.
    previous: Option<String>,
    problem: Option<String>,
    #[serde(flatten)]
    details: Option<QuestionDetails>,
}

/// Fields that lists leave out.
#[derive(Clone, Debug, Serialize)]
struct QuestionDetails {
    schema: Option<JsonText>,
    previous_reply: Option<JsonText>,
    /// `None` until it's approved, or if its payload was accepted.
    reply: Option<JsonText>,
    /// What to fill in, if the payload doesn't show that.
    #[serde(skip)]
    skeleton: Option<JsonText>,
    /// The approval that repeats this one, while its task is waiting there.
    #[serde(skip)]
    repeated_by: Option<String>,
}

impl From<Question> for QuestionView {
    fn from(Question { previous, problem }: Question) -> Self {
        Self {
            previous,
            problem,
            details: None,
        }
    }
}

impl QuestionView {
    /// Returns `None` if the approval isn't a question.
    pub(super) async fn read(store: &Store, detail: &ApprovalDetail) -> Result<Option<Self>> {
        let (Some(question), Some(draft)) = (&detail.approval.question, Draft::read(store, detail).await?) else {
            return Ok(None);
        };

        let payload = draft.payload.as_ref().map(JsonText::get);
        let details = QuestionDetails {
            schema: detail.schema.as_deref().map(JsonText::parse_or_quote),
            previous_reply: draft.earlier_reply,
            reply: detail.reply.as_deref().map(JsonText::parse_or_quote),
            skeleton: draft.model.filter(|model| Some(model.get()) != payload),
            repeated_by: find_repetition(store, detail).await?,
        };
        Ok(Some(Self {
            details: Some(details),
            ..question.clone().into()
        }))
    }

    /// Prints what follows the payload.
    pub(super) fn print(&self, status: ApprovalStatus, payload: Option<&JsonText>, page: &mut Page) {
        let Some(details) = &self.details else { return };

        if status == ApprovalStatus::Approved {
            page.gap();
            match &details.reply {
                Some(reply) => print_reply(reply, payload, page),
                None => page.line("approved without changes"),
            }
            if let Some(id) = &details.repeated_by {
                page.gap();
                page.toned(Tone::Warn, "the reply didn't fit, so the task has asked again");
                page.fields([(Label::Approval("reply to"), Some(format!("approval {id}")))]);
            }
            return;
        }

        if let Some(problem) = &self.problem {
            if let Some(reply) = &details.previous_reply {
                print_json("earlier reply", reply, page);
            }
            page.gap();
            page.toned(Tone::Warn, "asked again, because the earlier reply didn't fit");
            page.block(problem, 2);
        }
        if let Some(skeleton) = &details.skeleton
            && status == ApprovalStatus::Pending
            && page.is_command_line()
        {
            page.gap();
            page.line("the reply looks like this");
            page.block(skeleton.pretty(), 2);
        }
    }
}

fn print_reply(reply: &JsonText, payload: Option<&JsonText>, page: &mut Page) {
    print_json("reply", reply, page);
    let Some(payload) = payload else { return };

    page.gap();
    let changes = describe_changes(payload, reply);
    if changes.is_empty() {
        page.line("approved without changes");
    } else {
        page.line("changes");
        page.diff(&changes, 2);
    }
}

async fn find_repetition(store: &Store, detail: &ApprovalDetail) -> Result<Option<String>> {
    let approval = &detail.approval;
    let Some(origin) = approval
        .origin()
        .filter(|_| approval.status == ApprovalStatus::Approved)
    else {
        return Ok(None);
    };

    let task = store.task_records(&[origin.task.to_owned()]).await?.pop().flatten();
    let Some(WaitCause::Approval(id)) = task.and_then(|task| task.facts().wait()).map(|wait| wait.cause) else {
        return Ok(None);
    };
    let next = store.approvals_by_key(vec![id.clone()]).await?.pop();
    let previous = next.and_then(|next| next.record.question?.previous);
    Ok((previous.as_ref() == Some(&approval.key)).then_some(id))
}
