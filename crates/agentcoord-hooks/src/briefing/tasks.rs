//! Continues an agent's wait for a task to claim, or for the results of some tasks, after its command has timed out.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use agentcoord::task::{OutcomeKind, TaskOutcome};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration::now_millis;
use agentcoord_util::escape::quote_excerpt;

use crate::context::agent::Agent;
use crate::context::error::Result;

/// How long a worker has to claim the task that it was woken for, before another one is woken too.
const OFFER_MS: u64 = 120_000;

const MAX_CANDIDATES: usize = 100;
const MAX_RESULTS_AT_ONCE: usize = 10;

/// Returns the outcomes of the awaited tasks that have finished.
#[boxed]
pub(super) async fn fetch_results(agent: &Agent) -> Result<Vec<TaskOutcome>> {
    let keys = Vec::from_iter(agent.file.read().awaited_tasks);
    if keys.is_empty() {
        return Ok(Vec::new());
    }

    // Waiting for a task that has been pruned would be an error.
    let records = agent.store().await?.task_records(&keys).await?;
    let keys: Vec<String> = keys
        .into_iter()
        .zip(records)
        .filter_map(|(key, record)| record.map(|_| key))
        .collect();
    let outcomes = agent.connection.wait_tasks(&keys).timeout(Duration::ZERO).await?;
    Ok(outcomes
        .into_iter()
        .filter(TaskOutcome::is_finished)
        .take(MAX_RESULTS_AT_ONCE)
        .collect())
}

/// Describes an outcome, unless another hook has just done so.
pub(super) fn announce_result(agent: &Agent, outcome: &TaskOutcome) -> Option<String> {
    let id = &outcome.id;
    let (left, _) = agent
        .file
        .update_and_hold(|session| session.awaited_tasks.remove(id).then_some(session.awaited_tasks.len()))?;
    let outlook = match left? {
        0 => "That was the last one.".to_owned(),
        left => format!("You're still waiting for {left} more."),
    };

    let ending = match &outcome.kind {
        _ if outcome.require_whole().is_err() => "is done, but its result was too large to store".to_owned(),
        OutcomeKind::Completed { result: None } => "is done".to_owned(),
        OutcomeKind::Completed { result: Some(result) } => {
            format!("is done, with the result {}", quote_excerpt(result))
        }
        other => format!("didn't complete: {}", quote_excerpt(&other.to_string())),
    };
    let title = quote_excerpt(outcome.title.as_deref().unwrap_or_default());
    Some(format!("Task {id} {title} {ending}. {outlook}"))
}

/// Finds a task that the agent could claim, and that no other agent in this clone has just been woken for.
#[boxed]
pub(crate) async fn reserve_ready_task(agent: &Agent, state_dir: &Path) -> Result<Option<Task>> {
    let session = agent.file.read();
    let Some(tags) = session.awaited_claim.clone() else {
        return Ok(None);
    };
    let store = agent.store().await?;
    let now = now_millis();

    let mut tasks = Vec::new();
    for status in [TaskStatus::Pending, TaskStatus::Scheduled] {
        let filter = TaskFilter {
            statuses: vec![status],
            tags: tags.clone(),
            limit: MAX_CANDIDATES,
            ..TaskFilter::default()
        };
        tasks.extend(store.tasks().list(&filter).await?.items);
    }
    // Without a leader, a task that's due stays scheduled until the next write.
    let is_due = |task: &Task| task.facts().wait().is_none() && task.next_attempt_at.or(task.not_before) <= Some(now);
    tasks.retain(|task| task.status == TaskStatus::Pending || is_due(task));
    tasks.retain(|task| !tags.is_empty() || !task.needs_tag());
    agent.file.update(|session| {
        session
            .offered_tasks
            .retain(|key| tasks.iter().any(|task| offer_key(task) == *key));
    });
    tasks.retain(|task| !session.offered_tasks.contains(&offer_key(task)));
    if tasks.is_empty() {
        return Ok(None);
    }
    count_earned_wakes(agent).await?;
    let session = agent.file.read();

    if tasks.iter().any(|task| !task.requires.is_empty()) {
        let own = store
            .agents()
            .list(false)
            .await?
            .into_iter()
            .find(|listed| listed.session == agent.owner.session);
        let capabilities = own.map(|own| own.capabilities).unwrap_or_default();
        tasks.retain(|task| task.requires.iter().all(|required| capabilities.contains(required)));
    }

    let offers = CacheFile::<BTreeMap<String, (Id, u64)>>::new(state_dir.join("hook-offers"));
    Ok(offers.update(|offers| {
        offers.retain(|_, (_, at)| now.saturating_sub(*at) < OFFER_MS);
        let is_free = |task: &Task| {
            offers
                .get(&offer_key(task))
                .is_none_or(|(to, _)| *to == agent.owner.session)
        };
        let task = tasks.into_iter().find(is_free)?;
        // An agent that has run out of wakes mustn't keep the task from the others.
        if session.has_wakes_left() {
            offers.insert(offer_key(&task), (agent.owner.session.clone(), now));
        }
        Some(task)
    }))
}

/// Names a task by its ID and its quoted title.
pub(crate) fn describe_task(task: &Task) -> String {
    format!("{} {}", task.key, quote_excerpt(&task.title))
}

/// A task that comes back after a failure is news again.
fn offer_key(task: &Task) -> String {
    format!("{}/{}", task.key, task.failed_attempts.unwrap_or(0))
}

pub(crate) fn announce_ready_task(agent: &Agent, task: &Task) -> String {
    let tags = agent.file.update(|session| {
        session.offered_tasks.insert(offer_key(task));
        session.awaited_claim.clone().unwrap_or_default()
    });
    let options: Vec<String> = tags.iter().map(|tag| format!(" --tag {}", shell_quote(tag))).collect();
    let claim = agent
        .audience
        .name_action(&format!("tasks claim{}", options.concat()), "task_claim");
    format!(
        "Task {} is ready. Claim the next task with {claim}.",
        describe_task(task)
    )
}

/// Credits the agent with the related tasks that have been completed since its person's last prompt.
pub(super) async fn count_earned_wakes(agent: &Agent) -> Result<()> {
    let session = agent.file.read();
    if session.related_tasks.is_empty() {
        return Ok(());
    }

    let tasks = agent.store().await?.task_records(&session.related_tasks).await?;
    let completed = tasks
        .iter()
        .flatten()
        .filter(|task| task.status == TaskStatus::Completed);
    let count: u32 = completed
        .map(|task| u32::from(task.completed_at >= Some(session.prompted_at)))
        .sum();
    agent.file.update(|session| session.record_completions(count));
    Ok(())
}
