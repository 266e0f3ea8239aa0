//! What it costs to find one group's tasks, and that an earlier release's are found too.

use agentcoord::core::task::TaskFilter;
use agentcoord::flow::TaskScope;
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;

use crate::test_env::TestEnv;

async fn list_group(client: &CoordinationClient, name: &str) -> usize {
    let filter = TaskFilter {
        tags: vec![TaskScope::group(name).to_tag().unwrap()],
        ..TaskFilter::default()
    };
    let store = client.store().await.unwrap();
    store.tasks().list(&filter).await.unwrap().items.len()
}

#[tokio::test]
async fn listing_and_cancelling_a_group_read_no_other_task() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let client = env.session("shop").await.unwrap();

    let others = (0..60).map(|n| NewTask::titled("Index").group(format!("tenant/{}", n % 3)));
    let others = client.create_tasks(others.collect()).await.unwrap();
    client.cancel_tasks(TaskScope::group("tenant/0"), None).await.unwrap();
    let own = (0..3).map(|_| NewTask::titled("Reply").group("chat/42"));
    client.create_tasks(own.collect()).await.unwrap();

    let mut traffic = Traffic::record(&server);
    assert_eq!(list_group(&client, "chat/42").await, 3);
    let cancelled = client.cancel_tasks(TaskScope::group("chat/42"), None).await.unwrap();
    assert_eq!((cancelled.len(), list_group(&client, "chat/42").await), (3, 3));

    let commands = traffic.take_with_scripts().concat();
    assert!(commands.contains(&format!(":task:{}", cancelled[0])));
    assert!(
        !others
            .iter()
            .any(|task| commands.contains(&format!(":task:{}", task.id())))
    );
}

/// A process of the last release creates and finishes tasks without listing them, and its record doesn't say otherwise.
#[tokio::test]
async fn tasks_that_finish_during_a_deploy_are_listed_too() {
    let server = RedisServer::start();
    let env = TestEnv::shared_at(&server.url());
    let old = env.session("old").await.unwrap();
    let disguise = "local key = redis.call('KEYS', '*:key:worker/*')[1] \
                    redis.call('SET', key, (string.gsub(redis.call('GET', key), 'keeps_group', 'xxxxx_group')))";
    server.command(&["EVAL", disguise, "0"]);

    let client = env.session("new").await.unwrap();
    client
        .create_task(NewTask::titled("Reply").group("chat"))
        .await
        .unwrap();
    old.claim_task([]).await.unwrap().unwrap().complete(()).await.unwrap();
    let unlist = "local index = redis.call('KEYS', '*:index')[1] \
                  for _, entry in ipairs(redis.call('ZRANGE', index, 0, -1)) do \
                      if string.find(entry, 'roster/members', 1, true) then return redis.call('ZREM', index, entry) end \
                  end";
    assert_eq!(server.command(&["EVAL", unlist, "0"]), ":1");
    assert_eq!(list_group(&client, "chat").await, 1);

    old.close().await.unwrap();
    client
        .create_task(NewTask::titled("Reply").group("chat"))
        .await
        .unwrap();
    assert_eq!(list_group(&client, "chat").await, 2);

    // This release lists a task from the start, so it doesn't matter which release finishes it.
    assert_eq!(server.command(&["EVAL", unlist, "0"]), ":1");
}
