//! The event stream is complete and ordered, and reports any gaps.

use std::time::Duration;

use agentcoord::backend::Store;
use agentcoord::core::audit::AppendAudit;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::ids::{Csn, RequestNo};
use agentcoord::core::op::{Actor, Op};
use agentcoord::messaging::{EventStream, StreamItem};
use agentcoord_testkit::redis_server::RedisServer;

use crate::support::test_env::TestEnv;
use crate::support::without_timers;

async fn next_item(stream: &mut EventStream) -> StreamItem {
    without_timers(stream.next()).await.unwrap()
}

/// Returns the sequence number of the next item, which must be an event.
async fn next_csn(stream: &mut EventStream) -> u64 {
    match next_item(stream).await {
        StreamItem::Event(event) => event.csn.0,
        other => panic!("{other:?}"),
    }
}

async fn last_csn(store: &Store) -> Csn {
    store.state().await.unwrap().csn
}

#[tokio::test]
async fn stream_yields_every_event_once_with_concurrent_writers() {
    for env in [TestEnv::sqlite(), TestEnv::redis()] {
        let watcher = env.session("watcher").await.unwrap();
        let mut stream = watcher.connection().events(None);
        stream.begin().await.unwrap();
        let start = last_csn(&watcher.store().await.unwrap()).await.0;

        let mut writers = Vec::new();
        for name in ["ada", "bob", "cyd", "dan"] {
            let client = env.session(name).await.unwrap();
            writers.push(tokio::spawn(async move {
                for number in 0..50 {
                    client
                        .log_decision("test", format!("{number}"), "because")
                        .await
                        .unwrap();
                }
                client.close().await.unwrap();
            }));
        }
        for task in writers {
            task.await.unwrap();
        }

        let end = last_csn(&watcher.store().await.unwrap()).await.0;
        assert!(end >= start + 4 * 52);
        for expected in start + 1..=end {
            assert_eq!(next_csn(&mut stream).await, expected);
        }

        // A stream can start from any position in the log.
        let mut resumed = watcher.connection().events(Some(Csn(start + 7)));
        assert_eq!(next_csn(&mut resumed).await, start + 8);

        watcher.close().await.unwrap();
    }
}

#[tokio::test]
async fn event_reaches_a_waiting_stream_without_a_poll() {
    for env in [TestEnv::sqlite(), TestEnv::redis()] {
        let watcher = env.session("watcher").await.unwrap();
        let other = env.session("other").await.unwrap();
        let mut stream = watcher.connection().events(None);
        stream.begin().await.unwrap();

        for _ in 0..3 {
            // After a cancelled wait, the next call resumes from the same position.
            drop(tokio::time::timeout(Duration::from_millis(20), stream.next()).await);

            let event = async {
                loop {
                    match next_item(&mut stream).await {
                        StreamItem::Event(event) if event.verb == "audit/append" => break event,
                        // The leader may seal the log at any time.
                        StreamItem::Event(_) => {}
                        other => panic!("{other:?}"),
                    }
                }
            };
            let (event, seq) = tokio::join!(biased; event, other.log_decision("test", "x", "y"));
            assert_eq!(event.images[0].key, seq.unwrap().to_string());
        }

        other.close().await.unwrap();
        watcher.close().await.unwrap();
    }
}

#[tokio::test]
async fn stream_follows_a_backend_switch() {
    let server = RedisServer::start();
    let env = TestEnv::with_redis_at(&server.url()).patient();
    let one = env.session("one").await.unwrap();
    one.log_decision("test", "before", "x").await.unwrap();
    let connection = one.connection().clone();
    one.close().await.unwrap();

    // The leader has nothing left to do, so there are no further events.
    agentcoord::audit::seal(&connection, u64::MAX).await.unwrap();
    let end = last_csn(&connection.store().await.unwrap()).await;

    let mut early = connection.events(Some(Csn(0)));
    assert_eq!(next_csn(&mut early).await, 1);
    let mut late = connection.events(Some(end));
    late.begin().await.unwrap();

    connection.switch(EngineKind::Sqlite, "human:eve").await.unwrap();
    let two = env.session("two").await.unwrap();
    let first = next_csn(&mut late).await;
    assert_eq!(first, end.0 + 1, "sequence numbers continue across the switch");

    // The new log doesn't have the old events that the first stream hadn't read yet.
    let mut seen = Vec::new();
    loop {
        match next_item(&mut early).await {
            StreamItem::Event(event) if event.csn.0 <= end.0 => seen.push(event.csn.0),
            StreamItem::Gap { from, to } => {
                assert_eq!((from.0, to.0), (seen.last().copied().unwrap_or(1) + 1, end.0));
                break;
            }
            StreamItem::Event(event) => {
                assert_eq!(seen.last().copied(), Some(end.0), "{event:?} came without a gap");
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
    let env = TestEnv::with_redis_at(&server.url()).patient();
    let ada = env.session("ada").await.unwrap();
    for number in 0..10 {
        ada.log_decision("test", format!("{number}"), "because").await.unwrap();
    }
    let end = last_csn(&ada.store().await.unwrap()).await.0;

    // Trim the oldest events, as the server eventually would.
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
        next_item(&mut stream).await,
        StreamItem::Gap {
            from: Csn(3),
            to: Csn(end - 3)
        }
    );
    for expected in end - 2..=end {
        assert_eq!(next_csn(&mut stream).await, expected);
    }

    ada.close().await.unwrap();
}

#[tokio::test]
async fn cursor_ahead_of_the_log_is_reported() {
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
    let end = last_csn(&ada.store().await.unwrap()).await.0;

    let mut stream = ada.connection().events(Some(Csn(end + 5)));
    assert_eq!(
        next_item(&mut stream).await,
        StreamItem::Ahead {
            since: Csn(end + 5),
            last: Csn(end)
        }
    );

    ada.log_decision("test", "x", "y").await.unwrap();
    assert_eq!(next_csn(&mut stream).await, end + 1);
    ada.close().await.unwrap();
}

/// The SQLite backend only sends notifications while someone is following the log.
#[tokio::test]
async fn sqlite_stream_is_woken_by_another_clients_write() {
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
    let mut stream = ada.connection().events(None);
    stream.begin().await.unwrap();

    let store = ada.store().await.unwrap();
    let other_client = agentcoord::core::ids::Id::random();
    for number in 1..=20 {
        let body = AppendAudit::new("{}".to_owned());
        let op = Op {
            epoch: store.engine().epoch(),
            client: other_client.clone(),
            request: RequestNo(number),
            actor: Actor::System,
            fence: None,
            body,
        };
        store.run(&op).await.unwrap();

        let event = loop {
            let StreamItem::Event(event) = next_item(&mut stream).await else {
                panic!("no event")
            };
            // The leader writes events of its own, such as seals.
            if event.client == other_client {
                break event;
            }
        };
        assert_eq!(event.request, RequestNo(number));
    }

    ada.close().await.unwrap();
}

#[tokio::test]
async fn stream_starts_when_it_is_created() {
    let env = TestEnv::sqlite();
    let client = env.session("ada").await.unwrap();
    let mut events = client.events(None).await.unwrap();

    client.log_decision("test", "the first", "because").await.unwrap();
    let StreamItem::Event(event) = events.next().await.unwrap() else {
        panic!("no event")
    };
    assert_eq!(event.verb, "audit/append");

    client.close().await.unwrap();
}
