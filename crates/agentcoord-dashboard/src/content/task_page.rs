//! Loads a task's own page.

use agentcoord::task::StreamReader;
use agentcoord_history::story::Story;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::agents::{AgentScope, list_agents};
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::panes::actions::{Access, Action, ActionKind, RETRY_CHOICES, SEND, available_actions};
use agentcoord_views::tasks::assign::takes_assigned_tasks;
use agentcoord_views::tasks::show::read_in_full;
use maud::html;

use super::ContentLoader;
use crate::html::forms::{ActionForms, digest_task};
use crate::html::layout::Content;
use crate::html::output::{DetailsPage, render_details, to_full_page};
use crate::html::steps::render_steps;
use crate::html::story::render_task_story;
use crate::html::stream::render_stream;
use crate::html::tasks::{render_identity, render_payload_and_error};
use crate::runs::TeamParts;

const ROW_KIND: RowKind = RowKind::Task;

impl ContentLoader<'_> {
    /// Lists the agents that could take over a task, if one of these actions is to reassign it.
    pub(super) async fn list_assignees(&self, actions: &[Action], id: &str) -> Result<Vec<String>, CliError> {
        if actions.iter().all(|action| action.kind != ActionKind::Assign) {
            return Ok(Vec::new());
        }

        let task = find_task(self.context, id).await?.task;
        let mut agents = list_agents(self.context, AgentScope::Live).await?;
        agents.retain(|agent| takes_assigned_tasks(agent) && task.session.as_ref() != Some(&agent.session));
        Ok(agents.into_iter().map(|agent| agent.name).collect())
    }

    pub(super) async fn load_task_page(&self, id: &str) -> Result<Content, CliError> {
        let context = self.context;
        let detail = find_task(context, id).await?;
        let task = &detail.task;
        let TeamParts { run_link, transcript } = self.runs().load_team_parts(task).await?;
        let running_since = context.store().await?.running_step_start(task).await?;
        let mut stream = StreamReader::new(context.connection().await?.clone(), task);
        let chunks = stream.read_new_chunks().await?;

        let mut view = read_in_full(context, detail.clone(), false).await?;
        let highlights = view.task.take_highlights();
        let render = |story: &Story| {
            // A whole history has every failed attempt.
            if !story.is_partial {
                view.task.hide_failed_attempts();
            }
            render_task_story(context, story, &detail, highlights.error.as_deref())
        };
        let story = self.histories.with_story(context, task.into(), render).await?;

        let page = to_full_page(&view);
        let DetailsPage { title, body } = render_details(&page, Some(ROW_KIND), id);
        let mut actions = match self.access {
            Access::ReadWrite => available_actions(ROW_KIND, page.state()),
            Access::ReadOnly => Vec::new(),
        };
        if let Some(retry) = actions.iter().position(|action| action.kind == ActionKind::Retry)
            && !highlights.steps.is_empty()
        {
            let rest = actions.split_off(retry + 1);
            actions.extend(RETRY_CHOICES.into_iter().chain(rest));
        }
        let topics = task.wait_topics.as_deref().unwrap_or_default();
        if self.access == Access::ReadWrite && !topics.is_empty() {
            actions.insert(0, SEND);
        }

        let forms = ActionForms {
            row_kind: ROW_KIND,
            id,
            title,
            digest: Some(&digest_task(task)),
            agent_names: &self.list_assignees(&actions, id).await?,
            topics,
        };

        Ok(Content {
            heading: Some(title.to_owned()),
            // Each part has a wrapper, so that one that appears doesn't take the place of another.
            body: html! {
                (render_identity(task, &highlights))
                div { (run_link) }
                article.tasks {
                    div { (forms.render(&actions)) }
                    div { (render_payload_and_error(&highlights)) }
                    div { (body) }
                    div { (render_steps(task, &highlights, running_since)) }
                    div { (render_stream(&chunks)) }
                    (transcript)
                }
                (story)
            },
        })
    }
}
