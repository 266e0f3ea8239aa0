//! `tasks graph` and `tasks tick`, which show a plan's progress.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};

use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::support::terminal::{Repository, Terminal, Transcript};

const PLAN: &str = "- [ ] T1 Design\r\n- [ ] T2 Read (depends on T1)\r\n- [ ] T3 Write (depends on T1)\r\n\
                    - [ ] T4 Ship (depends on T2, T3)\r\n";

fn claim_task(agent: &Terminal) -> String {
    agent.data(&["tasks", "claim"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// Imports the plan from this file, and completes its first task.
fn start_plan(repository: &Repository, file: &str) {
    let ann = repository.terminal().agent("ann");
    fs::write(repository.root().join(file), PLAN).unwrap();
    ann.data(&["tasks", "import", file]);
    ann.data(&["tasks", "done", &claim_task(&ann)]);
}

#[test]
fn graph_includes_a_running_task_that_has_no_dependents() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    for title in ["Design", "Write"] {
        ann.data(&["tasks", "add", title]);
    }
    ann.data(&["tasks", "done", &claim_task(&ann)]);
    claim_task(&ann);

    let graph = ann.run(&["tasks", "graph"]).stdout;
    assert!(graph.contains("1 of 2 done, 1 active"), "{graph}");
}

#[test]
fn graph_shows_what_blocks_what() {
    let repository = Repository::new();
    let person = repository.terminal();
    let ann = repository.terminal().agent("ann");
    let mut transcript = Transcript::new(&repository);
    transcript.run("", &person, &["tasks", "graph"]);
    transcript.run("", &person, &["tasks", "graph", "--mermaid"]);

    start_plan(&repository, "PLAN.md");
    let read_task = claim_task(&ann);
    ann.data(&["tasks", "progress", &read_task, "--percent", "60"]);
    transcript.run("", &person, &["tasks", "graph"]);
    transcript.run("", &person, &["tasks", "graph", &read_task]);
    transcript.run("", &person, &["tasks", "graph", "--mermaid", "--limit", "3"]);
    transcript.run("", &person, &["tasks", "graph", "ffffffff"]);

    let graph = person.data(&["tasks", "graph"]);
    assert_eq!(graph["items"][3]["depends_on"][0], read_task);
    assert_eq!(graph["items"][1]["claimed_by"], "ann");
    assert_eq!(graph["progress"]["total"], 4);

    ann.data(&["tasks", "fail", &read_task, "-m", "no", "--no-retry"]);
    transcript.run("", &person, &["tasks", "graph"]);
    transcript.check("task_graph");
}

#[test]
fn graph_of_a_long_chain_takes_few_round_trips() {
    let repository = Repository::new();
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let terminal = repository.on_redis(&proxy.url());

    let lines = (0..600_usize).map(|n| {
        let depends_on = Vec::from_iter(n.checked_sub(1).map(|previous| format!("k{previous}")));
        format!(
            "{}\n",
            json!({"title": "Link", "key": format!("k{n}"), "depends_on": depends_on})
        )
    });
    fs::write(repository.root().join("chain.jsonl"), String::from_iter(lines)).unwrap();
    terminal.data(&["tasks", "import", "chain.jsonl"]);

    proxy.answer_in_rounds();
    let before = proxy.round_trips();
    let graph = terminal.data(&["tasks", "graph"]);
    let round_trips = proxy.round_trips() - before;

    assert_eq!(graph["items"][99]["stage"], 100);
    assert_eq!(graph["omitted"]["over_limit"], 500);
    assert!(round_trips <= 8, "{round_trips} round trips");
}

#[test]
fn tick_finds_the_plan_and_respects_its_lock() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");
    let plan = repository.root().join("PLAN.md");
    let mut transcript = Transcript::new(&repository);
    transcript.run("ann", &ann, &["tasks", "tick"]);

    start_plan(&repository, "PLAN.md");
    transcript.run("ann", &ann, &["tasks", "tick", "--dry-run"]);
    ben.data(&["locks", "acquire", "PLAN.md"]);
    assert_eq!(transcript.run("ann", &ann, &["tasks", "tick"]).exit, 4);
    assert_eq!(fs::read_to_string(&plan).unwrap(), PLAN);

    // The lock's own holder isn't held up, wherever it runs the command.
    transcript.run("ben", &ben.directory("src"), &["tasks", "tick"]);
    assert_eq!(fs::read_to_string(&plan).unwrap(), PLAN.replacen("[ ]", "[x]", 1));
    transcript.run("ann", &ann, &["tasks", "tick", "PLAN.md"]);
    transcript.run("ann", &ann, &["tasks", "import", "PLAN.md"]);

    fs::write(&plan, PLAN.replace("Design", "Decide on a license")).unwrap();
    transcript.run("ann", &ann, &["tasks", "tick"]);
    fs::rename(&plan, repository.root().join("OTHER.md")).unwrap();
    transcript.run("ann", &ann, &["tasks", "tick"]);
    transcript.run("ann", &ann, &["tasks", "tick", "OTHER.md"]);
    transcript.check("tick");
}

#[test]
fn tick_keeps_symlinks_and_modes_and_leaves_read_only_plans_alone() {
    let repository = Repository::new();
    let link = repository.root().join("link.md");
    let target = repository.root().join("real.md");
    symlink("real.md", &link).unwrap();
    start_plan(&repository, "link.md");

    fs::set_permissions(&target, Permissions::from_mode(0o440)).unwrap();
    assert_eq!(repository.terminal().run(&["tasks", "tick", "link.md"]).exit, 1);
    assert_eq!(fs::read_to_string(&target).unwrap(), PLAN);

    fs::set_permissions(&target, Permissions::from_mode(0o760)).unwrap();
    let result = repository.terminal().data(&["tasks", "tick", "link.md"]);
    assert_eq!(result["plans"][0]["ticked"][0]["line"], 1);
    assert!(link.is_symlink());
    assert_eq!(target.metadata().unwrap().permissions().mode() & 0o777, 0o760);
    assert_eq!(fs::read_to_string(&target).unwrap(), PLAN.replacen("[ ]", "[x]", 1));
}

#[test]
fn tick_continues_after_an_unwritable_plan() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    for file in ["a.md", "b.md"] {
        fs::write(repository.root().join(file), "- [ ] Read\n").unwrap();
        ann.data(&["tasks", "import", file]);
        ann.data(&["tasks", "done", &claim_task(&ann)]);
    }
    fs::set_permissions(repository.root().join("a.md"), Permissions::from_mode(0o440)).unwrap();

    let output = ann.run(&["tasks", "tick"]);
    assert_eq!(output.exit, 1);
    assert!(output.stdout.contains("ticked 1 item in b.md"), "{}", output.stdout);
    assert!(output.stdout.contains("could not write a.md"), "{}", output.stdout);
    assert_eq!(fs::read(repository.root().join("b.md")).unwrap(), b"- [x] Read\n");
}
