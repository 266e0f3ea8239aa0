//! Tests that wake-ups arrive, and that waiting clients learn when some may be missing.

use std::sync::Arc;

use agentcoord_core::approval::{CastVote, RequestApproval, Verdict};
use agentcoord_core::engine::{Channel, Engine, Wake, Wakes};
use agentcoord_core::lock::{Acquire, ReleaseLock};
use agentcoord_core::op::Actor;
use agentcoord_redis::{RedisEngine, RedisUrl};
use agentcoord_testkit::PATIENCE;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::server::{Desk, Server, acquire};

async fn wakes_of(server: &Server, desk: &Desk) -> (RedisEngine, UnboundedReceiver<Wake>) {
    wakes_at(server.url(), desk).await
}

async fn wakes_at(url: RedisUrl, desk: &Desk) -> (RedisEngine, UnboundedReceiver<Wake>) {
    let (sender, receiver) = unbounded_channel();
    let other = Desk::open_at(url, &desk.namespace, desk.admission.clone());
    let engine = other.engine.waking(Arc::new(move |wake| drop(sender.send(wake))));
    engine.admit().await.unwrap();
    (engine, receiver)
}

async fn next(receiver: &mut UnboundedReceiver<Wake>) -> Wake {
    tokio::time::timeout(PATIENCE, receiver.recv())
        .await
        .expect("a wake-up")
        .expect("the sink lives")
}

#[tokio::test]
async fn a_release_wakes_the_client_that_waits() {
    let server = Server::start().await;
    let desk = Desk::found(&server).await;
    let (ann, _) = desk.register("ann").await;
    let (bob, _) = desk.register("bob").await;
    let (wakes, mut receiver) = wakes_of(&server, &desk).await;
    wakes.subscribe(&Channel::Client(desk.client.clone())).await.unwrap();
    let Acquire::Granted(grant) = desk.send(&ann, acquire("a")).await.unwrap() else {
        panic!("not granted")
    };
    let Acquire::Queued { ticket, .. } = desk.send(&bob, acquire("a")).await.unwrap() else {
        panic!("not queued")
    };
    desk.send(
        &ann,
        ReleaseLock {
            number: grant.number,
            paths: Vec::new(),
        },
    )
    .await
    .unwrap();
    assert_eq!(next(&mut receiver).await, Wake::Topic(ticket.to_string()));
}

#[tokio::test]
async fn vote_notifies_the_waiter_until_it_unsubscribes() {
    let server = Server::start().await;
    let desk = Desk::found(&server).await;
    let (ann, _) = desk.register("ann").await;
    let (wakes, mut receiver) = wakes_of(&server, &desk).await;
    for subscribed in [true, false] {
        let asked = desk
            .send(&ann, RequestApproval::new("deployment", "to production").seal())
            .await
            .unwrap();
        let channel = Channel::Approval(asked.key.clone());
        wakes.subscribe(&channel).await.unwrap();
        if !subscribed {
            wakes.unsubscribe(&channel).await.unwrap();
        }
        let vote = CastVote {
            approval: asked.key.clone(),
            verdict: Verdict::Approve,
            digest: None,
            note: None,
            signature: None,
            audit: "{}".to_owned(),
        };
        desk.send(&Actor::Human("eve".into()), vote).await.unwrap();
        if subscribed {
            assert_eq!(
                next(&mut receiver).await,
                Wake::Topic(format!("approval/{}", asked.key))
            );
        }
    }
    // This subscription is confirmed after everything that was published before it.
    wakes.subscribe(&Channel::Client(desk.client.clone())).await.unwrap();
    while let Ok(wake) = receiver.try_recv() {
        assert_eq!(wake, Wake::Everything, "no news come after the end of the subscription");
    }
}

#[tokio::test]
async fn broken_connection_wakes_everything_and_the_next_one_has_its_channels() {
    let mut server = Server::start().await;
    let desk = Desk::found(&server).await;
    let (wakes, mut receiver) = wakes_of(&server, &desk).await;
    wakes.subscribe(&Channel::Client(desk.client.clone())).await.unwrap();
    let killed: u64 = server.run(&["CLIENT", "KILL", "TYPE", "pubsub"]).await;
    assert_eq!(killed, 1);
    assert_eq!(
        next(&mut receiver).await,
        Wake::Everything,
        "waiting clients read the state again"
    );
    wakes.state().await.unwrap();
    assert_eq!(
        next(&mut receiver).await,
        Wake::Everything,
        "and what was missed meanwhile"
    );
    let channel = format!("ac:{{{}}}:wake:{}", desk.namespace, desk.client);
    let heard: u64 = server.run(&["PUBLISH", &channel, "ticket"]).await;
    assert_eq!(heard, 1);
    assert_eq!(next(&mut receiver).await, Wake::Topic("ticket".to_owned()));
    server.kill();
    assert_eq!(next(&mut receiver).await, Wake::Everything);
    crate::server::unavailable(wakes.subscribe(&Channel::Leader).await);
}

#[tokio::test]
async fn engine_that_is_dropped_wakes_everything() {
    let server = Server::start().await;
    let desk = Desk::found(&server).await;
    let (wakes, mut receiver) = wakes_of(&server, &desk).await;
    wakes.subscribe(&Channel::Leader).await.unwrap();
    drop(wakes);
    assert_eq!(next(&mut receiver).await, Wake::Everything);
}

#[tokio::test]
async fn user_that_must_not_subscribe_can_wait_without_wake_ups() {
    let server = Server::start().await;
    let desk = Desk::found(&server).await;
    let () = server
        .run(&["ACL", "SETUSER", "bob", "on", ">pw", "~*", "resetchannels", "+@all"])
        .await;
    let url = RedisUrl::parse(&format!("redis://bob:pw@127.0.0.1:{}", server.port)).unwrap();
    let (wakes, _) = wakes_at(url, &desk).await;
    wakes.subscribe(&Channel::Client(desk.client.clone())).await.unwrap();
    wakes.state().await.unwrap();
}
