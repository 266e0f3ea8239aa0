//! Tests of the journals through their namespace.

use agentcoord_core::mode::{ModeRow, Phase};
use tempfile::TempDir;

use super::*;
use crate::state_dir::StateDir;

const EPOCH: Epoch = Epoch(7);

/// Returns a namespace whose active backend is Redis, and its directory.
fn stage() -> (TempDir, Namespace) {
    let dir = tempfile::tempdir().expect("a directory");
    let state_dir = StateDir::open(dir.path()).expect("a state directory");
    let namespace = Namespace::open(&state_dir, "n").expect("a namespace");
    publish(&namespace, &ModeRow::serving(EPOCH, ModeEngine::Redis));
    (dir, namespace)
}

fn publish(namespace: &Namespace, row: &ModeRow) {
    namespace.mode_file().write(row.word()).expect("writable");
}

/// Opens the journal of a further process, at the beginning of an epoch.
fn journal(namespace: &Namespace, epoch: Epoch) -> Journal {
    let journal = Journal::open(namespace, Durability::Process).expect("a slot");
    journal.begin(epoch, Csn(0));
    journal
}

#[test]
fn events_of_other_journals_do_not_count_after_a_take_over_has_begun() {
    let (_dir, namespace) = stage();
    let (one, two) = (journal(&namespace, EPOCH), journal(&namespace, EPOCH));
    publish(
        &namespace,
        &ModeRow {
            phase: Phase::Preparing,
            ..ModeRow::serving(Epoch(8), ModeEngine::Files)
        },
    );
    // The failover may have read this journal already, and the event is not acknowledged.
    one.note(EPOCH, None, with_log(0, 1)).expect("written");
    assert_eq!(two.known(EPOCH), Csn(0));
}

