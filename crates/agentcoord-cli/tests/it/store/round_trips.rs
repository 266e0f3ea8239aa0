//! How many round trips to Redis a command takes. Each costs 20 to 100 ms when the server is far away.

use std::time::Duration;

use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::support::terminal::{Repository, Terminal};

/// Runs an agent's commands, and records how many round trips each one takes.
struct RoundTripCounter<'a> {
    proxy: &'a FaultProxy,
    agent: Terminal,
    table: String,
    is_over_budget: bool,
}

impl RoundTripCounter<'_> {
    /// Runs a command with a budget of `max_trips` round trips.
    fn run(&mut self, max_trips: usize, args: &[&str]) -> Value {
        let trips_before = self.proxy.round_trips();
        let connections_before = self.proxy.accepted();

        let data = self.agent.data(args);

        let trips = self.proxy.round_trips() - trips_before;
        let connections = self.proxy.accepted() - connections_before;
        self.is_over_budget |= trips > max_trips;
        self.table += &format!(
            "{trips:3} of {max_trips}, connections: {connections}  {}\n",
            args.join(" ")
        );
        data
    }
}

#[test]
#[allow(
    clippy::print_stdout,
    reason = "`--nocapture` shows the table even if the test passes"
)]
fn commands_from_a_registered_agent_take_few_round_trips() {
    let repository = Repository::new();
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    proxy.answer_in_rounds();
    let ann = repository.on_redis(&proxy.url()).agent("ann");
    ann.data(&["tasks", "add", "The first command registers the agent"]);

    let mut counter = RoundTripCounter {
        proxy: &proxy,
        agent: ann,
        table: String::new(),
        is_over_budget: false,
    };

    // Opening the connection takes two. Admission is pipelined with the reads that identify the caller.
    counter.run(4, &["locks", "acquire", "src/a.rs"]);
    counter.run(5, &["locks"]);
    // This takes five. But one pipeline exceeds the client's write buffer, and the proxy may count its halves separately.
    counter.run(6, &["status"]);

    // A release looks up the caller's locks in the index, reads them, and then releases one.
    counter.run(6, &["locks", "release", "src/a.rs"]);
    counter.run(5, &["tasks", "add", "Another"]);
    let claimed = counter.run(5, &["tasks", "claim"]);
    counter.run(5, &["tasks", "done", claimed["task"]["id"].as_str().unwrap()]);
    counter.run(5, &["audit", "log", "design", "storage", "one file is enough"]);
    counter.run(5, &["audit", "log", "design", "storage", "two files are not"]);
    counter.run(5, &["board", "post", "Question", "Which one?"]);

    // A fresh container also probes the server and the namespace, and registers its agent.
    let container = Repository::new();
    counter.agent = container.on_redis(&proxy.url()).agent("ben");
    counter.run(11, &["locks", "acquire", "src/b.rs"]);

    println!("{}", counter.table);
    assert!(!counter.is_over_budget, "too many round trips:\n{}", counter.table);
}

#[test]
fn distant_server_works_with_the_default_settings() {
    let repository = Repository::new();
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    proxy.delay(Duration::from_millis(100));
    let terminal = repository.on_redis(&proxy.url());

    terminal.agent("ann").data(&["locks", "acquire", "src/a.rs"]);
    assert_eq!(terminal.agent("ben").run(&["locks", "acquire", "src/a.rs"]).exit, 4);
}
