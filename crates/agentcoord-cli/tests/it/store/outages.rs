//! Commands that run while a shared Redis server is down.

use std::io::{BufRead, BufReader};

use agentcoord_testkit::redis_server::RedisServer;

use crate::support::terminal::Repository;

#[test]
fn waiting_command_can_start_while_redis_is_down() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let ada = repository.on_redis(&server.url()).agent("ada");

    ada.data(&["locks", "acquire", "a.rs"]);
    server.kill9();
    let refused = ada.run(&["locks", "acquire", "b.rs"]);
    assert_eq!(refused.exit, 7, "{}", refused.stderr);

    let mut waiting = ada.start(&["locks", "acquire", "b.rs", "--wait", "1h"]);
    // It prints this after the point at which other commands give up.
    let mut stderr = BufReader::new(waiting.child().stderr.take().unwrap()).lines();
    assert!(stderr.any(|line| line.unwrap().contains("still waiting")));

    server.restart();
    // Drain stderr, so the command doesn't block on it.
    stderr.for_each(|line| drop(line.unwrap()));
    assert_eq!(waiting.finish().exit, 0);

    let held = ada.data(&["locks"]);
    assert_eq!(
        held["total"], 2,
        "the lock from before the outage is still held: {held}"
    );
}
