//! Approvals across processes: an agent requests them, a person decides.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Terminal, Transcript};

fn request_approval(agent: &Terminal, args: &[&str]) -> String {
    let output = agent.run(&[&["--json", "approvals", "request"], args].concat());
    assert_eq!(output.exit, 6, "not decided yet: {}", output.stderr);
    let response: Value = serde_json::from_str(&output.stdout).unwrap();
    response["data"]["approval"]["id"].as_str().unwrap().to_owned()
}

fn run_approval_scenario(repository: &Repository, terminal: &Terminal) -> Transcript {
    let ann = terminal.agent("ann");
    let mut transcript = Transcript::new(repository);

    transcript.run("eve", terminal, &["approvals"]);

    std::fs::write(
        repository.root().join("a.diff"),
        "--- a/x\n+++ b/x\n+\tred \u{1b}[31m text\n",
    )
    .unwrap();
    let args = [
        "approvals",
        "request",
        "deploy",
        "v2 to production",
        "--diff",
        "@a.diff",
        "--payload",
        r#"{"v":2}"#,
    ];
    transcript.run("ann", &ann, &args);

    let id = ann.data(&["approvals"])["items"][0]["id"].as_str().unwrap().to_owned();
    transcript.run("eve", terminal, &["approvals"]);
    transcript.run("eve", terminal, &["approvals", "show", &id]);
    transcript.run("eve", terminal, &["approvals", "wait", &id]);
    transcript.run("ann", &ann, &["approve", &id]);
    transcript.run("ann", &ann, &["reject", &id, "-m", "no"]);
    transcript.run("ann", &ann, &["approvals", "wait", &id, "--wait", "0"]);

    transcript.run("eve", terminal, &["approve", &id, "--by", "eve", "-m", "go"]);
    transcript.run("bob", terminal, &["reject", &id, "--by", "bob", "-m", "too late"]);
    transcript.run("ann", &ann, &["approvals", "wait", &id]);
    transcript.run("ann", &ann, &["approvals", "wait", &id]);

    let other = request_approval(&ann, &["drop", "the old table"]);
    transcript.run(
        "eve",
        terminal,
        &["reject", &other, "--by", "eve", "-m", "still in use"],
    );
    transcript.run("ann", &ann, &["approvals", "wait", &other]);

    let third = request_approval(&ann, &["drop", "another table"]);
    transcript.run("ben", &terminal.agent("ben"), &["approvals", "request", "x", "y"]);
    transcript.run("ben", &terminal.agent("ben"), &["approvals", "cancel", &third]);
    transcript.run("ann", &ann, &["approvals", "cancel", &third]);
    transcript.run("ann", &ann, &["approvals", "wait", &third]);

    transcript.run("eve", terminal, &["audit"]);
    transcript
}

#[test]
fn inbox_lists_what_needs_a_person_and_a_working_requester_stays_active() {
    let repository = Repository::new();
    let person = repository.terminal();
    let ann = repository.terminal().agent("ann");

    assert_eq!(person.run(&["inbox", "--check"]).exit, 0);

    let task = ann.data(&["tasks", "add", "Build"])["task"]["id"].take();
    ann.data(&["tasks", "claim"]);
    ann.data(&[
        "tasks",
        "fail",
        task.as_str().unwrap(),
        "-m",
        "no compiler",
        "--no-retry",
    ]);
    let args = ["-o", "id", "approvals", "request", "deploy", "version 7"];
    let approval = ann.run(&args).stdout.trim().to_owned();
    assert_eq!(person.run(&["inbox", "--check"]).exit, 8);

    let kinds: Vec<_> = person.data(&["inbox"])["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| item["kind"].clone())
        .collect();
    assert_eq!(kinds, ["approval", "failed"]);

    let state = || person.data(&["status"])["agents"][0]["state"].clone();
    assert_eq!(state(), "waiting");

    ann.data(&["locks", "acquire", "src/a.rs"]);
    assert_eq!(state(), "active", "the agent is still working");

    person.data(&["approve", &approval]);
    assert_eq!(person.data(&["inbox"])["items"].as_array().unwrap().len(), 1);
}

#[test]
fn approval_is_requested_and_decided_on_sqlite() {
    let repository = Repository::new();
    run_approval_scenario(&repository, &repository.terminal().variable("LOGNAME", "eve")).check("asked_and_decided");
}

#[test]
fn approval_is_requested_and_decided_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    run_approval_scenario(&repository, &terminal.variable("LOGNAME", "eve")).check("asked_and_decided");
}

