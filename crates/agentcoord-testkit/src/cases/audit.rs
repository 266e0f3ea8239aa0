//! The audit log: it grows without gaps and preserves each entry byte for byte.

use agentcoord_core::Error;
use agentcoord_core::audit::chain::{HASH_DIGITS, Head};
use agentcoord_core::audit::label::{self, LABEL_DIGITS, Sought};
use agentcoord_core::audit::verify::{Place, Stored};
use agentcoord_core::audit::{AppendAudit, Extent, SealAudit};
use agentcoord_core::limits;
use agentcoord_core::time::Clock;

use crate::actor::{Scene, TestClient, assert_invalid, assert_refused};
use crate::assert_err;

/// Checks that simultaneous appends leave no gaps in the sequence, and every entry is stored once.
pub async fn audit_sequence_has_no_gaps(scene: Scene) {
    let mut handles = Vec::new();
    for number in 0..5 {
        let agent = scene.agent(&format!("agent {number}")).await;
        handles.push(tokio::spawn(async move {
            let mut seqs = Vec::new();
            for round in 0..8 {
                let entry = format!(r#"{{"reason":"{number}/{round}"}}"#);
                seqs.push(agent.run(AppendAudit::new(entry)).await.expect("accepted").seq);
            }
            seqs
        }));
    }

    let mut seqs = Vec::new();
    for handle in handles {
        seqs.extend(handle.await.expect("no panic"));
    }
    seqs.sort_unstable();
    assert_eq!(seqs, (1..=40).collect::<Vec<_>>());

    let page = scene.store().audit().read(0, 100).await.expect("readable");
    let mut entries: Vec<String> = page.items.into_iter().map(|e| e.entry).collect();
    entries.sort();
    entries.dedup();
    assert_eq!(entries.len(), 40);
    assert_eq!(scene.store().audit().extent().await.expect("readable").entries, 40);
}

/// Checks that an entry is read back exactly as it was written.
pub async fn audit_entry_is_stored_verbatim(scene: Scene) {
    let person = scene.human("grace").await;
    let entry = "{\"b\": 1.50, \"a\" : [], \"n\": 9007199254740993, \"t\": \"\\u00e9 \u{1F980}\"}".to_owned();

    let appended = person.run(AppendAudit::new(entry.clone())).await;
    assert_eq!(appended.expect("accepted").seq, 1);

    let page = scene.store().audit().read(0, 1).await.expect("readable");
    assert_eq!(
        (page.items[0].seq, &page.items[0].entry, page.cursor),
        (1, &entry, None)
    );
}

/// Checks that reading continues from a cursor.
pub async fn the_log_is_read_in_pages(scene: Scene) {
    let person = scene.human("grace").await;
    for number in 1..=5 {
        let request = AppendAudit::new(format!("{{\"n\":{number}}}"));
        person.run(request).await.expect("accepted");
    }

    let first = scene.store().audit().read(0, 2).await.expect("readable");
    assert_eq!(first.items.iter().map(|e| e.seq).collect::<Vec<_>>(), [1, 2]);
    assert_eq!(first.cursor.as_deref(), Some("2"));

    let rest = scene.store().audit().read(2, 10).await.expect("readable");
    assert_eq!(rest.items.iter().map(|e| e.seq).collect::<Vec<_>>(), [3, 4, 5]);
    assert_eq!(rest.cursor, None);
}

/// Checks that a refused append leaves no gap.
pub async fn a_refused_append_leaves_no_gap(scene: Scene) {
    let ada = scene.agent("ada").await;
    assert_invalid(ada.run(AppendAudit::new(" ".to_owned())).await, "entry");
    let long = "x".repeat(limits::BLOB_BYTES + 1);
    assert_invalid(ada.run(AppendAudit::new(long)).await, "entry");

    ada.run(AppendAudit::new("{}".to_owned())).await.expect("accepted");
    ada.deregister().await;
    assert_err!(ada.run(AppendAudit::new("{}".to_owned())).await, Error::Stale { .. });

    let grace = scene.human("grace").await;
    let appended = grace.run(AppendAudit::new("{}".to_owned())).await;
    assert_eq!(appended.expect("accepted").seq, 2);
}

/// Checks that an entry's timestamp comes from the backend, regardless of what its text says.
pub async fn backend_timestamps_audit_entries(scene: Scene) {
    let person = scene.human("grace").await;
    let mut times = Vec::new();
    for _ in 0..2 {
        let request = AppendAudit::new("{\"time\":\"1970\"}".to_owned());
        person.run(request).await.expect("accepted");
        times.push(scene.clock().read().wall);
        scene.advance(1_500).await;
    }

    let page = scene.store().audit().read(0, 10).await.expect("readable");
    assert_eq!(page.items.iter().map(|entry| entry.at).collect::<Vec<_>>(), times);
}

async fn append_entries(person: &TestClient, count: u64) {
    for n in 0..count {
        let request = AppendAudit::new(format!("{{\"n\":{n}}}"));
        person.run(request).await.expect("accepted");
    }
}

async fn inspect_entries(scene: &Scene, first: u64, last: u64) -> Vec<Place> {
    scene.store().audit().inspect(first, last).await.expect("readable")
}

async fn read_extent(scene: &Scene) -> Extent {
    scene.store().audit().extent().await.expect("readable")
}

/// Returns the seals of the entries after a head, and moves the head to `last`.
async fn compute_seals(scene: &Scene, head: &mut Head, last: u64) -> SealAudit {
    let after = head.seq;
    let mut hashes = String::new();
    let mut labels = String::new();

    for place in inspect_entries(scene, after + 1, last).await {
        let Stored::Entry(record) = place.stored else {
            panic!("expected an entry at {}", place.seq)
        };
        *head = head.then(record.at, &record.entry);
        hashes.push_str(&head.hash.to_string());
        labels.push_str(&label::for_entry(&record.entry));
    }

    SealAudit { after, hashes, labels }
}

/// Checks that seals are stored only if they pick up where the previous seals left off and their entries exist.
/// Otherwise nothing changes.
pub async fn seals_must_be_contiguous(scene: Scene) {
    let system = scene.system().await;
    let person = scene.human("grace").await;
    let last = limits::SEAL_RUN + 3;
    append_entries(&person, last).await;

    let mut head = Head::START;
    for up_to in [2, limits::SEAL_RUN, last] {
        let body = compute_seals(&scene, &mut head, up_to).await;
        assert_eq!(system.run(body.clone()).await.expect("accepted").sealed, up_to);
        let csn = scene.csn().await;
        assert_eq!(
            system.run(body).await.expect("an outcome").sealed,
            up_to,
            "the same seals aren't accepted twice"
        );
        assert_eq!(scene.csn().await, csn);
    }

    assert_eq!(
        read_extent(&scene).await,
        Extent {
            entries: last,
            sealed: last
        }
    );

    let mut recomputed = Head::START;
    for place in inspect_entries(&scene, 1, last).await {
        let Stored::Entry(record) = place.stored else {
            panic!("expected an entry at {}", place.seq)
        };
        recomputed = recomputed.then(record.at, &record.entry);
        assert_eq!(place.seal, Some(recomputed.hash), "seal {}", place.seq);
        assert_eq!(
            place.label,
            Some(label::for_entry(&record.entry)),
            "label {}",
            place.seq
        );
    }
    assert_eq!(recomputed, head);

    let fake_seals = |after, hashes, labels| SealAudit {
        after,
        hashes: "7".repeat(hashes),
        labels: "7".repeat(labels),
    };
    let beyond = fake_seals(last, HASH_DIGITS, LABEL_DIGITS);
    assert_eq!(
        system.run(beyond).await.expect("an outcome").sealed,
        last,
        "there is no such entry"
    );

    for (after, digits) in [(last, 0), (last, 63), (limits::SEAL_RUN - 1, 2 * HASH_DIGITS)] {
        assert_invalid(system.run(fake_seals(after, digits, 0)).await, "hashes");
    }
    for labels in [0, LABEL_DIGITS - 1, 2 * LABEL_DIGITS] {
        assert_invalid(system.run(fake_seals(last, HASH_DIGITS, labels)).await, "labels");
    }
}

/// Checks that a search reads the entries with a matching label, plus those that aren't sealed.
pub async fn audit_search_filters_by_label(scene: Scene) {
    let system = scene.system().await;
    let person = scene.human("grace").await;
    let last = limits::SEAL_RUN + 9;
    for n in 1..=last {
        let agent = if n % 100 == 0 { "agent:ada" } else { "agent:bob" };
        let entry = format!(r#"{{"agent":"{agent}","decision_type":"design","n":{n}}}"#);
        person.run(AppendAudit::new(entry)).await.expect("accepted");
    }

    let mut head = Head::START;
    for up_to in [limits::SEAL_RUN, last - 1] {
        let body = compute_seals(&scene, &mut head, up_to).await;
        system.run(body).await.expect("accepted");
    }

    for (author, kind, expected) in [
        (Some("ada"), None, vec![100, 200, last]),
        (Some("agent:ada"), Some("design"), vec![100, 200, last]),
        (Some("eve"), None, vec![last]),
        (None, Some("vote"), vec![last]),
        (None, None, (1..=last).collect()),
    ] {
        let filter = Sought::new(None, author, kind);
        let found = scene.store().search_audit(1, last, &filter).await.expect("readable");
        assert_eq!(
            found.iter().map(|entry| entry.seq).collect::<Vec<_>>(),
            expected,
            "{author:?} {kind:?}"
        );
    }
}

/// Checks that a search skips back to the latest run that either has a matching author, type or time, or isn't full.
pub async fn audit_search_skips_runs_by_their_summaries(scene: Scene) {
    const RUN_LENGTH: u64 = limits::SEAL_RUN;
    let system = scene.system().await;
    let person = scene.human("grace").await;
    let last = 2 * RUN_LENGTH + 1;
    for n in 1..=last {
        let agent = if n == 7 { "ada" } else { "bob" };
        let kind = if n == 2 * RUN_LENGTH { "vote" } else { "design" };
        let time = format!("2026-01-31T12:0{}:00Z", u8::from(n == RUN_LENGTH));
        let entry = format!(r#"{{"time":"{time}","agent":"agent:{agent}","decision_type":"{kind}"}}"#);
        person.run(AppendAudit::new(entry)).await.expect("accepted");
    }

    let mut head = Head::START;
    for up_to in [9, RUN_LENGTH, 2 * RUN_LENGTH, last] {
        let body = compute_seals(&scene, &mut head, up_to).await;
        system.run(body).await.expect("accepted");
    }

    for (from, since, author, kind, found) in [
        (last, None, Some("eve"), None, last),
        (2 * RUN_LENGTH, None, Some("eve"), None, 0),
        (RUN_LENGTH + 3, None, Some("ada"), None, RUN_LENGTH),
        (RUN_LENGTH + 3, None, Some("bob"), None, RUN_LENGTH + 3),
        (2 * RUN_LENGTH, None, None, Some("vote"), 2 * RUN_LENGTH),
        (2 * RUN_LENGTH, None, Some("ada"), Some("vote"), 0),
        (2 * RUN_LENGTH, Some("2026-01-31T12:01:30Z"), None, None, RUN_LENGTH),
        (2 * RUN_LENGTH, Some("2026-01-31T12:02:00Z"), None, None, 0),
        (2 * RUN_LENGTH, None, None, None, 2 * RUN_LENGTH),
    ] {
        let filter = Sought::new(since, author, kind);
        assert_eq!(
            scene.store().last_sought(from, &filter).await.expect("readable"),
            found,
            "{from} {filter:?}"
        );
    }
}

/// Checks that simultaneous seals of the same entries are stored once.
pub async fn concurrent_seals_are_stored_once(scene: Scene) {
    append_entries(&scene.human("grace").await, 5).await;
    let mut head = Head::START;
    let body = compute_seals(&scene, &mut head, 5).await;

    let mut handles = Vec::new();
    for _ in 0..4 {
        let system = scene.system().await;
        let body = body.clone();
        handles.push(tokio::spawn(async move {
            system.run(body).await.expect("an outcome").sealed
        }));
    }

    for handle in handles {
        assert_eq!(handle.await.expect("no panic"), 5);
    }

    let hashes: String = inspect_entries(&scene, 1, 5)
        .await
        .iter()
        .map(|p| p.seal.expect("sealed").to_string())
        .collect();
    assert_eq!(hashes, body.hashes);
}

/// Checks that an agent cannot seal the log.
pub async fn agents_do_not_seal(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.run(AppendAudit::new("{}".to_owned())).await.expect("accepted");
    let mut head = Head::START;
    let body = compute_seals(&scene, &mut head, 1).await;

    assert_refused(ada.run(body.clone()).await, "sealed_by_no_agent");
    assert_eq!(read_extent(&scene).await, Extent { entries: 1, sealed: 0 });

    assert_eq!(scene.human("grace").await.run(body).await.expect("accepted").sealed, 1);
}

/// Checks that a plain entry records no loss, and leaves an earlier one alone.
pub async fn audit_entry_can_record_a_loss_of_data(scene: Scene) {
    let system = scene.system().await;
    let mut reasons = Vec::new();
    for loss in [None, Some("everything"), None] {
        let mut request = AppendAudit::new("{}".to_owned());
        request.loss = loss.map(str::to_owned);
        system.run(request).await.expect("accepted");

        let stored = scene.store().data_loss().await.expect("readable");
        reasons.push(stored.map(|loss| loss.reason).unwrap_or_default());
    }
    assert_eq!(reasons, ["", "everything", "everything"]);
}
