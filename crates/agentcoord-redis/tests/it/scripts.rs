//! Tests what the scripts guarantee in any server state: they're atomic, make few calls, and replay repeated requests.

use agentcoord_core::Error;
use agentcoord_core::agent::{Deregister, Heartbeat, ProcessIdentity, Register, Tick};
use agentcoord_core::board::OpenThread;
use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Csn, RequestNo, Token};
use agentcoord_core::lock::{Acquire, AcquireLock, ConfirmLock, WithdrawLock};
use agentcoord_core::op::{Actor, answer, decode};
use agentcoord_core::record::{AgentRecord, RingRecord};
use agentcoord_core::table::{Range, Table};
use agentcoord_core::task::{Claim, ClaimTask, CompleteTask, CreateTasks, NewTask, TaskStatus, WithdrawTask};
use agentcoord_testkit::wait;

use crate::server::{Client, Server, acquire, expect_unavailable, register, release};

#[tokio::test]
async fn released_lock_goes_to_the_queued_agent() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, registered) = client.register("ann").await;
    let (bob, _) = client.register("bob").await;
    assert_eq!(registered.name, "ann");

    let Acquire::Granted(grant) = client.send(&ann, acquire("src/a.rs")).await.unwrap() else {
        panic!("not granted")
    };
    assert!(grant.token >= Token::first(client.admission.epoch));

    let queued = client.encode(&bob, acquire("src/a.rs"));
    let reply = answer::<AcquireLock>(&client.engine.step(queued).await.unwrap()).unwrap();
    let Acquire::Queued { ticket, .. } = reply else {
        panic!("not queued: {reply:?}")
    };

    client.send(&ann, release(grant.number)).await.unwrap();
    let confirm = ConfirmLock { ticket };
    let Acquire::Granted(second) = client.send(&bob, confirm).await.unwrap() else {
        panic!("not handed over")
    };
    assert!(second.token > grant.token);

    let (state, reading) = client.engine.state().await.unwrap();
    assert_eq!(
        (state.counts.sessions, state.counts.locks, state.counts.lock_waiters),
        (2, 1, 0)
    );
    assert!(reading.wall > 1_600_000_000_000);

    let events = client.engine.events(Csn(0), 100).await.unwrap();
    let numbers: Vec<u64> = events.iter().map(|e| e.csn.0).collect();
    assert_eq!(numbers, (1..=state.csn.0).collect::<Vec<_>>());
    assert_eq!(events[4].wakes.len(), 1, "the release woke the waiter: {:?}", events[4]);
}

#[tokio::test]
async fn rust_decodes_records_and_replies_written_by_scripts() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let mut body = register("ann");
    body.process = Some(ProcessIdentity {
        pid: 7,
        started: 1 << 40,
        ..Default::default()
    });
    let registered = client.send(&Actor::System, body).await.unwrap();

    let bytes = client
        .engine
        .fetch(Table::Agent, std::slice::from_ref(&registered.agent))
        .await
        .unwrap();
    let agent: AgentRecord = decode(bytes[0].as_ref().unwrap(), "agent").unwrap();
    assert_eq!(agent.capabilities, Vec::<String>::new());

    let slot = RingRecord::key(&client.id, RequestNo(1));
    let bytes = client
        .engine
        .fetch(Table::Ring, &[slot, "nobody/1".to_owned()])
        .await
        .unwrap();
    let ring: RingRecord = decode(bytes[0].as_ref().unwrap(), "ring").unwrap();
    assert_eq!(answer::<Register>(&ring.answer).unwrap(), registered);
    assert_eq!(bytes[1], None);
    assert_eq!(client.engine.scan(&Range::under(&["live"]), 10).await.unwrap().len(), 1);
}

#[tokio::test]
async fn empty_reply_can_be_decoded() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let withdraw = WithdrawTask {
        request: RequestNo(99),
        confirm: None,
    };
    let withdrawn = client.send(&Actor::System, withdraw).await.unwrap();
    assert_eq!(withdrawn.key, None);

    let withdraw = WithdrawLock {
        request: RequestNo(98),
        confirm: None,
    };
    let released = client.send(&Actor::System, withdraw).await.unwrap();
    assert!(released.paths.is_empty());

    let ticked = client.send(&Actor::System, Tick { most: 64 }).await.unwrap();
    assert!(
        ticked.next_in.is_some(),
        "this client's replay slots should expire eventually"
    );
}

