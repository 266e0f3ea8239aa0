//! Commands while a Redis that hosts share is away.

use std::io::{BufRead, BufReader};

use agentcoord_testkit::redis_server::RedisServer;

use crate::terminal::Repository;

#[test]
fn command_that_waits_can_begin_while_redis_is_away() {
    let (mut server, repository) = (RedisServer::start(), Repository::new());
    let ada = repository.on_redis(&server.url()).agent("ada");
    ada.data(&["locks", "acquire", "a.rs"]);
    server.kill9();
    let refused = ada.run(&["locks", "acquire", "b.rs"]);
    assert_eq!(refused.exit, 7, "{}", refused.stderr);
    let mut waiting = ada.start(&["locks", "acquire", "b.rs", "--wait", "1h"]);
    // It says so after the time that other commands try.
    let mut told = BufReader::new(waiting.child().stderr.take().unwrap()).lines();
    assert!(told.any(|line| line.unwrap().contains("still waiting")));
    server.restart();
    // The rest is read, so that the command can write it.
    told.for_each(|line| drop(line.unwrap()));
    assert_eq!(waiting.finish().exit, 0);
    let held = ada.data(&["locks"]);
    assert_eq!(
        held["total"], 2,
        "the lock from before the outage is still held: {held}"
    );
}
