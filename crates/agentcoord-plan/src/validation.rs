//! Checks a task before anything is sent to the backend.

use agentcoord::core::op::Verb;
use agentcoord::core::task::{CreateTasks, NewTask};

/// Fills in a new task's derived fields, such as its digest, and checks it as the backend would.
pub(crate) fn seal_and_validate(task: NewTask) -> agentcoord::Result<NewTask> {
    let mut request = CreateTasks::new(vec![task]);
    request.validate()?;
    Ok(request.tasks.remove(0))
}
