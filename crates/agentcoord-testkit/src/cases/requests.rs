//! What every mutation has in common: a request number, safe repeats, and an event.

use agentcoord_core::agent::Tick;
use agentcoord_core::audit::AppendAudit;
use agentcoord_core::board::{OpenThread, PostMessage};
use agentcoord_core::ids::Epoch;
use agentcoord_core::limits;
use agentcoord_core::lock::{Acquire, AcquireLock, WithdrawLock};
use agentcoord_core::op::{Call, Op, answer};
use agentcoord_core::record::RingRecord;
use agentcoord_core::request::VoidRequest;
use agentcoord_core::table::Table;
use agentcoord_core::task::{CompleteTask, CreateTasks, NewTask};
use agentcoord_core::time::NEVER;
use agentcoord_core::{Disposition, Error};

use crate::actor::{Scene, assert_refused, expect_contended, expect_granted, lock_request};
use crate::assert_err;

fn audit_entry(text: &str) -> AppendAudit {
    AppendAudit::new(text.to_owned())
}

/// Checks that a repeated request returns the original response and has no effect, for every kind of mutation.
pub async fn retry_returns_the_first_response(scene: Scene) {
    let ada = scene.agent("ada").await;
    let create = ada.op(CreateTasks::new(vec![NewTask::titled("once")]));
    let append = ada.op(audit_entry("{}"));
    let open = ada.op(OpenThread::new("once", Some("text".to_owned())));

    let created = ada.send(&create).await.expect("accepted");
    let appended = ada.send(&append).await.expect("accepted");
    let opened = ada.send(&open).await.expect("accepted");
    let post = ada.op(PostMessage::new(&opened.thread, "x"));
    let posted = ada.send(&post).await.expect("accepted");

    let before = scene.csn().await;
    scene.advance(10_000).await;
    for _ in 0..3 {
        assert_eq!(ada.send(&create).await.expect("repeated"), created);
        assert_eq!(ada.send(&append).await.expect("repeated"), appended);
        assert_eq!(ada.send(&open).await.expect("repeated"), opened);
        assert_eq!(ada.send(&post).await.expect("repeated"), posted);
    }
    assert_eq!(scene.csn().await, before);
}

/// Checks that a repeated request gets its response even if its session has ended in the meantime.
pub async fn retry_is_answered_after_the_session_ends(scene: Scene) {
    let ada = scene.agent("ada").await;
    let op = ada.op(audit_entry("{}"));
    let first = ada.send(&op).await.expect("accepted");

    ada.deregister().await;
    assert_eq!(ada.send(&op).await.expect("repeated"), first);
}

/// Checks that reusing a request number with a different body is refused.
pub async fn reused_number_needs_the_same_body(scene: Scene) {
    let ada = scene.agent("ada").await;
    let op = ada.op(audit_entry("{\"a\":1}"));
    ada.send(&op).await.expect("accepted");

    let before = scene.csn().await;
    let number = op.request.0;
    let other = ada.op_numbered(number, audit_entry("{\"a\":2}"));
    assert_refused(ada.send(&other).await, "request_reused");

    let other_verb = ada.op_numbered(number, lock_request(&["a"]));
    assert_refused(ada.send(&other_verb).await, "request_reused");
    assert_eq!(scene.csn().await, before);
}

/// Checks that blobs count as part of the body, so reusing a request number with a different text is refused.
pub async fn reused_number_needs_the_same_blobs(scene: Scene) {
    let ada = scene.agent("ada").await;
    let body = OpenThread::new("a question", Some("first".to_owned()));
    let op = ada.op(body.clone());
    ada.send(&op).await.expect("accepted");

    let edited = OpenThread {
        text: Some("second".to_owned()),
        ..body
    };
    let other = ada.op_numbered(op.request.0, edited);
    assert_refused(ada.send(&other).await, "request_reused");
}

/// Checks that two clients can use the same request number for different requests.
pub async fn request_numbers_are_per_client(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let one = ada.op_numbered(77, audit_entry("{}"));
    let two = bob.op_numbered(77, audit_entry("{}"));

    let one = ada.send(&one).await.expect("accepted");
    let two = bob.send(&two).await.expect("accepted");
    assert_eq!((one.seq, two.seq), (1, 2));
}

/// Checks that a request is refused as too old if its number is a full window behind the newest one in its slot.
pub async fn a_number_below_the_window_is_too_old(scene: Scene) {
    let ada = scene.agent("ada").await;
    let old = ada.op_numbered(20, audit_entry("{}"));
    ada.send(&old).await.expect("accepted");

    let new = ada.op_numbered(20 + limits::REPLAY_WINDOW, audit_entry("{}"));
    ada.send(&new).await.expect("accepted");

    let before = scene.csn().await;
    assert_err!(ada.send(&old).await, Error::TooOld { request } if request == old.request);
    assert_eq!(scene.csn().await, before);
}

