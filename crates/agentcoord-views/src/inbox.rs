//! The list of what needs a person.

use agentcoord::monitoring::attention::Omitted;
use agentcoord_caller::is_agent;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::inbox::read_inbox;
use crate::operations::losses::list_recent_losses;
use crate::output::inbox::{self, Inbox, IncidentView};
use crate::output::losses::{LossView, add_loss_line};
use crate::output::needs::NeedView;
use crate::output::{Page, Render, items};

#[derive(Debug, Serialize)]
pub struct View {
    items: Vec<Item>,
    #[serde(skip_serializing_if = "inbox::is_complete")]
    omitted: Omitted,
    /// The uncommitted work that has recently vanished during an agent's tool call.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    erased: Vec<LossView>,
    #[serde(skip)]
    inbox: Inbox,
    #[serde(skip)]
    check: bool,
    #[serde(skip)]
    is_for_agent: bool,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Item {
    Need(Box<NeedView>),
    Incident(IncidentView),
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        // Otherwise it would say that nothing needs you.
        if self.inbox.len() > 0 || self.erased.is_empty() {
            self.inbox.print(page, usize::MAX, self.is_for_agent);
        }
        add_loss_line(page, &self.erased);
    }

    items!(|item| match item {
        Item::Need(need) => need.id.clone(),
        Item::Incident(incident) => incident.id.clone(),
    });

    fn exit(&self) -> Exit {
        if self.check && !self.items.is_empty() {
            Exit::CheckFailed
        } else {
            Exit::Done
        }
    }
}

pub async fn read_inbox_view(context: &Context, check: bool) -> Result<View, CliError> {
    let inbox = read_inbox(context).await?;
    let needs = inbox.needs.iter().map(|need| Item::Need(Box::new(need.clone())));
    Ok(View {
        items: needs
            .chain(inbox.incidents.iter().cloned().map(Item::Incident))
            .collect(),
        omitted: inbox.omitted,
        erased: list_recent_losses(context),
        inbox,
        check,
        is_for_agent: is_agent(context.settings()),
    })
}