#[tokio::test]
async fn task_is_created_claimed_and_completed() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let mut task = NewTask::titled("build");
    task.payload = Some("{\"a\":1}".to_owned());
    let created = client
        .send(&Actor::Human("eve".into()), CreateTasks::new(vec![task.clone()]))
        .await
        .unwrap();

    let Claim::Claimed(claim) = client.send(&ann, ClaimTask::new(Vec::new())).await.unwrap() else {
        panic!("not claimed")
    };
    assert_eq!(claim.key, created.items[0].key);

    let complete = CompleteTask::new(claim.key, task.id.clone(), claim.token, Some("\"done\"".to_owned()));
    assert_eq!(client.send(&ann, complete).await.unwrap().status, TaskStatus::Completed);

    let names = [
        format!("task/{}/input", task.id),
        format!("task/{}/result", task.id),
        "task/x/y".to_owned(),
    ];
    let blobs = client.engine.blobs(&names).await.unwrap();
    let input = b"\x94\xa7{\"a\":1}\xc0\xc0\x90".to_vec();
    assert_eq!(blobs, [Some(input), Some(b"\"done\"".to_vec()), None]);
}

/// The library keeps claimed tasks between calls, but not once something else has changed the namespace.
#[tokio::test]
async fn claim_that_the_server_has_lost_cannot_be_completed() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;
    let task = NewTask::titled("build");
    client.send(&ann, CreateTasks::new(vec![task.clone()])).await.unwrap();

    for key in server.run::<Vec<String>>(&["KEYS", "*"]).await {
        let () = server.run(&["COPY", &key, &key, "DB", "1"]).await;
    }
    let Claim::Claimed(claim) = client.send(&ann, ClaimTask::new(Vec::new())).await.unwrap() else {
        panic!("not claimed")
    };
    let () = server.run(&["SWAPDB", "0", "1"]).await;

    let complete = CompleteTask::new(claim.key, task.id, claim.token, None);
    let refused = client.send(&ann, complete).await;
    assert!(matches!(refused, Err(Error::Stale { .. })), "{refused:?}");
}

#[tokio::test]
async fn uncontended_acquire_takes_at_most_twelve_calls() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    drop(client.send(&ann, acquire("warm")).await.unwrap());
    let before = server.command_count().await;
    let Acquire::Granted(_) = client.send(&ann, acquire("src/a.rs")).await.unwrap() else {
        panic!("not granted")
    };
    let acquire_calls = server.command_count().await - before;
    assert!(acquire_calls <= 12, "{acquire_calls} calls");

    let task = NewTask::titled("build");
    client.send(&ann, CreateTasks::new(vec![task.clone()])).await.unwrap();
    let Claim::Claimed(claim) = client.send(&ann, ClaimTask::new(Vec::new())).await.unwrap() else {
        panic!("not claimed")
    };
    let before = server.command_count().await;
    client
        .send(&ann, CompleteTask::new(claim.key, task.id, claim.token, None))
        .await
        .unwrap();
    let complete_calls = server.command_count().await - before;
    // One of them asks whether anybody is following the task.
    assert!(complete_calls <= 13, "{complete_calls} calls");

    let before = server.command_count().await;
    client.send(&ann, Heartbeat::default()).await.unwrap();
    let heartbeat_calls = server.command_count().await - before;
    assert!(heartbeat_calls <= 5, "{heartbeat_calls} calls");
}

#[tokio::test]
async fn repeated_request_gets_the_original_reply_after_a_reconnect() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let call = client.encode(&ann, acquire("a"));
    let first = client.engine.step(call.clone()).await.unwrap();

    let () = server.run(&["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]).await;
    let digest = server.digest().await;

    let replayed = wait::until_ok_async("the replay", async || match client.engine.step(call.clone()).await {
        Ok(bytes) => Ok(bytes),
        Err(Error::OutcomeUnknown { request, .. }) if request == call.request => Err("an unknown outcome"),
        Err(other) => panic!("{other:?}"),
    })
    .await;
    assert_eq!(replayed, first);
    assert_eq!(server.digest().await, digest);

    let mut reused = call;
    reused.digest = "0".repeat(16);
    let error = answer::<AcquireLock>(&client.engine.step(reused).await.unwrap()).unwrap_err();
    assert!(
        matches!(
            error,
            Error::Refused {
                policy: "request_reused",
                ..
            }
        ),
        "{error:?}"
    );
}

#[tokio::test]
async fn flushed_functions_are_reloaded() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;
    for path in ["a", "b", "c"] {
        let () = server.run(&["FUNCTION", "FLUSH"]).await;
        assert!(matches!(
            client.send(&ann, acquire(path)).await.unwrap(),
            Acquire::Granted(_)
        ));
    }
}

