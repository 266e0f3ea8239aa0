//! The stream of events through the library: complete, in order, and with reported gaps.

use std::time::Duration;

use agentcoord::core::audit::AppendAudit;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::{Csn, RequestNo};
use agentcoord::core::op::{Actor, Op};
use agentcoord::{EventStream, Store, StreamItem};
use agentcoord_testkit::redis_server::RedisServer;

use crate::place::Place;

/// The time limit for an event. It is shorter than the interval of the slow poll, which is five seconds.
const SOON: Duration = Duration::from_secs(4);

async fn next(stream: &mut EventStream) -> StreamItem {
    tokio::time::timeout(SOON, stream.next())
        .await
        .expect("told before the slow look")
        .unwrap()
}

/// Returns the number of the next item, which must be an event.
async fn number(stream: &mut EventStream) -> u64 {
    match next(stream).await {
        StreamItem::Event(event) => event.csn.0,
        other => panic!("{other:?}"),
    }
}

async fn last(store: &Store) -> Csn {
    store.state().await.unwrap().csn
}

#[tokio::test]
async fn stream_gives_every_event_once_while_many_write() {
    for place in [Place::files(), Place::redis()] {
        let watcher = place.session("watcher").await.unwrap();
        let mut stream = watcher.connection().events(None);
        stream.begin().await.unwrap();
        let begun = last(&watcher.store().await.unwrap()).await.0;
        let mut writing = Vec::new();
        for name in ["ada", "bob", "cyd", "dan"] {
            let client = place.session(name).await.unwrap();
            writing.push(tokio::spawn(async move {
                for number in 0..50 {
                    client
                        .log_decision("test", format!("{number}"), "because")
                        .await
                        .unwrap();
                }
                client.close().await.unwrap();
            }));
        }
        for task in writing {
            task.await.unwrap();
        }
        let end = last(&watcher.store().await.unwrap()).await.0;
        assert!(end >= begun + 4 * 52);
        for expected in begun + 1..=end {
            assert_eq!(number(&mut stream).await, expected);
        }
        // A stream from any place in the log returns the same events.
        let mut again = watcher.connection().events(Some(Csn(begun + 7)));
        assert_eq!(number(&mut again).await, begun + 8);
        watcher.close().await.unwrap();
    }
}

#[tokio::test]
async fn event_reaches_a_waiting_stream_without_a_poll() {
    for place in [Place::files(), Place::redis()] {
        let watcher = place.session("watcher").await.unwrap();
        let other = place.session("other").await.unwrap();
        let mut stream = watcher.connection().events(None);
        stream.begin().await.unwrap();
        for _ in 0..3 {
            // Cancelled while it waits. The next call continues at the same place.
            drop(tokio::time::timeout(Duration::from_millis(20), stream.next()).await);
            let seq = other.log_decision("test", "x", "y").await.unwrap();
            let event = loop {
                match next(&mut stream).await {
                    StreamItem::Event(event) if event.verb == "audit/append" => break event,
                    // The leader seals the log at any time.
                    StreamItem::Event(_) => {}
                    other => panic!("{other:?}"),
                }
            };
            assert_eq!(event.images[0].key, seq.to_string());
        }
        other.close().await.unwrap();
        watcher.close().await.unwrap();
    }
}

#[tokio::test]
async fn switch_of_the_engine_is_followed() {
    let server = RedisServer::start();
    let place = Place::on(&server.url());
    let one = place.session("one").await.unwrap();
    one.log_decision("test", "before", "x").await.unwrap();
    let connection = one.connection().clone();
    one.close().await.unwrap();
    // The leader has nothing left to do, so there are no further events.
    agentcoord::audit::seal(&connection, u64::MAX).await.unwrap();
    let end = last(&connection.store().await.unwrap()).await;
    let mut early = connection.events(Some(Csn(0)));
    assert_eq!(number(&mut early).await, 1);
    let mut late = connection.events(Some(end));
    late.begin().await.unwrap();
    connection.switch(EngineKind::Files, "human:eve").await.unwrap();
    let two = place.session("two").await.unwrap();
    let begun = number(&mut late).await;
    assert_eq!(begun, end.0 + 1, "the numbers go on where they were");
    // Events of the old log that the first stream had not read are not in the new log.
    let mut missing = Vec::new();
    loop {
        match next(&mut early).await {
            StreamItem::Event(event) if event.csn.0 <= end.0 => missing.push(event.csn.0),
            StreamItem::Gap { from, to } => {
                assert_eq!((from.0, to.0), (missing.last().copied().unwrap_or(1) + 1, end.0));
                break;
            }
            StreamItem::Event(event) => {
                assert_eq!(missing.last().copied(), Some(end.0), "{event:?} came without a gap");
                break;
            }
            other => panic!("{other:?}"),
        }
    }
    two.close().await.unwrap();
}

