//! Names the task that an approval or a subtask belongs to.

use agentcoord::backend::Connection;
use agentcoord::core::workflow::Origin;
use agentcoord_util::text::shorten_title;
use serde::Serialize;

use crate::error::CliError;

#[derive(Clone, Debug, Serialize)]
pub struct OriginView {
    /// The task's short ID.
    id: String,
    step: String,
    /// Filled in by [`load_titles`], unless the task has been pruned.
    #[serde(skip_serializing_if = "Option::is_none")]
    title: Option<String>,
}

impl From<Origin<'_>> for OriginView {
    fn from(origin: Origin<'_>) -> Self {
        Self {
            id: origin.task.to_owned(),
            step: origin.step.to_owned(),
            title: None,
        }
    }
}

impl OriginView {
    /// Returns the task's ID, followed by its title.
    pub fn label(&self) -> String {
        match &self.title {
            Some(title) => format!("{} {}", self.id, shorten_title(title)),
            None => self.id.clone(),
        }
    }
}

/// Reads the titles of the tasks, all at once.
pub async fn load_titles(connection: &Connection, origins: Vec<&mut OriginView>) -> Result<(), CliError> {
    if origins.is_empty() {
        return Ok(());
    }

    let keys: Vec<String> = origins.iter().map(|origin| origin.id.clone()).collect();
    let tasks = connection.store().await?.task_records(&keys).await?;
    for (origin, task) in origins.into_iter().zip(tasks) {
        origin.title = task.map(|task| task.title);
    }
    Ok(())
}
