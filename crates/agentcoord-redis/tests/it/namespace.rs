//! Tests of founding a namespace and raising its epoch.

use std::time::Duration;

use agentcoord_core::Error;
use agentcoord_core::ids::Epoch;
use agentcoord_core::record::{PulseRecord, Shape};
use agentcoord_core::table::Table;
use agentcoord_redis::{Deadlines, FailbackWriter, Meta, Role, close, found, raise, reopen, server_info};
use agentcoord_testkit::PATIENCE;

use crate::server::{Desk, Server, acquire};

#[tokio::test]
async fn a_namespace_is_founded_once_and_shown_to_the_second_founder() {
    let server = Server::start().await;
    let deadlines = Deadlines::default();
    let before = server_info(&server.url(), "shop", deadlines).await.unwrap();
    assert_eq!((before.role, before.meta), (Role::Primary, None));
    assert_eq!(before.run_id.len(), 40);
    let ours = Meta::new(Epoch(5), "ours", "1", "/home/ann");
    let theirs = Meta::new(Epoch(6), "theirs", "1", "/home/bob");
    assert_eq!(found(&server.url(), "shop", &ours, deadlines).await.unwrap(), ours);
    assert_eq!(found(&server.url(), "shop", &theirs, deadlines).await.unwrap(), ours);
    assert_eq!(
        server_info(&server.url(), "shop", deadlines).await.unwrap().meta,
        Some(ours)
    );
    assert_eq!(server_info(&server.url(), "shop2", deadlines).await.unwrap().meta, None);
}

#[tokio::test]
async fn an_epoch_is_raised_by_one_of_two_and_never_lowered() {
    let server = Server::start().await;
    let deadlines = Deadlines::default();
    found(
        &server.url(),
        "shop",
        &Meta::new(Epoch(5), "ours", "1", "ann"),
        deadlines,
    )
    .await
    .unwrap();
    let run = server_info(&server.url(), "shop", deadlines).await.unwrap().run_id;
    let move_on = async |instance: &str, from, to| {
        let seen = Meta::new(Epoch(from), instance, "1", "ann");
        let wanted = Meta {
            epoch: Epoch(to),
            run: run.clone(),
            ..seen.clone()
        };
        let answer = raise(&server.url(), "shop", &seen, &wanted, deadlines).await;
        answer.unwrap().epoch
    };
    assert_eq!(move_on("ours", 5, 7).await, Epoch(7));
    assert_eq!(move_on("ours", 5, 8).await, Epoch(7));
    assert_eq!(move_on("theirs", 7, 8).await, Epoch(7));
    assert_eq!(move_on("ours", 7, 6).await, Epoch(7));
}

#[tokio::test]
async fn raising_a_namespace_that_does_not_exist_founds_nothing() {
    let server = Server::start().await;
    let seen = Meta::new(Epoch(1), "ours", "1", "ann");
    let wanted = Meta {
        epoch: Epoch(2),
        ..seen.clone()
    };
    let raised = raise(&server.url(), "shop", &seen, &wanted, Deadlines::default()).await;
    assert!(crate::server::unavailable(raised).contains("does not exist"));
    assert_eq!(server.run::<u64>(&["DBSIZE"]).await, 0);
}

#[tokio::test]
async fn what_is_closed_runs_no_step_and_opens_for_its_attempt_only() {
    let server = Server::start().await;
    let desk = Desk::found(&server).await;
    let (ann, _) = desk.register("ann").await;
    let (url, name, deadlines) = (server.url(), desk.namespace.as_str(), Deadlines::default());
    let old = &desk.admission;
    let run = server_info(&url, name, deadlines).await.unwrap().run_id;
    let later = Meta {
        run,
        ..Meta::new(Epoch(old.epoch.0 + 1), &old.instance, "99", &old.owner)
    };
    FailbackWriter::begin(&url, name, 99, deadlines).await.unwrap();
    let closed = close(&url, name, &later, 3, deadlines).await.unwrap();
    assert_eq!((closed.closed, closed.epoch), (true, later.epoch));
    // A late request of the previous epoch.
    let error = desk.send(&ann, acquire("a")).await.unwrap_err();
    assert!(matches!(error, Error::Fenced { .. }), "{error:?}");
    let another = Meta {
        run: "0".repeat(40),
        ..later.clone()
    };
    for (attempt, meta) in [(4, &later), (3, &another)] {
        assert!(reopen(&url, name, meta, attempt, deadlines).await.unwrap().closed);
    }
    let opened = reopen(&url, name, &later, 3, deadlines).await.unwrap();
    assert_eq!(opened, later);
    assert!(
        !reopen(&url, name, &later, 3, deadlines).await.unwrap().closed,
        "and again, when the answer was lost"
    );
}

#[tokio::test]
async fn a_generation_that_was_flushed_while_it_was_written_is_not_opened() {
    let server = Server::start().await;
    let (url, deadlines) = (server.url(), Deadlines::default());
    let run = server_info(&url, "shop", deadlines).await.unwrap().run_id;
    let wanted = Meta {
        run,
        ..Meta::new(Epoch(7), "lineage", "99", "ann")
    };
    let writer = FailbackWriter::begin(&url, "shop", 99, deadlines).await.unwrap();
    writer
        .records(Table::Pulse, &[("before".to_owned(), pulse())])
        .await
        .unwrap();
    let () = server.run(&["FLUSHALL"]).await;
    assert!(
        close(&url, "shop", &wanted, 1, deadlines).await.unwrap().closed,
        "nothing is there: it may be closed"
    );
    writer
        .records(Table::Pulse, &[("after".to_owned(), pulse())])
        .await
        .unwrap();
    writer.state(b"the state").await.unwrap();
    assert!(reopen(&url, "shop", &wanted, 1, deadlines).await.unwrap().closed);
}

#[tokio::test]
async fn a_server_that_stops_to_answer_ends_what_is_carried() {
    let server = Server::start().await;
    let deadlines = Deadlines {
        call: Duration::from_millis(100),
        ..Deadlines::default()
    };
    let writer = FailbackWriter::begin(&server.url(), "shop", 99, deadlines)
        .await
        .unwrap();
    // The pause exceeds every deadline: the server accepts connections but does not answer.
    let () = server.run(&["CLIENT", "PAUSE", "60000", "ALL"]).await;
    let changes = [(Table::Pulse, "one".to_owned(), Some(pulse()))];
    let carried = tokio::time::timeout(PATIENCE, writer.changes(&changes))
        .await
        .expect("an end");
    assert!(matches!(carried, Err(Error::Unavailable { .. })), "{carried:?}");
}

fn pulse() -> Vec<u8> {
    PulseRecord { beat: 1, progress: 1 }.stored().unwrap()
}

#[tokio::test]
async fn only_an_empty_or_earlier_namespace_of_this_host_is_closed() {
    let server = Server::start().await;
    let deadlines = Deadlines::default();
    let there = Meta::new(Epoch(7), "lineage", "1", "ann");
    found(&server.url(), "shop", &there, deadlines).await.unwrap();
    for wrong in [
        Meta::new(Epoch(7), "lineage", "2", "ann"),
        Meta::new(Epoch(6), "lineage", "2", "ann"),
        Meta::new(Epoch(9), "another", "2", "ann"),
        Meta::new(Epoch(9), "lineage", "2", "bob"),
    ] {
        let found = close(&server.url(), "shop", &wrong, 1, deadlines).await.unwrap();
        assert_eq!(found, there, "{wrong:?}");
    }
    let empty = close(&server.url(), "empty", &there, 1, deadlines).await.unwrap();
    assert!(empty.closed && empty.instance == there.instance);
}
