//! The JSON fields and exit codes that scripts rely on.

use std::collections::BTreeSet;

use agentcoord_testkit::released;
use serde_json::Value;

use crate::support::project::Project;
use crate::support::terminal::{Repository, Terminal, hook};

/// The fields and exit codes that commands have produced.
#[derive(Default)]
struct Shapes(BTreeSet<String>);

impl Shapes {
    /// Runs a command, records the shape of its response, and returns the response.
    fn run(&mut self, terminal: &Terminal, command: &str, rest: &[&str]) -> Value {
        let mut args = vec!["--json"];
        args.extend(command.split(' '));
        args.extend(rest);
        let output = terminal.run(&args);

        let text = if output.stdout.is_empty() {
            &output.stderr
        } else {
            &output.stdout
        };
        // Notes for people may come before the JSON.
        let response = text.lines().last().and_then(|line| serde_json::from_str(line).ok());
        let response: Value = response.unwrap_or_else(|| panic!("{args:?}: {text}"));

        self.0.insert(format!("{command}: exit {}", output.exit));
        for field in released::fields(&response) {
            self.0.insert(match field.strip_prefix("data.") {
                Some(field) => format!("{command}: {field}"),
                None => format!("every answer: {field}"),
            });
        }
        response
    }

    /// Like `run`, but returns the id of the record that the command creates.
    fn create(&mut self, terminal: &Terminal, command: &str, rest: &[&str]) -> String {
        let response = self.run(terminal, command, rest);
        let mut records = response["data"].as_object().unwrap().values();
        let id = records.find_map(|record| record["id"].as_str());
        id.unwrap_or_else(|| panic!("{response}")).to_owned()
    }
}

#[test]
fn json_fields_and_exit_codes_are_stable() {
    let repository = Repository::new();
    repository.write("a.rs", "");
    let person = repository.terminal();
    let ann = person.agent("ann");
    let bob = person.agent("bob");
    let mut shapes = Shapes::default();

    shapes.run(
        &ann,
        "agents register",
        &["--role", "Engineer", "--capability", "rust", "--working-on", "keys"],
    );
    shapes.run(
        &bob,
        "agents register",
        &["--watch-pid", &std::process::id().to_string()],
    );
    let handle = shapes.run(&ann, "locks acquire", &["a.rs", "--intent", "edit"])["data"]["id"].to_string();
    shapes.run(&bob, "locks acquire", &["a.rs"]);
    shapes.run(&bob, "locks acquire", &["--any", "a.rs", "c.rs"]);
    shapes.run(&bob, "locks wait", &["a.rs", "--wait", "0"]);
    shapes.run(&person, "locks", &[]);
    shapes.run(&person, "locks show", &["a.rs", "b.rs"]);
    shapes.run(&ann, "locks renew", &["a.rs"]);
    shapes.run(&ann, "locks verify", &["a.rs", "--token", "1"]);
    shapes.run(&ann, "locks verify", &["a.rs", "--token", handle.trim_matches('"')]);
    shapes.run(&person, "locks revoke", &["a.rs", "--reason", "x"]);
    shapes.run(&ann, "locks release", &["a.rs"]);
    shapes.run(&ann, "locks acquire", &["b.rs"]);
    shapes.run(&ann, "locks release", &["--all"]);

    let first = shapes.create(
        &ann,
        "tasks add",
        &["Build", "--max-attempts", "2", "--backoff", "0", "--payload", "{}"],
    );
    let second = shapes.create(&ann, "tasks add", &["Deploy", "--depends-on", &first]);
    shapes.run(&ann, "tasks", &["--limit", "1"]);
    shapes.run(&bob, "tasks claim", &[]);
    shapes.run(&bob, "tasks claim", &[]);
    shapes.run(&ann, "tasks done", &[&first]);
    shapes.run(&bob, "tasks start", &[&first]);
    shapes.run(&bob, "tasks progress", &[&first, "--note", "half", "--percent", "50"]);
    shapes.run(&bob, "tasks extend", &[&first, "1h"]);
    shapes.run(&bob, "tasks fail", &[&first, "--reason", "red"]);
    shapes.run(&bob, "tasks claim", &[&first]);
    shapes.run(&bob, "tasks release", &[&first]);
    shapes.run(&bob, "tasks claim", &[&first]);
    shapes.run(&bob, "tasks done", &[&first, "--result", "{}"]);
    shapes.run(&ann, "tasks cancel", &[&second]);
    shapes.run(&ann, "tasks retry", &[&second]);
    shapes.run(&ann, "tasks show", &[&second]);
    shapes.run(&ann, "tasks show", &["ffff"]);
    shapes.run(&ann, "tasks wait", &[&first, &second, "--timeout", "0"]);
    repository.write("plan.jsonl", "{\"title\": \"Later\"}\n");
    shapes.run(&ann, "tasks import", &["plan.jsonl"]);
    shapes.run(&ann, "tasks graph", &["--all"]);

    let thread = shapes.create(
        &ann,
        "board post",
        &["Plan", "Which?", "--to", "@bob", "--link", "a.rs"],
    );
    shapes.run(&bob, "board read", &[]);
    shapes.run(&bob, "board read", &["--wait", "0"]);
    shapes.run(&bob, "board reply", &[&thread, "This"]);
    shapes.run(&ann, "board", &[]);
    shapes.run(&ann, "board show", &[&thread]);
    shapes.run(&ann, "board search", &["this"]);
    shapes.run(&ann, "board update", &[&thread, "--status", "waiting"]);
    shapes.run(&ann, "board resolve", &[&thread]);
    shapes.run(&ann, "board reopen", &[&thread]);

    let [approved, rejected, cancelled] = ["Deploy 1", "Deploy 2", "Deploy 3"]
        .map(|description| shapes.create(&ann, "approvals request", &["deploy", description, "--payload=2"]));
    shapes.run(&person, "inbox", &[]);
    shapes.run(&person, "inbox", &["--check"]);
    shapes.run(&person, "status", &[]);
    shapes.run(&person, "approvals", &[]);
    shapes.run(&person, "approvals show", &[&approved]);
    shapes.run(&ann, "approvals wait", &[&approved, "--wait", "0"]);
    shapes.run(&ann, "approve", &[&approved]);
    shapes.run(&person, "approve", &[&approved]);
    shapes.run(&person, "reject", &[&rejected, "--reason", "no"]);
    shapes.run(&ann, "approvals cancel", &[&cancelled]);
    for id in [&approved, &rejected, &cancelled] {
        shapes.run(&ann, "approvals wait", &[id]);
    }

    shapes.run(&ann, "audit log", &["design", "storage", "one file"]);
    shapes.run(&ann, "audit", &[]);
    shapes.run(&ann, "audit verify", &[]);
    shapes.run(&ann, "audit anchor", &["-"]);
    shapes.run(&ann, "me", &[]);
    shapes.run(&person, "hung", &[]);
    shapes.run(&person, "agents", &[]);
    shapes.run(&person, "agents show", &["ann"]);
    shapes.run(&ann, "agents heartbeat", &[]);
    shapes.run(&ann, "agents update", &["--status", "busy"]);
    shapes.run(&ann, "agents deregister", &[]);
    shapes.run(&person, "agents evict", &["bob", "--reason", "silent"]);

    shapes.run(&person, "store", &[]);
    shapes.run(&person, "store use", &["sqlite"]);
    shapes.run(&person, "store upgrade", &[]);
    shapes.run(&person, "store prune", &[]);
    shapes.run(&person, "store purge", &[]);
    shapes.run(&person, "store recover", &[]);
    shapes.run(&person, "config", &[]);
    shapes.run(&person, "doctor", &[]);
    shapes.run(&person, "export", &[]);
    shapes.run(&person, "version", &[]);
    shapes.run(&person, "init", &["--host", "claude-code", "--dry-run"]);
    shapes.run(&person, "demo", &["--agents", "1", "--tasks", "1"]);
    shapes.run(&person, "nonsense", &[]);

    record_ticks(&mut shapes);
    record_report(&mut shapes);
    record_flow_control(&mut shapes);
    released::check("answers", shapes.0);
}

