//! What it costs to find one group's tasks.

use agentcoord::core::task::TaskFilter;
use agentcoord::flow::TaskScope;
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::traffic::Traffic;

use crate::support::test_env::TestEnv;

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
