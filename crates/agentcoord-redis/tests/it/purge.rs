//! Tests deleting a namespace. All of its keys are deleted, other keys are kept, and partial data is never served.

use agentcoord_core::Error;
use agentcoord_core::agent::Deregister;
use agentcoord_core::engine::Engine;
use agentcoord_core::op::Actor;
use agentcoord_core::task::{CreateTasks, NewTask};
use agentcoord_redis::{Meta, RetireOutcome, purge_namespace, retire_namespace, server_info};

use crate::server::{Client, DEADLINES, Server, acquire, expect_unavailable, register};

async fn read_meta(server: &Server, client: &Client) -> Meta {
    server_info(&server.url(), &client.namespace, DEADLINES)
        .await
        .unwrap()
        .meta
        .unwrap()
}

/// Creates a namespace that has no sessions, and more tasks than fit in a page.
async fn create_large_namespace(server: &Server) -> Client {
    let client = Client::create(server).await;
    let (ann, _) = client.register("ann").await;
    for _ in 0..7 {
        let tasks = (0..100).map(|n| NewTask::titled(format!("Task {n}"))).collect();
        client.send(&ann, CreateTasks::new(tasks)).await.unwrap();
    }
    client.send(&ann, Deregister { reason: None }).await.unwrap();
    client
}

async fn list_keys(server: &Server, client: &Client) -> Vec<String> {
    server.run(&["KEYS", &format!("ac:{{{}}}:*", client.namespace)]).await
}

#[tokio::test]
async fn purge_deletes_every_generation_but_not_other_namespaces() {
    let server = Server::start().await;
    let client = create_large_namespace(&server).await;

    let neighbor = create_large_namespace(&server).await;
    let () = server
        .run(&[
            "SET",
            &format!("ac:{{{}}}:2:task:left", client.namespace),
            "left by a switch",
        ])
        .await;
    let () = server
        .run(&["SET", &format!("ac:{{{}x}}:1:hot", client.namespace), "unrelated"])
        .await;

    let unrelated_keys = server.run::<usize>(&["DBSIZE"]).await - list_keys(&server, &client).await.len();
    let neighbor_keys = list_keys(&server, &neighbor).await.len();

    let meta = read_meta(&server, &client).await;
    let outcome = retire_namespace(&server.url(), &client.namespace, &meta, false, DEADLINES).await;
    assert_eq!(outcome.unwrap(), RetireOutcome::Closed(3));

    let deleted = purge_namespace(&server.url(), &client.namespace, &meta.instance, DEADLINES)
        .await
        .unwrap();
    assert!(deleted > 700, "{deleted}");
    assert_eq!(list_keys(&server, &client).await, Vec::<String>::new());
    assert_eq!(server.run::<usize>(&["DBSIZE"]).await, unrelated_keys);
    assert_eq!(list_keys(&server, &neighbor).await.len(), neighbor_keys);
    neighbor.register("bob").await;
}

#[tokio::test]
async fn namespace_with_a_live_session_is_not_closed() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let meta = read_meta(&server, &client).await;
    let try_retire = async || retire_namespace(&server.url(), &client.namespace, &meta, false, DEADLINES).await;
    assert_eq!(try_retire().await.unwrap(), RetireOutcome::HasSessions(1));

    let _granted = client.send(&ann, acquire("a")).await.unwrap();

    let other = Meta {
        instance: "another instance".to_owned(),
        ..meta.clone()
    };
    let outcome = retire_namespace(&server.url(), &client.namespace, &other, true, DEADLINES).await;
    assert_eq!(outcome.unwrap(), RetireOutcome::Changed);
    let _granted = client.send(&ann, acquire("b")).await.unwrap();
}

#[tokio::test]
async fn retired_namespace_rejects_reads_and_writes_until_it_is_purged() {
    let server = Server::start().await;
    let client = create_large_namespace(&server).await;

    let meta = read_meta(&server, &client).await;
    let try_retire = async || retire_namespace(&server.url(), &client.namespace, &meta, false, DEADLINES).await;
    assert_eq!(try_retire().await.unwrap(), RetireOutcome::Closed(3));

    // Suppose that the deletion is interrupted here. New requests are refused, and the next attempt finishes the job.
    let error = client.send(&Actor::System, register("bob")).await.unwrap_err();
    assert!(
        matches!(&error, Error::Fenced { reason, .. } if reason.contains("closed")),
        "{error:?}"
    );

    // Reads fail as well, instead of returning an empty namespace.
    let error = client.engine.state().await.unwrap_err();
    assert!(
        matches!(&error, Error::Fenced { reason, .. } if reason.contains("closed")),
        "{error:?}"
    );

    let newcomer = Client::open(&server, &client.namespace, client.admission.clone());
    assert!(matches!(newcomer.engine.admit().await, Err(Error::Fenced { .. })));
    assert_eq!(try_retire().await.unwrap(), RetireOutcome::Closed(0));

    purge_namespace(&server.url(), &client.namespace, &meta.instance, DEADLINES)
        .await
        .unwrap();
    assert_eq!(server.run::<usize>(&["DBSIZE"]).await, 0);

    let reason = expect_unavailable(newcomer.engine.admit().await);
    assert!(reason.contains("does not have this namespace"), "{reason}");
}
