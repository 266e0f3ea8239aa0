//! Tests the admission check, which requires the server, the namespace and the epoch to be the expected ones.

use std::time::Duration;

use agentcoord_core::agent::{Heartbeat, Tick};
use agentcoord_core::engine::Engine;
use agentcoord_core::error::Disposition;
use agentcoord_core::ids::Epoch;
use agentcoord_core::lock::{Acquire, AcquireLock};
use agentcoord_core::op::{Actor, answer};
use agentcoord_core::{Error, Result};
use agentcoord_redis::{Admission, Deadlines, Meta, RedisEngine, RedisUrl, raise_epoch};
use agentcoord_testkit::wait;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::server::{Client, DEADLINES, Server, acquire, expect_unavailable};

/// Connects another client, whose admission is modified by `change`, and returns the result of its first call.
async fn try_admission(server: &Server, client: &Client, change: impl Fn(&mut Admission)) -> Result<()> {
    let mut admission = client.admission.clone();
    change(&mut admission);

    let other = Client::open(server, &client.namespace, admission);
    other.send(&Actor::System, Tick { most: 1 }).await.map(drop)
}

#[tokio::test]
async fn only_the_expected_server_namespace_and_epoch_are_admitted() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    try_admission(&server, &client, |_| {}).await.unwrap();
    let digest = server.digest().await;
    let reason = expect_unavailable(try_admission(&server, &client, |a| a.run_id = "0".repeat(40)).await);
    assert!(reason.contains("restarted"), "{reason}");

    let reason = expect_unavailable(try_admission(&server, &client, |a| a.instance = "another".into()).await);
    assert!(reason.contains("a different namespace"), "{reason}");

    let reason = expect_unavailable(try_admission(&server, &client, |a| a.owner = "another".into()).await);
    assert!(reason.contains("a different namespace"), "{reason}");

    let error = try_admission(&server, &client, |a| a.epoch = Epoch(8))
        .await
        .unwrap_err();
    assert!(matches!(error, Error::Fenced { epoch: Epoch(8), .. }), "{error:?}");
    assert_eq!(server.digest().await, digest);
}

#[tokio::test]
async fn open_connection_is_fenced_when_the_epoch_is_raised() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let from = client.admission.epoch;
    let to = Epoch(9);
    let expected = Meta::new(
        from,
        &client.admission.instance,
        &client.admission.generation,
        &client.admission.owner,
    );
    let desired = Meta {
        epoch: to,
        run: client.admission.run_id.clone(),
        ..expected.clone()
    };
    let meta = raise_epoch(&server.url(), &client.namespace, &expected, &desired, DEADLINES).await;
    assert_eq!(meta.unwrap().epoch, to);

    let digest = server.digest().await;
    let error = client.send(&ann, acquire("a")).await.unwrap_err();
    assert!(
        matches!(error, Error::Fenced { epoch, .. } if epoch == from),
        "{error:?}"
    );
    assert_eq!(error.disposition(), Disposition::Unavailable);
    assert_eq!(server.digest().await, digest);
}

#[tokio::test]
async fn closed_namespace_rejects_requests() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let () = server.run(&["HSET", &client.meta_key(), "closed", "1"]).await;
    let error = client.send(&ann, acquire("a")).await.unwrap_err();
    assert!(matches!(error, Error::Fenced { .. }), "{error:?}");
}

#[tokio::test]
async fn operation_does_not_recreate_a_lost_namespace() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let () = server.run(&["FLUSHALL"]).await;
    let reason = expect_unavailable(client.send(&ann, acquire("a")).await);
    assert!(reason.contains("its data was lost"), "{reason}");

    let reason = expect_unavailable(try_admission(&server, &client, |_| {}).await);
    assert!(reason.contains("does not have this namespace"), "{reason}");
    assert_eq!(server.run::<u64>(&["DBSIZE"]).await, 0);
}

#[tokio::test]
async fn restarted_server_is_not_admitted_even_with_its_data() {
    let mut server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    server.restart().await;
    let result = wait::until_ok_async("a definite result", async || {
        match client.send(&ann, acquire("a")).await {
            // The backend may not have noticed yet that the connection is broken.
            Err(error @ Error::OutcomeUnknown { .. }) => Err(error),
            other => Ok(other),
        }
    })
    .await;
    let reason = expect_unavailable(result);
    assert!(reason.contains("restarted"), "{reason}");
}

#[tokio::test]
async fn closed_port_is_unavailable_with_advice() {
    let mut server = Server::start().await;
    let client = Client::create(&server).await;
    server.kill();
    let reason = expect_unavailable(try_admission(&server, &client, |_| {}).await);
    assert!(reason.contains("start Redis"), "{reason}");
}

#[tokio::test]
async fn non_redis_server_is_refused() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            drop(socket.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await);
        }
    });

    let url = RedisUrl::parse(&format!("redis://127.0.0.1:{port}")).unwrap();
    let clock = client.boot.clone();
    let engine = RedisEngine::new(url, "any", client.admission.clone(), DEADLINES, clock).unwrap();
    let error = engine.state().await.unwrap_err();
    assert!(
        matches!(
            error,
            Error::Refused {
                policy: "redis_server",
                ..
            }
        ),
        "{error:?}"
    );
}

