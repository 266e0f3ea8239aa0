//! Tests of several journals that share a namespace.

use agentcoord_core::mode::{ModeRow, Phase};
use tempfile::TempDir;

use super::*;
use crate::state_dir::StateDir;

const EPOCH: Epoch = Epoch(7);

/// Returns a namespace whose active backend is Redis, and its directory.
fn redis_namespace() -> (TempDir, Namespace) {
    let dir = tempfile::tempdir().expect("a directory");
    let state_dir = StateDir::open(dir.path()).expect("a state directory");
    let namespace = Namespace::open(&state_dir, "n").expect("a namespace");
    publish(&namespace, &ModeRow::serving(EPOCH, ModeEngine::Redis));
    (dir, namespace)
}

fn publish(namespace: &Namespace, row: &ModeRow) {
    namespace.mode_file().write(row.word()).expect("writable");
}

/// Opens a journal as another process would, at the start of an epoch.
fn open_journal(namespace: &Namespace, epoch: Epoch) -> Journal {
    let journal = Journal::open(namespace).expect("a slot");
    journal.begin_epoch(epoch, Csn(0));
    journal
}

#[test]
fn other_journals_are_ignored_once_a_failover_starts() {
    let (_dir, namespace) = redis_namespace();
    let one = open_journal(&namespace, EPOCH);
    let two = open_journal(&namespace, EPOCH);
    let preparing = ModeRow {
        phase: Phase::Preparing,
        ..ModeRow::serving(Epoch(8), ModeEngine::Sqlite)
    };
    publish(&namespace, &preparing);

    // The failover may have read this journal already, so the event isn't acknowledged.
    one.record_reply(EPOCH, None, reply_with_events(0, 1)).expect("written");
    assert_eq!(two.high_watermark(EPOCH), Csn(0));
}

#[test]
fn journals_that_cannot_be_listed_are_not_taken_for_empty() {
    let (_dir, namespace) = redis_namespace();
    drop(open_journal(&namespace, EPOCH));
    let journals = &namespace.files().journals;

    std::fs::remove_dir_all(journals).expect("removed");
    assert!(read_all(&namespace, EPOCH).expect("no journals").events.is_empty());

    std::fs::write(journals, "").expect("written");
    read_all(&namespace, EPOCH).expect_err("not a directory");
}

fn reply_with_events(after: u64, to: u64) -> WithLog<()> {
    let logged = |csn| Logged {
        csn: Csn(csn),
        event: vec![1; 10],
        state: vec![2; 10],
    };
    WithLog {
        answer: (),
        after: Csn(after),
        events: (after + 1..=to).map(logged).collect(),
    }
}

fn event_numbers(found: &JournalContents) -> Vec<u64> {
    found.events.keys().map(|csn| csn.0).collect()
}

#[test]
fn journaled_events_are_visible_to_other_processes() {
    let (_dir, namespace) = redis_namespace();
    let one = open_journal(&namespace, EPOCH);
    let two = open_journal(&namespace, EPOCH);
    one.begin_epoch(EPOCH, Csn(4));
    two.begin_epoch(EPOCH, Csn(4));

    assert_eq!(
        one.record_reply(EPOCH, None, reply_with_events(4, 6)).expect("written"),
        RecordOutcome::Stored
    );
    assert_eq!(two.high_watermark(EPOCH), Csn(6));
    assert_eq!(
        two.record_reply(EPOCH, None, reply_with_events(6, 7)).expect("written"),
        RecordOutcome::Stored
    );

    assert_eq!(
        event_numbers(&read_all(&namespace, EPOCH).expect("readable")),
        [5, 6, 7]
    );
    assert!(
        read_all(&namespace, Epoch(8)).expect("readable").events.is_empty(),
        "records belong to their epoch"
    );
}

#[test]
fn early_events_are_journaled_after_the_missing_ones() {
    let (_dir, namespace) = redis_namespace();
    let journal = open_journal(&namespace, EPOCH);

    assert_eq!(
        journal
            .record_reply(EPOCH, None, reply_with_events(2, 3))
            .expect("kept back"),
        RecordOutcome::OutOfOrder(Csn(1))
    );
    assert!(read_all(&namespace, EPOCH).expect("readable").events.is_empty());

    assert_eq!(
        journal
            .record_reply(EPOCH, None, reply_with_events(0, 2))
            .expect("written"),
        RecordOutcome::Stored
    );
    assert_eq!(journal.high_watermark(EPOCH), Csn(3));
    assert_eq!(
        event_numbers(&read_all(&namespace, EPOCH).expect("readable")),
        [1, 2, 3]
    );
}

#[test]
fn events_from_a_past_epoch_are_not_written() {
    let (_dir, namespace) = redis_namespace();
    let journal = open_journal(&namespace, Epoch(9));

    assert_eq!(
        journal
            .record_reply(EPOCH, None, reply_with_events(0, 1))
            .expect("no error"),
        RecordOutcome::StaleEpoch
    );
    assert!(read_all(&namespace, EPOCH).expect("readable").events.is_empty());
}

