//! Tests the private Redis server: its data survives a crash, and pausing it keeps connections open.

use std::net::TcpStream;
use std::os::unix::net::UnixStream;

use agentcoord_testkit::redis_server::RedisServer;

#[test]
fn killed_server_restarts_with_its_port_and_data() {
    let mut server = RedisServer::start_with(&RedisServer::binaries()[0], &["--appendfsync", "always"]);

    assert_eq!(server.command(&["SET", "a", "1"]), "+OK");
    let port = server.port();
    server.kill9();
    assert!(
        TcpStream::connect(("127.0.0.1", port)).is_err(),
        "the port should be closed"
    );

    server.restart();
    assert_eq!(server.port(), port);
    assert_eq!(server.command(&["EXISTS", "a"]), ":1");
    UnixStream::connect(server.socket()).expect("the Unix socket should be open");
}

#[test]
fn paused_server_accepts_connections_but_replies_only_when_resumed() {
    let server = RedisServer::start();
    server.pause();

    let reply = std::thread::scope(|scope| {
        let ping = scope.spawn(|| server.command(&["PING"]));
        // The kernel still accepts connections.
        TcpStream::connect(("127.0.0.1", server.port())).expect("the port is open");
        assert!(!ping.is_finished());
        server.resume();
        ping.join().expect("no panic")
    });
    assert_eq!(reply, "+PONG");
}
