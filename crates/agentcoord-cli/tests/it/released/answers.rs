//! The fields of JSON answers, and the exit codes, which scripts read.

use std::collections::BTreeSet;

use agentcoord_testkit::released;
use serde_json::Value;

use crate::land::fixture::Project;
use crate::terminal::{Repository, Terminal, hook};

/// The shapes of the answers of commands.
#[derive(Default)]
struct Answers(BTreeSet<String>);

impl Answers {
    /// Runs a command, notes its answer, and returns it.
    fn of(&mut self, terminal: &Terminal, command: &str, rest: &[&str]) -> Value {
        let words = Vec::from_iter(
            ["--json"]
                .into_iter()
                .chain(command.split(' '))
                .chain(rest.iter().copied()),
        );
        let said = terminal.run(&words);
        let text = if said.stdout.is_empty() {
            &said.stderr
        } else {
            &said.stdout
        };
        // Notes for people may come before it.
        let answer = text.lines().last().and_then(|line| serde_json::from_str(line).ok());
        let answer: Value = answer.unwrap_or_else(|| panic!("{words:?}: {text}"));
        self.0.insert(format!("{command}: exit {}", said.exit));
        self.0.extend(
            released::fields(&answer)
                .into_iter()
                .map(|field| match field.strip_prefix("data.") {
                    Some(field) => format!("{command}: {field}"),
                    None => format!("every answer: {field}"),
                }),
        );
        answer
    }

    /// The same, for a command that answers with an id somewhere below `data`.
    fn id(&mut self, terminal: &Terminal, command: &str, rest: &[&str]) -> String {
        let answer = self.of(terminal, command, rest);
        let record = answer["data"]
            .as_object()
            .unwrap()
            .values()
            .find(|value| value["id"].is_string());
        record.unwrap_or_else(|| panic!("{answer}"))["id"]
            .as_str()
            .unwrap()
            .to_owned()
    }
}

#[test]
fn fields_of_answers_and_exit_codes_stay() {
    let repository = Repository::new();
    std::fs::write(repository.root().join("a.rs"), "").unwrap();
    let person = repository.terminal();
    let (ann, bob) = (person.agent("ann"), person.agent("bob"));
    let mut all = Answers::default();

    all.of(
        &ann,
        "agents register",
        &["--role", "Engineer", "--capability", "rust", "--working-on", "keys"],
    );
    all.of(
        &bob,
        "agents register",
        &["--watch-pid", &std::process::id().to_string()],
    );
    let handle = all.of(&ann, "locks acquire", &["a.rs", "--intent", "edit"])["data"]["handle"].to_string();
    all.of(&bob, "locks acquire", &["a.rs"]);
    all.of(&bob, "locks acquire", &["--any", "a.rs", "c.rs"]);
    all.of(&bob, "locks wait", &["a.rs", "--timeout", "0"]);
    all.of(&person, "locks", &[]);
    all.of(&person, "locks show", &["a.rs", "b.rs"]);
    all.of(&ann, "locks renew", &["a.rs"]);
    all.of(&ann, "locks verify", &["a.rs", "--token", "1"]);
    all.of(&ann, "locks verify", &["a.rs", "--token", handle.trim_matches('"')]);
    all.of(&person, "locks revoke", &["a.rs", "--reason", "x"]);
    all.of(&ann, "locks release", &["a.rs"]);
    all.of(&ann, "locks acquire", &["b.rs"]);
    all.of(&ann, "locks release", &["--all"]);

    let first = all.id(
        &ann,
        "tasks add",
        &["Build", "--max-attempts", "2", "--backoff", "0", "--payload", "{}"],
    );
    let second = all.id(&ann, "tasks add", &["Deploy", "--depends-on", &first]);
    all.of(&ann, "tasks", &["--limit", "1"]);
    all.of(&bob, "tasks claim", &[]);
    all.of(&bob, "tasks claim", &[]);
    all.of(&ann, "tasks done", &[&first]);
    all.of(&bob, "tasks start", &[&first]);
    all.of(&bob, "tasks progress", &[&first, "--note", "half", "--percent", "50"]);
    all.of(&bob, "tasks extend", &[&first, "1h"]);
    all.of(&bob, "tasks fail", &[&first, "--reason", "red"]);
    all.of(&bob, "tasks claim", &[&first]);
    all.of(&bob, "tasks release", &[&first]);
    all.of(&bob, "tasks claim", &[&first]);
    all.of(&bob, "tasks done", &[&first, "--result", "{}"]);
    all.of(&ann, "tasks cancel", &[&second]);
    all.of(&ann, "tasks redrive", &[&second]);
    all.of(&ann, "tasks show", &[&second]);
    all.of(&ann, "tasks show", &["ffff"]);
    all.of(&ann, "tasks wait", &[&first, &second, "--timeout", "0"]);
    std::fs::write(repository.root().join("plan.jsonl"), "{\"title\": \"Later\"}\n").unwrap();
    all.of(&ann, "tasks import", &["plan.jsonl"]);
    all.of(&ann, "tasks graph", &["--all"]);

    let thread = all.id(
        &ann,
        "board post",
        &["Plan", "Which?", "--to", "@bob", "--link", "a.rs"],
    );
    all.of(&bob, "board read", &[]);
    all.of(&bob, "board read", &["--wait", "0"]);
    all.of(&bob, "board reply", &[&thread, "This"]);
    all.of(&ann, "board", &[]);
    all.of(&ann, "board show", &[&thread]);
    all.of(&ann, "board search", &["this"]);
    all.of(&ann, "board update", &[&thread, "--status", "waiting"]);
    all.of(&ann, "board resolve", &[&thread]);
    all.of(&ann, "board reopen", &[&thread]);

    let request = |number: &str| {
        vec![
            "deploy".to_owned(),
            format!("Deploy {number}"),
            "--payload=2".to_owned(),
        ]
    };
    let ask = |all: &mut Answers, number: &str| {
        all.id(
            &ann,
            "approvals request",
            &Vec::from_iter(request(number).iter().map(String::as_str)),
        )
    };
    let (good, bad, old) = (ask(&mut all, "1"), ask(&mut all, "2"), ask(&mut all, "3"));
    all.of(&person, "inbox", &[]);
    all.of(&person, "inbox", &["--check"]);
    all.of(&person, "status", &[]);
    all.of(&person, "approvals", &[]);
    all.of(&person, "approvals show", &[&good]);
    all.of(&ann, "approvals wait", &[&good, "--timeout", "0"]);
    all.of(&ann, "approve", &[&good]);
    all.of(&person, "approve", &[&good]);
    all.of(&person, "reject", &[&bad, "--reason", "no"]);
    all.of(&ann, "approvals cancel", &[&old]);
    for id in [&good, &bad, &old] {
        all.of(&ann, "approvals wait", &[id]);
    }

    all.of(&ann, "audit log", &["design", "storage", "one file"]);
    all.of(&ann, "audit", &[]);
    all.of(&ann, "audit verify", &[]);
    all.of(&ann, "audit anchor", &["-"]);
    all.of(&ann, "me", &[]);
    all.of(&person, "hung", &[]);
    all.of(&person, "agents", &[]);
    all.of(&person, "agents show", &["ann"]);
    all.of(&ann, "agents heartbeat", &[]);
    all.of(&ann, "agents update", &["--status", "busy"]);
    all.of(&ann, "agents deregister", &[]);
    all.of(&person, "agents evict", &["bob", "--reason", "silent"]);

    all.of(&person, "store", &[]);
    all.of(&person, "store use", &["files"]);
    all.of(&person, "store prune", &[]);
    all.of(&person, "store purge", &[]);
    all.of(&person, "store recover", &[]);
    all.of(&person, "config", &[]);
    all.of(&person, "doctor", &[]);
    all.of(&person, "export", &[]);
    all.of(&person, "version", &[]);
    all.of(&person, "init", &["--host", "claude-code", "--dry-run"]);
    all.of(&person, "demo", &["--agents", "1", "--tasks", "1"]);
    all.of(&person, "nonsense", &[]);
    note_ticks(&mut all);
    note_report(&mut all);
    released::check("answers", all.0);
}

