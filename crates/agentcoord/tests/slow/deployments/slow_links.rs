//! A connection that's busy for longer than any timeout, and one that only looks busy.

use std::time::Duration;

use agentcoord::{CoordinationClient, Error, NewTask};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use futures_util::future::try_join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpSocket, TcpStream};

use crate::support::test_env::TestEnv;

/// At this speed, a megabyte takes longer than a call's timeout.
const BYTES_PER_SECOND: u32 = 350_000;
/// Shorter than a call's timeout, so that a retry can't hide one.
const PATIENCE: Duration = Duration::from_millis(1500);

/// Starts a slow link to a port, and returns its URL. Like a real link, it buffers little.
///
/// On a single-threaded runtime, the link stands still while the test encodes a large request, and can look dead.
fn start_slow_link(port: u16) -> String {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(32 * 1024).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(16).unwrap();
    let url = format!("redis://{}", listener.local_addr().unwrap());

    tokio::spawn(async move {
        loop {
            let (from_client, to_client) = listener.accept().await.unwrap().0.into_split();
            let (from_server, to_server) = TcpStream::connect(("127.0.0.1", port)).await.unwrap().into_split();
            tokio::spawn(copy_slowly(from_client, to_server));
            tokio::spawn(copy_slowly(from_server, to_client));
        }
    });
    url
}

async fn copy_slowly(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) -> std::io::Result<()> {
    let mut buffer = vec![0; 16 * 1024];
    while let length @ 1.. = from.read(&mut buffer).await? {
        tokio::time::sleep(Duration::from_secs(length as u64) / BYTES_PER_SECOND).await;
        to.write_all(&buffer[..length]).await?;
    }
    Ok(())
}

async fn open_session(url: &str) -> (TestEnv, CoordinationClient) {
    let env = TestEnv::shared_at(url);
    let client = env.session("api").patience(PATIENCE).await.unwrap();
    (env, client)
}

fn task_of_size(title: &str, bytes: usize) -> NewTask {
    let mut task = NewTask::titled(title);
    task.description = Some("x".repeat(bytes));
    task
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_calls_neither_time_out_nor_use_up_their_patience() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let (_env, client) = open_session(&start_slow_link(proxy.port())).await;

    proxy.cut_replies(Requests::containing("job-24").times(1));
    let tasks = (0..25).map(|number| task_of_size(&format!("job-{number}"), 40_000));
    try_join_all(tasks.map(|task| client.create_task(task))).await.unwrap();

    assert_eq!(proxy.cuts(), 1);
    assert_eq!(client.store().await.unwrap().now().await.unwrap().0.pending, 25);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_request_or_reply_may_take_longer_than_the_timeout() {
    let server = RedisServer::start();
    let url = start_slow_link(server.port());
    let (_env, nearby) = open_session(&server.url()).await;
    let (_env, writer) = open_session(&url).await;
    let (_env, reader) = open_session(&url).await;
    let stored = nearby.create_task(task_of_size("down", 1_000_000)).await.unwrap();

    let (written, read) = tokio::join!(
        writer.create_task(task_of_size("up", 1_000_000)),
        reader.task(stored.id())
    );

    written.unwrap();
    assert_eq!(read.unwrap().description.unwrap().len(), 1_000_000);
}

#[tokio::test]
async fn lock_request_waits_for_a_long_queue_of_releases() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let (_env, client) = open_session(&proxy.url()).await;
    let requests = (0..40).map(|number| client.lock_file(format!("{number}.rs")).into_future());
    let locks = try_join_all(requests).await.unwrap();

    proxy.delay(Duration::from_millis(25));
    drop(locks);

    client.lock_file("39.rs").await.unwrap().release().await.unwrap();
}

#[tokio::test]
async fn neither_further_requests_nor_wake_ups_keep_an_unanswered_call_alive() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let (_env, client) = open_session(&start_slow_link(proxy.port())).await;

    // Waiting subscribes the connection to the client's channel.
    let claim = client.claim_task("none").wait(Duration::from_millis(100));
    assert!(claim.await.unwrap().is_none());
    let mut publisher = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
    let channels: Vec<String> = redis::cmd("PUBSUB").arg("CHANNELS").query(&mut publisher).unwrap();
    assert!(!channels.is_empty());

    proxy.hold_requests(Requests::all());
    let keep_busy = async {
        loop {
            tokio::time::sleep(Duration::from_millis(500)).await;
            for channel in &channels {
                server.command(&["PUBLISH", channel, "topic"]);
            }
            let client = client.clone();
            tokio::spawn(async move { client.create_task(task_of_size("more", 300_000)).await });
        }
    };

    tokio::select! {
        outcome = client.create_task("first") => {
            assert!(matches!(outcome, Err(Error::OutcomeUnknown { .. })), "{outcome:?}");
        }
        _ = tokio::time::timeout(TEST_TIMEOUT, keep_busy) => panic!("the call never timed out"),
    }
}

#[tokio::test]
async fn stopping_worker_sends_all_its_results() {
    let server = RedisServer::start();
    let (_env, client) = open_session(&start_slow_link(server.port())).await;
    client.create_task(NewTask::titled("job").tag("large")).await.unwrap();

    let (returned, mut has_returned) = tokio::sync::watch::channel(());
    let stop = async move { has_returned.changed().await.unwrap() };
    let worker = client.worker("large").until(stop).grace(Duration::from_millis(100));
    let handler = move |_| {
        returned.send_replace(());
        async { Ok("x".repeat(1_000_000)) }
    };

    assert_eq!(worker.run(handler).await.unwrap().completed, 1);
}
