//! What people see of a task's state, its open waits and its messages.

use serde_json::json;

use crate::support::desk::{Desk, ORDER};
use crate::support::http::Server;
use crate::support::ntfy::Ntfy;
use crate::support::service::assert_contains;
use crate::support::terminal::Repository;

#[test]
fn a_waiting_task_shows_its_state_its_progress_and_each_wait() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let print = |args: &[&str]| desk.person.run(args).expect_success();
    let id = desk.start("research");

    let task = desk.show(&id);
    assert_eq!(task["state"], json!({"phase": "<b>crawling", "order": ORDER}));
    assert_eq!(
        (&task["progress"], &task["wait"]["others"]),
        (&json!("found the sources"), &json!(1))
    );
    assert_contains(&print(&["tasks"]), &["and 1 more"]);

    let stray = desk.person.run(&["tasks", "send", &id, "Later", "--topic", "notes"]);
    stray.assert_exit(0, "waiting for a message on the topic pages");
    assert_eq!(desk.show(&id)["unread_messages"][0]["topic"], "notes");
    assert_contains(
        &print(&["tasks", "show", &id]),
        &["<b>crawling", "40%  found the sources", "a message (crawl[pages])"],
    );

    print(&["tasks", "send", &id, "A page", "--topic", "pages"]);
    desk.work();
    let shown = print(&["tasks", "show", &id]);
    assert_contains(
        &shown,
        &["withdrawn", "stopped waiting at skip", "TOPIC", "<b>crawling"],
    );
    assert!(!shown.contains("and for"), "{shown}");
    assert_contains(
        &print(&["log", "--limit", "100"]),
        &[
            "on the topic pages",
            "stopped waiting at skip",
            "40%, found the sources",
        ],
    );
}

#[test]
fn a_chats_unread_messages_can_always_be_found() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let print = |args: &[&str]| desk.person.run(args).expect_success();

    let first = desk.chat("chat/1", "Hello");
    desk.chat("chat/1", "One more thing");
    desk.work();
    let tasks = desk.person.data(&["tasks", "--status", "completed"])["items"].take();
    let mut ids = tasks
        .as_array()
        .unwrap()
        .iter()
        .map(|task| task["id"].as_str().unwrap());
    let second = ids.find(|id| *id != first).unwrap();
    assert_contains(
        &print(&["tasks", "show", &first]),
        &["added it with a message", &format!("task {second} took over")],
    );
    assert_contains(
        &print(&["tasks", "show", second]),
        &["It took over the unread messages"],
    );
    assert_contains(&print(&["log", "--limit", "100"]), &["with a message", "took over"]);

    let lost = desk.chat("chat/2", "Anyone there?");
    print(&["tasks", "cancel", &lost]);
    let command = format!("agentcoord tasks show {lost}");
    for view in ["status", "inbox"] {
        assert_contains(
            &desk.person.run(&[view]).stdout,
            &["without reading 1 message", &command],
        );
    }
    assert_contains(&desk.person.run(&["--json", "inbox"]).stdout, &["\"unread_messages\""]);
    assert_contains(&print(&["tasks", "show", &lost]), &["Anyone there?"]);

    let server = Server::start(&desk.person, &[]);
    assert_contains(
        &server.get("/inbox?open=unread").body,
        &[&format!("href=\"/tasks/{lost}\"")],
    );
    let ntfy = Ntfy::start("127.0.0.1:0");
    let _notify = desk.person.start(&["notify", "--server", &ntfy.url()]);
    ntfy.message(&command);
}