/// Ticks one item, and fails to find another.
fn note_ticks(all: &mut Answers) {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let plan = repository.root().join("plan.md");
    std::fs::write(&plan, "- [ ] Parse dates\n- [ ] Print totals\n").unwrap();
    ann.data(&["tasks", "import", "plan.md"]);
    for _ in 0..2 {
        let id = ann.run(&["-o", "id", "tasks", "claim"]).stdout;
        ann.data(&["tasks", "done", id.trim()]);
    }

    std::fs::write(&plan, "- [ ] Parse dates\n").unwrap();
    all.of(&ann, "tasks tick", &[]);
}

/// Fills in the report's lists, since an empty list has no fields.
fn note_report(all: &mut Answers) {
    let project = Project::new("branch ann; agentcoord tasks add one; agentcoord tasks add two");
    project.sh(
        "ann",
        "agentcoord tasks fail $(agentcoord tasks claim -o id) -m red; agentcoord tasks claim; change f new; land",
    );

    project.agent("ann").data(&["locks", "acquire", "a.rs"]);
    let person = project.person("repo");
    assert_eq!(person.agent("bob").run(&["locks", "acquire", "a.rs"]).exit, 4);
    all.of(&person, "report", &[]);
}

#[test]
fn tools_and_their_arguments_stay() {
    let lines = [
        r#"{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}"#,
        r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#,
        r#"{"jsonrpc":"2.0","id":2,"method":"tools/list"}"#,
    ];
    let said = hook(
        &Repository::new().terminal(),
        &["mcp"],
        (lines.join("\n") + "\n").as_bytes(),
    );
    let answer: Value = serde_json::from_str(said.stdout.lines().last().unwrap()).unwrap();
    let mut all = BTreeSet::new();
    for tool in answer["result"]["tools"].as_array().unwrap() {
        let (name, arguments) = (
            tool["name"].as_str().unwrap(),
            tool["inputSchema"]["properties"].as_object(),
        );
        all.insert(name.to_owned());
        for (argument, schema) in arguments.into_iter().flatten() {
            all.insert(format!("{name} {argument} {}", schema["type"].as_str().unwrap()));
            let words = schema["enum"].as_array().into_iter().flatten();
            all.extend(words.map(|word| format!("{name} {argument} {word}")));
        }
    }
    released::check("tools", all);
}
