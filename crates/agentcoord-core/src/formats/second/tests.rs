//! Tests what the recorded samples don't have.

use serde_json::json;

use super::*;
use crate::ids::Id;
use crate::op::encode_compact;
use crate::record::{LetterRecord, StepRecord, WaitRecord};
use crate::task::{TaskInput, TaskStatus};
use crate::time::NEVER;

pub(super) const ID: &str = "d9844fc5973eef340997d1b22446a9ad";
const KEY: &str = "d9844fc5";

pub(super) fn old_task(status: TaskStatus) -> OldTask {
    let required = (ID, "Build", status, 3, 1, [""; 0], [""; 0], 0, 3, 0, "human:ada", 7);
    decode(&encode_compact(&required).expect("valid"), "task").expect("valid")
}

/// A workspace with one task, and side records that are given as their `key` and `digest`.
fn store(task: &OldTask, side: &[(String, String, &str)]) -> Earlier {
    let mut earlier = Earlier {
        schema: 1,
        state: Some(State::default().encode().expect("valid")),
        ..Earlier::default()
    };
    earlier
        .records
        .insert(("task".into(), KEY.into()), task.stored().expect("valid"));
    for (name, key, digest) in side {
        let (key, digest) = (key.clone(), (*digest).to_owned());
        let record = KeyRecord {
            key,
            digest,
            expires: NEVER,
        };
        earlier
            .records
            .insert(("key".into(), name.clone()), record.stored().expect("valid"));
    }
    earlier
}

fn find<R: Record>(converted: &Converted, key: &str) -> Option<R> {
    let mut records = converted.snapshot.records.iter();
    let (.., bytes) = records.find(|(table, stored, _)| *table == R::TABLE && stored == key)?;
    Some(decode(bytes, key).expect("valid"))
}

pub(super) fn convert(task: &OldTask) -> TaskRecord {
    find(&upgrade(store(task, &[])).expect("valid"), KEY).expect("valid")
}

#[test]
fn only_the_keys_that_imports_made_up_stay_hidden() {
    let hash = "764efa883dda1e11db47671c4a3bbd9e";
    for (key, is_shown, is_from_plan) in [
        (format!("import/{hash}"), true, false),
        ("import/2026-01".to_owned(), true, false),
        ("import/issue/7".to_owned(), true, false),
        (format!("import/{hash}/12"), false, false),
        (format!("import/{ID}"), false, false),
        (format!("import/{ID}/{hash}"), false, true),
        (format!("import/retry-2/{ID}/p4tabc/{hash}"), false, true),
    ] {
        let mut old = old_task(TaskStatus::Pending);
        old.key = Some(key.clone());
        let task = convert(&old);
        assert_eq!(task.facts().own_key().is_some(), is_shown, "{key}");
        assert_eq!(task.facts().is_from_plan(), is_from_plan, "{key}");
    }
}

#[test]
fn an_updated_descriptions_fingerprint_replaces_the_keys() {
    let mut old = old_task(TaskStatus::Pending);
    old.key = Some(format!("import/{ID}/p4tabc/{}{}", "a".repeat(16), "b".repeat(16)));
    let created = convert(&old).facts().fingerprint();
    assert_eq!((created.priority, &*created.tags_hash), (Some(4), "abc"));
    assert_eq!(
        (created.context_hash, created.text_hash),
        ("a".repeat(16), "b".repeat(16))
    );

    old.text = Some(format!("plan-{}{}-ptdef", "c".repeat(16), "d".repeat(16)));
    let updated = convert(&old).facts().fingerprint();
    assert_eq!((updated.priority, &*updated.tags_hash), (None, "def"));
    assert_eq!(updated.text_hash, "d".repeat(16));
}

#[test]
fn a_lost_result_becomes_a_field_and_stray_blobs_go() {
    let mut old = old_task(TaskStatus::Completed);
    old.has_result = Some(true);
    let mut earlier = store(&old, &[]);
    let placeholder = format!("\"{} [truncated]\"", " ".repeat((1 << 20) - 14));
    earlier.blobs.extend([
        (format!("task/{ID}/result"), placeholder.into_bytes()),
        (format!("task/{ID}/payload"), b"1".to_vec()),
        (format!("task/{}/payload", Id::default()), b"2".to_vec()),
    ]);

    let converted = upgrade(earlier).expect("valid");
    let task: TaskRecord = find(&converted, KEY).expect("valid");
    assert_eq!((task.has_result, task.is_result_lost), (None, Some(true)));
    let [(name, input)] = &converted.snapshot.blobs[..] else {
        panic!("only the input should be left");
    };
    assert_eq!(*name, task.input_blob());
    assert_eq!(
        TaskInput::decode(Some(input)).expect("valid").payload.as_deref(),
        Some("1")
    );
}