/// Checks that the newest 256 requests are remembered, and no older ones.
pub async fn the_window_holds_the_newest_requests(scene: Scene) {
    let person = scene.human("grace").await;
    let mut responses = Vec::new();
    for number in 1..=limits::REPLAY_WINDOW + 10 {
        let op = person.op_numbered(number, audit_entry(&format!("{{\"n\":{number}}}")));
        responses.push((person.send(&op).await.expect("accepted"), op));
    }

    let before = scene.csn().await;
    for (number, (response, op)) in (1..).zip(&responses) {
        if number <= 10 {
            assert_err!(person.send(op).await, Error::TooOld { .. });
        } else {
            assert_eq!(person.send(op).await.expect("repeated"), *response);
        }
    }
    assert_eq!(scene.csn().await, before);
}

/// Checks that a refused request changes nothing and can be resent with the same number.
pub async fn refused_request_can_be_resent(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold(&["a"]).await;
    let body = AcquireLock {
        wait: Some(0),
        ..lock_request(&["a"])
    };
    let op = bob.op(body);
    let before = scene.csn().await;

    assert!(matches!(bob.send(&op).await, Ok(Acquire::Contended { .. })));
    assert_eq!(
        scene.csn().await,
        before,
        "a request that changed nothing leaves no record"
    );

    ada.release(held.token).await.expect("held");
    expect_granted(bob.send(&op).await.expect("accepted"));
}

/// Checks that withdrawing another kind of request changes nothing and is not an error.
pub async fn withdrawing_another_kind_of_request_does_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let create = ada.op(CreateTasks::new(vec![NewTask::titled("a task")]));
    ada.send(&create).await.expect("accepted");

    let request = WithdrawLock {
        request: create.request,
        confirm: None,
    };
    let released = ada.run(request).await.expect("accepted");
    assert!(released.paths.is_empty());
    assert!(!ada.send(&create).await.expect("still answered").items[0].duplicate);

    let append = ada.op(audit_entry("{}"));
    ada.send(&append).await.expect("accepted");
    assert_eq!(ada.withdraw_task(append.request).await, None);
}

/// Checks that a client's replay slots are removed after a long period of inactivity, and no sooner.
pub async fn replay_slots_expire_when_idle(scene: Scene) {
    let person = scene.human("grace").await;
    let op = person.op(audit_entry("{}"));
    person.send(&op).await.expect("accepted");

    scene.advance(limits::REPLAY_TTL).await;
    scene.settle().await;
    assert_eq!(person.send(&op).await.expect("repeated").seq, 1);

    scene.advance(2 * limits::REPLAY_TTL).await;
    scene.settle().await;
    let slot = RingRecord::key(person.client(), op.request);
    let fetched = scene.store().engine().fetch(Table::Ring, &[slot]).await;
    assert_eq!(fetched.expect("readable"), [None]);
}

/// Checks that each mutation produces one event with its actor, verb and changed records, and that events are numbered
/// without gaps.
pub async fn every_mutation_is_one_event(scene: Scene) {
    let ada = scene.agent("ada").await;
    let before = scene.csn().await;

    let op = ada.op(lock_request(&["a", "b"]));
    let lock = expect_granted(ada.send(&op).await.expect("accepted"));
    ada.create_titled("a task").await;
    ada.release(lock.token).await.expect("held");

    let events = scene.events(before).await;
    assert_eq!(
        events.iter().map(|e| e.verb.as_str()).collect::<Vec<_>>(),
        ["lock/acquire", "task/create", "lock/release"]
    );
    assert!(events.iter().zip(before.0 + 1..).all(|(e, csn)| e.csn.0 == csn));
    assert_eq!(
        (&events[0].client, events[0].request, &events[0].actor),
        (&op.client, op.request, &op.actor)
    );

    let image = events[2]
        .images
        .iter()
        .find(|i| i.table == Table::Lock)
        .expect("the event includes the lock");
    assert_eq!(
        (image.key.as_str(), image.record.len()),
        (lock.token.to_string().as_str(), 0),
        "gone"
    );

    assert_eq!(scene.store().events(before, 2).await.expect("readable"), events[..2]);
}

/// Checks that an operation for another epoch is refused and changes nothing.
pub async fn operation_from_another_epoch_is_refused(scene: Scene) {
    let person = scene.human("grace").await;
    let mut op = person.op(audit_entry("{}"));
    op.epoch = Epoch(op.epoch.0 + 1);

    let error = person.send(&op).await.expect_err("it is fenced out");
    assert_eq!(error.disposition(), Disposition::Unavailable, "{error:?}");
    assert_eq!(scene.store().audit().extent().await.expect("readable").entries, 0);
}

/// Checks that simultaneous copies of a request take effect once.
pub async fn concurrent_retries_take_effect_once(scene: Scene) {
    let person = std::sync::Arc::new(scene.human("grace").await);
    let number = person.op(()).request.0;
    let mut handles = Vec::new();
    for _ in 0..8 {
        let person = person.clone();
        handles.push(tokio::spawn(async move {
            person.send(&person.op_numbered(number, audit_entry("{}"))).await
        }));
    }

    for handle in handles {
        assert_eq!(handle.await.expect("no panic").expect("accepted").seq, 1);
    }
    assert_eq!(scene.store().audit().extent().await.expect("readable").entries, 1);
}

