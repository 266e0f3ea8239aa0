//! A directory keeps its workspace, and nobody gets a separate one without hearing about it.

use std::fs;

use agentcoord_testkit::redis_server::RedisServer;

use crate::support::terminal::{Repository, Said, Terminal};

const URL: &str = "AGENTCOORD_REDIS_URL";
const NAMESPACE: &str = "AGENTCOORD_NAMESPACE";
const BACKEND: &str = "AGENTCOORD_BACKEND";

fn lock(terminal: &Terminal, agent: &str, path: &str) -> Said {
    terminal.agent(agent).run(&["locks", "acquire", path])
}

#[track_caller]
fn assert_tasks(terminal: &Terminal, count: u64) {
    assert_eq!(terminal.data(&["tasks"])["total"], count);
}

fn cancel_first_task(terminal: &Terminal) {
    let ids = terminal.run(&["-o", "id", "tasks"]).expect_success();
    terminal.data(&["tasks", "cancel", ids.trim()]);
}

fn commit(terminal: &Terminal) {
    let identity = ["-c", "user.name=Ann", "-c", "user.email=ann@example.org"];
    terminal.git(&[&identity[..], &["commit", "--quiet", "--allow-empty", "-m", "Start"]].concat());
}

#[test]
fn named_namespace_has_no_fallback_unless_it_is_requested() {
    let machine = Repository::new();
    let mut server = RedisServer::start();
    server.kill9();

    let in_url = machine.outside_git("one");
    let in_url = in_url.variable(URL, &(server.url() + "?namespace=shop"));
    let in_variable = machine.outside_git("two").variable(URL, &server.url());
    let in_variable = in_variable.variable(NAMESPACE, "shop");
    let attempts = [&in_url, &in_variable].map(|terminal| terminal.agent("ann").start(&["locks", "acquire", "a"]));
    for attempt in attempts {
        let said = attempt.finish();
        assert_ne!(said.exit, 0, "{}", said.text());
    }

    let requested = machine.outside_git("three").variable(URL, &server.url());
    let requested = requested.variable(NAMESPACE, "mine");
    lock(&requested.clone().variable(BACKEND, "fallback"), "eve", "a").expect_success();
    // A workspace that has begun with a fallback keeps it.
    lock(&requested, "ben", "a").assert_exit(4, "locked by eve");

    server.restart();
    lock(&in_url, "ann", "a").expect_success();
    lock(&in_variable, "ben", "a").assert_exit(4, "locked by ann");
}

#[test]
fn command_that_inherits_an_unnamed_workspace_keeps_its_fallback() {
    let repository = Repository::new();
    let mut server = RedisServer::start();
    server.kill9();
    repository.bare().data(&["tasks", "add", "Refund"]);

    let terminal = repository.bare().with_binary_on_path().variable(URL, &server.url());
    let listed = terminal.agent("ann").run(&["run", "--", "agentcoord", "tasks"]);
    assert!(listed.expect_success().contains("Refund"));
}

#[test]
fn git_init_keeps_the_workspace_for_every_worktree_and_after_a_move() {
    let machine = Repository::new();
    let app = machine.outside_git("app");
    app.data(&["tasks", "add", "Refund"]);

    app.git(&["init", "--quiet"]);
    commit(&app);
    app.git(&["worktree", "add", "--quiet", "../tree"]);
    for name in ["tree", "app/src", "app"] {
        assert_tasks(&machine.outside_git(name), 1);
    }

    app.git(&["clone", "--quiet", ".", "../clone"]);
    assert_tasks(&machine.outside_git("clone"), 0);

    fs::rename(app.cwd(), app.cwd().with_file_name("moved")).unwrap();
    assert_tasks(&machine.outside_git("moved"), 1);
}

#[test]
fn git_init_in_a_parent_directory_keeps_the_workspace() {
    let machine = Repository::new();
    let [parent, app] = ["shop", "shop/app"].map(|name| machine.outside_git(name));
    app.data(&["tasks", "add", "Refund"]);

    parent.git(&["init", "--quiet"]);
    assert_tasks(&app, 1);
    assert_tasks(&parent, 1);
}

#[test]
fn directory_that_joins_another_workspace_says_where_its_tasks_are() {
    let machine = Repository::new();
    let [parent, app] = ["shop", "shop/app"].map(|name| machine.outside_git(name));
    app.data(&["tasks", "add", "Refund"]);
    parent.git(&["init", "--quiet"]);
    assert_tasks(&parent, 0);

    let said = app.run(&["tasks"]);
    let (_, advice) = said.stderr.split_once("AGENTCOORD_STATE_DIR=").expect(&said.stderr);
    let earlier = app.clone().variable("AGENTCOORD_STATE_DIR", advice.trim());
    cancel_first_task(&earlier);
    assert_eq!(app.run(&["locks"]).stderr, "");
}

