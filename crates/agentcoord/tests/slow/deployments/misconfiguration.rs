//! Misconfigured Redis servers and URLs. Waiting wouldn't help, so these fail immediately instead of causing a
//! failover.

use std::io::Write;
use std::net::TcpListener;

use agentcoord::Error;
use agentcoord::backend::BackendChoice;
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;

use crate::support::test_env::TestEnv;

/// Checks that a new workspace is refused with `reason` instead of waiting, whether or not it can fall back.
pub(super) async fn assert_refused(url: &str, reason: &str) {
    for backend in [BackendChoice::Fallback, BackendChoice::Redis] {
        let mut env = TestEnv::with_redis_at(url);
        env.backend = backend;
        let result = env.session("one").patience(TEST_TIMEOUT).await.map(drop);
        assert!(
            matches!(&result, Err(Error::Refused { reason: actual, .. }) if actual.contains(reason)),
            "{url}: {result:?}"
        );
    }
}

#[tokio::test]
async fn wrong_password_is_refused() {
    let server = RedisServer::start();
    drop(server.command(&["ACL", "SETUSER", "bob", "on", ">right", "~*", "&*", "+@all"]));
    assert_refused(
        &format!("redis://bob:wrong@127.0.0.1:{}", server.port()),
        "rejected the user name or password",
    )
    .await;

    drop(server.command(&["CONFIG", "SET", "requirepass", "secret"]));
    assert_refused(&server.url(), "needs a password").await;
}

#[tokio::test]
async fn changed_password_is_refused() {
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

        let mut env = TestEnv::with_redis_at(&url);
        env.backend = backend;
        env.session("one").await.unwrap().close().await.unwrap();

        drop(server.command(&["ACL", "SETUSER", "bob", "resetpass", ">new"]));
        let refused = env.session("one").patience(TEST_TIMEOUT).await.map(drop);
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
async fn read_only_user_is_refused() {
    let server = RedisServer::start();
    drop(server.command(&["ACL", "SETUSER", "bob", "on", ">right", "~*", "&*", "+@all", "-@write"]));
    assert_refused(
        &format!("redis://bob:right@127.0.0.1:{}", server.port()),
        "needs the permissions",
    )
    .await;
}

#[tokio::test]
async fn replica_is_refused_on_first_contact() {
    let server = RedisServer::start();
    drop(server.command(&["REPLICAOF", "127.0.0.1", "1"]));
    assert_refused(&server.url(), "is a replica: use the primary's address").await;
}

#[tokio::test]
async fn old_server_is_refused_with_its_version() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    for (length, major) in [(5, 7), (5, 8), (5, 9), (6, 7), (6, 8), (6, 9)] {
        let version = |major| format!("version\r\n${length}\r\n{major}.");
        proxy.edit_replies(&version(major), &version(6));
    }

    assert_refused(&proxy.url(), " 6.").await;
}

#[tokio::test]
async fn server_without_functions_is_refused_with_its_version() {
    let server = RedisServer::start_with(&RedisServer::binaries()[0], &["--rename-command", "FCALL", ""]);
    assert_refused(
        &server.url(),
        " without functions; agentcoord requires Redis 7.0 or newer, or Valkey",
    )
    .await;
}

#[tokio::test]
async fn resp2_only_server_is_refused_with_the_setting_to_change() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    // Request a protocol version that this server doesn't support either.
    proxy.edit_requests("HELLO\r\n$1\r\n3", "HELLO\r\n$1\r\n9");

    assert_refused(
        &proxy.url(),
        "only supports RESP2, but agentcoord needs RESP3: enable RESP3 in the database's settings",
    )
    .await;
}

#[tokio::test]
async fn tls_url_for_a_plaintext_server_is_refused() {
    let server = RedisServer::start();
    assert_refused(
        &format!("rediss://127.0.0.1:{}", server.port()),
        "start the URL with `redis`, not `rediss`",
    )
    .await;
}

#[tokio::test]
async fn non_redis_server_is_refused() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            drop((&socket).write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n"));
        }
    });

    assert_refused(&format!("redis://127.0.0.1:{port}"), "check the host and port").await;
}
