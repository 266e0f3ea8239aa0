//! `mcp --http` with large arguments, both HTTP servers with many idle connections, and the MCP tool reference.

use agentcoord::core::limits;
use serde_json::{Value, json};

use crate::support::http::{self};
use crate::support::mcp::{MCP_COMMAND, Server};
use crate::support::terminal::Repository;

#[test]
fn results_keep_their_digits_and_text_stays_text() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let server = Server::start(&terminal, MCP_COMMAND, 256);

    for (argument, value) in [("result", "[3.10,123456789012345678901234]"), ("note", "[x] 3.10")] {
        server.call("task_create", &json!({"title": argument})).unwrap();
        server.call("task_claim", &json!({})).unwrap();
        let id = terminal.data(&["tasks", "list", "--status", "claimed"])["items"][0]["id"].take();

        let update = json!({"task": id, "action": "done", argument: value});
        server.call("task_update", &update).unwrap();
        let outcome = server.call("task_wait", &json!({"tasks": [id]})).unwrap();
        assert!(outcome.contains(value), "{outcome}");
    }

    let request = json!({"type": "deletion", "description": "clean up", "payload": "[ -f x ] && rm x"});
    server.call("approval_request", &request).unwrap();
}

#[test]
fn short_token_is_refused() {
    let repository = Repository::new();
    let terminal = repository
        .terminal()
        .variable("AGENTCOORD_MCP_TOKEN", "only-15-letters");

    let output = terminal.run(&["mcp", "--http", "127.0.0.1:0"]);

    output.assert_exit(2, "at least 16 characters");
}

#[test]
fn servers_keep_responding_with_more_idle_connections_than_they_can_open() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let mcp = Server::start(&terminal, MCP_COMMAND, 128);
    let idle = mcp.open_idle_connections(130);
    mcp.call("task_list", &json!({})).unwrap();
    drop(idle);

    let dashboard = Server::start(&terminal, "serve --address 127.0.0.1:0", 128);
    let _idle = dashboard.open_idle_connections(130);
    assert_eq!(dashboard.send("GET /", "").status, 200);
}

#[test]
fn server_recovers_from_running_out_of_file_descriptors() {
    let repository = Repository::new();
    let server = Server::start(&repository.terminal(), MCP_COMMAND, 40);

    let _idle = server.open_idle_connections(50);

    let reply = http::send(&server.address, "POST /amber", &[], "");
    assert_eq!(reply.status, 401);
}

#[test]
fn argument_of_any_size_reaches_its_command() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let server = Server::start(&terminal, MCP_COMMAND, 256);
    let huge = "x".repeat(200_000);

    for (tool, arguments, limit) in [
        ("task_create", json!({"title": huge}), limits::TITLE_BYTES),
        ("agent_update", json!({"working_on": huge}), limits::NOTE_BYTES),
        (
            "lock_acquire",
            json!({"paths": [huge], "intent": "x"}),
            limits::PATH_BYTES,
        ),
    ] {
        let error = server.call(tool, &arguments).unwrap_err();
        assert!(error.contains(&limit.to_string()) && error.len() < 1_000, "{error}");
    }

    let description = "é\n".repeat(limits::BLOB_BYTES / 3);
    server
        .call("task_create", &json!({"title": "Big", "description": description}))
        .unwrap();
    let id = terminal.data(&["tasks"])["items"][0]["id"].take();
    let task = terminal.data(&["tasks", "show", id.as_str().unwrap()]);
    assert!(task["task"]["description"] == description);
}

#[test]
fn finished_landing_does_not_report_its_place_in_the_queue() {
    let repository = Repository::init();
    repository.commit("start");
    repository.git(&["switch", "--create", "work"]);
    repository.write("new", "");
    repository.commit("new");

    // In a shell, `land` reports its place after a second.
    let terminal = repository.terminal().variable("AGENTCOORD_CHECK", "sleep 2");
    let server = Server::start(&terminal, MCP_COMMAND, 256);

    let reply = server.call("land", &json!({})).unwrap();
    assert!(reply.starts_with("landed work"), "{reply}");
    assert!(!reply.contains("in the merge queue"), "{reply}");
}

#[test]
fn reference_lists_every_tool_and_parameter() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/mcp-tools.md");
    let page = std::fs::read_to_string(path).unwrap();
    let repository = Repository::new();
    let server = Server::start(&repository.terminal(), MCP_COMMAND, 256);

    let tools = server.list_tools();
    assert!(!tools.is_empty());

    for tool in tools {
        let name = tool["name"].as_str().unwrap();
        let heading = format!("`{name}`");
        let Some(section) = page.split("\n## ").find(|section| section.starts_with(&heading)) else {
            panic!("docs/reference/mcp-tools.md has no section for {heading}");
        };

        let Some(parameters) = tool["inputSchema"]["properties"].as_object() else {
            continue;
        };
        for parameter in parameters.keys() {
            assert!(
                section.contains(&format!("\n| `{parameter}` |")),
                "docs/reference/mcp-tools.md has no row for `{parameter}` under {heading}"
            );
        }
    }
}

#[test]
fn init_allows_every_tool_by_name_unless_it_can_get_a_command_run() {
    const RUNS_COMMANDS: [&str; 2] = ["land", "task_create"];
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.data(&["init", "--host", "claude-code", "--yes"]);
    let settings = std::fs::read(repository.root().join(".claude/settings.local.json")).unwrap();

    let tools = Server::start(&terminal, MCP_COMMAND, 256).list_tools();
    let names = tools.iter().map(|tool| tool["name"].as_str().unwrap());
    let harmless = names.filter(|name| !RUNS_COMMANDS.contains(name));
    let mut rules = Vec::from_iter(harmless.map(|name| format!("mcp__agentcoord__{name}")));
    rules.sort();

    assert_eq!(
        serde_json::from_slice::<Value>(&settings).unwrap(),
        json!({"permissions": {"allow": rules}}),
        "add a new tool to RUNS_COMMANDS if it can get a command run, or else to RULES in allow_rules.rs"
    );
}

#[test]
fn refused_lock_is_recorded_under_the_client() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("raven").data(&["locks", "acquire", "a.rs"]);
    let server = Server::start(&terminal, MCP_COMMAND, 256);

    let reply = server.call("lock_acquire", &json!({"paths": ["a.rs"], "intent": "x"}));

    let entry = &terminal.data(&["log", "a.rs"])["items"][0];
    assert_eq!(entry["by"], "agent:amber", "{reply:?}");
    assert_eq!(entry["what"], "was blocked on a.rs by raven");
}
