//! Listing tasks while they change.

use std::sync::Once;

use agentcoord::NewTask;
use agentcoord::task::{TaskFilter, TaskInfo};

use crate::test_env::TestEnv;

on_both_backends!(a_page_shows_a_live_task_once_however_it_moves);

/// Retries one task and cancels another. It has its own runtime, because the test's is in the middle of a listing.
fn swap(env: &TestEnv, retried: &str, cancelled: &str) {
    let swap = async {
        let other = env.session("other").await.unwrap();
        other.retry_task(retried).await.unwrap();
        other.cancel_task(cancelled, None).await.unwrap();
        other.close().await.unwrap();
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(swap);
}

async fn a_page_shows_a_live_task_once_however_it_moves(env: &TestEnv) {
    let coord = env.session("web").await.unwrap();
    let store = coord.store().await.unwrap();

    for limit in [100, 1] {
        let tag = limit.to_string();
        let create = |title| coord.create_task(NewTask::titled(title).tag(&tag));
        let moves_up = create("moves up").await.unwrap().key;
        let moves_down = create("moves down").await.unwrap().key;
        coord.cancel_task(&moves_up, None).await.unwrap();

        // This runs after the pending tasks have been read, and before the cancelled ones.
        let once = Once::new();
        let swap_once = |_: &TaskInfo| {
            once.call_once(|| std::thread::scope(|scope| drop(scope.spawn(|| swap(env, &moves_up, &moves_down)))));
            true
        };
        let filter = TaskFilter {
            tags: vec![tag.clone()],
            limit,
            ..TaskFilter::default()
        };
        let page = store.list_tasks_where(&filter, &swap_once).await.unwrap();

        let expected = [&*moves_up, &*moves_down];
        let listed = Vec::from_iter(page.items.iter().map(|task| &*task.key));
        assert_eq!(listed, expected[..limit.min(2)]);
        assert_eq!(page.cursor.is_some(), limit == 1);
    }
}
