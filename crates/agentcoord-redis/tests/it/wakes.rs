//! Tests that wake-ups arrive, and that waiting clients find out when they may have missed some.

use std::sync::Arc;

use agentcoord_core::approval::{CastVote, RequestApproval, Verdict};
use agentcoord_core::engine::{Channel, Engine, Wake, Wakes};
use agentcoord_core::lock::Acquire;
use agentcoord_core::op::Actor;
use agentcoord_redis::{RedisEngine, RedisUrl};
use agentcoord_testkit::TEST_TIMEOUT;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::server::{Client, Server, acquire, expect_unavailable, release};

async fn connect_waiter(server: &Server, client: &Client) -> (RedisEngine, UnboundedReceiver<Wake>) {
    connect_waiter_at(server.url(), client).await
}

async fn connect_waiter_at(url: RedisUrl, client: &Client) -> (RedisEngine, UnboundedReceiver<Wake>) {
    let (sender, receiver) = unbounded_channel();
    let other = Client::open_at(url, &client.namespace, client.admission.clone());
    let engine = other
        .engine
        .with_wake_sink(Arc::new(move |wake| drop(sender.send(wake))));
    engine.admit().await.unwrap();
    (engine, receiver)
}

async fn next_wake(receiver: &mut UnboundedReceiver<Wake>) -> Wake {
    tokio::time::timeout(TEST_TIMEOUT, receiver.recv())
        .await
        .expect("a wake-up")
        .expect("an open channel")
}

#[tokio::test]
async fn release_wakes_the_waiting_client() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;
    let (bob, _) = client.register("bob").await;

    let (waiter, mut receiver) = connect_waiter(&server, &client).await;
    waiter.subscribe(&Channel::Client(client.id.clone())).await.unwrap();

    let Acquire::Granted(grant) = client.send(&ann, acquire("a")).await.unwrap() else {
        panic!("not granted")
    };
    let Acquire::Queued { ticket, .. } = client.send(&bob, acquire("a")).await.unwrap() else {
        panic!("not queued")
    };
    client.send(&ann, release(grant.number)).await.unwrap();
    assert_eq!(next_wake(&mut receiver).await, Wake::Topic(ticket.to_string()));
}

#[tokio::test]
async fn vote_notifies_the_waiter_until_it_unsubscribes() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let (waiter, mut receiver) = connect_waiter(&server, &client).await;
    for stays_subscribed in [true, false] {
        let approval = client
            .send(&ann, RequestApproval::new("deployment", "to production").seal())
            .await
            .unwrap();
        let channel = Channel::Approval(approval.key.clone());
        waiter.subscribe(&channel).await.unwrap();
        if !stays_subscribed {
            waiter.unsubscribe(&channel).await.unwrap();
        }

        let vote = CastVote {
            approval: approval.key.clone(),
            verdict: Verdict::Approve,
            digest: None,
            note: None,
            signature: None,
            audit: "{}".to_owned(),
            reply: None,
        };
        client.send(&Actor::Human("eve".into()), vote).await.unwrap();
        if stays_subscribed {
            assert_eq!(
                next_wake(&mut receiver).await,
                Wake::Topic(format!("approval/{}", approval.key))
            );
        }
    }

    // This subscription is confirmed after everything that was published before it.
    waiter.subscribe(&Channel::Client(client.id.clone())).await.unwrap();
    while let Ok(wake) = receiver.try_recv() {
        assert_eq!(wake, Wake::Everything, "no topic should arrive after unsubscribing");
    }
}

#[tokio::test]
async fn broken_connection_wakes_everything_and_resubscribes() {
    let mut server = Server::start().await;
    let client = Client::create(&server).await;

    let (waiter, mut receiver) = connect_waiter(&server, &client).await;
    waiter.subscribe(&Channel::Client(client.id.clone())).await.unwrap();

    let killed: u64 = server.run(&["CLIENT", "KILL", "TYPE", "pubsub"]).await;
    assert_eq!(killed, 1);
    assert_eq!(
        next_wake(&mut receiver).await,
        Wake::Everything,
        "waiters should reread the state on disconnect"
    );

    waiter.state().await.unwrap();
    assert_eq!(
        next_wake(&mut receiver).await,
        Wake::Everything,
        "waiters should reread the state on reconnect"
    );

    let channel = format!("ac:{{{}}}:wake:{}", client.namespace, client.id);
    let subscribers: u64 = server.run(&["PUBLISH", &channel, "ticket"]).await;
    assert_eq!(subscribers, 1);
    assert_eq!(next_wake(&mut receiver).await, Wake::Topic("ticket".to_owned()));

    server.kill();
    assert_eq!(next_wake(&mut receiver).await, Wake::Everything);
    expect_unavailable(waiter.subscribe(&Channel::Leader).await);
}

#[tokio::test]
async fn dropping_the_backend_wakes_everything() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let (waiter, mut receiver) = connect_waiter(&server, &client).await;
    waiter.subscribe(&Channel::Leader).await.unwrap();
    drop(waiter);
    assert_eq!(next_wake(&mut receiver).await, Wake::Everything);
}

#[tokio::test]
async fn user_without_channel_permissions_can_still_wait() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let () = server
        .run(&["ACL", "SETUSER", "bob", "on", ">pw", "~*", "resetchannels", "+@all"])
        .await;

    let url = RedisUrl::parse(&format!("redis://bob:pw@127.0.0.1:{}", server.port)).unwrap();
    let (waiter, _) = connect_waiter_at(url, &client).await;
    waiter.subscribe(&Channel::Client(client.id.clone())).await.unwrap();
    waiter.state().await.unwrap();
}
