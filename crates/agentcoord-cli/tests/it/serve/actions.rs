//! What the dashboard offers, what it refuses, and what it says about an action.

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use serde_json::{Value, json};

use crate::support::http::Server;
use crate::support::project::{Gate, Project, expect_exit};
use crate::support::terminal::Repository;

#[track_caller]
fn expect_reply(server: &Server, path: &str, form: &Value, status: u16, text: &str) {
    let reply = server.post(path, form);
    assert!(reply.status == status && reply.body.contains(text), "{reply:?}");
}

#[test]
fn action_is_refused_while_the_settings_name_another_workspace() {
    let project = Project::new("");
    let server = Server::start(&project.person("repo"), &[]);
    let add = json!({"action": "add", "text": "Paint"});

    project.sh("repo", "settings 'namespace = \"other\"'");
    expect_reply(&server, "/tasks", &add, 409, "another workspace");
    project.sh("repo", "settings 'check = \"false\"'");
    expect_reply(&server, "/tasks", &add, 200, "Added");
}

#[test]
fn request_is_refused_during_a_landing() {
    let project = Project::new("change PLAN.md '- [ ] T1 Paint'");
    project.sh(
        "repo",
        "agentcoord team PLAN.md --yes -- sh -c 'echo red > paint'; change g new",
    );
    let project = project.with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    let server = Server::start(&project.person("repo"), &[]);

    let landing = project.start("repo", "unset AGENTCOORD_AGENT; agentcoord land team/plan");
    gate.wait_for_arrival();
    for path in ["/runs/team/plan", "/tasks/T1"] {
        expect_reply(
            &server,
            path,
            &json!({"action": "tell", "text": "Use teal"}),
            409,
            "is being landed",
        );
    }
    gate.open();
    expect_exit(landing, 0);
}

#[test]
fn request_goes_to_the_task_that_removed_a_line_or_else_to_the_run() {
    let project = Project::new("change list a b; change PLAN.md '- [ ] T1 Trim' '- [ ] T2 Paint'");
    let agent = "case $AGENTCOORD_TASK in *Trim*) echo a > list;; *) echo red > paint;; esac";
    project.sh("repo", &format!("agentcoord team PLAN.md --yes -- sh -c '{agent}'"));
    let [from, to] = ["main", "team/plan"].map(|branch| project.sh("repo", &format!("git rev-parse {branch}")));
    let server = Server::start(&project.person("repo"), &[]);

    for (number, is_removed, title) in [(2, true, "Follow-up to T1: Why"), (1, false, "Follow-up: Why")] {
        let line = json!({"from": from, "to": to, "path": "list", "number": number, "is_removed": is_removed});
        let form = json!({"action": "tell", "text": "Why", "line": line});
        expect_reply(&server, "/runs/team/plan", &form, 200, title);
    }
}

#[test]
fn answer_to_a_stopped_team_says_how_to_continue() {
    let project = Project::new("change PLAN.md '- [ ] T1 Paint'");
    project.expect(
        "repo",
        6,
        "agentcoord team PLAN.md --yes -- sh -c 'echo QUESTION: Which color?'",
    );
    let thread = project.sh("repo", "agentcoord board -o id");
    let server = Server::start(&project.person("repo"), &[]);

    let form = json!({"action": "write", "text": "Teal"});
    expect_reply(
        &server,
        &format!("/board/{thread}"),
        &form,
        200,
        "agentcoord team PLAN.md",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn task_is_never_assigned_to_a_program() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let session = CoordinationClient::session("mailer").isolated().dir(repository.root());
    let _program = session.backend(BackendChoice::Sqlite).await.unwrap();
    terminal.data(&["tasks", "add", "T1 Paint"]);
    terminal.agent("ann").data(&["tasks", "claim", "T1"]);
    let server = Server::start(&terminal, &[]);

    assert!(!server.get("/tasks/T1").body.contains("reassign"));
    assert_eq!(terminal.run(&["tasks", "assign", "T1", "mailer"]).exit, 5);
    assert_eq!(terminal.data(&["tasks", "show", "T1"])["task"]["claimed_by"], "ann");
    let message = json!({"action": "write", "text": "Hello"});
    expect_reply(&server, "/agents/mailer", &message, 200, "tasks send");

    terminal.agent("bob").data(&["agents", "register"]);
    let page = server.get("/tasks/T1?open=1").body;
    assert!(
        page.contains("assignee-bob") && page.matches("assignee-").count() == 1,
        "{page}"
    );
}

#[test]
fn requeue_is_in_the_history_even_if_another_agent_was_waiting() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.data(&["tasks", "add", "T1 Paint"]);
    terminal.agent("ann").data(&["tasks", "claim", "T1"]);
    let server = Server::start(&terminal, &[]);
    let waiting = terminal.agent("bob").start(&["tasks", "claim", "--wait", "10m"]);
    terminal.until(&["agents"], |agents| {
        agents["items"].to_string().contains("\"waiting\"")
    });

    expect_reply(
        &server,
        "/tasks/T1",
        &json!({"action": "back to the queue"}),
        200,
        "Requeued",
    );

    waiting.finish().expect_success();
    let shown = terminal.run(&["tasks", "show", "T1"]).stdout;
    assert!(shown.contains("put it back in the queue"), "{shown}");
}

