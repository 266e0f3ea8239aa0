//! An action applies to what the person saw, under today's settings, and what they type isn't lost.

use agentcoord::backend::BackendChoice;
use agentcoord::prelude::*;
use serde_json::{Value, json};

use crate::chromium::Chromium;
use crate::http::Server;
use crate::project::Project;
use crate::terminal::{Repository, Terminal};
use crate::{assert_nothing_is_wider_than_the_screen, expect_outcome, press};

const ARROW_DOWN: &str = "\u{e015}";
const ENTER: &str = "\u{e007}";

fn open(terminal: &Terminal, path: &str) -> (Server, Chromium) {
    let mut server = Server::start(terminal, &[]);
    let browser = Chromium::open(&mut server, 390, 844);
    browser.visit(&format!("http://{}{path}", server.address));
    (server, browser)
}

fn unfold(browser: &Chromium, summary: &str) {
    browser.scroll_to(summary);
    browser.click(summary);
}

fn read_value(browser: &Chromium, selector: &str) -> Value {
    browser.script(&format!("return document.querySelector('{selector}').value"))
}

/// Reads text as it's displayed, which may differ in case.
fn read_text(browser: &Chromium, selector: &str) -> Value {
    browser.script(&format!("return document.querySelector('{selector}').innerText"))
}

#[test]
fn landing_runs_the_check_that_is_set_when_the_button_is_pressed() {
    let project = Project::without_check("settings 'check = \"true\"'; change PLAN.md '- [ ] T1 Paint'");
    project.sh("repo", "agentcoord team PLAN.md --yes -- sh -c 'echo red > paint'");
    let (_server, browser) = open(&project.person("repo"), "/runs/team/plan");

    project.sh("repo", "settings 'check = \"! test -e paint\"'");
    unfold(&browser, "//summary[.='Land on main…']");
    press(&browser, "//button[.='Land']");

    expect_outcome(&browser, "Failed");
    assert_eq!(project.files(), "PLAN.md f");
}

#[test]
fn open_confirmation_does_not_land_a_later_commit() {
    let project = Project::without_check("settings 'check = \"true\"'; change PLAN.md '- [ ] T1 Paint'");
    project.sh("repo", "agentcoord team PLAN.md --yes -- sh -c 'echo red > paint'");
    let (_server, browser) = open(&project.person("repo"), "/runs/team/plan");
    assert_eq!(read_text(&browser, ".changed-file:last-child summary code"), "paint");

    unfold(&browser, "//summary[.='Land on main…']");
    project.sh("repo", "git switch -q team/plan; change unseen x; git switch -q main");
    browser.script("reload()");
    browser.find("//summary[code='unseen']");
    press(&browser, "//button[.='Land']");

    expect_outcome(&browser, "has changed since the page showed it");
    assert_eq!(project.files(), "PLAN.md f");
    browser.click("//button[@aria-label='Dismiss']");
    browser.find("//*[@id='said'][not(node())]");
}

#[test]
fn requeue_is_refused_once_the_task_has_changed_hands() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let id = terminal.run(&["-o", "id", "tasks", "add", "Paint"]).expect_success();
    let id = id.trim();
    terminal.agent("amber").data(&["tasks", "claim", id]);
    terminal.agent("heron").data(&["agents", "register"]);
    let (_server, browser) = open(&terminal, &format!("/tasks/{id}"));

    unfold(&browser, "//summary[.='requeue…']");
    terminal.data(&["tasks", "assign", id, "heron"]);
    browser.find("//dd[contains(., 'heron')]");
    press(&browser, "//button[.='requeue']");

    expect_outcome(&browser, "changed hands");
    assert_eq!(terminal.data(&["tasks", "show", id])["task"]["claimed_by"], "heron");
}

