//! Carries out an action that a person has chosen.

use std::time::Duration;

use agentcoord::core::approval::Verdict;
use agentcoord::core::ids::Token;
use agentcoord::core::json::JsonText;
use agentcoord_caller::require_person;

use super::actions::{Action, ActionKind};
use super::command_line::CommandLine;
use crate::agents::evict::evict_agent;
use crate::agents::snooze::snooze_alerts;
use crate::agents::tell::tell_agent;
use crate::approvals::vote::{Voting, cast_votes};
use crate::board::reply::{ReplyOptions, post_reply};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::locks::revoke::revoke_lock;
use crate::operations::tasks::lookup::{assign_task, find_task};
use crate::operations::tasks::titles::add_titles;
use crate::operations::typed_json::to_json;
use crate::tasks::assign::reassign_task;
use crate::tasks::cancel::cancel_task;
use crate::tasks::retry::{RetryFrom, retry_one};
use crate::tasks::send::send_to_task;

const SNOOZE_TIME: Duration = Duration::from_secs(3600);

/// Reads what a person has entered for a message or a payload.
pub fn read_json(field: &str, text: &str) -> Result<String, CliError> {
    to_json(text).map_err(|cause| CliError::invalid(format!("the {field} is not valid JSON: {cause}")))
}

/// An action on one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub action: Action,
    pub id: String,
    /// Identifies the approval or the locks that the person saw, so that any other is refused.
    pub digest: Option<String>,
    /// What the person entered.
    pub text: String,
    /// The topic of a message to a task.
    pub topic: Option<String>,
    /// The reply to a question, as JSON.
    pub reply: Option<String>,
}

impl Request {
    /// Returns the command that does the same.
    pub fn command(&self) -> CommandLine {
        self.action.command(&self.id, self.digest.as_deref(), &self.text)
    }

    /// Carries out the action. If it fails because of a task, the error gets that task's title.
    pub async fn run(&self, context: &Context) -> Result<(), CliError> {
        match self.apply(context).await {
            Ok(()) => Ok(()),
            Err(error) => Err(add_titles(context, error).await),
        }
    }

    async fn apply(&self, context: &Context) -> Result<(), CliError> {
        let id = self.id.as_str();
        let text = self.text.clone();
        let retry = async |from| retry_one(context, id, from).await.map(drop);

        match self.action.kind {
            ActionKind::Approve => self.vote(context, Verdict::Approve, None).await,
            ActionKind::Reject => self.vote(context, Verdict::Reject, Some(text)).await,
            ActionKind::Message => tell_agent(context, id, text).await.map(drop),
            ActionKind::Reply => post_reply(context, id, text, ReplyOptions::default()).await.map(drop),
            ActionKind::Send => send_to_task(context, id, read_json("message", &text)?, None, self.topic.clone())
                .await
                .map(drop),
            ActionKind::Snooze => snooze_alerts(context, id, SNOOZE_TIME).await.map(drop),
            ActionKind::Evict => evict_agent(context, id, text, true, None).await.map(drop),
            ActionKind::Revoke => self.revoke(context).await,
            ActionKind::Retry => retry(RetryFrom::Failure { resume: false }).await,
            ActionKind::Resume => retry(RetryFrom::Failure { resume: true }).await,
            ActionKind::Restart => retry(RetryFrom::Start).await,
            ActionKind::Redo => retry(RetryFrom::Step(&self.text)).await,
            ActionKind::Requeue => {
                require_person(context.settings(), "tasks release")?;
                assign_task(context, id, None).await.map(drop)
            }
            ActionKind::Assign => reassign_task(context, id, &text).await.map(drop),
            ActionKind::Cancel => {
                let task = find_task(context, id).await?.task;
                cancel_task(context, &task, Some(text)).await.map(drop)
            }
        }
    }

    async fn revoke(&self, context: &Context) -> Result<(), CliError> {
        let revoke = async |number| revoke_lock(context, &self.id, number, self.text.clone(), None).await;
        let Some(shown) = &self.digest else {
            return revoke(None).await.map(drop);
        };

        let message = format!(
            "the lock on {} has changed hands or ended, so take another look",
            self.id
        );
        let changed = || CliError::new(Exit::Refused, "REFUSED", &message);
        for number in shown.split(',') {
            let number = Token(number.parse().map_err(|_| changed())?);
            let revoked = revoke(Some(number)).await;
            revoked.map_err(|error| if error.exit == Exit::NotFound { changed() } else { error })?;
        }
        Ok(())
    }

    async fn vote(&self, context: &Context, verdict: Verdict, note: Option<String>) -> Result<(), CliError> {
        let voting = Voting {
            ids: vec![self.id.clone()],
            digest: self.digest.clone(),
            reply: self.reply.as_deref().map(JsonText::parse_or_quote),
            ..Voting::default()
        };
        cast_votes(context, verdict, voting, note).await.map(drop)
    }
}