#[test]
fn vote_wakes_the_waiting_process() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    for (verb, exit) in [("approve", 0), ("reject", 5)] {
        let waiting = terminal
            .agent("ann")
            .start(&["approvals", "request", "deploy", verb, "--wait", "30s"]);
        let pending = terminal.until(&["approvals"], |data| data["items"][0].is_object());
        let id = pending["items"][0]["id"].as_str().unwrap();
        terminal.data(&[verb, id, "--by", "eve", "-m", "seen"]);
        assert_eq!(waiting.finish().exit, exit, "{verb}");
    }
}

#[test]
fn expired_approval_is_not_a_rejection() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let output = ann.run(&["approvals", "request", "deploy", "x", "--ttl", "200ms", "--wait", "30s"]);
    assert_eq!(output.exit, 11, "{}{}", output.stdout, output.stderr);
    assert!(output.stdout.contains("expired"), "{}", output.stdout);
}

#[test]
fn one_mistyped_id_prevents_all_votes() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ann = terminal.agent("ann");

    let one = request_approval(&ann, &["deploy", "one"]);
    let two = request_approval(&ann, &["deploy", "two"]);
    let output = terminal.run(&["approve", &one, &two, "00000000ff"]);
    assert_eq!(output.exit, 3, "{}", output.stderr);
    assert_eq!(terminal.data(&["approvals"])["items"].as_array().unwrap().len(), 2);

    let both = terminal.data(&["approve", &one, &two, &one, "--by", "eve"]);
    assert_eq!(both["items"].as_array().unwrap().len(), 2, "one vote for each");
}

#[test]
fn quorum_of_two_needs_two_different_voters() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = request_approval(&terminal.agent("ann"), &["deploy", "v2", "--quorum", "2"]);

    let first = terminal.data(&["approve", &id, "--by", "eve"]);
    assert_eq!(first["items"][0]["status"], "pending");
    assert_eq!(terminal.run(&["approve", &id, "--by", "eve"]).exit, 5);

    let second = terminal.data(&["approve", &id[..3], "--by", "bob"]);
    assert_eq!(
        (&second["items"][0]["status"], &second["items"][0]["decided_by"]),
        (&json!("approved"), &json!("human:bob"))
    );
}

#[test]
fn person_cannot_approve_their_own_request() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("LOGNAME", "eve");

    let id = request_approval(&terminal, &["deploy", "mine"]);
    let output = terminal.run(&["approve", &id]);
    assert_eq!(output.exit, 5, "{}", output.stderr);
    assert_eq!(
        terminal.data(&["approve", &id, "--by", "bob"])["items"][0]["requested_by"],
        "human:eve"
    );
    assert_eq!(
        terminal.run(&["approvals", "wait", &id]).exit,
        0,
        "a person can use an approval that they requested"
    );
}

#[test]
fn same_key_returns_the_same_approval_unless_the_action_differs() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let one = request_approval(&ann, &["deploy", "v2", "--key", "v2"]);
    assert_eq!(request_approval(&ann, &["deploy", "v2", "--key", "v2"]), one);
    assert_eq!(
        ann.run(&["approvals", "request", "deploy", "v3", "--key", "v2"]).exit,
        5
    );
}

#[test]
fn bad_approval_input_is_refused_and_nothing_is_written() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut transcript = Transcript::new(&repository);

    let calls: [&[&str]; 9] = [
        &["approvals", "request", "", "x"],
        &["approvals", "request", "deploy", ""],
        &["approvals", "request", "deploy", "x", "--quorum", "0"],
        &["approvals", "request", "deploy", "x", "--ttl", "-1"],
        &["approvals", "request", "deploy", "x", "--payload", "{"],
        &["approvals", "wait", "nope"],
        &["approve"],
        &["approve", "12345678", "--by", ""],
        &["reject", "12345678"],
    ];

    for call in calls {
        let output = transcript.run("eve", &terminal.clone().variable("LOGNAME", "eve"), call);
        assert!(
            output.exit == 2 || output.exit == 3,
            "{call:?} exits with {}",
            output.exit
        );
    }

    transcript.check("bad_approval_input");
    assert_eq!(terminal.data(&["approvals", "--all"])["items"], json!([]));
}

