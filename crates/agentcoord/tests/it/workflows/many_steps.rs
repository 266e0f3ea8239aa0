//! A task with more steps than one transaction can delete.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use agentcoord::core::limits;
use agentcoord::{CoordinationClient, Failure};
use agentcoord_testkit::size;

use super::step_names;
use crate::support::find_task;
use crate::support::test_env::TestEnv;

on_both_backends!(a_long_task_only_repeats_the_steps_that_a_retry_has_forgotten);

/// Runs a handler that makes `count` steps and then fails. Returns how many of their functions it has called.
async fn count_calls(agent: &CoordinationClient, count: usize) -> usize {
    let calls = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&calls);
    let worker = agent.worker([]).limit(1).run(move |task| {
        let counter = Arc::clone(&counter);
        async move {
            for number in 0..count {
                let call = async || Ok::<_, Failure>(counter.fetch_add(1, Ordering::Relaxed));
                task.step(format!("call/{number}"), call).await?;
            }
            Err::<(), _>(Failure::fatal("that's all"))
        }
    });
    worker.await.unwrap();
    calls.load(Ordering::Relaxed)
}

async fn a_long_task_only_repeats_the_steps_that_a_retry_has_forgotten(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let id = agent.create_task("job").await.unwrap().key;
    let count = size::pick(limits::STEPS_AT_ONCE + 100, limits::SAVED_STEPS);

    let store = agent.store().await.unwrap();
    assert_eq!(count_calls(&agent, count - 10).await, count - 10);
    agent.retry_task(&id).await.unwrap();
    assert_eq!(count_calls(&agent, count).await, 10);
    // A plain step doesn't write the call log.
    let task = find_task(&agent, &id).await;
    assert!(store.call_log(&task.id).await.unwrap().revision < 10);

    let step = format!("call/{}", count - 50);
    agent.restart_task_from(&id, &step).await.unwrap();
    assert_eq!(step_names(&agent, &task).await.len(), count - 50);
    assert_eq!(count_calls(&agent, count).await, 50);

    agent.restart_task(&id).await.unwrap();
    assert_eq!(count_calls(&agent, 3).await, 3);
    assert_eq!(step_names(&agent, &task).await.len(), 3);
}