/// Checks that an empty state has nothing due and all counters at zero.
pub async fn initial_state_is_empty(scene: Scene) {
    let (state, _) = scene.store().engine().state().await.expect("readable");
    assert_eq!((state.csn.0, state.token.0, state.audit), (0, 0, 0));
    assert_eq!((state.next_due, state.next_calendar), (NEVER, NEVER));
    assert!(scene.store().locks().list().await.expect("readable").is_empty());
    assert!(scene.store().approvals().list(None).await.expect("readable").is_empty());
}

/// Checks that the response to a repeated request is definitive. If the first copy arrives later, it has no effect,
/// since the client would never find out about it.
pub async fn late_original_of_a_retry_has_no_effect(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = bob.hold(&["a"]).await;
    let request = AcquireLock {
        wait: Some(0),
        ..lock_request(&["a"])
    };
    let first = ada.op(request);

    let mut again = Call::encode(&first).expect("a valid request");
    again.again = true;
    let response = scene.store().engine().step(again).await.expect("an answer");
    expect_contended(answer::<AcquireLock>(&response).expect("no refusal"));

    bob.release(held.token).await.expect("held");
    expect_contended(ada.send(&first).await.expect("the response that the client received"));
    assert!(scene.holders("a").await.is_empty());
}

/// Checks that voiding a request decides its outcome: either it has already taken effect, or it never will, even if it
/// arrives late.
pub async fn voided_request_has_no_effect(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let system = scene.system().await;
    let done = ada.op(audit_entry("{\"a\":1}"));
    let late = ada.op(audit_entry("{\"a\":2}"));
    let seq = ada.send(&done).await.expect("accepted");

    let void = |op: &Op<AppendAudit>| VoidRequest {
        client: op.client.clone(),
        request: op.request,
    };

    assert!(
        system.run(void(&done)).await.expect("accepted").settled,
        "it already took effect"
    );
    assert!(
        !system.run(void(&late)).await.expect("accepted").settled,
        "it never took effect"
    );

    let csn = scene.csn().await;
    assert!(
        matches!(ada.send(&late).await, Err(Error::TooOld { .. })),
        "it arrived too late"
    );
    assert_eq!(ada.send(&done).await.expect("repeated"), seq);

    assert!(
        system.run(void(&late)).await.expect("accepted").settled,
        "nothing is left to settle"
    );
    assert_refused(bob.run(void(&late)).await, "system_only");
    assert_eq!(scene.csn().await, csn);
}

/// Checks that refusing a repeated request is also definitive.
pub async fn late_original_of_a_refused_retry_has_no_effect(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = ada.op(PostMessage::new("0".repeat(8), "x"));

    let mut again = Call::encode(&first).expect("a valid request");
    again.again = true;
    let response = scene.store().engine().step(again.clone()).await.expect("an answer");
    assert!(matches!(answer::<PostMessage>(&response), Err(Error::NotFound { .. })));

    let csn = scene.csn().await;
    assert!(matches!(ada.send(&first).await, Err(Error::NotFound { .. })));
    assert_eq!(
        scene.store().engine().step(again).await.expect("the same response"),
        response
    );
    assert_eq!(scene.csn().await, csn, "the refusal was remembered once");
}

/// Checks that a refused request stores no text, even when the refusal is definitive, because the text belongs to a
/// record that the request didn't change.
pub async fn refused_retry_stores_no_blob(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    ada.create_titled("one").await;
    let claim = ada.claim().await;
    let id = scene.task(&claim.key).await.record.id;

    let completion =
        |result: &str| CompleteTask::new(claim.key.clone(), id.clone(), claim.token, Some(result.to_owned()));

    let mut again = Call::encode(&bob.op(completion("\"of bob\""))).expect("a valid request");
    again.again = true;
    let response = scene.store().engine().step(again).await.expect("an answer");
    assert!(answer::<CompleteTask>(&response).is_err(), "bob doesn't own the task");

    ada.run(completion("\"of ada\"")).await.expect("claimed");
    assert_eq!(scene.detail(&claim.key).await.result.as_deref(), Some("\"of ada\""));
}

/// Checks that a tick that removes one idle client's replay slots leaves the next client's slots for a later tick.
pub async fn full_tick_defers_remaining_work(scene: Scene) {
    for _ in 0..2 {
        let client = scene.system().await;
        for _ in 0..limits::WORK_PER_STEP {
            client.run(audit_entry("{}")).await.expect("accepted");
        }
    }

    scene.advance(3 * limits::REPLAY_TTL).await;
    let system = scene.system().await;
    for next_in in [Some(0), Some(2 * limits::REPLAY_TTL)] {
        let ticked = system.run(Tick { most: 64 }).await.expect("accepted");
        assert_eq!((ticked.settled, ticked.next_in), (1, next_in));
    }
}
