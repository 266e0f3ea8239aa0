//! Tests that each of the proxy's faults has exactly the documented effect on a connection to a real server.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};

fn start() -> (RedisServer, FaultProxy) {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    (server, proxy)
}

/// A minimal RESP client that reads replies one line at a time.
struct Client(TcpStream);

impl Client {
    fn connect(proxy: &FaultProxy) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", proxy.port())).expect("the proxy accepts");
        stream.set_read_timeout(Some(TEST_TIMEOUT)).expect("a timeout");
        Self(stream)
    }

    fn send(&mut self, requests: &[&str]) {
        let encoded: Vec<u8> = requests.iter().flat_map(|request| encode(request)).collect();
        self.0.write_all(&encoded).expect("the proxy reads");
    }

    fn read_reply(&mut self) -> std::io::Result<String> {
        let mut line = Vec::new();
        let mut byte = [0];
        while !line.ends_with(b"\r\n") {
            self.0.read_exact(&mut byte)?;
            line.push(byte[0]);
        }
        Ok(String::from_utf8_lossy(&line).trim_end().to_owned())
    }

    fn call(&mut self, request: &str) -> String {
        self.send(&[request]);
        self.read_reply().expect("a reply")
    }

    fn read_replies(&mut self, count: usize) -> Vec<String> {
        (0..count).map(|_| self.read_reply().expect("a reply")).collect()
    }

    /// Returns whether the connection has ended without further data.
    fn is_cut(&mut self) -> bool {
        match self.0.read(&mut [0; 64]) {
            Ok(length) => length == 0,
            Err(error) => error.kind() == ErrorKind::ConnectionReset,
        }
    }

    fn is_reset(&mut self) -> bool {
        self.0
            .read(&mut [0; 64])
            .is_err_and(|error| error.kind() == ErrorKind::ConnectionReset)
    }

    fn is_silent_for(&mut self, duration: Duration) -> bool {
        self.0.set_read_timeout(Some(duration)).expect("a timeout");
        let error = self.0.read(&mut [0; 64]).err();
        self.0.set_read_timeout(Some(TEST_TIMEOUT)).expect("a timeout");
        error.is_some_and(|error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut))
    }
}

fn encode(request: &str) -> Vec<u8> {
    let words: Vec<&str> = request.split(' ').collect();
    let bulk = |word: &&str| format!("${}\r\n{word}\r\n", word.len());
    format!("*{}\r\n{}", words.len(), words.iter().map(bulk).collect::<String>()).into_bytes()
}

#[test]
fn traffic_is_forwarded_without_faults() {
    let (server, proxy) = start();
    let mut client = Client::connect(&proxy);

    client.0.write_all(b"PING\r\n\r\nPING\r\n").expect("the proxy reads");
    assert_eq!(
        client.read_replies(2),
        ["+PONG", "+PONG"],
        "inline commands should be forwarded too"
    );

    let large = "x".repeat(300_000);
    assert_eq!(client.call(&format!("SET large {large}")), "+OK");

    client.send(&["GET large", "INCR n"]);
    assert_eq!(client.read_replies(3), ["$300000", &large, ":1"]);
    assert_eq!(server.command(&["GET", "n"]), "$1");
    assert!(client.call("HELLO 3").starts_with('%'));
    assert_eq!(proxy.url(), format!("redis://127.0.0.1:{}/", proxy.port()));
    assert_eq!(
        (proxy.accepted(), proxy.cuts(), proxy.held(), proxy.delivered()),
        (1, 0, 0, 0)
    );
}

#[test]
fn eof_is_forwarded_in_both_directions() {
    let (mut server, proxy) = start();

    let mut leaving = Client::connect(&proxy);
    leaving.send(&["INCR n"]);
    leaving.0.shutdown(Shutdown::Write).expect("an open connection");
    assert_eq!(leaving.read_reply().expect("a reply"), ":1");
    assert!(leaving.is_cut(), "the server should see EOF and close");

    let mut staying = Client::connect(&proxy);
    assert_eq!(staying.call("INCR n"), ":2");

    server.kill9();
    assert!(staying.is_cut());
    assert!(Client::connect(&proxy).is_cut(), "nothing listens behind the proxy");

    server.restart();
    assert_eq!(Client::connect(&proxy).call("PING"), "+PONG");
}