#[tokio::test]
async fn cursor_older_than_the_log_gets_a_gap() {
    let server = RedisServer::start();
    let place = Place::on(&server.url());
    let ada = place.session("ada").await.unwrap();
    for number in 0..10 {
        ada.log_decision("test", format!("{number}"), "because").await.unwrap();
    }
    let end = last(&ada.store().await.unwrap()).await.0;
    // The server would remove the oldest events in time.
    let mut redis = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
    let keys: Vec<String> = redis::cmd("KEYS").arg("*:events").query(&mut redis).unwrap();
    let minimum = format!("{}-0", end - 2);
    redis::cmd("XTRIM")
        .arg(&keys[0])
        .arg("MINID")
        .arg(minimum)
        .exec(&mut redis)
        .unwrap();
    let mut stream = ada.connection().events(Some(Csn(2)));
    assert_eq!(
        next(&mut stream).await,
        StreamItem::Gap {
            from: Csn(3),
            to: Csn(end - 3)
        }
    );
    for expected in end - 2..=end {
        assert_eq!(number(&mut stream).await, expected);
    }
    ada.close().await.unwrap();
}

#[tokio::test]
async fn cursor_beyond_the_log_is_told_so() {
    let place = Place::files();
    let ada = place.session("ada").await.unwrap();
    let end = last(&ada.store().await.unwrap()).await.0;
    let mut stream = ada.connection().events(Some(Csn(end + 5)));
    assert_eq!(
        next(&mut stream).await,
        StreamItem::Ahead {
            since: Csn(end + 5),
            last: Csn(end)
        }
    );
    ada.log_decision("test", "x", "y").await.unwrap();
    assert_eq!(number(&mut stream).await, end + 1);
    ada.close().await.unwrap();
}

/// Checks that a stream on files is notified of a step through another connection. The file engine notifies followers
/// only while there are any.
#[tokio::test]
async fn step_through_another_connection_is_heard_on_files() {
    let place = Place::files();
    let ada = place.session("ada").await.unwrap();
    let mut stream = ada.connection().events(None);
    stream.begin().await.unwrap();
    let store = ada.store().await.unwrap();
    let stranger = agentcoord::core::ids::Id::random();
    for number in 1..=20 {
        let body = AppendAudit { entry: "{}".to_owned() };
        let (client, request) = (stranger.clone(), RequestNo(number));
        let epoch = store.engine().epoch();
        store
            .run(&Op {
                epoch,
                client,
                request,
                actor: Actor::System,
                fence: None,
                body,
            })
            .await
            .unwrap();
        let event = loop {
            let StreamItem::Event(event) = next(&mut stream).await else {
                panic!("no event")
            };
            // The leader of the session writes events of its own, such as seals.
            if event.client == stranger {
                break event;
            }
        };
        assert_eq!(event.request, RequestNo(number));
    }
    ada.close().await.unwrap();
}

#[tokio::test]
async fn stream_of_a_client_begins_with_its_call() {
    let place = Place::files();
    let client = place.session("ada").await.unwrap();
    let mut events = client.events(None).await.unwrap();
    client.log_decision("test", "the first", "because").await.unwrap();
    let StreamItem::Event(event) = events.next().await.unwrap() else {
        panic!("no event")
    };
    assert_eq!(event.verb, "audit/append");
    client.close().await.unwrap();
}