#[test]
fn reassign_keeps_its_agent_and_is_refused_once_the_task_has_changed_hands() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.data(&["tasks", "add", "T1 Paint"]);
    terminal.agent("heron").data(&["agents", "register"]);
    let (_server, browser) = open(&terminal, "/tasks/T1");

    unfold(&browser, "//summary[.='reassign…']");
    browser.click("//option[.='heron']");
    terminal.agent("amber").data(&["agents", "register"]);
    browser.find("//option[.='amber']");
    assert_eq!(read_value(&browser, "main select"), "heron");

    terminal.agent("amber").data(&["tasks", "claim", "T1"]);
    browser.find("//dd[contains(., 'amber')]");
    press(&browser, "//button[.='reassign']");

    expect_outcome(&browser, "changed hands");
    assert_eq!(terminal.data(&["tasks", "show", "T1"])["task"]["claimed_by"], "amber");
}

#[tokio::test(flavor = "multi_thread")]
async fn message_is_refused_once_the_task_waits_for_another() {
    const CHAT: Definition<Value, Value> = Definition::new("chat");
    let repository = Repository::new();
    let terminal = repository.terminal();
    let session = CoordinationClient::session("desk").isolated().dir(repository.root());
    let coord = session.backend(BackendChoice::Sqlite).await.unwrap();
    let chat = async |task: std::sync::Arc<Task>, _: Value| -> Result<Value, Failure> {
        let color: Value = task.receive("color").await?;
        let finish: Value = task.receive("finish").await?;
        Ok(json!([color, finish]))
    };
    let worker = tokio::spawn(async move { coord.worker([]).run_routes(Routes::new().route(CHAT, chat)).await });
    terminal.data(&["tasks", "add", "T1 Chat", "--tag", "chat", "--payload", "{}"]);
    let (_server, browser) = open(&terminal, "/tasks/T1");

    unfold(&browser, "//summary[.='send message…']");
    browser.write("//form[@data-action='write']/textarea", "red");
    terminal.data(&["tasks", "send", "T1", r#""blue""#]);
    browser.find("//main[.//dd[contains(., 'finish')]][.//summary[.='send message…']]");
    press(&browser, "//button[.='send message']");
    expect_outcome(&browser, "moved on");

    terminal.data(&["tasks", "send", "T1", r#""matte""#]);
    let shown = terminal.until(&["tasks", "show", "T1"], |shown| shown["task"]["status"] == "completed");
    assert_eq!(shown["task"]["result"], json!(["blue", "matte"]));
    worker.abort();
}

#[test]
fn revoke_is_refused_once_the_lock_has_changed_hands() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("heron").data(&["locks", "acquire", "a.rs"]);
    let (_server, browser) = open(&terminal, "/locks/a.rs");

    browser.click("//summary[.='revoke a.rs from heron…']");
    browser.write("//textarea", "it hangs");
    terminal.agent("heron").data(&["locks", "release", "a.rs"]);
    terminal.agent("teal").data(&["locks", "acquire", "a.rs"]);
    browser.find("//summary[.='revoke a.rs from teal…']");

    assert_eq!(read_value(&browser, "main textarea"), "");
    assert_eq!(read_value(&browser, "#unsent textarea"), "it hangs");
    assert_nothing_is_wider_than_the_screen(&browser);
    press(&browser, "//button[.='revoke a.rs from heron']");
    expect_outcome(&browser, "changed hands");
    assert_eq!(terminal.data(&["locks"])["items"][0]["holder"]["name"], "teal");
}

#[test]
fn form_keeps_its_purpose_and_its_text_through_an_update_and_a_search() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("bob").data(&["agents", "register"]);
    terminal.data(&["tasks", "add", "T1 Paint"]);
    let (_server, browser) = open(&terminal, "/tasks/T1");
    let typed = "details[open] > [data-action=cancel] textarea";

    browser.click("//summary[.='cancel task…']");
    browser.write("//form[@data-action='cancel']/textarea", "not needed");
    terminal.agent("ann").data(&["tasks", "claim", "T1"]);
    browser.find("//summary[.='requeue…']");
    assert_eq!(read_value(&browser, typed), "not needed");

    browser.write("//*[@id='find']", "paint");
    browser.click("//td/a[contains(., 'Paint')]");
    browser.find("//h1[.='T1 Paint']");
    assert_eq!(read_value(&browser, "#find"), "");

    browser.script("history.back()");
    browser.find("//h1[contains(., 'Results')]");
    assert_eq!(read_value(&browser, "#find"), "paint");
    browser.write("//*[@id='find']", &"\u{e003}".repeat(5));
    browser.find("//h1[.='T1 Paint']");
    assert_eq!(read_value(&browser, typed), "not needed");
}

#[test]
fn request_about_a_line_is_sent_once_and_dropped_with_the_task_that_wrote_it() {
    let project = Project::new("change PLAN.md '- [ ] T1 Paint' '- [ ] T2 Fence'");
    let agent =
        "case $AGENTCOORD_TASK in *Follow-up*) echo x > gate;; *Paint*) echo red > paint;; *) echo low > fence;; esac";
    let team = format!("agentcoord team PLAN.md --yes -- sh -c '{agent}'");
    project.sh("repo", &team);
    let (_server, browser) = open(&project.person("repo"), "/runs/team/plan");
    let file = "//details[summary/code='fence']/pre";

    browser.write(file, &format!("{ARROW_DOWN}{ENTER}"));
    browser.write(&format!("{file}/form/textarea"), "Add a gate");
    browser.click("//nav/a[.='Tasks']");
    browser.find("//h1[.='Tasks']");
    browser.script("history.back()");
    browser.find(&format!("{file}/form"));

    browser.script(
        "const form = document.querySelector('.on-line'); rowsMovedAt = 0; form.requestSubmit(); form.requestSubmit()",
    );
    expect_outcome(&browser, "Follow-up to T2");
    browser.find(&format!("{file}/span[@title='fence:1: Add a gate']"));
    assert_eq!(
        project
            .sh("repo", "agentcoord tasks --status pending -o id")
            .lines()
            .count(),
        1
    );
    assert_eq!(
        browser.script("return document.querySelector('.decision').textContent.match(/gate/g).length"),
        1
    );

    project.sh(
        "repo",
        &format!("{team}; unset AGENTCOORD_AGENT; agentcoord tasks cancel T2 --revert; agentcoord land team/plan"),
    );
    assert_eq!(project.files(), "PLAN.md f paint");
}

#[tokio::test(flavor = "multi_thread")]
async fn task_is_added_for_a_worker_and_gets_the_message_that_it_waits_for() {
    const CHAT: Definition<Value, Value> = Definition::new("chat");
    let repository = Repository::new();
    let terminal = repository.terminal();
    let session = CoordinationClient::session("desk").isolated().dir(repository.root());
    let coord = session.backend(BackendChoice::Sqlite).await.unwrap();
    let chat = async |task: std::sync::Arc<Task>, payload: Value| -> Result<Value, Failure> {
        let message: Value = task.receive("reply").await?;
        Ok(json!([payload, message]))
    };
    let worker = tokio::spawn(async move { coord.worker([]).run_routes(Routes::new().route(CHAT, chat)).await });
    let (_server, browser) = open(&terminal, "/tasks");

    browser.click("//summary[.='add task…']");
    browser.write("//input[@name='text']", "T1 Chat");
    browser.write("//form[@data-action='add']/input[@name='tag']", "chat");
    browser.write("//textarea[@name='payload']", r#"{"user": 7}"#);
    press(&browser, "//button[.='add task']");
    browser.click("//td/a[contains(., 'T1 Chat')]");
    browser.click("//summary[.='send message…']");
    browser.write("//form[@data-action='write']/textarea", "Hello");
    press(&browser, "//button[.='send message']");

    let shown = terminal.until(&["tasks", "show", "T1"], |shown| shown["task"]["status"] == "completed");
    assert_eq!(shown["task"]["result"], json!([{"user": 7}, "Hello"]));
    worker.abort();
}

#[test]
fn action_after_a_restart_says_to_sign_in_again() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let (server, browser) = open(&terminal, "/tasks");
    browser.click("//summary[.='add task…']");
    browser.write("//input[@name='text']", "Paint");

    let address = server.address.clone();
    drop(server);
    let _server = Server::run(&terminal, &["serve", "--address", &address]);
    // The banner moves the button.
    browser.find("//*[@id='lost'][not(@hidden)]");
    press(&browser, "//button[.='add task']");

    browser.find("//*[@id='said'][not(*)][contains(., 'signed out')]");
}
