//! Redis behind TLS, with a certificate authority that the system doesn't trust.

use agentcoord_testkit::authority::Authority;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use super::lock_and_release;
use super::misconfiguration::assert_refused;
use crate::support::test_env::TestEnv;

/// Returns a server's URL, including the certificates that a client needs.
fn tls_url(server: &RedisServer, authority: &Authority) -> String {
    let (cert, key) = authority.issue("client");
    format!(
        "rediss://localhost:{}/?cacert={}&cert={cert}&key={key}",
        server.port(),
        authority.certificate()
    )
}

#[tokio::test]
async fn locks_and_wake_ups_work_with_a_private_authority() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_tls(&authority, "localhost");
    let mut env = TestEnv::shared_at(&tls_url(&server, &authority));
    let one = env.session("one").await.unwrap();
    let two = env.session("two").await.unwrap();

    let held = one.lock_file("a.rs").await.unwrap();
    let wait = tokio::spawn(two.lock_file("a.rs").wait(TEST_TIMEOUT).into_future());
    // There are no channels until the waiter has subscribed.
    wait::until_async("the waiter to subscribe", async || {
        server.command(&["PUBSUB", "CHANNELS", "ac:*"]) != "*0"
    })
    .await;
    held.release().await.unwrap();
    wait.await.unwrap().unwrap().release().await.unwrap();

    // The saved URL includes the certificate paths.
    env.redis_url = None;
    lock_and_release(&env.session("three").await.unwrap(), "b.rs").await;
}

#[tokio::test]
async fn mismatched_certificates_are_refused() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_tls(&authority, "localhost");
    let port = server.port();
    let trusted = authority.certificate();

    assert_refused(
        &format!("rediss://localhost:{port}"),
        "unknown issuer: specify the CA certificate",
    )
    .await;

    let other_authority = Authority::generate();
    let url = format!("rediss://localhost:{port}/?cacert={}", other_authority.certificate());
    assert_refused(&url, "has an invalid certificate").await;

    drop(other_authority);
    assert_refused(&url, "from the Redis URL: No such file").await;

    assert_refused(
        &format!("rediss://127.0.0.1:{port}/?cacert={trusted}"),
        "not valid for name",
    )
    .await;

    assert_refused(
        &format!("rediss://localhost:{port}/?cacert={trusted}"),
        "specify a client certificate",
    )
    .await;

    let (cert, _) = authority.issue("client");
    assert_refused(
        &format!("rediss://localhost:{port}/?cacert={trusted}&cert={cert}&key={cert}"),
        "no certificate or key in PEM",
    )
    .await;
}

#[tokio::test]
async fn self_signed_certificate_is_accepted_if_the_url_names_it() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_own_certificate(&authority.self_signed_files());
    let port = server.port();
    let own = authority.certificate();

    let env = TestEnv::shared_at(&format!("rediss://127.0.0.1:{port}/?cacert={own}"));
    lock_and_release(&env.session("one").await.unwrap(), "a.rs").await;

    assert_refused(
        &format!("rediss://127.0.0.1:{port}"),
        "self-signed certificate: trust it by passing its file",
    )
    .await;

    let other_authority = Authority::generate();
    let url = format!("rediss://127.0.0.1:{port}/?cacert={}", other_authority.certificate());
    assert_refused(&url, "trust it by passing its file").await;
}

#[tokio::test]
async fn version_1_certificate_is_refused_with_an_explanation() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_own_certificate(&authority.issue_version_1());
    let url = format!(
        "rediss://localhost:{}/?cacert={}",
        server.port(),
        authority.certificate()
    );
    assert_refused(&url, "X.509 version 1 certificate, which can't name a server").await;
}

#[tokio::test]
async fn plaintext_url_for_a_tls_server_is_refused() {
    let authority = Authority::generate();
    for server in [
        RedisServer::start_with_own_certificate(&authority.self_signed_files()),
        RedisServer::start_with_tls(&authority, "localhost"),
    ] {
        assert_refused(
            &format!("redis://localhost:{}", server.port()),
            "start the URL with `rediss`, not `redis`",
        )
        .await;
    }
}

#[tokio::test]
async fn verification_is_only_skipped_if_the_url_says_so() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_own_certificate(&authority.self_signed_files());
    let url = |value| format!("rediss://127.0.0.1:{}?ssl_cert_reqs={value}", server.port());

    for value in ["none", "CERT_NONE"] {
        let mut env = TestEnv::shared_at(&url(value));
        lock_and_release(&env.session("one").await.unwrap(), "a.rs").await;

        // It also applies to the saved URL, and to the event feed's connection.
        env.redis_url = None;
        drop(env.session("two").await.unwrap().events(None).await.unwrap());
    }

    for value in ["required", "optional", "non", ""] {
        assert_refused(&url(value), "self-signed certificate").await;
    }
}

#[tokio::test]
async fn server_at_an_ip_address_needs_a_certificate_for_the_host_in_the_url() {
    let authority = Authority::generate();
    let trusted = authority.certificate();

    for host in ["localhost", "elsewhere"] {
        let primary = RedisServer::start_with_own_certificate(&authority.issue(host));
        let sentinel = RedisServer::start_tls_sentinel("main", &primary, &authority.issue("localhost"));
        let url = format!("rediss+sentinel://localhost:{}/main?cacert={trusted}", sentinel.port());

        if host == "localhost" {
            let env = TestEnv::shared_at(&url);
            // The event feed has a connection of its own.
            drop(env.session("one").await.unwrap().events(None).await.unwrap());
        } else {
            assert_refused(&url, "not valid for name").await;
        }
    }
}
