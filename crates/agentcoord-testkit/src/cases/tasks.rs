//! Creating, naming and listing tasks.

use std::time::Duration;

use agentcoord_core::ids::{Id, Token};
use agentcoord_core::table::Table;
use agentcoord_core::task::{Backoff, ClaimTask, CompleteTask, CreateTasks, FailTask, NewTask, TaskFilter, TaskStatus};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, assert_invalid, assert_refused, expect_claimed, id_prefix, strings};
use crate::assert_err;

pub(super) fn task_with_priority(title: &str, priority: u8) -> NewTask {
    NewTask::titled(title).priority(priority)
}

pub(super) fn tagged_task(title: &str, tags: &[&str]) -> NewTask {
    let mut task = NewTask::titled(title);
    task.tags = strings(tags);
    task
}

/// Checks that an idempotency key always refers to the first task created with it. Reusing it with different content is
/// refused.
pub async fn idempotency_key_returns_the_first_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keyed = |title: &str| NewTask::titled(title).key("import 7");
    let created = ada.run(CreateTasks::new(vec![keyed("same")])).await;
    let first = created.expect("accepted").items.remove(0);
    assert!(!first.duplicate);

    let before = scene.csn().await;
    let bob = scene.agent("bob").await;
    let again = bob.run(CreateTasks::new(vec![keyed("same")])).await.expect("accepted");
    assert_eq!(
        (again.items[0].key.as_str(), again.items[0].duplicate),
        (first.key.as_str(), true)
    );

    let other = ada
        .run(CreateTasks::new(vec![NewTask::titled("new"), keyed("other")]))
        .await;
    assert_err!(other, Error::Refused { policy: "key_reused", reason, .. } if reason.contains("import 7"));
    let events = scene.events(before).await;
    let mut images = events.iter().flat_map(|event| &event.images);
    let created = images.any(|image| image.key != first.key && image.table == Table::Task);
    assert!(!created, "a refused request creates none of its tasks");
}

/// Checks that an idempotency key is free once it has expired, even while its record is still stored.
pub async fn an_expired_idempotency_key_is_free(scene: Scene) {
    let grace = scene.human("grace").await;
    let keyed = |n: usize, title: &str| NewTask::titled(title).key(format!("key {n:03}"));
    let first = (0..limits::CREATE_CHUNK).map(|n| keyed(n, "first")).collect();
    grace.run(CreateTasks::new(first)).await.expect("accepted");

    scene.advance(limits::KEY_TTL).await;

    // The transaction deletes only a few expired keys before it checks the last one.
    let second = || CreateTasks::new(vec![keyed(limits::CREATE_CHUNK - 1, "second")]);
    let mut response = grace.run(second()).await.expect("different content is accepted");
    let created = response.items.remove(0);
    assert!(!created.duplicate);

    let again = grace.run(second()).await.expect("accepted").items.remove(0);
    assert_eq!((again.key, again.duplicate), (created.key, true));
}

/// Checks that a task can be claimed by its short ID, its full ID, or anything in between, ignoring hyphens and case.
pub async fn task_is_found_by_any_form_of_its_id(scene: Scene) {
    let ada = scene.agent("ada").await;
    let full_id: Id = "3f9a1c22-0b0d-4000-8000-000000000001".parse().expect("a uuid");
    let mut new_task = NewTask::titled("a task");
    new_task.id = full_id;
    let key = ada.create(new_task).await;
    assert_eq!(key, "3f9a1c22");

    for input in ["3f9a1c22", "3F9A1C22-0b0d", "3f9a1c220b0d40008000000000000001"] {
        let claim = expect_claimed(ada.claim_id(input).await.expect("the task exists"));
        assert_eq!(claim.key, key);
        ada.release_task(&claim).await.expect("claimed");
    }

    assert_err!(ada.claim_id("3f9a1c22ffff").await, Error::NotFound { .. });

    let twin: Id = "3f9a1c22-ffff-4000-8000-000000000002".parse().expect("a uuid");
    let mut other = NewTask::titled("another");
    other.id = twin;
    assert_eq!(ada.create(other).await, "3f9a1c22f");
}

/// Checks that a task ID can be used only once. A second create with it is refused and writes nothing.
pub async fn a_task_id_is_used_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut task = NewTask::titled("first");
    task.payload = Some("1".to_owned());
    let key = ada.create(task.clone()).await;

    let mut again = task;
    again.payload = Some("2".to_owned());
    again.title = "second".to_owned();
    assert_refused(ada.run(CreateTasks::new(vec![again])).await, "id_taken");

    let shown = scene.store().tasks().show(&id_prefix(&key)).await.expect("there");
    assert_eq!(
        (shown.task.title.as_str(), shown.payload.as_deref()),
        ("first", Some("1"))
    );
}

/// Checks that payload, description and result are stored exactly, whatever characters they contain.
pub async fn task_blobs_are_stored_verbatim(scene: Scene) {
    let ada = scene.agent("ada").await;
    let special = "quotes \" \\ \u{0}\u{1f}\u{7f} émoji 🦀 \u{10ffff}\nline".to_owned();
    let long = "x".repeat(limits::BLOB_BYTES);
    let mut task = NewTask::titled("a task").description(special.clone());
    task.payload = Some(long.clone());
    let key = ada.create(task).await;

    let claim = ada.claim().await;
    let task = scene.task(&key).await;
    let completion = CompleteTask::new(key.clone(), task.record.id, claim.token, Some(special.clone()));
    ada.run(completion).await.expect("claimed");

    let shown = scene.store().tasks().show(&id_prefix(&key)).await.expect("there");
    assert_eq!(
        (shown.description, shown.payload, shown.result),
        (Some(special.clone()), Some(long), Some(special))
    );
}

