//! The detailed view of one agent, printed by `agents show` and by the subcommands that change an agent.

use agentcoord::core::agent::EXPIRY_REASON;
use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord_history::story::Subject;
use serde::Serialize;

use super::end::is_running;
use super::view::{AgentView, print_details};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::blocked::find_block;
use crate::output::{Page, Render};
use crate::story::StoryView;

#[derive(Debug, Serialize)]
pub struct AgentDetail {
    agent: AgentView,
    /// The tags that a worker claims tasks by. An empty one stands for any task.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    worker_tags: Vec<String>,
    /// Whether its process is still running, although its session has expired.
    #[serde(skip)]
    is_frozen: bool,
    #[serde(skip)]
    story: Option<StoryView>,
}

impl Render for AgentDetail {
    fn table(&self, page: &mut Page) {
        print_details(&self.agent, &self.worker_tags, page);
        if self.is_frozen {
            page.set_state("frozen");
        }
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
    pub async fn find(context: &Context, name_or_id: &str) -> Result<Self, CliError> {
        let store = context.store().await?;
        let mut agent = store.agents().find(name_or_id).await?;
        context.add_prompts(std::slice::from_mut(&mut agent));
        let block = find_block(&store, &agent.name).await?;

        let stuck_after = context.settings().duration(STUCK_AFTER);
        let has_expired = agent.ended.as_ref().is_some_and(|(_, reason)| reason == EXPIRY_REASON);
        Ok(Self {
            worker_tags: Vec::new(),
            is_frozen: has_expired && is_running(&agent),
            agent: AgentView::new(agent, stuck_after).with_block(block),
            story: None,
        })
    }

    /// Adds which tasks the agent takes, and what it has done in its latest session.
    pub async fn with_story(mut self, context: &Context) -> Result<Self, CliError> {
        let subject = Subject::Agent {
            name: self.agent.name.clone(),
            since: self.agent.started_at.0,
        };
        let workers = context.store().await?.workers().await?.into_iter();
        self.worker_tags = workers
            .filter(|worker| worker.name == self.agent.name)
            .flat_map(|worker| worker.tags)
            .collect();
        self.story = StoryView::read(context, subject).await?;
        Ok(self)
    }
}
