//! Redis behind TLS, with an authority that the system does not know.

use agentcoord::BackendChoice;
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::authority::Authority;
use agentcoord_testkit::redis_server::RedisServer;

use super::mistakes::refused;
use crate::place::Place;

/// Returns the URL of a server, with the files that a client needs there.
fn url(server: &RedisServer, authority: &Authority) -> String {
    let (cert, key) = authority.issue("client");
    format!(
        "rediss://localhost:{}/?cacert={}&cert={cert}&key={key}",
        server.port(),
        authority.certificate()
    )
}

#[tokio::test]
async fn locks_and_wake_ups_work_with_certificates_of_a_private_authority() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_tls(&authority, "localhost");
    let mut place = Place::on(&url(&server, &authority));
    place.backend = BackendChoice::Redis;
    let (one, two) = (place.session("one").await.unwrap(), place.session("two").await.unwrap());
    let held = one.lock_file("a.rs").await.unwrap();
    let wait = tokio::spawn(two.lock_file("a.rs").wait(TEST_TIMEOUT).into_future());
    // The array of channels is empty until the wait has subscribed to its wake-up.
    while server.command(&["PUBSUB", "CHANNELS", "ac:*"]) == "*0" {
        tokio::task::yield_now().await;
    }
    held.release().await.unwrap();
    wait.await.unwrap().unwrap().release().await.unwrap();
    // The remembered URL names the files too.
    place.redis_url = None;
    place
        .session("three")
        .await
        .unwrap()
        .lock_file("b.rs")
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
}

#[tokio::test]
async fn certificates_that_do_not_fit_are_no_outage() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_tls(&authority, "localhost");
    let (port, trusted) = (server.port(), authority.certificate());
    refused(
        &format!("rediss://localhost:{port}"),
        "unknown issuer: specify the CA certificate",
    )
    .await;
    let stranger = Authority::generate();
    let url = format!("rediss://localhost:{port}/?cacert={}", stranger.certificate());
    refused(&url, "has an invalid certificate").await;
    drop(stranger);
    refused(&url, "from the Redis URL: No such file").await;
    refused(
        &format!("rediss://127.0.0.1:{port}/?cacert={trusted}"),
        "not valid for name",
    )
    .await;
    refused(
        &format!("rediss://localhost:{port}/?cacert={trusted}"),
        "specify a client certificate",
    )
    .await;
    let (cert, _) = authority.issue("client");
    refused(
        &format!("rediss://localhost:{port}/?cacert={trusted}&cert={cert}&key={cert}"),
        "no certificate or key in PEM",
    )
    .await;
}

#[tokio::test]
async fn self_signed_certificate_is_accepted_where_the_url_names_it() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_own_certificate(&authority.self_signed_files());
    let (port, own) = (server.port(), authority.certificate());
    let mut place = Place::on(&format!("rediss://127.0.0.1:{port}/?cacert={own}"));
    place.backend = BackendChoice::Redis;
    place
        .session("one")
        .await
        .unwrap()
        .lock_file("a.rs")
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
    refused(
        &format!("rediss://127.0.0.1:{port}"),
        "self-signed certificate: trust it by passing its file",
    )
    .await;
    let stranger = Authority::generate();
    let url = format!("rediss://127.0.0.1:{port}/?cacert={}", stranger.certificate());
    refused(&url, "trust it by passing its file").await;
}

#[tokio::test]
async fn certificate_without_names_is_refused_with_the_way_to_a_better_one() {
    let authority = Authority::generate();
    let server = RedisServer::start_with_own_certificate(&authority.issue_version_1());
    let url = format!(
        "rediss://localhost:{}/?cacert={}",
        server.port(),
        authority.certificate()
    );
    refused(&url, "X.509 version 1 certificate, which can't name a server").await;
}

#[tokio::test]
async fn url_without_tls_for_a_server_that_expects_it_is_no_outage() {
    let authority = Authority::generate();
    for server in [
        RedisServer::start_with_own_certificate(&authority.self_signed_files()),
        RedisServer::start_with_tls(&authority, "localhost"),
    ] {
        refused(
            &format!("redis://localhost:{}", server.port()),
            "start the URL with `rediss`, not `redis`",
        )
        .await;
    }
}
