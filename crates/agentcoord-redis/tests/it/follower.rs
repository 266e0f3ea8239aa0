//! Tests of followers of the event log.

use std::sync::Arc;

use agentcoord_core::engine::{Engine, Feed};
use agentcoord_redis::{RedisFeed, RedisUrl};
use agentcoord_testkit::PATIENCE;

use crate::server::{Desk, Server};

/// Waits until a number of clients is blocked.
async fn blocked(server: &Server, wanted: &str) {
    let counted = async { while !server.run::<String>(&["INFO", "clients"]).await.contains(wanted) {} };
    tokio::time::timeout(PATIENCE, counted).await.expect(wanted);
}

#[tokio::test]
async fn follower_gets_what_happens_after_a_wait_was_given_up_and_its_connection_ends_with_it() {
    let server = Server::start().await;
    let desk = Desk::found(&server).await;
    let engine = Arc::new(Desk::open(&server, &desk.namespace, desk.admission.clone()).engine);
    let mut follower = RedisFeed::new(Arc::clone(&engine)).follow().await.unwrap();
    let after = engine.state().await.unwrap().0.csn;
    tokio::select! {
        events = follower.next(after, 9) => panic!("nothing has happened: {events:?}"),
        () = blocked(&server, "blocked_clients:1") => {}
    }
    let (events, _) = tokio::join!(follower.next(after, 9), desk.register("ann"));
    let last = events.unwrap().last().expect("an event").csn;
    tokio::select! {
        events = follower.next(last, 9) => panic!("nothing has happened: {events:?}"),
        () = blocked(&server, "blocked_clients:1") => {}
    }
    drop(follower);
    blocked(&server, "blocked_clients:0").await;
}

#[tokio::test]
async fn follower_waits_in_the_database_of_the_url() {
    let server = Server::start().await;
    let desk = Desk::found_at(RedisUrl::parse(&format!("{}/300", server.url())).unwrap()).await;
    let engine = Arc::new(desk.engine);
    let mut follower = RedisFeed::new(Arc::clone(&engine)).follow().await.unwrap();
    let after = engine.state().await.unwrap().0.csn;
    tokio::select! {
        events = follower.next(after, 9) => panic!("nothing has happened: {events:?}"),
        () = blocked(&server, "blocked_clients:1") => {}
    }
    let clients: String = server.run(&["CLIENT", "LIST"]).await;
    let waiting = clients
        .lines()
        .find(|client| client.contains(" cmd=xread "))
        .expect("a client that waits");
    assert!(waiting.contains(" db=300 "), "{waiting}");
}
