//! The detailed view of one agent, printed by `agents show` and by the subcommands that change an agent.

use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord_history::story::Subject;
use serde::Serialize;

use super::view::{AgentView, print_details};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::blocked::find_block;
use crate::output::{Page, Render};
use crate::story::StoryView;

#[derive(Debug, Serialize)]
pub(crate) struct AgentDetail {
    agent: AgentView,
    #[serde(skip)]
    story: Option<StoryView>,
}

impl Render for AgentDetail {
    fn table(&self, page: &mut Page) {
        print_details(&self.agent, page);
        if let Some(story) = &self.story {
            story.print(page);
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.agent.id.clone()]
    }
}

impl AgentDetail {
    /// Looks up an agent by name, ID or unique ID prefix.
    pub(super) async fn find(context: &Context, name_or_id: &str) -> Result<Self, CliError> {
        let store = context.store().await?;
        let agent = store.agents().find(name_or_id).await?;
        let block = find_block(&store, &agent.name).await?;

        let stuck_after = context.settings().duration(STUCK_AFTER);
        Ok(Self {
            agent: AgentView::new(agent, stuck_after).with_block(block),
            story: None,
        })
    }

    /// Adds what the agent has done in its latest session.
    pub(super) async fn with_story(mut self, context: &Context) -> Result<Self, CliError> {
        let subject = Subject::Agent {
            name: self.agent.name.clone(),
            since: self.agent.started_at.0,
        };
        self.story = StoryView::read(context, subject).await?;
        Ok(self)
    }
}