/// Checks that a bulk create keeps the order of its tasks.
pub async fn a_bulk_create_keeps_its_order(scene: Scene) {
    let ada = scene.agent("ada").await;
    let titles: Vec<String> = (0..limits::CREATE_CHUNK).map(|n| format!("task {n:03}")).collect();
    let tasks = titles.iter().map(NewTask::titled).collect();
    let created = ada.run(CreateTasks::new(tasks)).await.expect("accepted");
    assert_eq!(created.items.len(), limits::CREATE_CHUNK);

    let filter = TaskFilter {
        limit: 1_000,
        ..TaskFilter::default()
    };
    let page = scene.store().tasks().list(&filter).await.expect("readable");
    let listed: Vec<String> = page.items.into_iter().map(|t| t.record.title).collect();
    assert_eq!(listed, titles);
}

/// Checks that listings continue from a cursor, and filter by state, tag, claimer and text.
pub async fn listings_page_and_filter(scene: Scene) {
    let ada = scene.agent("ada").await;
    for number in 0..7 {
        let tag = if number % 2 == 0 { "even" } else { "odd" };
        ada.create(tagged_task(&format!("Task {number}"), &[tag])).await;
    }
    let claim = ada.claim().await;

    let list = async |filter: TaskFilter| scene.store().tasks().list(&filter).await.expect("readable");

    let mut titles = Vec::new();
    let mut cursor = None;
    loop {
        let filter = TaskFilter {
            limit: 2,
            cursor,
            statuses: vec![TaskStatus::Pending, TaskStatus::Claimed],
            ..TaskFilter::default()
        };
        let page = list(filter).await;
        titles.extend(page.items.into_iter().map(|t| t.record.title));
        cursor = page.cursor;
        if cursor.is_none() {
            break;
        }
    }
    assert_eq!(
        titles,
        ["Task 1", "Task 2", "Task 3", "Task 4", "Task 5", "Task 6", "Task 0"]
    );

    let all = TaskFilter {
        limit: 100,
        ..TaskFilter::default()
    };
    let by_tag = TaskFilter {
        tags: strings(&["odd"]),
        ..all.clone()
    };
    assert_eq!(list(by_tag).await.items.len(), 3);

    let by_claimer = TaskFilter {
        claimed_by: Some("ada".to_owned()),
        ..all.clone()
    };
    assert_eq!(list(by_claimer).await.items[0].key, claim.key);

    let by_text = TaskFilter {
        text: Some("task 5".to_owned()),
        ..all
    };
    assert_eq!(list(by_text).await.items.len(), 1);

    let held = scene.store().tasks().of_session(ada.session()).await.expect("readable");
    assert_eq!((held.len(), held[0].key.as_str()), (1, claim.key.as_str()));
}

/// Checks that the counters track task states.
pub async fn counters_follow_the_tasks(scene: Scene) {
    let ada = scene.agent("ada").await;
    for number in 0..4 {
        ada.create_titled(&format!("task {number}")).await;
    }

    ada.complete(&ada.claim().await).await.expect("claimed");
    ada.fail(&ada.claim().await, "no", false).await.expect("claimed");
    ada.claim().await;

    let (counts, _) = scene.store().now().await.expect("readable");
    assert_eq!(
        (counts.pending, counts.claimed, counts.completed, counts.failed),
        (1, 1, 1, 1)
    );
}

/// Checks that invalid input is refused before anything is written, with an error that names the field.
pub async fn bad_task_requests_write_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let before = scene.csn().await;
    let good = || NewTask::titled("a task");

    for (field, bad) in [
        ("title", NewTask::titled(" ")),
        ("title", NewTask::titled("x".repeat(limits::TITLE_BYTES + 1))),
        ("priority", task_with_priority("x", 0)),
        ("priority", task_with_priority("x", 6)),
        ("tags", tagged_task("x", &["a\u{1f}b"])),
        ("requires", good().requires("")),
        ("max_attempts", good().max_attempts(0)),
        ("lease", good().lease(Duration::ZERO)),
        (
            "backoff.most",
            good().backoff(Backoff {
                first: 2,
                most: 1,
                jitter: 0,
            }),
        ),
        (
            "backoff.jitter",
            good().backoff(Backoff {
                jitter: 101,
                ..Backoff::default()
            }),
        ),
        ("not_before", {
            // On Windows, no `SystemTime` is this late.
            let mut task = good();
            task.not_before = Some(u64::MAX);
            task
        }),
        ("depends_on", good().depends_on("no id")),
        (
            "depends_on",
            good().depends_on_all((0..=limits::DEPENDENCIES).map(|n| format!("{n:08x}"))),
        ),
        ("key", good().key(String::new())),
        ("payload", good().payload("x".repeat(limits::BLOB_BYTES)).expect("JSON")),
    ] {
        let bulk = CreateTasks::new(vec![good(), bad]);
        assert_invalid(ada.run(bulk).await, field);
    }

    assert_invalid(ada.run(CreateTasks::new(Vec::new())).await, "tasks");
    assert_invalid(ada.claim_id("xyz").await, "id");

    let by_id = |claim: ClaimTask| ClaimTask {
        id: Some("01234567".to_owned()),
        ..claim
    };
    assert_invalid(ada.run(by_id(ClaimTask::new(strings(&["a"])))).await, "tags");
    let waiting = ClaimTask {
        wait: Some(1),
        ..ClaimTask::new(Vec::new())
    };
    assert_invalid(ada.run(by_id(waiting)).await, "wait");

    let failure = FailTask::new("01234567".to_owned(), Token(1), String::new(), true, "{}".to_owned());
    assert_invalid(ada.run(failure).await, "reason");

    assert_eq!(scene.csn().await, before);
}
