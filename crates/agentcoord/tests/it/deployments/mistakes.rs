//! Mistakes in the settings of Redis. Waiting does not cure them, so they are errors at once, and no outage in which
//! files take over.

use std::io::Write;
use std::net::TcpListener;

use agentcoord::{BackendChoice, Error};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;

use crate::place::Place;

/// Checks that new workspaces, with and without fallback, get an error with this text before their patience is over.
pub(super) async fn refused(url: &str, reason: &str) {
    for backend in [BackendChoice::Fallback, BackendChoice::Redis] {
        let mut place = Place::on(url);
        place.backend = backend;
        let refused = place.session("one").patience(TEST_TIMEOUT).await.map(drop);
        assert!(
            matches!(&refused, Err(Error::Refused { reason: why, .. }) if why.contains(reason)),
            "{url}: {refused:?}"
        );
    }
}

#[tokio::test]
async fn wrong_password_is_no_outage() {
    let server = RedisServer::start();
    drop(server.command(&["ACL", "SETUSER", "bob", "on", ">right", "~*", "&*", "+@all"]));
    refused(
        &format!("redis://bob:wrong@127.0.0.1:{}", server.port()),
        "rejected the user name or password",
    )
    .await;
    drop(server.command(&["CONFIG", "SET", "requirepass", "secret"]));
    refused(&server.url(), "needs a password").await;
}

#[tokio::test]
async fn password_that_has_changed_is_no_outage() {
    let server = RedisServer::start();
    let url = format!("redis://bob:right@127.0.0.1:{}", server.port());
    for backend in [BackendChoice::Fallback, BackendChoice::Redis] {
        drop(server.command(&[
            "ACL",
            "SETUSER",
            "bob",
            "on",
            "resetpass",
            ">right",
            "~*",
            "&*",
            "+@all",
        ]));
        let mut place = Place::on(&url);
        place.backend = backend;
        place.session("one").await.unwrap().close().await.unwrap();
        drop(server.command(&["ACL", "SETUSER", "bob", "resetpass", ">new"]));
        let refused = place.session("one").patience(TEST_TIMEOUT).await.map(drop);
        assert!(
            matches!(
                &refused,
                Err(Error::Refused {
                    policy: "redis_login",
                    ..
                })
            ),
            "{refused:?}"
        );
    }
}

#[tokio::test]
async fn user_that_may_not_write_is_no_outage() {
    let server = RedisServer::start();
    drop(server.command(&["ACL", "SETUSER", "bob", "on", ">right", "~*", "&*", "+@all", "-@write"]));
    refused(
        &format!("redis://bob:right@127.0.0.1:{}", server.port()),
        "needs the permissions",
    )
    .await;
}

#[tokio::test]
async fn replica_is_a_wrong_address_at_the_first_contact() {
    let server = RedisServer::start();
    drop(server.command(&["REPLICAOF", "127.0.0.1", "1"]));
    refused(&server.url(), "is a replica: use the primary's address").await;
}

#[tokio::test]
async fn old_server_is_named_with_its_version() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    for (length, major) in [(5, 7), (5, 8), (5, 9), (6, 7), (6, 8), (6, 9)] {
        let version = |major| format!("version\r\n${length}\r\n{major}.");
        proxy.edit_replies(&version(major), &version(6));
    }
    refused(&proxy.url(), " 6.").await;
}

#[tokio::test]
async fn server_without_functions_is_named_with_its_version() {
    let server = RedisServer::start_with(&RedisServer::binaries()[0], &["--rename-command", "FCALL", ""]);
    refused(
        &server.url(),
        " without functions; agentcoord requires Redis 7.0 or newer, or Valkey",
    )
    .await;
}

#[tokio::test]
async fn database_that_speaks_only_resp2_is_named_with_the_setting_to_change() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    // A protocol that the server does not speak either.
    proxy.edit_requests("HELLO\r\n$1\r\n3", "HELLO\r\n$1\r\n9");
    refused(
        &proxy.url(),
        "only supports RESP2, but agentcoord needs RESP3: enable RESP3 in the database's settings",
    )
    .await;
}

#[tokio::test]
async fn url_with_tls_for_a_server_without_it_is_no_outage() {
    let server = RedisServer::start();
    refused(
        &format!("rediss://127.0.0.1:{}", server.port()),
        "start the URL with `redis`, not `rediss`",
    )
    .await;
}

#[tokio::test]
async fn server_of_another_kind_is_no_outage() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            drop((&socket).write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n"));
        }
    });
    refused(&format!("redis://127.0.0.1:{port}"), "check the host and port").await;
}
