//! Writes the messages for approvals, and turns presses of their buttons into votes.

use std::collections::{HashMap, VecDeque};

use agentcoord::core::approval::{Approval, ApprovalDetail, Verdict};
use agentcoord::core::ids::{Id, IdPrefix};
use agentcoord::core::json::JsonText;
use agentcoord::monitoring::activity::PERMISSION_ACTION;
use agentcoord::monitoring::attention::{Need, NeedKind, Reason};
use agentcoord_views::approvals::vote::{Voting, cast_votes};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::payload::split_payload;
use agentcoord_views::output::text::task_label;

use crate::message::{Button, Decision, Disclosure, Message, details_hint, title_with_repository};

/// How many buttons to remember for decided approvals. Most are never pressed, and `notify` runs for months.
const MAX_EXPIRED_BUTTONS: usize = 200;

/// The value of `--only` that matches no request.
const NO_TYPES: &str = "none";

/// The buttons that this process has sent. Each has a random code that works once.
#[derive(Debug)]
pub(crate) struct ApprovalButtons {
    /// The types of action that can be approved with a button. If this is empty, all of them can.
    approvable_types: Vec<String>,
    /// The votes for pending approvals, by code.
    active: HashMap<String, Vote>,
    /// The codes and votes for recently decided approvals, oldest first. They let a late press get a response.
    expired: VecDeque<(String, Vote)>,
}

impl ApprovalButtons {
    pub(crate) fn new(approvable_types: Vec<String>) -> Self {
        Self {
            approvable_types,
            active: HashMap::new(),
            expired: VecDeque::new(),
        }
    }

    /// Writes the message for an approval. It only has an Approve button if it shows the whole action.
    pub(crate) async fn compose_message(
        &mut self,
        context: &Context,
        need: &Need,
        disclosure: Disclosure,
    ) -> Result<Message, CliError> {
        let store = context.store().await?;
        let detail = store.approvals().show(&IdPrefix::parse("id", &need.id)?).await?;
        let action_type = &detail.approval.action_type;

        let agent = need.agent.as_deref().unwrap_or("an agent");
        let question = detail.approval.question.as_ref();
        let needed = if question.is_some() { "a reply" } else { "approval" };
        let title = title_with_repository(&format!("{agent} needs {needed}: {action_type}"), context);
        let mut body = ApprovalBody::new(&detail, disclosure);
        if let Reason::Approval { task: Some(task), .. } = &need.reason {
            body.text = format!("Task {}\n{}", task_label(&task.id, &task.title), body.text);
        }

        // A button can only accept the payload, which somebody may already have tried to correct.
        let needs_editing = question.is_some_and(|question| detail.payload.is_none() || question.problem.is_some());
        if needs_editing {
            body.text += &format!("\n\nTo reply: agentcoord approve {} --edit", detail.approval.key);
        }

        let buttons = [Decision::Approve, Decision::Reject].map(|decision| self.create_button(decision, &detail));
        let message = Message::new(&title, &body.text, body.fallback_hint(&detail.approval)).with_buttons(buttons);

        if self.is_approvable(action_type) && body.withheld.is_empty() && !needs_editing {
            Ok(message)
        } else {
            Ok(message.without_approve_button())
        }
    }

    fn is_approvable(&self, action_type: &str) -> bool {
        // The agent chooses the type, so it mustn't be able to get around `--only none` by choosing that word.
        let is_listed = |listed: &String| listed == action_type && listed != NO_TYPES;
        self.approvable_types.is_empty() || self.approvable_types.iter().any(is_listed)
    }

    /// Expires the buttons of every approval that's no longer among `needs`.
    pub(crate) fn expire_decided(&mut self, needs: &[Need]) {
        let is_pending = |id: &str| {
            needs
                .iter()
                .any(|need| need.kind() == NeedKind::Approval && need.id == id)
        };

        let decided = self.active.extract_if(|_, vote| !is_pending(&vote.approval_id));
        self.expired.extend(decided);

        let excess = self.expired.len().saturating_sub(MAX_EXPIRED_BUTTONS);
        self.expired.drain(..excess);
    }

    /// Casts the vote behind a button's code. If that changes nothing, this returns a message that explains why.
    ///
    /// Unknown codes are ignored, because they belong to other repositories or processes.
    pub(crate) async fn cast_vote(&mut self, context: &Context, code: &str) -> Option<Message> {
        let Some(vote) = self.active.remove(code) else {
            let position = self.expired.iter().position(|(expired, _)| expired == code)?;
            let (_, vote) = self.expired.remove(position)?;
            let body = "This approval has already been decided, so the button had no effect.";
            return Some(Message::new(&vote.label(), body, vote.details_hint()));
        };

        let Err(error) = vote.cast(context).await else {
            return None;
        };

        let title = format!("{} failed", vote.label());
        let notice = Message::new(&title, &error.message, vote.details_hint());
        if error.exit == Exit::Unavailable {
            // The vote wasn't cast, so the button has to keep working.
            self.active.insert(code.to_owned(), vote);
        }
        Some(notice)
    }