#[test]
fn approval_list_fits_80_columns_and_shows_the_total() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("COLUMNS", "80");

    let summary = "Deploy the web shop to live";
    let ids = ["one", "two", "three"]
        .map(|name| request_approval(&terminal.agent(&format!("worker-{name}")), &["deploy", summary]));
    let table = terminal.run(&["approvals"]).stdout;
    assert!(
        table.contains(summary) && table.contains("worker-three") && !table.contains("pending"),
        "{table}"
    );
    assert_eq!(terminal.data(&["approvals", "--limit", "1"])["total"], 3);
    assert!(
        terminal
            .run(&["approvals", "--limit", "1"])
            .stdout
            .contains("1 of 3   agentcoord approvals --limit 3")
    );

    terminal.data(&["approve", &ids[0], "--by", "eve"]);
    let all = terminal.data(&["approvals", "--all"]);
    let listed: Vec<&str> = all["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| item["id"].as_str().unwrap())
        .collect();
    assert_eq!(listed, [&ids[1], &ids[2], &ids[0]], "pending ones come first");
}

#[test]
fn used_approval_is_shown_as_used() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let id = request_approval(&ann, &["deploy", "v2"]);
    repository.terminal().data(&["approve", &id, "--by", "eve"]);
    assert!(!ann.run(&["approvals", "show", &id]).stdout.contains("used"));
    assert_eq!(ann.run(&["approvals", "wait", &id]).exit, 0);

    for args in [&["approvals", "show", &id][..], &["approvals", "--all"]] {
        let stdout = ann.run(args).stdout;
        assert!(stdout.contains("approved, used"), "{stdout}");
    }
}

#[test]
fn person_without_an_id_sees_each_request_in_full_and_decides() {
    let repository = Repository::new();
    let person = repository.terminal();
    for name in ["first", "second", "third"] {
        let diff = format!("+the {name} change");
        person
            .agent("ann")
            .run(&["approvals", "request", "deploy", name, "--diff", &diff]);
    }
    person.run(&["approve"]).assert_exit(2, "needs an ID");

    let approved = person.typing("y\nn\nn", &["approve"]);
    let rejected = person.typing("y\nNot on a Friday\nn", &["reject"]);

    let position = |text: &str| approved.stderr.find(text).unwrap();
    assert!(position("+the first change") < position("1 of 3"));
    assert!(rejected.stdout.contains("rejected") && !rejected.stderr.contains("first"));
    for (status, name) in [("approved", "first"), ("rejected", "second"), ("pending", "third")] {
        let listed = person.data(&["approvals", "--status", status]);
        assert_eq!(listed["items"][0]["description"], name);
    }
    assert_eq!(person.agent("ann").typing("y", &["approve"]).exit, 5);
}

#[test]
fn person_is_not_asked_again_about_a_request_that_has_their_vote() {
    let repository = Repository::new();
    let person = repository.terminal();
    let request = ["approvals", "request", "deploy", "v2", "--quorum", "2"];
    person.agent("ann").run(&request);

    assert!(person.typing("a", &["approve"]).stderr.contains("has been counted"));
    let again = person.typing("a", &["approve"]);
    again.assert_exit(0, "no request is waiting for your vote");
}

#[test]
fn one_pass_approves_rejects_skips_and_quits() {
    let repository = Repository::new();
    let person = repository.terminal();
    let request = |name| {
        person
            .agent("ann")
            .run(&["-o", "id", "approvals", "request", "send", name])
            .stdout
    };
    let ids = ["first", "second", "third", "fourth", "fifth"].map(request);

    let asked = person.typing("what\na\nr\nToo rude\ns\nq", &["approve", "-m", "Looks good"]);

    assert!(
        asked.stderr.contains("4 of 5") && !asked.stderr.contains("fifth"),
        "{}",
        asked.stderr
    );
    let shown = ids.map(|id| person.data(&["approvals", "show", id.trim()])["approval"].take());
    let statuses = shown.each_ref().map(|approval| approval["status"].as_str().unwrap());
    assert_eq!(statuses, ["approved", "rejected", "pending", "pending", "pending"]);
    assert_eq!(shown[1]["votes"][0]["note"], "Too rude");
}