#[test]
fn requests_and_blobs_outlive_their_process() {
    let (_dir, namespace) = redis_namespace();
    let client = Id::random();
    let own = open_journal(&namespace, EPOCH);
    let dead = open_journal(&namespace, EPOCH);
    let blob = Blob {
        name: "task/x/payload".into(),
        bytes: vec![7; 3],
    };

    for number in 1..=3 {
        dead.record_intent(EPOCH, &client, RequestNo(number), std::slice::from_ref(&blob))
            .expect("written");
    }
    dead.record_reply(EPOCH, Some((&client, RequestNo(2))), reply_with_events(0, 1))
        .expect("written");
    assert!(own.orphaned_slots(EPOCH).is_empty(), "its process is alive");

    drop(dead);
    let mut orphaned = own.orphaned_slots(EPOCH).pop().expect("a slot without a process");
    let requests = orphaned.in_doubt_requests();
    assert_eq!(
        requests.iter().map(|request| request.request.0).collect::<Vec<_>>(),
        [1, 3]
    );
    assert_eq!(
        read_all(&namespace, EPOCH).expect("readable").blobs["task/x/payload"],
        [7; 3]
    );

    orphaned.mark_resolved(&requests, Csn(2)).expect("written");
    orphaned.prune(Csn(1));
    assert!(
        !read_all(&namespace, EPOCH).expect("readable").events.is_empty(),
        "the replica is behind"
    );

    let orphaned = own.orphaned_slots(EPOCH).pop().expect("still there");
    assert_eq!(orphaned.in_doubt_requests(), [], "they are not settled twice");
    orphaned.prune(Csn(2));
    assert!(read_all(&namespace, EPOCH).expect("readable").events.is_empty());
}

#[test]
fn blobs_are_kept_until_their_event_is_replicated() {
    let (_dir, namespace) = redis_namespace();
    let one = open_journal(&namespace, EPOCH);
    let two = open_journal(&namespace, EPOCH);
    let client = Id::random();
    let blob = Blob {
        name: "task/x/payload".into(),
        bytes: vec![7; 3],
    };

    one.record_intent(EPOCH, &client, RequestNo(1), &[blob])
        .expect("written");
    two.record_reply(EPOCH, None, reply_with_events(0, 1)).expect("written");
    assert_eq!(one.high_watermark(EPOCH), Csn(1));
    one.record_reply(EPOCH, Some((&client, RequestNo(1))), reply_with_events(0, 1))
        .expect("written");

    let count_blobs = || read_all(&namespace, EPOCH).expect("readable").blobs.len();
    one.begin_epoch(EPOCH, Csn(0));
    assert_eq!(count_blobs(), 1);

    drop(one);
    let next = Journal::open(&namespace).expect("a slot");
    assert_eq!(next.in_doubt_requests(), []);
    next.begin_epoch(EPOCH, Csn(0));
    assert_eq!(count_blobs(), 1, "the next process with this slot has kept them");

    next.begin_epoch(EPOCH, Csn(1));
    assert_eq!(count_blobs(), 0);
}

#[test]
fn abandoned_request_is_kept_until_it_is_resolved() {
    let (_dir, namespace) = redis_namespace();
    let journal = open_journal(&namespace, EPOCH);
    let client = Id::random();
    let request = RequestNo(1);

    journal.abandon_request(&client, request);
    journal.record_intent(EPOCH, &client, request, &[]).expect("written");
    assert_eq!(journal.in_doubt_requests(), [], "its caller is still waiting");

    journal.abandon_request(&client, request);
    let in_doubt = journal.in_doubt_requests();
    assert_eq!(in_doubt, [InDoubtRequest { client, request }]);

    journal.begin_epoch(EPOCH, Csn(9));
    assert!(size(&namespace).0 > 0, "its outcome is unknown");

    journal.mark_resolved(&in_doubt, Csn(10)).expect("written");
    assert_eq!(journal.in_doubt_requests(), []);

    journal.begin_epoch(EPOCH, Csn(9));
    assert!(
        size(&namespace).0 > 0,
        "it may have happened in an event that the replica lacks"
    );

    journal.begin_epoch(EPOCH, Csn(10));
    assert_eq!(size(&namespace).0, 0);
}

#[test]
fn request_from_a_past_epoch_is_not_written() {
    let (_dir, namespace) = redis_namespace();
    let journal = open_journal(&namespace, Epoch(9));

    let refused = journal.record_intent(EPOCH, &Id::random(), RequestNo(1), &[]);
    assert!(
        matches!(refused, Err(Error::Fenced { epoch: EPOCH, .. })),
        "{refused:?}"
    );
    assert_eq!(size(&namespace).0, 0);
}

#[test]
fn known_events_are_not_written_again() {
    let (_dir, namespace) = redis_namespace();
    let journal = Journal::open(&namespace).expect("a slot");
    journal.begin_epoch(EPOCH, Csn(0));
    journal
        .record_reply(EPOCH, None, reply_with_events(0, 2))
        .expect("written");
    let bytes = size(&namespace).0;

    assert_eq!(
        journal
            .record_reply(EPOCH, None, reply_with_events(1, 2))
            .expect("no error"),
        RecordOutcome::Stored
    );
    assert_eq!(size(&namespace).0, bytes);
}

#[test]
fn files_are_rotated_and_truncated_once_replicated() {
    let (_dir, namespace) = redis_namespace();
    let journal = open_journal(&namespace, EPOCH);
    let watermarks = Watermarks::open(&namespace.files().watermarks).expect("a file");

    let mut csn = 0;
    let mut max_bytes = 0;
    for _ in 0..400 {
        let mut reply = reply_with_events(csn, csn + 10);
        for logged in &mut reply.events {
            logged.event = vec![0; 1_000];
        }
        journal.record_reply(EPOCH, None, reply).expect("written");

        csn += 10;
        if csn % 100 == 0 {
            watermarks.set(Watermark::Replica, EPOCH, Csn(csn - 50));
        }

        max_bytes = max_bytes.max(size(&namespace).0);
        let found = read_all(&namespace, EPOCH).expect("readable");
        let continued = agentcoord_core::replica::continuation(Csn(csn / 100 * 100).min(Csn(csn)), found.events);
        assert!(continued.is_ok(), "nothing is missing");
    }

    assert!(max_bytes < 2_000_000, "{max_bytes} of 4,000,000 bytes");
}
