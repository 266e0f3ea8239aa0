//! Tests creating, closing and reopening a namespace, and raising its epoch.

use agentcoord_core::Error;
use agentcoord_core::ids::Epoch;
use agentcoord_core::record::{PulseRecord, Shape};
use agentcoord_core::table::Table;
use agentcoord_redis::{
    FailbackWriter, Meta, Role, close_namespace, create_namespace, raise_epoch, reopen_namespace, server_info,
};

use crate::server::{Client, DEADLINES, Server, acquire, expect_unavailable};

#[tokio::test]
async fn second_creator_gets_the_existing_namespace() {
    let server = Server::start().await;

    let before = server_info(&server.url(), "shop", DEADLINES).await.unwrap();
    assert_eq!((before.role, before.meta), (Role::Primary, None));
    assert_eq!(before.run_id.len(), 40);

    let ours = Meta::new(Epoch(5), "ours", "1", "/home/ann");
    let theirs = Meta::new(Epoch(6), "theirs", "1", "/home/bob");
    assert_eq!(
        create_namespace(&server.url(), "shop", &ours, DEADLINES).await.unwrap(),
        ours
    );
    assert_eq!(
        create_namespace(&server.url(), "shop", &theirs, DEADLINES)
            .await
            .unwrap(),
        ours
    );
    assert_eq!(
        server_info(&server.url(), "shop", DEADLINES).await.unwrap().meta,
        Some(ours)
    );
    assert_eq!(server_info(&server.url(), "shop2", DEADLINES).await.unwrap().meta, None);
}

#[tokio::test]
async fn epoch_is_raised_by_compare_and_swap_and_never_lowered() {
    let server = Server::start().await;

    let meta = Meta::new(Epoch(5), "ours", "1", "ann");
    create_namespace(&server.url(), "shop", &meta, DEADLINES).await.unwrap();
    let run = server_info(&server.url(), "shop", DEADLINES).await.unwrap().run_id;
    let try_raise = async |instance: &str, from, to| {
        let expected = Meta::new(Epoch(from), instance, "1", "ann");
        let desired = Meta {
            epoch: Epoch(to),
            run: run.clone(),
            ..expected.clone()
        };
        raise_epoch(&server.url(), "shop", &expected, &desired, DEADLINES)
            .await
            .unwrap()
            .epoch
    };

    assert_eq!(try_raise("ours", 5, 7).await, Epoch(7));
    assert_eq!(try_raise("ours", 5, 8).await, Epoch(7));
    assert_eq!(try_raise("theirs", 7, 8).await, Epoch(7));
    assert_eq!(try_raise("ours", 7, 6).await, Epoch(7));
}

#[tokio::test]
async fn raising_the_epoch_does_not_create_a_missing_namespace() {
    let server = Server::start().await;

    let expected = Meta::new(Epoch(1), "ours", "1", "ann");
    let desired = Meta {
        epoch: Epoch(2),
        ..expected.clone()
    };
    let raised = raise_epoch(&server.url(), "shop", &expected, &desired, DEADLINES).await;
    assert!(expect_unavailable(raised).contains("does not exist"));
    assert_eq!(server.run::<u64>(&["DBSIZE"]).await, 0);
}