#[test]
fn cut_request_never_reaches_the_server() {
    let (server, proxy) = start();
    let mut client = Client::connect(&proxy);

    proxy.cut_requests(Requests::naming("INCR"));
    client.send(&["APPEND log a", "INCR n", "APPEND log b"]);
    assert!(proxy.wait_cuts(1, TEST_TIMEOUT));
    assert_eq!(client.read_reply().expect("earlier requests get their replies"), ":1");
    assert!(client.is_cut());

    let mut reconnected = Client::connect(&proxy);
    reconnected.send(&["INCR n"]);
    assert!(reconnected.is_cut(), "every such request is cut");
    assert_eq!(server.command(&["EXISTS", "n"]), ":0");
    assert_eq!(
        server.command(&["STRLEN", "log"]),
        ":1",
        "later requests shouldn't arrive either"
    );

    proxy.heal();
    assert_eq!(Client::connect(&proxy).call("INCR n"), ":1");
    assert_eq!(proxy.cuts(), 2);
}

#[test]
fn only_the_given_number_of_requests_are_cut() {
    let (server, proxy) = start();
    proxy.cut_requests(Requests::containing("marked").times(2));
    for value in ["a", "b", "c"] {
        let mut client = Client::connect(&proxy);
        assert_eq!(client.call("SET other x"), "+OK");
        client.send(&[&format!("SET marked {value}")]);
        assert_eq!(client.is_cut(), value != "c");
    }
    assert_eq!(proxy.cuts(), 2);
    assert_eq!(server.command(&["EXISTS", "marked"]), ":1");
}

#[test]
fn request_runs_once_when_its_reply_is_cut() {
    let (server, proxy) = start();
    let mut client = Client::connect(&proxy);

    proxy.cut_replies(Requests::naming("INCR").times(1));
    // The reply to be cut arrives while the previous one is still on the way.
    proxy.slice_bytes(1);
    let long = "x".repeat(100);
    client.send(&[&format!("ECHO {long}"), "INCR n", "APPEND log b"]);
    assert_eq!(
        client.read_replies(2),
        ["$100", &long],
        "earlier requests get their replies"
    );
    assert!(client.is_cut());
    assert_eq!(proxy.cuts(), 1);
    assert_eq!(server.command(&["INCR", "n"]), ":2");
    assert_eq!(
        server.command(&["EXISTS", "log"]),
        ":0",
        "later requests shouldn't arrive"
    );
    assert_eq!(Client::connect(&proxy).call("INCR n"), ":3");
}

#[test]
fn subscription_confirmation_is_not_mistaken_for_a_reply() {
    let (_server, proxy) = start();
    // Confirmations are push messages in RESP3, and arrays in RESP2.
    for (hello, message) in [(3, ">3"), (2, "*3")] {
        let mut client = Client::connect(&proxy);
        client.send(&[&format!("HELLO {hello}"), "ECHO ready"]);
        while client.read_reply().expect("a reply") != "ready" {}
        proxy.cut_replies(Requests::naming("PING").times(1));
        client.send(&["SUBSCRIBE a b", "PING"]);
        let confirmed = client.read_replies(12);
        assert!(confirmed[0] == message && confirmed[6] == message, "{confirmed:?}");
        assert!(client.is_cut());
    }
    assert_eq!(proxy.cuts(), 2);
}

#[test]
fn push_message_is_not_mistaken_for_a_reply() {
    let (server, proxy) = start();
    let mut client = Client::connect(&proxy);

    client.send(&["HELLO 3", "SUBSCRIBE news", "ECHO ready"]);
    while client.read_reply().expect("a reply") != "ready" {}

    proxy.cut_replies(Requests::naming("BLPOP"));
    client.send(&["BLPOP queue 0"]);
    let blocked = "return redis.call('INFO', 'clients'):match('blocked_clients:1')";
    wait::until("the client to block", || {
        server.command(&["EVAL", blocked, "0"]) != "$-1"
    });

    assert_eq!(server.command(&["PUBLISH", "news", "hello"]), ":1");
    assert_eq!(client.read_replies(7).last().expect("seven lines"), "hello");
    assert_eq!(proxy.cuts(), 0);

    assert_eq!(server.command(&["RPUSH", "queue", "a"]), ":1");
    assert!(client.is_cut());
    assert_eq!(server.command(&["LLEN", "queue"]), ":0", "the request should have run");
}

