//! Two terminals compete for one file, on both backends.

use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::Signal;
use serde_json::json;

use crate::support::terminal::{Repository, Terminal, Transcript};

fn run_contention_scenario(repository: &Repository, terminal: &Terminal) -> Transcript {
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");
    let mut transcript = Transcript::new(repository);

    transcript.run(
        "ann",
        &ann,
        &["locks", "acquire", "src/a.rs", "src/b.rs", "-m", "key rotation"],
    );
    transcript.run("ann", &ann, &["locks", "acquire", "src/a.rs", "src/b.rs"]);

    transcript.run("ben", &ben, &["locks", "acquire", "./src/../src/a.rs"]);
    transcript.run("ben", &ben, &["locks", "acquire", "src/a.rs", "--json"]);
    transcript.run("ben", &ben, &["locks", "release", "src/a.rs"]);
    transcript.run("ben", &ben, &["locks", "acquire", "src/a.rs", "--wait", "50ms"]);

    transcript.run("ann", &ann, &["locks"]);
    transcript.run("ann", &ann, &["locks", "show", "src/a.rs"]);

    let token = ann.data(&["locks", "show", "src/b.rs"])["items"][0]["token"].to_string();
    transcript.run("ann", &ann, &["locks", "verify", "src/b.rs", "--token", &token]);
    transcript.run("ann", &ann, &["locks", "renew", "src/b.rs", "--ttl", "2h"]);
    transcript.run("ann", &ann, &["locks", "release", "src/b.rs"]);
    transcript.run("ann", &ann, &["locks", "verify", "src/b.rs", "--token", &token]);

    transcript.run("ann", &ann, &["locks", "release", "--all"]);
    transcript.run("ann", &ann, &["locks", "release", "--all"]);
    transcript.run("ben", &ben, &["locks", "acquire", "src/a.rs"]);
    transcript.run("ben", &ben, &["locks", "show", "src/b.rs"]);
    transcript
}

#[test]
fn two_terminals_contend_for_a_file_on_sqlite() {
    let repository = Repository::new();
    run_contention_scenario(&repository, &repository.terminal()).check("two_terminals");
}

#[test]
fn two_terminals_contend_for_a_file_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    run_contention_scenario(&repository, &terminal).check("two_terminals");
}

#[test]
fn waiter_gets_the_file_when_the_holder_releases_it() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");

    let first_token = ann.data(&["locks", "acquire", "src/a.rs"])["token"].as_u64().unwrap();
    let waiting = ben.start(&[
        "--json", "locks", "acquire", "src/a.rs", "--wait", "30s", "-m", "my turn",
    ]);
    let shown = ann.until(&["locks", "show", "src/a.rs"], |data| {
        data["items"][0]["waiters"][0].is_object()
    });
    assert_eq!(shown["items"][0]["waiters"][0]["agent"]["name"], "ben");
    assert_eq!(shown["items"][0]["waiters"][0]["intent"], "my turn");

    ann.data(&["locks", "release", "--all"]);
    let output = waiting.finish();
    assert_eq!(output.exit, 0, "{}", output.stderr);

    let response: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    assert!(response["data"]["token"].as_u64().unwrap() > first_token);
    assert_eq!(ann.data(&["locks"])["items"][0]["holder"]["name"], "ben");
}

#[test]
fn interrupted_waiter_leaves_the_queue() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");

    ann.data(&["locks", "acquire", "src/a.rs"]);
    let waiting = ben.start(&["locks", "acquire", "src/a.rs", "--wait", "1h"]);
    ann.until(&["locks", "show", "src/a.rs"], |data| {
        data["items"][0]["waiters"][0].is_object()
    });
    waiting.signal(Signal::INT);

    let output = waiting.finish();
    assert_eq!((output.exit, output.stdout.as_str()), (130, ""));
    assert_eq!(output.stderr, "error: interrupted; the request was withdrawn\n");
    assert_eq!(ann.data(&["locks"])["items"][0]["waiters"], serde_json::json!([]));
}

#[test]
fn claim_is_released_if_the_task_cannot_be_read() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let repository = Repository::new();
    let direct = repository.on_redis(&server.url());
    let proxied = repository.on_redis(&proxy.url()).agent("ann");

    let added = direct.data(&["tasks", "add", "In many words", "--description", "so many"]);
    let id = added["task"]["id"].as_str().unwrap().to_owned();
    proxy.cut_requests(Requests::containing("/description"));

    let output = proxied.run(&["tasks", "claim"]);
    assert!(output.exit != 0 && proxy.cuts() > 0, "{}", output.stdout);

    let task = direct.data(&["tasks", "show", &id])["task"].take();
    assert_eq!(
        (&task["status"], &task["attempt"]),
        (&json!("pending"), &json!(0)),
        "{}",
        output.stderr
    );

    proxy.heal();
    let task = proxied.data(&["tasks", "claim"])["task"].take();
    assert!(task["deadline"].is_string(), "{task}");
}

#[test]
fn fenced_claim_is_released_if_the_lock_is_lost_meanwhile() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let repository = Repository::new();
    let direct = repository.on_redis(&server.url()).agent("ann");
    let proxied = repository.on_redis(&proxy.url()).agent("ann");

    let added = direct.data(&["tasks", "add", "In many words", "--description", "so many"]);
    let id = added["task"]["id"].as_str().unwrap().to_owned();
    let token = direct.data(&["locks", "acquire", "src/a.rs"])["token"].to_string();
    proxy.cut_requests(Requests::containing("/description"));
    let claiming = std::thread::spawn(move || proxied.flag("--under-lock").flag(&token).run(&["tasks", "claim"]));
    assert!(proxy.wait_cuts(1, TEST_TIMEOUT));

    direct.data(&["locks", "release", "src/a.rs"]);
    let output = claiming.join().unwrap();
    assert!(output.exit != 0, "{}", output.stdout);

    let task = direct.data(&["tasks", "show", &id])["task"].take();
    assert_eq!(
        (&task["status"], &task["attempt"]),
        (&json!("pending"), &json!(0)),
        "{}",
        output.stderr
    );
}