#[tokio::test]
async fn closed_namespace_rejects_transactions_and_reopens_only_for_the_same_attempt() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;
    let url = server.url();
    let name = client.namespace.as_str();

    let old = &client.admission;
    let run = server_info(&url, name, DEADLINES).await.unwrap().run_id;
    let later = Meta {
        run,
        ..Meta::new(Epoch(old.epoch.0 + 1), &old.instance, "99", &old.owner)
    };

    FailbackWriter::begin(&url, name, 99, DEADLINES).await.unwrap();
    let closed = close_namespace(&url, name, &later, 3, DEADLINES).await.unwrap();
    assert_eq!((closed.closed, closed.epoch), (true, later.epoch));

    // A delayed request from the previous epoch arrives.
    let error = client.send(&ann, acquire("a")).await.unwrap_err();
    assert!(matches!(error, Error::Fenced { .. }), "{error:?}");

    let restarted = Meta {
        run: "0".repeat(40),
        ..later.clone()
    };
    for (attempt, meta) in [(4, &later), (3, &restarted)] {
        assert!(
            reopen_namespace(&url, name, meta, attempt, DEADLINES)
                .await
                .unwrap()
                .closed
        );
    }
    let opened = reopen_namespace(&url, name, &later, 3, DEADLINES).await.unwrap();
    assert_eq!(opened, later);
    assert!(
        !reopen_namespace(&url, name, &later, 3, DEADLINES).await.unwrap().closed,
        "reopening should be safe to retry"
    );
}

#[tokio::test]
async fn generation_flushed_midway_is_not_opened() {
    let server = Server::start().await;
    let url = server.url();

    let run = server_info(&url, "shop", DEADLINES).await.unwrap().run_id;
    let desired = Meta {
        run,
        ..Meta::new(Epoch(7), "lineage", "99", "ann")
    };

    let writer = FailbackWriter::begin(&url, "shop", 99, DEADLINES).await.unwrap();
    writer
        .write_records(Table::Pulse, &[("before".to_owned(), heartbeat_record())])
        .await
        .unwrap();

    let () = server.run(&["FLUSHALL"]).await;
    assert!(
        close_namespace(&url, "shop", &desired, 1, DEADLINES)
            .await
            .unwrap()
            .closed,
        "an empty namespace can be closed"
    );

    writer
        .write_records(Table::Pulse, &[("after".to_owned(), heartbeat_record())])
        .await
        .unwrap();
    writer.write_state(b"the state").await.unwrap();
    assert!(
        reopen_namespace(&url, "shop", &desired, 1, DEADLINES)
            .await
            .unwrap()
            .closed
    );
}

#[tokio::test]
async fn failback_write_times_out_if_the_server_hangs() {
    let server = Server::start().await;
    let writer = FailbackWriter::begin(&server.url(), "shop", 99, DEADLINES)
        .await
        .unwrap();

    // The server accepts connections but doesn't respond.
    let () = server.run(&["CLIENT", "PAUSE", "3600000", "ALL"]).await;
    tokio::time::pause();
    let changes = [(Table::Pulse, "one".to_owned(), Some(heartbeat_record()))];
    let result = tokio::time::timeout(10 * DEADLINES.call, writer.write_changes(&changes))
        .await
        .expect("the write should time out");
    assert!(matches!(result, Err(Error::Unavailable { .. })), "{result:?}");
}

fn heartbeat_record() -> Vec<u8> {
    PulseRecord {
        beat: 1,
        progress: 1,
        handlers: None,
        worker: None,
        runs: None,
    }
    .stored()
    .unwrap()
}

#[tokio::test]
async fn only_an_empty_or_older_namespace_owned_by_this_host_is_closed() {
    let server = Server::start().await;

    let existing = Meta::new(Epoch(7), "lineage", "1", "ann");
    create_namespace(&server.url(), "shop", &existing, DEADLINES)
        .await
        .unwrap();

    for mismatched in [
        Meta::new(Epoch(7), "lineage", "2", "ann"),
        Meta::new(Epoch(6), "lineage", "2", "ann"),
        Meta::new(Epoch(9), "another", "2", "ann"),
        Meta::new(Epoch(9), "lineage", "2", "bob"),
    ] {
        let actual = close_namespace(&server.url(), "shop", &mismatched, 1, DEADLINES)
            .await
            .unwrap();
        assert_eq!(actual, existing, "{mismatched:?}");
    }

    let empty = close_namespace(&server.url(), "empty", &existing, 1, DEADLINES)
        .await
        .unwrap();
    assert!(empty.closed && empty.instance == existing.instance);
}
