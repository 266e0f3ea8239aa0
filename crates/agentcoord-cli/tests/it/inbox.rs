//! The inbox lists exactly the agents that need a person.

use serde_json::json;

use crate::support::conversation::{Conversation, PLACE};
use crate::support::inbox::inbox_rows;
use crate::support::terminal::Repository;

#[test]
fn inbox_lists_agents_that_wait_for_input_but_not_working_ones() {
    let repository = Repository::new();
    let asking = Conversation::new(&repository, "claude-code", "asking");
    let done = Conversation::new(&repository, "claude-code", "done");
    let person = repository.terminal();

    asking.answer(json!({"hook_event_name": "UserPromptSubmit", "cwd": PLACE, "prompt": "Deploy the\n\u{0}shop"}));
    assert_eq!(person.data(&["agents"])["items"][0]["doing"], "Deploy the shop");

    asking.shell("PreToolUse", "kubectl apply");
    assert!(inbox_rows(&person).is_empty(), "a running command is work");

    asking.shell("PermissionRequest", "kubectl apply");
    let prompt = ["prompt", &asking.name(), "asks: kubectl apply"].map(str::to_owned);
    assert_eq!(inbox_rows(&person), [prompt]);

    let agents = person.data(&["agents"])["items"].take();
    assert_eq!(
        (&agents[0]["state"], &agents[0]["waiting_for"]),
        (&json!("waiting"), &json!("you: kubectl apply"))
    );

    asking.shell("PostToolUse", "kubectl apply");
    assert!(inbox_rows(&person).is_empty(), "the person has answered");

    done.fire("UserPromptSubmit");
    done.edit("src/a.rs");
    done.edited("src/a.rs");
    done.fire("Stop");
    let turn = inbox_rows(&person);
    assert_eq!([turn[0][0].as_str(), turn[0][1].as_str()], ["turn", &done.name()]);

    done.fire("UserPromptSubmit");
    assert!(inbox_rows(&person).is_empty());

    asking.fire("Stop");
    assert!(inbox_rows(&person).is_empty(), "an agent without work needs no one");
}

#[test]
fn inbox_and_status_list_exactly_the_agents_that_need_a_person() {
    let repository = Repository::new();
    let person = repository.terminal().variable("AGENTCOORD_STUCK_AFTER", "1ms");
    let conversation = |session| Conversation::new(&repository, "claude-code", session);
    let building = conversation("builds");
    let asking = conversation("asks");
    let prompting = conversation("stands");
    let done = conversation("done");

    for (agent, file) in [
        (&building, "src/a.rs"),
        (&asking, "src/b.rs"),
        (&prompting, "src/c.rs"),
        (&done, "src/d.rs"),
    ] {
        agent.answer(json!({"hook_event_name": "UserPromptSubmit", "cwd": PLACE, "prompt": format!("Change {file}")}));
        agent.edit(file);
        agent.edited(file);
        agent.shell("PreToolUse", "cargo test");
    }

    let as_agent = person.agent(&asking.name()).variable("CLAUDE_CODE_SESSION_ID", "asks");
    as_agent.data(&["board", "post", "Which branch?", "--to", "@human"]);
    prompting.shell("PermissionRequest", "kubectl apply");
    done.fire("Stop");

    let stuck = person.agent("hangs");
    stuck.data(&["locks", "acquire", "src/e, f.rs", "-m", "rewrite"]);
    let waiting = person
        .agent("waits")
        .start(&["locks", "acquire", "src/e, f.rs", "--wait", "10m"]);
    person.until(&["locks", "show", "src/e, f.rs"], |data| {
        data["items"][0]["waiters"][0].is_object()
    });

    let expected = [
        ["question", &asking.name(), "Which branch?"],
        ["prompt", &prompting.name(), "asks: kubectl apply"],
        ["turn", &done.name(), "its turn is over: Change src/d.rs"],
        [
            "stuck",
            "hangs",
            "no progress: rewrite; holds src/e, f.rs; blocking waits",
        ],
    ];
    assert_eq!(inbox_rows(&person), expected.map(|row| row.map(str::to_owned)));

    let status = person.clone().variable("COLUMNS", "200").run(&["status"]).stdout;
    assert!(status.lines().nth(1).unwrap().starts_with("stuck"), "{status}");
    for [_, agent, text] in expected {
        assert!(
            status.lines().any(|row| row.contains(agent) && row.contains(text)),
            "{status}"
        );
    }
    assert!(status.contains("running cargo test: Change src/a.rs"), "{status}");

    let place = person.data(&["inbox"])["items"][1]["place"].take();
    let name = repository.root().file_name().unwrap().to_string_lossy().into_owned();
    assert!(place.as_str().unwrap().starts_with(&name), "{place}");

    assert_eq!(
        stuck.run(&["agents", "leave", "hangs"]).exit,
        5,
        "agents do not excuse themselves"
    );
    let excused = person.data(&["agents", "leave", "hangs", "--for", "2h"]);
    assert_eq!(excused["agent"]["state"], "busy");
    assert_eq!(inbox_rows(&person).len(), 3);

    waiting.signal(rustix::process::Signal::TERM);
    waiting.finish();
}