#[test]
fn a_place_that_a_finished_task_has_kept_is_swept() {
    let group = json!({"limit": 1, "admitted": [KEY], "limit_seq": 1}).to_string();
    let side = [("group/acme".to_owned(), group, "")];
    let has_sweep = |status| {
        let converted = upgrade(store(&old_task(status), &side)).expect("valid");
        find::<KeyRecord>(&converted, "sweep/in-group:acme").is_some_and(|sweep| sweep.expires == 0)
    };
    assert!(has_sweep(TaskStatus::Completed));
    assert!(!has_sweep(TaskStatus::Pending));
}

#[test]
fn a_tail_is_only_kept_if_it_hides_steps() {
    let tail = (format!("saved/{ID}/tail/"), "first\nsecond".to_owned(), "9/7/0/0//0");
    let find_tail = |is_long: bool| {
        let log = (format!("calls/{ID}"), json!({"is_long": is_long}).to_string(), "");
        let converted = upgrade(store(&old_task(TaskStatus::Pending), &[tail.clone(), log])).expect("valid");
        find::<StepRecord>(&converted, &format!("{ID}/tail/"))
    };
    assert_eq!(find_tail(true), None);
    assert_eq!(
        find_tail(false).expect("valid").kept.expect("valid"),
        ["first", "second"]
    );
}

#[test]
fn a_waiting_task_keeps_its_unread_messages_and_its_open_waits() {
    let mut task = old_task(TaskStatus::Scheduled);
    task.note = Some("waiting for 1 subtask (step: parts)".to_owned());
    task.retry_at = Some(30_000);

    let letter = |number| {
        let members = json!({"blob": "b", "by": "human:ada", "at": 7, "arrived": 1});
        (format!("letter/{ID}/{number}"), members.to_string(), "")
    };
    let side = [
        letter(1),
        letter(2),
        (format!("saved/{ID}/sleep/first"), String::new(), "2/7/0/1/read"),
        (format!("saved/{ID}/sleep/second"), String::new(), "3/7/0/2/late"),
        (
            format!("saved/{ID}/subtasks/parts"),
            "13decfa3,".to_owned(),
            "4/7/90000/1/",
        ),
    ];
    let mut earlier = store(&task, &side);
    for (blob, value) in [("read", "[1]"), ("late", "[]")] {
        earlier.blobs.insert(format!("task/{ID}/{blob}"), value.into());
    }
    let converted = upgrade(earlier).expect("valid");

    let is_read = |number| find::<LetterRecord>(&converted, &format!("{ID}/{number}")).map(|letter| letter.is_read);
    assert_eq!([1, 2].map(is_read), [Some(Some(true)), Some(None)]);
    let wait = find::<WaitRecord>(&converted, &format!("{KEY}/subtasks/parts"));
    assert_eq!(wait.expect("it's open").check_at, Some(0));
    let task = find::<TaskRecord>(&converted, KEY).expect("valid");
    assert_eq!(task.retry_at, Some(90_000));
}

#[test]
fn the_key_tables_other_records_are_kept_unchanged() {
    let kept = [
        "kept-task/a",
        "cancel/selection/1",
        "catch-up/",
        "history/task/1/2",
        "leave/ada",
        "successor/agent:ada",
    ];
    let dropped = ["skipped/3/", "tagged/1:a/0", "parked/d9844fc5", "saved/ffffffff/step/a"];
    let side = Vec::from_iter(
        kept.iter()
            .chain(&dropped)
            .map(|name| ((*name).to_owned(), "x".to_owned(), "y")),
    );

    let converted = upgrade(store(&old_task(TaskStatus::Pending), &side)).expect("valid");
    assert_eq!(converted.snapshot.records.len(), 1 + kept.len());
    for name in kept {
        let record: KeyRecord = find(&converted, name).expect("valid");
        assert_eq!((&*record.key, &*record.digest), ("x", "y"));
    }
}