fn with_log(after: u64, to: u64) -> WithLog<()> {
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

fn numbers(found: &Found) -> Vec<u64> {
    found.events.keys().map(|csn| csn.0).collect()
}

#[test]
fn journaled_events_are_found_by_other_processes_and_known_to_them() {
    let (_dir, namespace) = stage();
    let (one, two) = (journal(&namespace, EPOCH), journal(&namespace, EPOCH));
    one.begin(EPOCH, Csn(4));
    two.begin(EPOCH, Csn(4));
    assert_eq!(one.note(EPOCH, None, with_log(4, 6)).expect("written"), Noted::Kept);
    assert_eq!(two.known(EPOCH), Csn(6));
    assert_eq!(two.note(EPOCH, None, with_log(6, 7)).expect("written"), Noted::Kept);
    assert_eq!(numbers(&read_all(&namespace, EPOCH).expect("readable")), [5, 6, 7]);
    assert!(
        read_all(&namespace, Epoch(8)).expect("readable").events.is_empty(),
        "records belong to their epoch"
    );
}

#[test]
fn early_events_are_journaled_after_the_missing_ones() {
    let (_dir, namespace) = stage();
    let journal = journal(&namespace, EPOCH);
    assert_eq!(
        journal.note(EPOCH, None, with_log(2, 3)).expect("kept back"),
        Noted::Early(Csn(1))
    );
    assert!(read_all(&namespace, EPOCH).expect("readable").events.is_empty());
    assert_eq!(journal.note(EPOCH, None, with_log(0, 2)).expect("written"), Noted::Kept);
    assert_eq!(journal.known(EPOCH), Csn(3));
    assert_eq!(numbers(&read_all(&namespace, EPOCH).expect("readable")), [1, 2, 3]);
}

#[test]
fn events_of_an_epoch_that_is_over_are_not_written() {
    let (_dir, namespace) = stage();
    let journal = journal(&namespace, Epoch(9));
    assert_eq!(
        journal.note(EPOCH, None, with_log(0, 1)).expect("no error"),
        Noted::Over
    );
    assert!(read_all(&namespace, EPOCH).expect("readable").events.is_empty());
}

#[test]
fn requests_and_texts_of_an_ended_process_are_found() {
    let (_dir, namespace) = stage();
    let (client, own, dead) = (Id::random(), journal(&namespace, EPOCH), journal(&namespace, EPOCH));
    let blob = Blob {
        name: "task/x/payload".into(),
        bytes: vec![7; 3],
    };
    for number in 1..=3 {
        dead.intend(EPOCH, &client, RequestNo(number), std::slice::from_ref(&blob))
            .expect("written");
    }
    dead.note(EPOCH, Some((&client, RequestNo(2))), with_log(0, 1))
        .expect("written");
    assert!(own.orphaned(EPOCH).is_empty(), "its process lives");
    drop(dead);
    let mut orphaned = own.orphaned(EPOCH).pop().expect("a slot without a process");
    let requests = orphaned.requests();
    assert_eq!(requests.iter().map(|o| o.request.0).collect::<Vec<_>>(), [1, 3]);
    assert_eq!(
        read_all(&namespace, EPOCH).expect("readable").blobs["task/x/payload"],
        [7; 3]
    );
    orphaned.settled(&requests, Csn(2)).expect("written");
    orphaned.tidy(Csn(1));
    assert!(
        !read_all(&namespace, EPOCH).expect("readable").events.is_empty(),
        "the replica lacks something"
    );
    let orphaned = own.orphaned(EPOCH).pop().expect("still there");
    assert_eq!(orphaned.requests(), [], "they are not settled twice");
    orphaned.tidy(Csn(2));
    assert!(read_all(&namespace, EPOCH).expect("readable").events.is_empty());
}

#[test]
fn texts_stay_until_the_replica_has_their_event() {
    let (_dir, namespace) = stage();
    let (one, two) = (journal(&namespace, EPOCH), journal(&namespace, EPOCH));
    let (client, blob) = (
        Id::random(),
        Blob {
            name: "task/x/payload".into(),
            bytes: vec![7; 3],
        },
    );
    one.intend(EPOCH, &client, RequestNo(1), &[blob]).expect("written");
    two.note(EPOCH, None, with_log(0, 1)).expect("written");
    assert_eq!(one.known(EPOCH), Csn(1));
    one.note(EPOCH, Some((&client, RequestNo(1))), with_log(0, 1))
        .expect("written");
    let texts = || read_all(&namespace, EPOCH).expect("readable").blobs.len();
    one.begin(EPOCH, Csn(0));
    assert_eq!(texts(), 1);
    drop(one);
    let next = Journal::open(&namespace, Durability::Process).expect("a slot");
    assert_eq!(next.in_doubt(), []);
    next.begin(EPOCH, Csn(0));
    assert_eq!(texts(), 1, "the next process with this slot has kept them");
    next.begin(EPOCH, Csn(1));
    assert_eq!(texts(), 0);
}

#[test]
fn a_request_that_is_given_up_keeps_its_file_until_it_is_settled() {
    let (_dir, namespace) = stage();
    let journal = journal(&namespace, EPOCH);
    let (client, request) = (Id::random(), RequestNo(1));
    journal.give_up(&client, request);
    journal.intend(EPOCH, &client, request, &[]).expect("written");
    assert_eq!(journal.in_doubt(), [], "its caller waits for the answer");
    journal.give_up(&client, request);
    let in_doubt = journal.in_doubt();
    assert_eq!(in_doubt, [InDoubtRequest { client, request }]);
    journal.begin(EPOCH, Csn(9));
    assert!(size(&namespace).0 > 0, "its outcome is unknown");
    journal.settled(&in_doubt, Csn(10)).expect("written");
    assert_eq!(journal.in_doubt(), []);
    journal.begin(EPOCH, Csn(9));
    assert!(
        size(&namespace).0 > 0,
        "it may have happened in an event that the replica lacks"
    );
    journal.begin(EPOCH, Csn(10));
    assert_eq!(size(&namespace).0, 0);
}

#[test]
fn a_request_of_an_epoch_that_is_over_is_not_written() {
    let (_dir, namespace) = stage();
    let journal = journal(&namespace, Epoch(9));
    let refused = journal.intend(EPOCH, &Id::random(), RequestNo(1), &[]);
    assert!(
        matches!(refused, Err(Error::Fenced { epoch: EPOCH, .. })),
        "{refused:?}"
    );
    assert_eq!(size(&namespace).0, 0);
}

#[test]
fn known_events_are_not_written_again() {
    let (_dir, namespace) = stage();
    let journal = Journal::open(&namespace, Durability::Power).expect("a slot");
    journal.begin(EPOCH, Csn(0));
    journal.note(EPOCH, None, with_log(0, 2)).expect("written");
    let bytes = size(&namespace).0;
    assert_eq!(
        journal.note(EPOCH, None, with_log(1, 2)).expect("no error"),
        Noted::Kept
    );
    assert_eq!(size(&namespace).0, bytes);
}

#[test]
fn files_take_turns_and_are_emptied_when_the_replica_has_their_events() {
    let (_dir, namespace) = stage();
    let journal = journal(&namespace, EPOCH);
    let watermarks = Watermarks::open(&namespace.files().watermarks).expect("a file");
    let mut csn = 0;
    let mut longest = 0;
    for _ in 0..400 {
        let mut reply = with_log(csn, csn + 10);
        for logged in &mut reply.events {
            logged.event = vec![0; 1_000];
        }
        journal.note(EPOCH, None, reply).expect("written");
        csn += 10;
        if csn % 100 == 0 {
            watermarks.set(Watermark::Replica, EPOCH, Csn(csn - 50));
        }
        longest = longest.max(size(&namespace).0);
        let found = read_all(&namespace, EPOCH).expect("readable");
        let continued = agentcoord_core::replica::continuation(Csn(csn / 100 * 100).min(Csn(csn)), found.events);
        assert!(continued.is_ok(), "nothing is missing");
    }
    assert!(longest < 2_000_000, "{longest} of 4,000,000 bytes");
}