#[test]
fn subscription_can_be_cut_before_it_is_confirmed() {
    let (server, proxy) = start();
    let mut client = Client::connect(&proxy);

    proxy.cut_replies(Requests::naming("SUBSCRIBE").times(1));
    client.send(&["SUBSCRIBE a b"]);
    assert!(client.is_cut());
    assert_eq!(server.command(&["PING"]), "+PONG");

    let mut reconnected = Client::connect(&proxy);
    reconnected.send(&["SUBSCRIBE a"]);
    assert_eq!(reconnected.read_reply().expect("a confirmation"), "*3");
}

#[test]
fn delay_applies_in_both_directions() {
    let (_server, proxy) = start();
    let mut client = Client::connect(&proxy);

    proxy.delay(Duration::from_millis(30));
    let started = Instant::now();
    assert_eq!(client.call("INCR n"), ":1");
    assert!(
        started.elapsed() >= Duration::from_millis(60),
        "{:?}",
        started.elapsed()
    );

    proxy.delay(TEST_TIMEOUT * 10);
    client.send(&["INCR n"]);
    assert!(client.is_silent_for(Duration::from_millis(20)));

    proxy.heal();
    assert_eq!(client.read_reply().expect("healing cancels the delay"), ":2");
}

#[test]
fn half_open_network_forwards_nothing_until_healed() {
    let (server, proxy) = start();

    let mut before = Client::connect(&proxy);
    assert_eq!(before.call("INCR n"), ":1");

    proxy.half_open();
    let mut during = Client::connect(&proxy);
    assert!(proxy.wait_accepted(2, TEST_TIMEOUT));
    for client in [&mut before, &mut during] {
        client.send(&["INCR n"]);
        assert!(client.is_silent_for(Duration::from_millis(20)));
    }
    proxy.delay(Duration::ZERO);
    assert_eq!(
        server.command(&["INCR", "n"]),
        ":2",
        "setting another fault shouldn't heal the network"
    );

    proxy.heal();
    let mut late = [before.read_reply().expect("open"), during.read_reply().expect("open")];
    late.sort();
    assert_eq!(late, [":3", ":4"], "requests sent during the fault should arrive");
}

#[test]
fn refusing_proxy_listens_on_the_same_port_when_healed() {
    let (_server, proxy) = start();
    let mut client = Client::connect(&proxy);

    assert_eq!(client.call("PING"), "+PONG");
    let port = proxy.port();
    for _ in 0..3 {
        proxy.refuse();
        assert!(client.is_reset());
        let refused = TcpStream::connect(("127.0.0.1", port)).expect_err("nothing is listening");
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        proxy.heal();
        client = Client::connect(&proxy);
        assert_eq!(client.call("PING"), "+PONG");
    }
    assert_eq!(proxy.port(), port);
}

#[test]
fn reset_closes_existing_connections() {
    let (_server, proxy) = start();

    let mut clients = [Client::connect(&proxy), Client::connect(&proxy)];
    assert_eq!(clients[0].call("PING"), "+PONG");

    proxy.reset();
    assert!(
        clients.iter_mut().all(Client::is_reset),
        "the idle connection should be reset too"
    );
    assert_eq!(Client::connect(&proxy).call("PING"), "+PONG");
}

#[test]
fn slicing_splits_frames_without_corrupting_them() {
    let (_server, proxy) = start();
    let mut client = Client::connect(&proxy);

    // Shorter than any reply.
    proxy.slice_bytes(3);
    client.send(&["INCR number"; 100]);
    let expected: String = (1..=100).map(|n| format!(":{n}\r\n")).collect();

    let mut read = String::new();
    let mut partial_reads = 0;
    let mut chunk = [0; 4096];
    while read.len() < expected.len() {
        let length = client.0.read(&mut chunk).expect("a reply");
        assert!(length > 0, "cut after {read:?}");
        read.push_str(std::str::from_utf8(&chunk[..length]).expect("replies are text"));
        partial_reads += usize::from(!read.ends_with("\r\n"));
    }
    assert_eq!(read, expected);
    assert!(partial_reads > 0, "no read ended mid-frame");
}

#[test]
fn held_request_runs_after_its_client_disconnects() {
    let (_server, proxy) = start();
    let mut client = Client::connect(&proxy);

    proxy.hold_requests(Requests::naming("INCR").times(1));
    client.send(&["INCR n"]);
    assert!(proxy.wait_held(1, TEST_TIMEOUT));
    drop(client);

    // Other connections are not held up, not even by a request of the same name.
    let mut other = Client::connect(&proxy);
    assert_eq!(other.call("INCR n"), ":1");
    assert_eq!((proxy.held(), proxy.delivered()), (1, 0));

    proxy.release_requests();
    assert!(proxy.wait_delivered(1, TEST_TIMEOUT));
    assert_eq!(other.call("INCR n"), ":3");
    assert_eq!(proxy.held(), 1);
}

