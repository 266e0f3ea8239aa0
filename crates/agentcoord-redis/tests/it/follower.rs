//! Tests following the event log.

use std::sync::Arc;

use agentcoord_core::engine::{Engine, Feed};
use agentcoord_redis::{RedisFeed, RedisUrl};
use agentcoord_testkit::wait;

use crate::server::{Client, Server};

/// Waits until exactly `count` clients are blocked.
async fn wait_for_blocked_clients(server: &Server, count: usize) {
    let expected = format!("blocked_clients:{count}");
    wait::until_async(&expected, async || {
        server.run::<String>(&["INFO", "clients"]).await.contains(&expected)
    })
    .await;
}

#[tokio::test]
async fn follower_survives_a_cancelled_wait_and_disconnects_on_drop() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let engine = Arc::new(Client::open(&server, &client.namespace, client.admission.clone()).engine);
    let mut follower = RedisFeed::new(Arc::clone(&engine)).follow().await.unwrap();

    let after = engine.state().await.unwrap().0.csn;
    tokio::select! {
        events = follower.next(after, 9) => panic!("unexpected events: {events:?}"),
        () = wait_for_blocked_clients(&server, 1) => {}
    }

    let (events, _) = tokio::join!(follower.next(after, 9), client.register("ann"));
    let last = events.unwrap().last().expect("an event").csn;
    tokio::select! {
        events = follower.next(last, 9) => panic!("unexpected events: {events:?}"),
        () = wait_for_blocked_clients(&server, 1) => {}
    }

    drop(follower);
    wait_for_blocked_clients(&server, 0).await;
}

#[tokio::test]
async fn follower_uses_the_database_in_the_url() {
    let server = Server::start().await;
    let client = Client::create_at(RedisUrl::parse(&format!("{}/300", server.url())).unwrap()).await;

    let engine = Arc::new(client.engine);
    let mut follower = RedisFeed::new(Arc::clone(&engine)).follow().await.unwrap();

    let after = engine.state().await.unwrap().0.csn;
    tokio::select! {
        events = follower.next(after, 9) => panic!("unexpected events: {events:?}"),
        () = wait_for_blocked_clients(&server, 1) => {}
    }

    let clients: String = server.run(&["CLIENT", "LIST"]).await;
    let waiting = clients
        .lines()
        .find(|line| line.contains(" cmd=xread "))
        .expect("a blocked client");
    assert!(waiting.contains(" db=300 "), "{waiting}");
}