#[tokio::test]
async fn replica_is_not_admitted() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let () = server.run(&["REPLICAOF", "127.0.0.1", "1"]).await;
    let reason = expect_unavailable(try_admission(&server, &client, |_| {}).await);
    assert!(reason.contains("replica"), "{reason}");
}

#[tokio::test]
async fn lost_reply_is_an_unknown_outcome_and_a_later_request_succeeds() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let call = client.encode(&ann, acquire("a"));

    // The server holds back the heartbeat until after the deadline.
    let () = server.run(&["CLIENT", "PAUSE", "3600000", "WRITE"]).await;
    tokio::time::pause();
    let error = client.send(&ann, Heartbeat::default()).await.unwrap_err();
    tokio::time::resume();
    assert!(matches!(error, Error::OutcomeUnknown { .. }), "{error:?}");

    let () = server.run(&["CLIENT", "UNPAUSE"]).await;
    let reply = client.engine.step(call).await.unwrap();
    let reply = answer::<AcquireLock>(&reply).unwrap();
    assert!(matches!(reply, Acquire::Granted(_)));
}

#[tokio::test]
async fn missing_permission_is_reported_before_any_write() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let (ann, _) = client.register("ann").await;

    let keys = format!("~ac:{{{}}}:*", client.namespace);
    let () = server
        .run(&[
            "ACL",
            "SETUSER",
            "bob",
            "on",
            ">pw",
            &keys,
            "resetchannels",
            "+@all",
            "-zadd",
        ])
        .await;

    let url = RedisUrl::parse(&format!("redis://bob:pw@127.0.0.1:{}", server.port)).unwrap();
    let digest = server.digest().await;
    let restricted = Client::open_at(url.clone(), &client.namespace, client.admission.clone());
    let refused = restricted.send(&ann, acquire("a")).await;
    assert!(
        matches!(&refused, Err(Error::Refused { reason, .. }) if reason.contains("zadd")),
        "{refused:?}"
    );
    assert_eq!(server.digest().await, digest);

    // Without channel permissions, everything works except wake-ups.
    let () = server.run(&["ACL", "SETUSER", "bob", "+zadd"]).await;
    assert!(matches!(
        restricted.send(&ann, acquire("a")).await.unwrap(),
        Acquire::Granted(_)
    ));
}

#[tokio::test]
async fn wrong_password_is_refused_and_not_shown() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let () = server.run(&["ACL", "SETUSER", "bob", "on", ">pw", "~*", "+@all"]).await;
    let url = RedisUrl::parse(&format!("redis://bob:s3cret@127.0.0.1:{}", server.port)).unwrap();
    let other = Client::open_at(url, &client.namespace, client.admission.clone());
    let error = other.engine.state().await.unwrap_err();
    assert!(!format!("{error:?}").contains("s3cret"), "{error:?}");
    assert!(
        matches!(
            &error,
            Error::Refused {
                policy: "redis_login",
                ..
            }
        ),
        "{error:?}"
    );
}

#[tokio::test]
async fn tls_to_a_plaintext_server_is_a_wrong_address() {
    let server = Server::start().await;
    let client = Client::create(&server).await;
    let url = RedisUrl::parse(&format!("rediss://127.0.0.1:{}", server.port)).unwrap();

    // The server never answers the handshake, so this has to wait until that times out.
    let deadlines = Deadlines {
        connect: Duration::from_secs(5),
        ..DEADLINES
    };
    let engine = RedisEngine::new(url, &client.namespace, client.admission, deadlines, client.boot).unwrap();
    let error = engine.state().await.unwrap_err();
    assert!(
        matches!(
            &error,
            Error::Refused {
                policy: "redis_address",
                ..
            }
        ),
        "{error:?}"
    );
}

#[tokio::test]
async fn blocking_function_can_be_killed_as_the_error_suggests() {
    let server = Server::start().await;
    let client = Client::create(&server).await;

    let slow = "#!lua name=slow\nredis.register_function('slow', function() while true do end end)";
    assert_eq!(server.run::<String>(&["FUNCTION", "LOAD", slow]).await, "slow");

    let () = server.run(&["CONFIG", "SET", "busy-reply-threshold", "1"]).await;

    let mut busy = server.connection().await;
    let mut admin = server.connection().await;
    let called = tokio::spawn(async move {
        redis::cmd("FCALL")
            .arg("slow")
            .arg(0)
            .query_async::<()>(&mut busy)
            .await
    });

    // Reads succeed until the function starts.
    let result = wait::until_ok_async("a read to fail", async || match client.engine.state().await {
        Ok(_) if !called.is_finished() => Err("it succeeded"),
        result => Ok(result),
    })
    .await;
    assert!(result.is_err(), "{:?}", called.await);
    let reason = expect_unavailable(result);
    assert!(
        reason.contains("FUNCTION KILL") && !reason.contains("SCRIPT KILL"),
        "{reason}"
    );

    let () = redis::cmd("FUNCTION")
        .arg("KILL")
        .query_async(&mut admin)
        .await
        .unwrap();
    called.await.unwrap().unwrap_err();
    client.engine.state().await.unwrap();
}