#[test]
fn only_locks_that_cover_a_path_can_be_revoked_from_its_page() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("ann").data(&["locks", "acquire", "docs/"]);
    let _waiting = terminal
        .agent("bob")
        .start(&["locks", "acquire", "docs/guide.md", "--wait", "10m"]);
    terminal.until(&["status"], |status| status["locks"]["waiting"] == 1);
    let server = Server::start(&terminal, &[]);

    for path in ["/locks/docs/", "/locks/docs/guide.md"] {
        assert!(server.get(path).body.contains("revoke docs/ from ann"), "{path}");
    }
    assert!(!server.get("/locks/free.rs").body.contains("<form"));
    assert!(
        server
            .get("/locks")
            .body
            .contains(r#"waiting</span> for <a href="/locks/docs/">"#)
    );
}

#[test]
fn first_of_two_votes_is_not_called_an_approval() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal
        .agent("ann")
        .run(&["approvals", "request", "deploy", "v2", "--quorum", "2"]);
    let approval = terminal.data(&["approvals"])["items"][0].take();
    let id = approval["id"].as_str().unwrap();
    let server = Server::start(&terminal, &[]);
    let other = Server::start(&terminal.clone().variable("LOGNAME", "second"), &[]);
    let offers_vote = |server: &Server| server.get(&format!("/?open={id}")).body.contains("<form");

    let vote = json!({"action": "approve", "digest": approval["digest"]});
    expect_reply(&server, &format!("/approvals/{id}"), &vote, 200, "more are needed");
    assert!(!offers_vote(&server), "nobody can vote twice");
    assert!(offers_vote(&other));
    let listed = terminal.run(&["audit"]).stdout;
    assert!(listed.contains("voted for") && !listed.contains("approved"), "{listed}");

    terminal.data(&["approve", id, "--by", "second"]);
    assert!(terminal.run(&["audit"]).stdout.contains("approved"));
}

#[test]
fn dropped_task_is_not_counted_as_done() {
    let project = Project::new("change PLAN.md '- [ ] T1 Paint' '- [ ] T2 Fence (depends on T1)'");
    project.sh("repo", "agentcoord team PLAN.md --yes -- sh -c 'echo x > file-$$'");
    project.sh("repo", "unset AGENTCOORD_AGENT; agentcoord tasks cancel T2 --revert");
    let server = Server::start(&project.person("repo"), &[]);

    let tasks = server.get("/tasks").body;
    for tab in ["done</span> <b>1<", "cancelled</span> <b>1<"] {
        assert!(tasks.contains(tab), "{tab}: {tasks}");
    }
    assert!(!server.get("/tasks?state=done").body.contains("Fence"));
    assert!(server.get("/tasks?state=cancelled").body.contains("Fence"));

    for path in ["/", "/graph"] {
        let page = server.get(path).body;
        assert!(page.contains("1 of 1 task done"), "{path}: {page}");
    }
}

#[test]
fn pausing_a_tag_without_tasks_says_so_and_the_form_suggests_the_others() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.data(&["tasks", "add", "Send", "--tag", "email"]);
    let server = Server::start(&terminal, &[]);
    let pause = |name: &str| json!({"action": "pause", "scope": "tag", "name": name});

    assert!(server.get("/flow").body.contains(r#"<option value="email">"#));
    expect_reply(&server, "/flow", &pause("emial"), 200, "there are none yet");
    expect_reply(&server, "/flow", &pause("email"), 200, "Paused");
}