/// Ticks one item, and fails to find another.
fn record_ticks(shapes: &mut Shapes) {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    repository.write("plan.md", "- [ ] Parse dates\n- [ ] Print totals\n");
    ann.data(&["tasks", "import", "plan.md"]);
    for _ in 0..2 {
        let id = ann.run(&["-o", "id", "tasks", "claim"]).stdout;
        ann.data(&["tasks", "done", id.trim()]);
    }

    repository.write("plan.md", "- [ ] Parse dates\n");
    shapes.run(&ann, "tasks tick", &[]);
}

/// Fills in the report's lists, since an empty list has no fields.
fn record_report(shapes: &mut Shapes) {
    let project = Project::new("branch ann; agentcoord tasks add one; agentcoord tasks add two");
    project.sh(
        "ann",
        "agentcoord tasks fail $(agentcoord tasks claim -o id) -m red; agentcoord tasks claim; change f new; land",
    );

    project.agent("ann").data(&["locks", "acquire", "a.rs"]);
    let person = project.person("repo");
    assert_eq!(person.agent("bob").run(&["locks", "acquire", "a.rs"]).exit, 4);
    shapes.run(&person, "report", &[]);
}

/// Pauses a task that has a group and an unread message, then lists and removes a schedule.
fn record_flow_control(shapes: &mut Shapes) {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let id = shapes.create(&ann, "tasks add", &["Greet", "--tag", "chat", "--group", "chat/42"]);
    shapes.run(&ann, "tasks send", &[&id, "42"]);
    shapes.run(&ann, "tasks pause", &["--tag", "chat", "--reason", "down"]);
    shapes.run(&ann, "tasks show", &[&id]);
    shapes.run(&ann, "tasks", &[]);
    shapes.run(&ann, "tasks claim", &[]);
    shapes.run(&ann, "status", &[]);
    shapes.run(&ann, "tasks resume", &["--tag", "chat"]);

    // Dropping this kills the process, which would otherwise take a while to notice the removal.
    let _scheduler = ann.start(&["tasks", "schedule", "digest", "Digest", "--cron", "@yearly"]);
    ann.until(&["tasks", "schedules"], |schedules| schedules["total"] == 1);
    shapes.run(&ann, "tasks schedules", &[]);
    shapes.run(&ann, "tasks unschedule", &["digest"]);
}

#[test]
fn mcp_tools_and_their_arguments_are_stable() {
    let lines = [
        r#"{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}"#,
        r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#,
        r#"{"jsonrpc":"2.0","id":2,"method":"tools/list"}"#,
    ];
    let output = hook(
        &Repository::new().terminal(),
        &["mcp"],
        (lines.join("\n") + "\n").as_bytes(),
    );
    let response: Value = serde_json::from_str(output.stdout.lines().last().unwrap()).unwrap();

    let mut shapes = BTreeSet::new();
    for tool in response["result"]["tools"].as_array().unwrap() {
        let name = tool["name"].as_str().unwrap();
        shapes.insert(name.to_owned());

        for (argument, schema) in tool["inputSchema"]["properties"].as_object().into_iter().flatten() {
            shapes.insert(format!("{name} {argument} {}", schema["type"].as_str().unwrap()));
            let values = schema["enum"].as_array().into_iter().flatten();
            shapes.extend(values.map(|value| format!("{name} {argument} {value}")));
        }
    }
    released::check("tools", shapes);
}
