//! How many round trips to Redis a command takes. Each costs 20 to 100 ms when the server is far away.

use std::time::Duration;

use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::terminal::{Repository, Terminal};

/// The commands of an agent, and how many round trips they took.
struct Trips<'a> {
    proxy: &'a FaultProxy,
    ann: Terminal,
    table: String,
    is_over: bool,
}

impl Trips<'_> {
    /// Runs a command that may take at most this many round trips.
    fn run(&mut self, most: usize, words: &[&str]) -> Value {
        let (trips, connections) = (self.proxy.round_trips(), self.proxy.accepted());
        let data = self.ann.data(words);
        let (trips, connections) = (self.proxy.round_trips() - trips, self.proxy.accepted() - connections);
        self.is_over |= trips > most;
        self.table += &format!("{trips:3} of {most}, connections: {connections}  {}\n", words.join(" "));
        data
    }
}

#[test]
#[allow(
    clippy::print_stdout,
    reason = "`--nocapture` shows the table of a test that succeeds"
)]
fn commands_from_a_registered_agent_take_few_round_trips() {
    let (place, server) = (Repository::new(), RedisServer::start());
    let proxy = FaultProxy::start(server.port());
    proxy.answer_in_rounds();
    let ann = place.on_redis(&proxy.url()).agent("ann");
    ann.data(&["tasks", "add", "The first command registers the agent"]);
    let mut trips = Trips {
        proxy: &proxy,
        ann,
        table: String::new(),
        is_over: false,
    };
    // Two open the connection. The admission comes with the first reads, which find the caller.
    trips.run(4, &["locks", "acquire", "src/a.rs"]);
    trips.run(5, &["locks"]);
    trips.run(5, &["status"]);
    // The index names the locks of the caller, then they are read, then one is released.
    trips.run(6, &["locks", "release", "src/a.rs"]);
    trips.run(5, &["tasks", "add", "Another"]);
    let claimed = trips.run(5, &["tasks", "claim"]);
    trips.run(5, &["tasks", "done", claimed["task"]["id"].as_str().unwrap()]);
    trips.run(5, &["audit", "log", "design", "storage", "one file is enough"]);
    trips.run(5, &["audit", "log", "design", "storage", "two files are not"]);
    trips.run(5, &["board", "post", "Question", "Which one?"]);
    // A fresh container also looks at the server and the namespace, and registers its agent.
    let container = Repository::new();
    trips.ann = container.on_redis(&proxy.url()).agent("ben");
    trips.run(11, &["locks", "acquire", "src/b.rs"]);
    println!("{}", trips.table);
    assert!(!trips.is_over, "too many round trips:\n{}", trips.table);
}

#[test]
fn server_that_is_far_away_works_with_the_default_settings() {
    let (place, server) = (Repository::new(), RedisServer::start());
    let proxy = FaultProxy::start(server.port());
    proxy.delay(Duration::from_millis(100));
    let terminal = place.on_redis(&proxy.url());
    terminal.agent("ann").data(&["locks", "acquire", "src/a.rs"]);
    assert_eq!(terminal.agent("ben").run(&["locks", "acquire", "src/a.rs"]).exit, 4);
}