#[test]
fn later_requests_wait_behind_a_held_request() {
    let (server, proxy) = start();
    let mut client = Client::connect(&proxy);

    proxy.hold_requests(Requests::naming("INCR"));
    client.send(&["APPEND log a", "INCR n", "APPEND log b", "INCR n"]);
    assert!(proxy.wait_held(2, TEST_TIMEOUT));
    assert_eq!(client.read_reply().expect("earlier requests get their replies"), ":1");
    assert_eq!(server.command(&["STRLEN", "log"]), ":1");

    proxy.release_requests();
    assert_eq!(
        client.read_replies(3),
        [":1", ":2", ":2"],
        "the client should get all the replies"
    );
    assert_eq!(proxy.delivered(), 2);
    assert_eq!(client.call("INCR n"), ":3", "nothing more is held");
}

#[test]
fn held_request_survives_a_connection_reset() {
    let (server, proxy) = start();

    proxy.hold_requests(Requests::naming("INCR"));
    let mut first = Client::connect(&proxy);
    first.send(&["INCR n"]);
    assert!(proxy.wait_held(1, TEST_TIMEOUT));
    proxy.reset();
    assert!(first.is_reset());

    let mut second = Client::connect(&proxy);
    second.send(&["INCR n"]);
    assert!(proxy.wait_held(2, TEST_TIMEOUT));
    proxy.refuse();
    assert!(second.is_reset());
    assert_eq!(server.command(&["EXISTS", "n"]), ":0");

    proxy.release_requests();
    assert!(proxy.wait_delivered(2, TEST_TIMEOUT));
    assert_eq!(server.command(&["INCR", "n"]), ":3");
}

#[test]
fn held_request_can_have_its_reply_cut() {
    let (server, proxy) = start();

    proxy.hold_requests(Requests::naming("INCR"));
    proxy.cut_replies(Requests::naming("INCR"));
    let mut client = Client::connect(&proxy);
    client.send(&["INCR n"]);
    assert!(proxy.wait_held(1, TEST_TIMEOUT));
    assert_eq!(proxy.cuts(), 0);

    proxy.release_requests();
    assert!(client.is_cut());
    assert_eq!(server.command(&["INCR", "n"]), ":2");
}

#[test]
fn healing_clears_every_fault_and_delivers_held_requests() {
    let (server, proxy) = start();

    proxy.hold_requests(Requests::all());
    let mut client = Client::connect(&proxy);
    client.send(&["INCR n"]);
    assert!(proxy.wait_held(1, TEST_TIMEOUT));
    proxy.cut_requests(Requests::all());
    proxy.cut_replies(Requests::all());
    proxy.slice_bytes(1);
    proxy.delay(TEST_TIMEOUT);
    proxy.half_open();
    proxy.heal();
    assert_eq!(client.read_reply().expect("a reply"), ":1");
    assert_eq!(client.call("INCR n"), ":2");
    assert_eq!(server.command(&["INCR", "n"]), ":3");
    assert_eq!(proxy.cuts(), 0);
}

#[test]
fn waits_time_out() {
    let (_server, proxy) = start();
    let short = Duration::from_millis(5);
    assert!(!proxy.wait_cuts(1, short) && !proxy.wait_held(1, short));
    assert!(!proxy.wait_delivered(1, short) && !proxy.wait_accepted(1, short));
    assert!(
        proxy.wait_cuts(0, short),
        "a count that's already reached shouldn't block"
    );
}

#[test]
fn dropping_the_proxy_closes_everything() {
    let (server, proxy) = start();
    let mut client = Client::connect(&proxy);

    assert_eq!(client.call("PING"), "+PONG");
    proxy.hold_requests(Requests::all());
    client.send(&["INCR n"]);
    assert!(proxy.wait_held(1, TEST_TIMEOUT));
    let port = proxy.port();
    drop(proxy);
    assert!(client.is_cut());
    assert!(TcpStream::connect(("127.0.0.1", port)).is_err());
    assert_eq!(
        server.command(&["EXISTS", "n"]),
        ":0",
        "held requests should be discarded"
    );
}