#[tokio::test]
async fn key_of_the_wrong_type_fails_the_transaction_without_changes() {
    let server = Server::start().await;
    for broken in ["hot", "index", "events", "meta"] {
        let client = Client::create(&server).await;
        let (ann, _) = client.register("ann").await;
        let broken = match broken {
            "meta" => client.meta_key(),
            rest => client.key(rest),
        };

        let () = server.run(&["DEL", &broken]).await;
        let () = server.run(&["LPUSH", &broken, "something else"]).await;
        let digest = server.digest().await;

        let acquired = client.send(&ann, acquire("a")).await.map(drop);
        // This transaction reads no index before it writes.
        let opened = client
            .send(&Actor::System, OpenThread::new("title", None))
            .await
            .map(drop);

        for result in [acquired, opened] {
            let error = result.unwrap_err();
            assert!(
                matches!(&error, Error::Corrupt { key, .. } if *key == broken),
                "{broken}: {error:?}"
            );
        }
        assert_eq!(server.digest().await, digest, "{broken}");
    }
}

#[tokio::test]
async fn corrupt_record_is_reported_without_changes() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, registered) = client.register("ann").await;
    let record = client.key(&format!("session:{}", registered.session));

    for garbage in ["", "\u{7f}", "garbage"] {
        let () = server.run(&["SET", &record, garbage]).await;
        let digest = server.digest().await;

        let error = client.send(&ann, acquire("a")).await.unwrap_err();
        assert!(
            matches!(&error, Error::Corrupt { key, .. } if *key == record),
            "{garbage:?}: {error:?}"
        );
        assert_eq!(server.digest().await, digest);
    }
}

#[tokio::test]
async fn full_server_refuses_new_data_but_allows_releases() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let Acquire::Granted(grant) = client.send(&ann, acquire("a")).await.unwrap() else {
        panic!("not granted")
    };
    let dropped = client.encode(&ann, acquire("c"));
    drop(client.engine.step(dropped.clone()).await.unwrap());

    let () = server.run(&["CONFIG", "SET", "maxmemory", "1mb"]).await;
    let () = server.run(&["CONFIG", "SET", "maxmemory-policy", "noeviction"]).await;
    let digest = server.digest().await;
    let reason = expect_unavailable(client.send(&ann, CreateTasks::new(vec![NewTask::titled("new")])).await);
    assert!(reason.contains("OOM") && reason.contains("maxmemory"), "{reason}");
    assert_eq!(server.digest().await, digest);

    client.send(&ann, Heartbeat::with_progress()).await.unwrap();
    client.send(&ann, release(grant.number)).await.unwrap();

    let request = dropped.request;
    let withdrawn = client
        .send(&ann, WithdrawLock { request, confirm: None })
        .await
        .unwrap();
    assert_eq!(withdrawn.paths.len(), 1);

    client
        .send(&ann, WithdrawTask { request, confirm: None })
        .await
        .unwrap();
    client.send(&ann, Deregister { reason: None }).await.unwrap();
}

#[tokio::test]
async fn expired_session_loses_its_locks_to_the_next_waiter() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;
    let (bob, _) = client.register("bob").await;

    let advance_half_a_ttl = async |wall: u64| {
        let meta = client.meta_key();
        let () = server.run(&["HSET", &meta, "freeze_wall", &wall.to_string()]).await;
        client.boot.advance(15_000);
    };

    drop(client.send(&ann, acquire("a")).await.unwrap());
    let Acquire::Queued { ticket, tick_in } = client.send(&bob, acquire("a")).await.unwrap() else {
        panic!("granted")
    };
    assert_eq!(tick_in, Some(15_000));

    advance_half_a_ttl(15_000).await;
    client.send(&bob, Heartbeat::default()).await.unwrap();
    advance_half_a_ttl(30_000).await;
    client.send(&Actor::System, Tick { most: 64 }).await.unwrap();
    let confirmed = client.send(&bob, ConfirmLock { ticket }).await.unwrap();
    assert!(matches!(confirmed, Acquire::Granted(_)), "{confirmed:?}");

    let error = client.send(&ann, Heartbeat::default()).await.unwrap_err();
    assert!(matches!(error, Error::Stale { .. }), "{error:?}");
}
