//! The claim that a verb is about: the caller's current one, unless `--token` names another.

use agentcoord::core::ids::{Id, Token};
use agentcoord::core::op::Verb;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskChanged, TaskRecord};
use agentcoord_caller::{Caller, IfUnknown};
use serde_json::json;

use super::view::OneTask;
use super::{id, show};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

/// Which claim.
#[derive(Debug, clap::Args)]
pub(crate) struct Which {
    /// The id, or a unique prefix
    pub(super) id: String,
    /// Token of the claim [default: that of your current claim]
    #[arg(long, value_name = "N")]
    pub(super) token: Option<u64>,
}

impl Which {
    /// Returns the current claim of a task.
    pub(crate) fn of(id: String) -> Self {
        Self { id, token: None }
    }
}

#[derive(Debug)]
pub(crate) struct Held {
    pub(crate) caller: Caller,
    /// The task's short id.
    pub(crate) key: String,
    pub(super) title: String,
    /// The task's full id.
    pub(crate) id: Id,
    pub(crate) token: Token,
    /// The number of the issue that the task comes from.
    pub(crate) issue: Option<u32>,
}

impl Held {
    fn new(caller: Caller, key: String, task: TaskRecord, token: Token) -> Self {
        Self {
            caller,
            key,
            title: task.title,
            id: task.id,
            token,
            issue: task.issue.map(|issue| issue.number),
        }
    }

    /// Finds the claim.
    ///
    /// # Errors
    /// `STALE` with the holder of the task when that is not the caller.
    pub(crate) async fn find(context: &Context, which: Which) -> Result<Self, CliError> {
        let id = id::parse("id", &which.id);
        let store = context.store().await?;
        let task = async {
            let found = store.tasks().find(&id?).await;
            found.map_err(|error| id::explain(error.into(), &which.id))
        };
        let (caller, task) = tokio::join!(biased; context.invocation().caller(IfUnknown::Fail), task);
        let (caller, task) = (caller?, task?);
        // Only the token of the caller's own claim: with that of another agent, the command would end the work of that
        // agent.
        let own = task.token.filter(|_| task.session.as_ref() == Some(&caller.session));
        let token = which.token.map(Token).or(own).ok_or_else(|| stale(&task))?;
        Ok(Self::new(caller, task.key, task.record, token))
    }

    /// Finds the only claim of the caller.
    ///
    /// # Errors
    /// `NOT_FOUND` when the caller has claimed no task, `AMBIGUOUS` when it has claimed several.
    pub(crate) async fn only(context: &Context) -> Result<Self, CliError> {
        let caller = context.invocation().caller(IfUnknown::Fail).await?;
        let mut tasks = context.store().await?.tasks().of_session(&caller.session).await?;
        if tasks.len() > 1 {
            let ids: Vec<&str> = tasks.iter().map(|task| task.key.as_str()).collect();
            let message = format!("you have claimed several tasks: {}", ids.join(", "));
            let error = CliError::new(Exit::Invalid, "AMBIGUOUS", message);
            return Err(error.next("end one by its id", "agentcoord tasks done ID"));
        }
        let Some((token, task)) = tasks.pop().and_then(|task| Some((task.token?, task))) else {
            let error = CliError::new(
                Exit::NotFound,
                "NOT_FOUND",
                "you have claimed no task that could be done",
            );
            return Err(error.next("leave out", "--done"));
        };
        Ok(Self::new(caller, task.key, task.record, token))
    }

    /// Changes the claimed task, and returns its new state.
    ///
    /// # Errors
    /// `STALE` when the claim has ended; nothing was written then.
    pub(crate) async fn change<V>(self, context: &Context, body: V) -> Result<OneTask, CliError>
    where
        V: Verb<Reply = TaskChanged>,
    {
        let explain = |error| CliError::from(error).next("show it", format!("agentcoord tasks show {}", self.key));
        let changed = context
            .connection()
            .await?
            .run(&self.caller.actor, body)
            .await
            .map_err(explain)?;
        show::brief(context, &changed.key).await
    }
}

/// Returns the error for a task that the caller has not claimed. It names the holder, else the status.
fn stale(task: &Task) -> CliError {
    let key = &task.key;
    let message = match (&task.name, task.session.is_some()) {
        (Some(owner), true) => format!("stale: task `{key}` is claimed by {owner}, not by you"),
        _ => format!(
            "stale: task `{key}` is not claimed by you; it is {}",
            task.status.word().replace('_', " ")
        ),
    };
    let details = json!({
        "noun": "task",
        "id": key,
        "status": task.status,
        "owner": task.name,
        "current_token": task.token,
    });
    CliError::new(Exit::Stale, "STALE", message)
        .details(details)
        .next("show it", format!("agentcoord tasks show {key}"))
}