#[test]
fn task_that_blocks_its_dependents_is_one_inbox_item() {
    let repository = Repository::new();
    let person = repository.terminal();
    let add = |title: &str, dependency: &str| {
        let mut args = vec!["tasks", "add", title];
        if !dependency.is_empty() {
            args.extend(["--depends-on", dependency]);
        }

        let task = person.data(&args);
        task["task"]["id"].as_str().unwrap().to_owned()
    };

    let first = add("Schema", "");
    add("Import", &first);
    add("Export", &first);
    assert!(inbox_rows(&person).is_empty());

    person.data(&["tasks", "cancel", &first, "-m", "not this year"]);
    let [kind, _, text] = inbox_rows(&person).remove(0);
    assert_eq!(kind, "blocked");
    assert!(
        text.contains("not this year; 2 tasks are waiting for it: `Import`, `Export`"),
        "{text}"
    );

    person.data(&["tasks", "retry", &first]);
    assert!(inbox_rows(&person).is_empty());

    let worker = repository.terminal().agent("worker");
    worker.data(&["tasks", "claim", &first]);
    worker.data(&["tasks", "fail", &first, "-m", "no disk", "--no-retry"]);
    let failed = inbox_rows(&person);
    assert_eq!((failed.len(), failed[0][0].as_str()), (1, "failed"), "{failed:?}");

    person.data(&["tasks", "edit", &first, "--title", "Schema of the shop"]);
    assert!(
        inbox_rows(&person)[0][2].starts_with("Schema of the shop: no disk; 2 tasks are waiting"),
        "{:?}",
        inbox_rows(&person)
    );
}

#[test]
fn group_counts_the_failures_that_json_leaves_out() {
    let repository = Repository::new();
    let person = repository.terminal();
    let plan = repository.root().join("plan.jsonl");
    let lines: Vec<String> = (0..52)
        .map(|n| json!({"title": format!("task {n}")}).to_string())
        .collect();
    std::fs::write(&plan, lines.join("\n")).unwrap();
    person.data(&["tasks", "import", plan.to_str().unwrap()]);
    assert_eq!(person.data(&["inbox"]).get("omitted"), None);

    let work = ["tasks", "work", "--until-empty", "--", "sh", "-c", "exit 65"];
    person.agent("worker").run(&work);

    for command in ["inbox", "status"] {
        assert_eq!(person.data(&[command])["omitted"]["failures"], 2);

        let shown = person.run(&[command]).stdout;
        assert!(
            shown.contains("52 tasks") && !shown.contains("older failure"),
            "{shown}"
        );
    }
}
