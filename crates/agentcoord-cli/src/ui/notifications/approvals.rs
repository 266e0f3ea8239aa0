//! Messages about approvals, and the codes of their buttons.

use std::collections::HashMap;

use agentcoord::activity::PERMISSION_ACTION;
use agentcoord::attention::{Need, NeedKind};
use agentcoord::core::ids::{Id, IdPrefix};
use agentcoord::core::store::Backend;

use super::message::{Message, repository};
use crate::commands::panes;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::needs::show_command;

#[derive(Clone, Debug)]
struct Vote {
    command: &'static str,
    approval: String,
    digest: String,
}

impl Vote {
    /// Returns the command line. The digest binds the vote to the action that the message shows.
    fn words(&self) -> Vec<String> {
        let words = [
            self.command,
            &self.approval,
            "--digest",
            &self.digest,
            "-m",
            "with a button on the phone",
        ];
        words.map(str::to_owned).to_vec()
    }
}

/// The buttons of this process. A code is random and works once.
#[derive(Debug)]
pub(super) struct Buttons {
    /// Types of actions that can be approved; empty: all.
    only: Vec<String>,
    details: bool,
    votes: HashMap<String, Vote>,
    /// Codes of approvals that are decided.
    spent: HashMap<String, Vote>,
}

impl Buttons {
    pub(super) fn new(only: Vec<String>, details: bool) -> Self {
        Self {
            only,
            details,
            votes: HashMap::new(),
            spent: HashMap::new(),
        }
    }

    /// Returns the message about an approval. It offers `Approve` only if it shows the whole action.
    pub(super) async fn message(&mut self, context: &Context, need: &Need) -> Result<Message, CliError> {
        let detail = context
            .store()
            .await?
            .approvals()
            .show(&IdPrefix::parse("id", &need.id)?)
            .await?;
        let approval = &detail.approval;
        let (mut text, mut hidden) = (approval.description.clone(), Vec::new());
        // The description of a permission prompt quotes the command.
        if approval.action_type == PERMISSION_ACTION && !self.details {
            text = "A coding agent is asking for permission to use a tool.".to_owned();
            hidden.push("a command");
        }
        for (part, name) in [(&detail.payload, "details"), (&detail.diff, "a diff")] {
            match part {
                Some(part) if self.details => text += &format!("\n\n{part}"),
                Some(_) => hidden.push(name),
                None => {}
            }
        }
        let (from, id) = (need.agent.as_deref().unwrap_or("an agent"), &approval.key);
        let mut instead = format!("{}\nto approve it: agentcoord approve {id}", look(id));
        if !hidden.is_empty() {
            let parts = hidden.join(" and ");
            instead = format!("It has {parts}: read it on the computer, or start notify with --details.\n{instead}");
        }
        let [approve, reject] = ["approve", "reject"].map(|command| {
            let code = Id::random().to_string();
            self.votes.insert(
                code.clone(),
                Vote {
                    command,
                    approval: id.clone(),
                    digest: detail.digest(),
                },
            );
            code
        });
        let title = format!("{from} asks: {}{}", approval.action_type, repository(context));
        let message = Message::notice(&title, &text, instead).with_buttons(approve, reject);
        let is_offered = self.only.is_empty() || self.only.contains(&approval.action_type);
        Ok(if hidden.is_empty() && is_offered {
            message
        } else {
            message.without_approval()
        })
    }

    /// Forgets the buttons of approvals that no longer wait.
    pub(super) fn keep(&mut self, needs: &[Need]) {
        let waits = |id: &str| {
            needs
                .iter()
                .any(|need| need.kind() == NeedKind::Approval && need.id == id)
        };
        // Their codes are kept, so that a late press is answered instead of ignored.
        self.spent
            .extend(self.votes.extract_if(|_, vote| !waits(&vote.approval)));
    }

    /// Casts the vote of a button. Returns a notice when nothing was changed; none for codes of other processes.
    pub(super) async fn press(&mut self, context: &Context, code: &str) -> Option<Message> {
        let Some(vote) = self.votes.remove(code) else {
            let late = self.spent.remove(code)?;
            let text = "This approval was decided already, so the button did nothing.";
            return Some(Message::notice(
                &format!("{} {}", late.command, late.approval),
                text,
                look(&late.approval),
            ));
        };
        let error = panes::run(context, &vote.words()).await.err()?;
        if error.exit == Exit::Unavailable {
            // The vote was not cast, so the button must work again.
            self.votes.insert(code.to_owned(), vote.clone());
        }
        let title = format!("{} {} did not work", vote.command, vote.approval);
        Some(Message::notice(&title, &error.message, look(&vote.approval)))
    }
}

/// Returns where the whole approval can be seen.
fn look(approval: &str) -> String {
    format!("see it all: agentcoord {} {approval}", show_command(NeedKind::Approval))
}
