//! Listing tasks while they change, and what it costs to list a tag.

use std::sync::Once;
use std::time::Duration;

use agentcoord::core::history::PruneHistory;
use agentcoord::core::op::Actor;
use agentcoord::core::table::Range;
use agentcoord::task::{TaskFilter, TaskInfo};
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;

use crate::support::test_env::TestEnv;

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
        let text = format!("{limit} moves");
        let create = |way| coord.create_task(NewTask::titled(format!("{text} {way}")));
        let moves_up = create("up").await.unwrap().key;
        let moves_down = create("down").await.unwrap().key;
        coord.cancel_task(&moves_up, None).await.unwrap();

        // This runs after the pending tasks have been read, and before the cancelled ones.
        let once = Once::new();
        let swap_once = |_: &TaskInfo| {
            once.call_once(|| std::thread::scope(|scope| drop(scope.spawn(|| swap(env, &moves_up, &moves_down)))));
            true
        };
        let filter = TaskFilter {
            text: Some(text.clone()),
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

/// Creates tasks that start in an hour, so that no queue has them. Returns their short IDs.
async fn schedule(coord: &CoordinationClient, tag: &str, priority: u8, count: usize) -> Vec<String> {
    let task = || {
        NewTask::titled("Later")
            .tag(tag)
            .priority(priority)
            .delay(Duration::from_secs(3600))
    };
    let tasks = coord.create_tasks((0..count).map(|_| task()).collect()).await.unwrap();
    tasks.iter().map(|task| task.id().to_owned()).collect()
}

/// Lists the tasks with any of these tags, a page at a time.
async fn list_tagged(coord: &CoordinationClient, tags: &[&str], limit: usize) -> Vec<String> {
    let store = coord.store().await.unwrap();
    let mut filter = TaskFilter {
        tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
        limit,
        ..TaskFilter::default()
    };

    let mut keys = Vec::new();
    loop {
        let page = store.tasks().list(&filter).await.unwrap();
        keys.extend(page.items.into_iter().map(|task| task.key));
        filter.cursor = page.cursor;
        if filter.cursor.is_none() {
            return keys;
        }
    }
}

#[tokio::test]
async fn listing_a_tag_reads_no_other_task() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("shop").await.unwrap();

    let mut own = schedule(&coord, "support", 3, 2).await;
    let mut others = schedule(&coord, "support/billing", 3, 60).await;
    own.extend(schedule(&coord, "sales", 3, 2).await);
    others.extend(schedule(&coord, "job", 3, 60).await);

    let mut traffic = Traffic::record(&server);
    assert_eq!(list_tagged(&coord, &["sales", "support"], 3).await, own);

    let commands = traffic.take_with_scripts().concat();
    assert!(commands.contains(&format!(":task:{}", own[0])));
    assert!(!others.iter().any(|key| commands.contains(&format!(":task:{key}"))));
}

#[tokio::test]
async fn pages_of_a_tag_follow_the_queues_order() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("shop").await.unwrap();
    let early = schedule(&coord, "support", 3, 2).await;
    schedule(&coord, "job", 3, 250).await;
    let urgent = schedule(&coord, "support", 5, 2).await;
    let late = schedule(&coord, "support", 3, 2).await;

    let new_urgent = schedule(&coord, "support", 5, 2).await;
    let new = schedule(&coord, "support", 3, 2).await;

    let expected = [urgent, new_urgent, early, late, new].concat();
    for limit in [0, 1, 3] {
        assert_eq!(list_tagged(&coord, &["support"], limit).await, expected);
    }
}

#[tokio::test]
async fn pruning_leaves_nothing_of_a_tags_list() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url()).patient();
    let coord = env.session("shop").await.unwrap();
    for key in schedule(&coord, "support", 3, 40).await {
        coord.cancel_task(&key, None).await.unwrap();
    }
    let store = coord.store().await.unwrap();
    let count_listed = async || store.engine().scan(&Range::under(&["tag"]), 100).await.unwrap().len();
    assert_eq!(count_listed().await, 40);

    let prune = PruneHistory { older_than: 0, keep: 0 };
    while coord.connection().run(&Actor::System, prune).await.unwrap().more {}
    assert_eq!(count_listed().await, 0);
}