    fn create_button(&mut self, decision: Decision, detail: &ApprovalDetail) -> Button {
        let code = Id::random().to_string();
        let vote = Vote {
            decision,
            approval_id: detail.approval.key.clone(),
            digest: detail.digest(),
        };

        self.active.insert(code.clone(), vote);
        Button { decision, code }
    }
}

/// What pressing a button does.
#[derive(Debug)]
struct Vote {
    decision: Decision,
    approval_id: String,
    /// Binds the vote to the action that the message showed.
    digest: String,
}

impl Vote {
    fn subcommand(&self) -> &'static str {
        match self.decision {
            Decision::Approve => "approve",
            Decision::Reject => "reject",
        }
    }

    async fn cast(&self, context: &Context) -> Result<(), CliError> {
        let verdict = match self.decision {
            Decision::Approve => Verdict::Approve,
            Decision::Reject => Verdict::Reject,
        };
        let voting = Voting {
            ids: vec![self.approval_id.clone()],
            digest: Some(self.digest.clone()),
            ..Voting::default()
        };
        let note = "with a button on the phone".to_owned();
        let context = context.for_action().await?;
        cast_votes(&context, verdict, voting, Some(note)).await.map(drop)
    }

    fn label(&self) -> String {
        format!("{} {}", self.subcommand(), self.approval_id)
    }

    fn details_hint(&self) -> String {
        details_hint(NeedKind::Approval, &self.approval_id)
    }
}

/// The part of an approval that may be sent.
struct ApprovalBody {
    text: String,
    /// Names the parts that were left out, such as "a diff".
    withheld: Vec<&'static str>,
}

impl ApprovalBody {
    fn new(detail: &ApprovalDetail, disclosure: Disclosure) -> Self {
        let mut text = detail.approval.description.clone();
        let mut withheld = Vec::new();

        // The description of a permission prompt quotes the command.
        if detail.approval.action_type == PERMISSION_ACTION && disclosure == Disclosure::Redacted {
            text = "A coding agent is asking for permission to use a tool.".to_owned();
            withheld.push("a command");
        }

        let payload = detail.payload.as_deref().map(format_payload);
        for (attachment, name) in [(&payload, "details"), (&detail.diff, "a diff")] {
            let Some(attachment) = attachment else { continue };
            match disclosure {
                Disclosure::Full => text += &format!("\n\n{attachment}"),
                Disclosure::Redacted => withheld.push(name),
            }
        }

        // The problem may quote the reply.
        match (
            detail
                .approval
                .question
                .as_ref()
                .and_then(|question| question.problem.as_ref()),
            disclosure,
        ) {
            (Some(problem), Disclosure::Full) => text += &format!("\n\nThe earlier reply didn't fit: {problem}"),
            (Some(_), Disclosure::Redacted) => text += "\n\nThe earlier reply didn't fit.",
            (None, _) => {}
        }

        Self { text, withheld }
    }

    /// Explains how to read and approve the action on the computer.
    fn fallback_hint(&self, approval: &Approval) -> String {
        let id = &approval.key;
        let next = match approval.question {
            Some(_) => format!("to reply: agentcoord approve {id} --edit"),
            None => format!("to approve it: agentcoord approve {id}"),
        };
        let commands = format!("{}\n{next}", details_hint(NeedKind::Approval, id));
        if self.withheld.is_empty() {
            return commands;
        }

        let parts = self.withheld.join(" and ");
        format!("This request includes {parts}. Review it on your computer, or run notify with --details.\n{commands}")
    }
}

/// Gives a draft its real line breaks. Any other payload stays compact, because a message has little room.
fn format_payload(json: &str) -> String {
    let payload = JsonText::parse_or_quote(json);
    let split = split_payload(&payload);
    if split.texts.is_empty() {
        return json.to_owned();
    }
    if let Some(text) = payload.to_text() {
        return text;
    }

    let mut message = split.outline;
    for (name, text) in split.texts {
        message += &format!("\n\n{name}:\n{text}");
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_unpressed_buttons_are_remembered() {
        let mut buttons = ApprovalButtons::new(Vec::new());

        for number in 0..=MAX_EXPIRED_BUTTONS {
            let vote = Vote {
                decision: Decision::Approve,
                approval_id: number.to_string(),
                digest: String::new(),
            };
            buttons.active.insert(number.to_string(), vote);
            buttons.expire_decided(&[]);
        }

        assert!(buttons.active.is_empty());
        assert_eq!(buttons.expired.len(), MAX_EXPIRED_BUTTONS);
        assert_eq!(buttons.expired[0].0, "1");
    }
}