#[test]
fn git_init_keeps_the_default_namespace_on_a_shared_server() {
    let machine = Repository::new();
    let server = RedisServer::start();
    let app = machine.outside_git("app").variable(URL, &server.remote_url());
    app.data(&["tasks", "add", "Refund"]);

    app.git(&["init", "--quiet"]);
    assert_tasks(&app, 1);
    commit(&app);
    app.data(&["tasks", "add", "Invoice"]);
    assert_tasks(&app.directory(machine.outside_git("other").cwd()), 2);
}

#[test]
fn repository_keeps_its_state_if_it_has_some_or_the_directory_was_only_looked_at() {
    let machine = Repository::new();
    let app = machine.outside_git("app");
    assert_tasks(&app, 0);

    app.git(&["init", "--quiet"]);
    app.data(&["tasks", "add", "In git"]);
    assert!(app.cwd().join(".git/agentcoord/namespaces").is_dir());

    let [git_dir, aside] = [".git", "aside"].map(|name| app.cwd().join(name));
    fs::rename(&git_dir, &aside).unwrap();
    app.data(&["tasks", "add", "Outside git"]);
    fs::rename(&aside, &git_dir).unwrap();
    assert_eq!(app.data(&["tasks"])["items"][0]["title"], "In git");
}

#[test]
fn move_to_a_newly_named_namespace_is_refused_while_tasks_would_stay_behind() {
    let server = RedisServer::start();

    for (name, place) in [("shop", "in SQLite"), ("billing", "on its private Redis server")] {
        let repository = Repository::new();
        let earlier = match name {
            "shop" => repository.bare(),
            _ => repository.bare().variable(URL, &server.url()),
        };
        earlier.data(&["tasks", "add", "Refund"]);

        let url = format!("{}?namespace={name}", server.url());
        let named = repository.bare().variable(URL, &url);
        named.run(&["tasks"]).assert_exit(0, "1 unfinished task");
        named.run(&["store", "use", "redis"]).assert_exit(5, place);

        cancel_first_task(&earlier);
        named.data(&["store", "use", "redis"]);
    }
}

#[test]
fn tasks_move_to_a_shared_server_under_their_own_namespace() {
    let repository = Repository::new();
    let server = RedisServer::start();
    repository.bare().data(&["tasks", "add", "Refund"]);
    let store = repository.bare().data(&["store"]);

    let url = format!("{}?namespace={}", server.url(), store["namespace"].as_str().unwrap());
    repository.bare().variable(URL, &url).data(&["store", "use", "redis"]);
    assert_tasks(&repository.outside_git("other").variable(URL, &url), 1);
}

#[test]
fn worktree_without_its_repository_has_to_be_told_where_the_workspace_is() {
    let machine = Repository::new();
    let server = RedisServer::start();
    let app = machine.outside_git("app");
    app.git(&["init", "--quiet"]);
    commit(&app);
    app.git(&["worktree", "add", "--quiet", "../tree"]);

    let state_dir = app.cwd().with_file_name("state");
    let with_state_dir = |terminal: &Terminal| {
        let dir = state_dir.to_str().unwrap();
        terminal.clone().variable("AGENTCOORD_STATE_DIR", dir)
    };
    let with_server = |terminal: &Terminal| terminal.clone().variable(URL, &server.url());
    let with_namespace = |terminal: &Terminal| with_server(terminal).variable(NAMESPACE, "shop");
    lock(&with_state_dir(&app), "ann", "src/a.sql").expect_success();
    lock(&with_namespace(&app), "ann", "src/a.sql").expect_success();

    fs::rename(app.cwd(), app.cwd().with_file_name("unmounted")).unwrap();
    let inside = machine.outside_git("tree/src");
    for terminal in [
        inside.clone(),
        with_server(&inside),
        inside.clone().variable(NAMESPACE, "shop"),
        with_namespace(&inside).variable(BACKEND, "fallback"),
    ] {
        lock(&terminal, "ben", "a.sql").assert_exit(5, "points to a git repository that isn't there");
    }
    for terminal in [with_state_dir(&inside), with_namespace(&inside)] {
        lock(&terminal, "ben", "a.sql").assert_exit(4, "src/a.sql is locked by ann");
    }
}
