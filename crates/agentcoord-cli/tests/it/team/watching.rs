//! Watching an agent, and what the dashboard refuses to do with its work.

use std::io::{BufRead, BufReader};

use serde_json::json;

use super::fixture::{project, run};
use crate::support::http::Server;
use crate::support::project::Gate;

const AGENT: &str = r#"
event() { printf '{"type":"assistant","message":{"content":[%s]}}\n' "$1"; }
printf '{"type":"system","session_id":"T1"}\n'
event '{"type":"text","text":"The key is API_KEY=hunter2222.\u001b]0;title\u0007\nclaude-1 continues"}'
event '{"type":"tool_use","id":"1","name":"Edit","input":{"file_path":"'$PWD'/paint","new_string":"teal"}}'
event '{"type":"tool_use","id":"2","name":"Bash","input":{"command":"make dry"}}'
sh "$TOP/gate"
echo teal > paint; echo 'not JSON'; say 'DONE: Paint'
"#;

#[test]
fn live_row_and_tasks_show_say_what_an_agent_is_doing() {
    let project = project(&["T1 Paint the shed"], AGENT);
    let gate = Gate::new(&project);
    let path = project.sh("repo", "echo $TOP/bin:$PATH");
    let person = project.person("repo").variable("PATH", &path).variable("TERM", "xterm");
    let command = ["team", "PLAN.md", "--yes", "--split", "literal", "--with", "claude"];
    let (mut team, mut screen) = person.on_screen((80, 24), &command);
    let drawn = screen.shows("ran make dry");
    let (row, _) = drawn.split_once("claude-1 working").unwrap();
    assert!(row.lines().last().unwrap().contains("T1 Paint the shed"), "{drawn}");

    let steps = "  claude-1 starts
    said      The key is API_KEY=***
              claude-1 continues
    edited    paint
    ran       make dry
";
    let shown = run(&project, 0, "agentcoord tasks show T1");
    shown.assert_mentions(&[steps, "--follow", "/1 && claude --resume T1 --fork-session"]);

    let mut follower = person.start(&["tasks", "show", "T1", "--follow"]);
    let mut lines = BufReader::new(follower.child().stdout.take().unwrap()).lines();
    let first: String = lines
        .by_ref()
        .skip(1)
        .take(5)
        .map(|line| line.unwrap() + "\n")
        .collect();
    assert_eq!(first, steps);

    gate.open();
    let rest: String = lines.map(|line| line.unwrap() + "\n").collect();
    assert!(
        rest.starts_with("    | not JSON\n    said      DONE: Paint\n"),
        "{rest}"
    );
    assert!(rest.ends_with("\n  claude --resume T1 --fork-session\n"), "{rest}");
    follower.finish().expect_success();
    assert!(!screen.drain().contains("make dry"));
    assert!(team.wait().success());

    let transcript = person.data(&["tasks", "show", "T1"])["transcript"].take();
    assert_eq!(transcript["session_command"], "claude --resume T1 --fork-session");
    run(&project, 0, "agentcoord tasks show T1 -f -o jsonl")
        .assert_mentions(&[r#""kind":"diff""#, r#""text":"+teal""#]);
}

#[test]
fn dashboard_says_where_the_work_is_and_refuses_what_comes_too_late() {
    let project = project(&["T1 Paint"], "echo teal > paint");
    run(&project, 0, "team; agentcoord tasks show T1").assert_mentions(&["on team/plan, but not on main yet"]);
    let server = Server::start(&project.person("repo"), &[]);
    let refuse = |path: &str, form, reason: &str| {
        let reply = server.post(path, &form);
        assert!(reply.status == 409 && reply.body.contains(reason), "{}", reply.body);
    };

    let thread = project.sh("repo", "agentcoord board -o id");
    let page = server.get(&format!("/board/{thread}")).body;
    assert!(
        page.contains("href=\"/runs/team/plan\"") && !page.contains("<form"),
        "{page}"
    );

    let outdated = project.sh("repo", "git rev-parse team/plan~");
    refuse(
        "/runs/team/plan",
        json!({"action": "land", "digest": outdated}),
        "has changed",
    );
    refuse("/runs/team/plan", json!({"action": "tell", "text": " "}), "empty");

    // Each query is a view of its own, which is rendered afresh.
    let tip = project.sh("repo", "git rev-parse team/plan; git branch -qD team/plan");
    assert!(
        server
            .get("/runs/team/plan?open=1")
            .body
            .contains("has been deleted, and main")
    );
    project.sh("repo", &format!("git merge -q --squash {tip}; git commit -q --no-edit"));
    assert!(server.get("/tasks/T1").body.contains("Its work is on main."));
    refuse("/tasks/T1", json!({"action": "drop"}), "git revert");
    refuse("/tasks/T1", json!({"action": "tell", "text": "Redo it"}), "add an item");

    project.sh("repo", "git update-ref refs/agentcoord/runs/plan main");
    run(&project, 0, "agentcoord tasks show T1").assert_mentions(&["could not read the task's run", "latest actions"]);
    assert!(server.get("/?open=2").body.contains("1 of 1 task done"));
}
