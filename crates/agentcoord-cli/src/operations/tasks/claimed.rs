//! Finds a task that the caller has claimed, and changes it under that claim.

use agentcoord::core::ids::{Id, Token};
use agentcoord::core::op::Verb;
use agentcoord::core::task::{Task, TaskChanged, TaskDetail};
use agentcoord_caller::variables::{SESSION, TASK_ID, TASK_TOKEN};
use agentcoord_caller::{Caller, CallerError, IfUnknown};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::list_queued_tasks;
use agentcoord_views::operations::tasks::id::{explain_lookup_error, resolve_task_id};
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::text::task_label;

/// Identifies a claim on a task.
#[derive(Debug, clap::Args)]
pub(crate) struct ClaimSelector {
    /// Task ID, unique prefix or label
    pub(crate) id: String,
    /// The claim's fencing token [default: your current claim's token]
    #[arg(long, value_name = "N")]
    pub(crate) token: Option<u64>,
}

/// Why the caller's claim on a task wasn't found.
#[derive(Debug)]
pub(crate) enum FindClaimError {
    /// The workspace can't be opened, or the caller can't be identified.
    Caller(CallerError),
    /// The ID is invalid, or doesn't match exactly one task.
    Lookup(CliError),
    /// The task exists, but the caller hasn't claimed it.
    NotClaimed(Box<Task>),
    /// The caller has handed the task to the merge queue, along with this branch.
    Queued { label: String, branch: String },
}

impl FindClaimError {
    /// Whether the only problem is that the caller has no claim: it's not an agent, its session is over, or it hasn't
    /// claimed this task.
    pub(crate) fn is_missing_claim(&self) -> bool {
        matches!(
            self,
            Self::NotClaimed(_)
                | Self::Caller(
                    CallerError::NoAgent
                        | CallerError::SessionEnded(_)
                        | CallerError::OwnerSessionEnded(_)
                        | CallerError::OwnerClaimEnded(_)
                        | CallerError::Backend(agentcoord::Error::Stale { .. })
                )
        )
    }
}

impl From<FindClaimError> for CliError {
    fn from(error: FindClaimError) -> Self {
        match error {
            FindClaimError::Caller(error) => error.into(),
            FindClaimError::Lookup(error) => error,
            FindClaimError::NotClaimed(task) => CliError::not_claimed(&task),
            FindClaimError::Queued { label, branch } => {
                let message = format!("task {label} is in the merge queue, and is completed once {branch} has landed");
                Self::new(Exit::Refused, "REFUSED", message)
                    .next("wait for the landing", "agentcoord land")
                    .next("or take the task back", "agentcoord land --cancel")
            }
        }
    }
}

/// A task, and the caller's claim on it.
#[derive(Debug)]
pub(crate) struct ClaimedTask {
    pub(crate) caller: Caller,
    /// The task's short ID.
    pub(crate) key: String,
    pub(crate) title: String,
    /// The task's full ID.
    pub(crate) id: Id,
    pub(crate) token: Token,
    /// The number of the issue that the task was imported from.
    pub(crate) issue: Option<u32>,
}

impl ClaimedTask {
    fn new(caller: Caller, task: Task, token: Token) -> Self {
        Self {
            caller,
            key: task.key,
            title: task.record.title,
            id: task.record.id,
            token,
            issue: task.record.issue.map(|issue| issue.number),
        }
    }

    /// Finds the claim that `selector` names.
    pub(crate) async fn find(context: &Context, selector: &ClaimSelector) -> Result<Self, FindClaimError> {
        let invocation = context.invocation();
        let store = invocation.store().await.map_err(FindClaimError::Caller)?;

        let read_task = async {
            let id = resolve_task_id(&store, "id", &selector.id).await?;
            let found = store.tasks().find(&id).await;
            found.map_err(|error| explain_lookup_error(error, &selector.id))
        };
        let (caller, task) = tokio::join!(biased; invocation.caller(IfUnknown::Fail), read_task);
        let caller = caller.map_err(FindClaimError::Caller)?;
        let task = task.map_err(FindClaimError::Lookup)?;

        // Never default to the token of another agent's claim, or the command would end that agent's work.
        let is_ours = task.session.as_ref() == Some(&caller.session);
        let token = match (selector.token, task.token) {
            (Some(given), _) => Token(given),
            (None, Some(current)) if is_ours => match assigned_claim(context, &caller.session) {
                // A worker's command may only use the claim that it was started for, even if there's a later one.
                Some((key, assigned)) if key == task.key => assigned,
                _ => current,
            },
            (None, _) => return Err(explain_missing_claim(context, &caller, task)),
        };
        Ok(Self::new(caller, task, token))
    }

    /// Finds the caller's only claim. It's an error if there are none or several.
    pub(crate) async fn find_only(context: &Context) -> Result<Self, CliError> {
        let caller = context.invocation().caller(IfUnknown::Fail).await?;
        let mut tasks = list_own_claims(context, &caller.session).await?;

        if tasks.len() > 1 {
            let labels: Vec<String> = tasks.iter().map(|task| task_label(&task.key, &task.title)).collect();
            let message = format!("you have claimed several tasks: {}", labels.join(", "));
            let error = CliError::new(Exit::Invalid, "AMBIGUOUS", message);
            return Err(error.next("complete one by ID", "agentcoord tasks done ID"));
        }

        if let Some(task) = tasks.pop()
            && let Some(token) = task.token
        {
            return Ok(Self::new(caller, task, token));
        }

        let message = "you have no claimed task to complete";
        Err(CliError::new(Exit::NotFound, "NOT_FOUND", message).next("claim one", "agentcoord tasks claim"))
    }

    /// Sends a request under the claim, and returns the task's new state. If the claim has ended, it fails with
    /// `STALE` and nothing is written.
    pub(crate) async fn change<V>(self, context: &Context, request: V) -> Result<TaskDetail, CliError>
    where
        V: Verb<Reply = TaskChanged>,
    {
        let connection = context.connection().await?;
        let changed = connection.run(&self.caller.actor, request).await.map_err(|error| {
            CliError::from(error).next("show the task", format!("agentcoord tasks show {}", self.key))
        })?;

        find_task(context, &changed.key).await
    }
}

/// Says why the caller has no claim on a task: either it has handed the task to the merge queue, or it hasn't claimed it.
fn explain_missing_claim(context: &Context, caller: &Caller, task: Task) -> FindClaimError {
    for (claim, branch) in list_queued_tasks(context, &caller.name) {
        if claim.holds(&task) {
            let label = claim.label();
            return FindClaimError::Queued { label, branch };
        }
    }
    FindClaimError::NotClaimed(Box::new(task))
}

/// Returns the task and the token that `tasks work` started the caller for. A worker's commands share its session, which
/// may have other claims too, and even a later claim on the same task.
pub(crate) fn assigned_claim(context: &Context, session: &Id) -> Option<(String, Token)> {
    let environment = context.invocation().environment();
    if environment.variable(SESSION)? != session.as_str() {
        return None;
    }

    let token = environment.variable(TASK_TOKEN)?.parse().ok()?;
    Some((environment.variable(TASK_ID)?, Token(token)))
}

/// Lists the tasks that the caller has claimed.
pub(crate) async fn list_own_claims(context: &Context, session: &Id) -> Result<Vec<Task>, CliError> {
    let mut tasks = context.store().await?.tasks().of_session(session).await?;
    if let Some((key, token)) = assigned_claim(context, session) {
        tasks.retain(|task| task.key == key && task.token == Some(token));
    }
    Ok(tasks)
}
