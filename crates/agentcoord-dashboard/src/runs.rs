//! Loads the pages about a team's runs and their tasks.

use std::collections::HashMap;

use agentcoord::core::task::Task;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_git::Checkout;
use agentcoord_plan::GraphProgress;
use agentcoord_team::{ActionReader, RunState, has_runs};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::Repository;
use agentcoord_views::panes::actions::Access;
use agentcoord_views::story::{read_run_of, summarize_action};
use maud::Html;

use crate::commits::load_commits;
use crate::histories::Histories;
use crate::html::layout::Content;
use crate::html::run::RunPage;
use crate::html::transcript::{render_run_link, render_transcript};

/// How many runs the overview lists.
const MAX_RUNS: usize = 5;

#[derive(Clone, Copy)]
pub(crate) struct RunLoader<'a> {
    pub(crate) context: &'a Context,
    pub(crate) histories: &'a Histories,
    pub(crate) access: Access,
}

/// What a team adds to a task's page. Both parts are empty for any other task.
pub(crate) struct TeamParts {
    pub(crate) run_link: Html,
    pub(crate) transcript: Html,
}

/// Leaves out dropped tasks, and those that were finished before the current runs, if there are any such runs.
pub(crate) fn narrow_to_current_runs(progress: GraphProgress, runs: &[RunState]) -> GraphProgress {
    let current = runs.iter().filter(|run| run.next.is_some());
    let tasks: Vec<_> = current.flat_map(|run| &run.tasks).collect();

    let mut progress = progress.without_dropped();
    if !tasks.is_empty() {
        progress.done = tasks.iter().filter(|task| task.fate.is_done()).count();
    }
    progress
}

impl RunLoader<'_> {
    /// Most workspaces have never had a team, and this spares them from running git or reading tasks.
    pub(crate) fn has_runs(self) -> bool {
        let checkout = Checkout::open(&self.context.settings().root);
        checkout.is_some_and(|checkout| has_runs(&checkout.common_dir))
    }

    pub(crate) async fn load_list(self) -> Result<Vec<RunState>, CliError> {
        let context = self.context;
        if !self.has_runs() {
            return Ok(Vec::new());
        }

        let repository = Repository::open(context)?;
        let land = repository.land_context(context);
        let runs = self
            .histories
            .with_runs(async |watch| watch.read_latest_runs(land, MAX_RUNS).await);
        Ok(runs.await?)
    }

    async fn read_run(self, branch: &str) -> Result<RunState, CliError> {
        let repository = Repository::open(self.context)?;
        let land = repository.land_context(self.context);
        let run = self
            .histories
            .with_runs(async |watch| watch.read_run(land, branch).await);

        run.await?.ok_or_else(|| {
            CliError::new(
                Exit::NotFound,
                "NOT_FOUND",
                format!("this clone has no run for {branch}"),
            )
        })
    }

    pub(crate) async fn load_run(self, branch: &str) -> Result<Content, CliError> {
        let run = self.read_run(branch).await?;
        let range = run.changes.as_ref().map(|all| format!("{}..{}", all.from, all.to));
        // Git may have collected the commits since they were squashed.
        let diff = range.and_then(|range| load_commits(self.context, &range, Some(branch)).ok());

        let mut actions = HashMap::new();
        for task in &run.tasks {
            if let Some(task) = &task.queued
                && TaskState::of(task) == TaskState::Active
            {
                let summarize = |reader: Option<&ActionReader>| reader?.find_latest_action().map(summarize_action);
                let action = self.histories.with_actions(self.context, &task.key, summarize)?;
                actions.extend(action.map(|action| (task.key.as_str(), action)));
            }
        }

        let page = RunPage {
            run: &run,
            actions,
            diff: diff.unwrap_or_default().body,
            access: self.access,
        };
        Ok(Content::without_heading(page.render()))
    }

    pub(crate) async fn load_team_parts(self, task: &Task) -> Result<TeamParts, CliError> {
        let found = self
            .histories
            .with_runs(async |watch| read_run_of(self.context, watch, task).await)
            .await;
        let place = found.as_ref().map(|(run, position)| (run, &run.tasks[*position]));

        let render = |reader: Option<&ActionReader>| render_transcript(task, reader, place, self.access);
        Ok(TeamParts {
            run_link: place.map(|(run, own)| render_run_link(run, own)).unwrap_or_default(),
            transcript: self.histories.with_actions(self.context, &task.key, render)?,
        })
    }
}
