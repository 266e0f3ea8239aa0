//! The audit log: it grows without gaps and preserves each entry byte for byte.

use agentcoord_core::Error;
use agentcoord_core::audit::chain::{HASH_DIGITS, Head};
use agentcoord_core::audit::label::{self, LABEL_DIGITS, Sought};
use agentcoord_core::audit::verify::{Place, Stored};
use agentcoord_core::audit::{AppendAudit, Extent, SealAudit};
use agentcoord_core::limits;
use agentcoord_core::store::Backend;
use agentcoord_core::time::Clock;

use crate::actor::{Player, Scene};
use crate::refused;

/// Checks that simultaneous appends leave no gaps in the sequence, and every entry is stored once.
pub async fn audit_sequence_has_no_gaps(scene: Scene) {
    let mut running = Vec::new();
    for number in 0..5 {
        let agent = scene.agent(&format!("agent {number}")).await;
        running.push(tokio::spawn(async move {
            let mut places = Vec::new();
            for turn in 0..8 {
                let entry = format!(r#"{{"reason":"{number}/{turn}"}}"#);
                places.push(agent.ask(AppendAudit { entry }).await.expect("accepted").seq);
            }
            places
        }));
    }
    let mut places = Vec::new();
    for task in running {
        places.extend(task.await.expect("no panic"));
    }
    places.sort_unstable();
    assert_eq!(places, (1..=40).collect::<Vec<_>>());
    let page = scene.store().audit().read(0, 100).await.expect("readable");
    let mut entries: Vec<String> = page.items.into_iter().map(|e| e.entry).collect();
    entries.sort();
    entries.dedup();
    assert_eq!(entries.len(), 40);
    assert_eq!(scene.store().audit().extent().await.expect("readable").entries, 40);
}

/// Checks that an entry is read back exactly as it was written.
pub async fn an_entry_is_kept_exactly(scene: Scene) {
    let person = scene.human("grace").await;
    let entry = "{\"b\": 1.50, \"a\" : [], \"n\": 9007199254740993, \"t\": \"\\u00e9 \u{1F980}\"}".to_owned();
    assert_eq!(
        person
            .ask(AppendAudit { entry: entry.clone() })
            .await
            .expect("accepted")
            .seq,
        1
    );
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
        person
            .ask(AppendAudit {
                entry: format!("{{\"n\":{number}}}"),
            })
            .await
            .expect("accepted");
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
    refused!(
        ada.ask(AppendAudit { entry: " ".to_owned() }).await,
        Error::Invalid { field: "entry", .. }
    );
    let long = "x".repeat(limits::BLOB_BYTES + 1);
    refused!(
        ada.ask(AppendAudit { entry: long }).await,
        Error::Invalid { field: "entry", .. }
    );
    ada.ask(AppendAudit { entry: "{}".to_owned() }).await.expect("accepted");
    ada.leave().await;
    refused!(
        ada.ask(AppendAudit { entry: "{}".to_owned() }).await,
        Error::Stale { .. }
    );
    assert_eq!(
        scene
            .human("grace")
            .await
            .ask(AppendAudit { entry: "{}".to_owned() })
            .await
            .expect("accepted")
            .seq,
        2
    );
}

/// Checks that an entry's timestamp comes from the backend, regardless of what its text says.
pub async fn entries_are_stamped_by_the_engine(scene: Scene) {
    let person = scene.human("grace").await;
    let mut times = Vec::new();
    for _ in 0..2 {
        person
            .ask(AppendAudit {
                entry: "{\"time\":\"1970\"}".to_owned(),
            })
            .await
            .expect("accepted");
        times.push(scene.clock().read().wall);
        scene.pass(1_500).await;
    }
    let page = scene.store().audit().read(0, 10).await.expect("readable");
    assert_eq!(page.items.iter().map(|entry| entry.at).collect::<Vec<_>>(), times);
}

async fn append(person: &Player, number: u64) {
    for n in 0..number {
        person
            .ask(AppendAudit {
                entry: format!("{{\"n\":{n}}}"),
            })
            .await
            .expect("accepted");
    }
}

async fn places(scene: &Scene, first: u64, last: u64) -> Vec<Place> {
    scene.store().audit().inspect(first, last).await.expect("readable")
}

async fn extent(scene: &Scene) -> Extent {
    scene.store().audit().extent().await.expect("readable")
}

/// Returns the seals of the entries after a head, and moves the head to `last`.
async fn seals(scene: &Scene, head: &mut Head, last: u64) -> SealAudit {
    let after = head.seq;
    let (mut hashes, mut labels) = (String::new(), String::new());
    for place in places(scene, after + 1, last).await {
        let Stored::Entry(record) = place.stored else {
            panic!("expected an entry at {}", place.seq)
        };
        *head = head.then(record.at, &record.entry);
        hashes.push_str(&head.hash.to_string());
        labels.push_str(&label::of(&record.entry));
    }
    SealAudit { after, hashes, labels }
}

/// Checks that seals are stored only if they pick up where the previous seals left off and their entries exist.
/// Otherwise nothing changes.
pub async fn seals_go_on_where_the_last_ones_ended(scene: Scene) {
    let (system, person) = (scene.system().await, scene.human("grace").await);
    let last = limits::SEAL_RUN + 3;
    append(&person, last).await;
    let mut head = Head::START;
    for part in [2, limits::SEAL_RUN, last] {
        let body = seals(&scene, &mut head, part).await;
        assert_eq!(system.ask(body.clone()).await.expect("accepted").sealed, part);
        let csn = scene.csn().await;
        assert_eq!(
            system.ask(body).await.expect("an outcome").sealed,
            part,
            "the same seals aren't accepted twice"
        );
        assert_eq!(scene.csn().await, csn);
    }
    assert_eq!(
        extent(&scene).await,
        Extent {
            entries: last,
            sealed: last
        }
    );
    let mut check = Head::START;
    for place in places(&scene, 1, last).await {
        let Stored::Entry(record) = place.stored else {
            panic!("expected an entry at {}", place.seq)
        };
        check = check.then(record.at, &record.entry);
        assert_eq!(place.seal, Some(check.hash), "seal {}", place.seq);
        assert_eq!(place.label, Some(label::of(&record.entry)), "label {}", place.seq);
    }
    assert_eq!(check, head);
    let made_up = |after, hashes, labels| SealAudit {
        after,
        hashes: "7".repeat(hashes),
        labels: "7".repeat(labels),
    };
    let beyond = made_up(last, HASH_DIGITS, LABEL_DIGITS);
    assert_eq!(
        system.ask(beyond).await.expect("an outcome").sealed,
        last,
        "there is no such entry"
    );
    for (after, digits) in [(last, 0), (last, 63), (limits::SEAL_RUN - 1, 2 * HASH_DIGITS)] {
        refused!(
            system.ask(made_up(after, digits, 0)).await,
            Error::Invalid { field: "hashes", .. }
        );
    }
    for labels in [0, LABEL_DIGITS - 1, 2 * LABEL_DIGITS] {
        refused!(
            system.ask(made_up(last, HASH_DIGITS, labels)).await,
            Error::Invalid { field: "labels", .. }
        );
    }
}

/// Checks that a search reads the entries with a matching label, plus those that aren't sealed.
pub async fn a_search_reads_what_its_labels_leave(scene: Scene) {
    let (system, person) = (scene.system().await, scene.human("grace").await);
    let last = limits::SEAL_RUN + 9;
    for n in 1..=last {
        let agent = if n % 100 == 0 { "agent:ada" } else { "agent:bob" };
        let entry = format!(r#"{{"agent":"{agent}","decision_type":"design","n":{n}}}"#);
        person.ask(AppendAudit { entry }).await.expect("accepted");
    }
    let mut head = Head::START;
    for part in [limits::SEAL_RUN, last - 1] {
        let body = seals(&scene, &mut head, part).await;
        system.ask(body).await.expect("accepted");
    }
    for (author, kind, read) in [
        (Some("ada"), None, vec![100, 200, last]),
        (Some("agent:ada"), Some("design"), vec![100, 200, last]),
        (Some("eve"), None, vec![last]),
        (None, Some("vote"), vec![last]),
        (None, None, (1..=last).collect()),
    ] {
        let found = scene
            .store()
            .search_audit(1, last, &Sought::new(None, author, kind))
            .await
            .expect("readable");
        assert_eq!(
            found.iter().map(|entry| entry.seq).collect::<Vec<_>>(),
            read,
            "{author:?} {kind:?}"
        );
    }
}

/// Checks that a search skips back to the latest run that either has a matching author, type or time, or isn't full.
pub async fn a_search_passes_over_the_runs_that_their_summaries_exclude(scene: Scene) {
    const RUN: u64 = limits::SEAL_RUN;
    let (system, person) = (scene.system().await, scene.human("grace").await);
    let last = 2 * RUN + 1;
    for n in 1..=last {
        let (agent, kind) = (
            if n == 7 { "ada" } else { "bob" },
            if n == 2 * RUN { "vote" } else { "design" },
        );
        let time = format!("2026-01-31T12:0{}:00Z", u8::from(n == RUN));
        let entry = format!(r#"{{"time":"{time}","agent":"agent:{agent}","decision_type":"{kind}"}}"#);
        person.ask(AppendAudit { entry }).await.expect("accepted");
    }
    let mut head = Head::START;
    for part in [9, RUN, 2 * RUN, last] {
        system
            .ask(seals(&scene, &mut head, part).await)
            .await
            .expect("accepted");
    }
    for (from, since, author, kind, found) in [
        (last, None, Some("eve"), None, last),
        (2 * RUN, None, Some("eve"), None, 0),
        (RUN + 3, None, Some("ada"), None, RUN),
        (RUN + 3, None, Some("bob"), None, RUN + 3),
        (2 * RUN, None, None, Some("vote"), 2 * RUN),
        (2 * RUN, None, Some("ada"), Some("vote"), 0),
        (2 * RUN, Some("2026-01-31T12:01:30Z"), None, None, RUN),
        (2 * RUN, Some("2026-01-31T12:02:00Z"), None, None, 0),
        (2 * RUN, None, None, None, 2 * RUN),
    ] {
        let sought = Sought::new(since, author, kind);
        assert_eq!(
            scene.store().last_sought(from, &sought).await.expect("readable"),
            found,
            "{from} {sought:?}"
        );
    }
}

/// Checks that simultaneous seals of the same entries are stored once.
pub async fn simultaneous_seals_are_one(scene: Scene) {
    append(&scene.human("grace").await, 5).await;
    let mut head = Head::START;
    let body = seals(&scene, &mut head, 5).await;
    let mut running = Vec::new();
    for _ in 0..4 {
        let (system, body) = (scene.system().await, body.clone());
        running.push(tokio::spawn(async move {
            system.ask(body).await.expect("an outcome").sealed
        }));
    }
    for task in running {
        assert_eq!(task.await.expect("no panic"), 5);
    }
    let hashes: String = places(&scene, 1, 5)
        .await
        .iter()
        .map(|p| p.seal.expect("sealed").to_string())
        .collect();
    assert_eq!(hashes, body.hashes);
}

/// Checks that an agent cannot seal the log.
pub async fn agents_do_not_seal(scene: Scene) {
    let ada = scene.agent("ada").await;
    ada.ask(AppendAudit { entry: "{}".to_owned() }).await.expect("accepted");
    let mut head = Head::START;
    let body = seals(&scene, &mut head, 1).await;
    refused!(
        ada.ask(body.clone()).await,
        Error::Refused {
            policy: "sealed_by_no_agent",
            ..
        }
    );
    assert_eq!(extent(&scene).await, Extent { entries: 1, sealed: 0 });
    assert_eq!(scene.human("grace").await.ask(body).await.expect("accepted").sealed, 1);
}
