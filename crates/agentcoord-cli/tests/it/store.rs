//! The engine that serves, the switch to the other one, and purges.

use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::terminal::{Repository, configure};

#[test]
fn workspace_moves_to_redis_and_back_with_everything_in_it() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    terminal
        .clone()
        .flag("--backend")
        .flag("files")
        .data(&["tasks", "add", "Survive"]);
    let before = terminal.data(&["store"]);
    assert_eq!(
        (&before["engine"], &before["degraded"]),
        (&json!("files"), &json!(true))
    );
    let moved = terminal.data(&["store", "use", "redis"]);
    assert_eq!(
        (&moved["from"], &moved["engine"], &moved["switched"]),
        (&json!("files"), &json!("redis"), &json!(true))
    );
    let after = terminal.data(&["store"]);
    assert!(after["epoch"].as_u64().unwrap() > before["epoch"].as_u64().unwrap());
    assert_eq!(after["redis"]["serves"], true);
    assert_eq!(terminal.data(&["tasks"])["items"][0]["title"], "Survive");
    assert_eq!(terminal.data(&["store", "use", "redis"])["switched"], false);
    terminal.data(&["store", "use", "files"]);
    assert_eq!(terminal.data(&["store"])["engine"], "files");
    assert_eq!(terminal.data(&["tasks"])["items"][0]["title"], "Survive");
}

#[test]
fn settings_with_which_redis_loses_locks_are_named() {
    let risky = [
        "--maxmemory",
        "100mb",
        "--maxmemory-policy",
        "allkeys-lru",
        "--appendonly",
        "no",
    ];
    let server = RedisServer::start_with(&RedisServer::binaries()[0], &risky);
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let terminal = terminal
        .variable("AGENTCOORD_BACKEND", "redis")
        .variable("AGENTCOORD_NAMESPACE", "risky");
    let is_named = |text: &str| {
        let settings = ["`maxmemory-policy noeviction`", "`appendonly yes`"].map(|setting| text.contains(setting));
        assert_eq!(settings[0], settings[1], "{text}");
        settings[0]
    };
    let (first, second) = (terminal.run(&["locks"]).stderr, terminal.run(&["locks"]).stderr);
    assert!(is_named(&first) && !is_named(&second), "{first}{second}");
    assert!(is_named(&terminal.run(&["status"]).stderr));
    assert!(is_named(&terminal.run(&["store"]).stdout));
    assert!(is_named(&terminal.run(&["doctor"]).stdout));
}

#[test]
fn replicas_that_the_primary_does_not_wait_for_are_a_risk() {
    let (primary, replica) = (RedisServer::start(), RedisServer::start());
    let repository = Repository::new();
    let terminal = repository.on_redis(&primary.url());
    let is_named = || terminal.run(&["status"]).stderr.contains("`min-replicas-to-write 1`");
    assert!(!is_named());
    drop(replica.command(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]));
    while !is_named() {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    drop(primary.command(&["CONFIG", "SET", "min-replicas-to-write", "1"]));
    assert!(!is_named());
}

#[test]
fn workspace_moves_while_agents_are_at_work() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let ann = terminal.agent("ann");
    let token = ann.data(&["locks", "acquire", "a"])["token"].clone();
    for engine in ["files", "redis", "files"] {
        assert_eq!(terminal.data(&["store", "use", engine])["switched"], true);
        let store = terminal.data(&["store"]);
        assert_eq!((&store["engine"], &store["phase"]), (&json!(engine), &json!("serving")));
        let held = terminal.data(&["locks"])["items"][0].clone();
        assert_eq!((&held["token"], &held["holder"]["name"]), (&token, &json!("ann")));
        assert_eq!(terminal.agent("ben").run(&["locks", "acquire", "a"]).exit, 4);
    }
    let said = terminal.run(&["status"]);
    assert!(
        said.stdout.contains("moved manually") && !said.stderr.contains("warning"),
        "{}",
        said.stderr
    );
    assert_eq!(ann.data(&["locks", "release", "a"])["released"][0], "a");
}

#[test]
fn workspace_on_redis_alone_is_not_moved_while_a_session_is_live() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    terminal.agent("ann").data(&["agents", "register"]);
    let said = terminal.run(&["store", "use", "files"]);
    assert_eq!(said.exit, 5, "{}", said.stderr);
    assert!(said.stderr.contains("agentcoord status"), "{}", said.stderr);
    assert_eq!(terminal.run(&["store", "use", "paper"]).exit, 2);
    terminal.agent("ann").data(&["agents", "deregister"]);
    assert_eq!(terminal.data(&["store", "use", "files"])["engine"], "files");
}

#[test]
fn commands_alone_lose_nothing_with_redis_and_take_it_up_again() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let terminal = terminal.variable("AGENTCOORD_RETURN_AFTER", "200ms");
    let ann = terminal.agent("ann");
    let token = ann.data(&["locks", "acquire", "a"])["token"].clone();
    terminal.data(&["tasks", "add", "First", "--description", "a long text"]);
    server.kill9();
    let said = terminal.agent("ben").run(&["locks", "acquire", "a"]);
    assert_eq!(said.exit, 4, "{}", said.stderr);
    assert!(
        said.stderr.starts_with("warning: using SQLite until"),
        "{}",
        said.stderr
    );
    assert_eq!(said.stderr.matches("SQLite").count(), 1, "{}", said.stderr);
    for text in [
        said.stderr,
        terminal.run(&["store"]).stdout,
        terminal.run(&["status"]).stdout,
    ] {
        assert!(text.lines().all(|line| line.matches("redis://").count() <= 1), "{text}");
    }
    assert_eq!(
        terminal.run(&["store"]).stdout.matches("nothing is listening").count(),
        1
    );
    terminal.data(&["tasks", "add", "Second"]);
    let store = terminal.data(&["store"]);
    assert_eq!((&store["engine"], &store["degraded"]), (&json!("files"), &json!(true)));
    server.restart_empty();
    terminal.until(&["store"], |store| store["engine"] == "redis");
    assert_eq!(terminal.data(&["locks"])["items"][0]["token"], token);
    let tasks = terminal.data(&["tasks"]);
    assert_eq!(tasks["items"].as_array().unwrap().len(), 2);
    let first = tasks["items"][0]["id"].as_str().unwrap().to_owned();
    assert_eq!(
        terminal.data(&["tasks", "show", &first])["task"]["description"],
        "a long text"
    );
    assert_eq!(terminal.data(&["store"])["protected"], true);
}

#[test]
fn people_forget_what_has_ended_and_agents_do_not() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ann = terminal.agent("ann");
    for title in ["done", "open"] {
        terminal.data(&["tasks", "add", title, "--description", "long"]);
    }
    let claim = ann.data(&["tasks", "claim"]);
    ann.data(&["tasks", "done", claim["task"]["id"].as_str().unwrap()]);
    assert_eq!(terminal.data(&["store", "prune"])["tasks"], 0, "a week is kept");
    let said = ann.run(&["store", "prune", "--older-than", "0"]);
    assert_eq!(said.exit, 5, "{}", said.stderr);
    let pruned = terminal.data(&["store", "prune", "--older-than", "0"]);
    assert_eq!((&pruned["tasks"], &pruned["sessions"]), (&json!(1), &json!(0)));
    let left = terminal.data(&["tasks"]);
    assert_eq!(
        (left["items"].as_array().unwrap().len(), &left["items"][0]["title"]),
        (1, &json!("open"))
    );
}

/// Returns the number of keys in a namespace.
fn keys(server: &RedisServer, namespace: &str) -> usize {
    let found = Command::new("redis-cli")
        .args(["-u", &server.url(), "keys", &format!("ac:{{{namespace}}}:*")])
        .output();
    String::from_utf8(found.unwrap().stdout)
        .unwrap()
        .lines()
        .filter(|line| !line.is_empty())
        .count()
}

#[test]
fn purge_on_redis_deletes_one_namespace_and_leaves_the_other() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let of = |namespace: &str| terminal.clone().flag("--namespace").flag(namespace);
    for namespace in ["shop", "shop2"] {
        of(namespace).data(&["tasks", "add", "Sell"]);
        assert_eq!(of(namespace).data(&["store"])["engine"], "redis");
    }
    let (before, dir) = (
        keys(&server, "shop2"),
        repository.root().join(".git/agentcoord/namespaces"),
    );
    let said = of("shop").run(&["store", "purge"]);
    assert_eq!(said.exit, 5, "{}", said.stderr);
    let url = server.url();
    for told in [
        "delete namespace shop, with",
        "1 task,",
        url.trim_end_matches('/'),
        "namespaces/shop",
        "--namespace shop --yes",
    ] {
        assert!(said.stderr.contains(told), "{told}: {}", said.stderr);
    }
    assert_eq!(of("shop").data(&["tasks"])["items"].as_array().unwrap().len(), 1);
    let purged = of("shop").data(&["store", "purge", "--yes"]);
    assert!(purged["keys"].as_u64().unwrap() > 3, "{purged}");
    assert_eq!((keys(&server, "shop"), keys(&server, "shop2")), (0, before));
    assert!(!dir.join("shop").exists() && dir.join("shop2").exists());
    assert_eq!(of("shop2").data(&["tasks"])["items"][0]["title"], "Sell");
    // The name is free again, and its new workspace is empty.
    assert_eq!(of("shop").data(&["tasks"])["items"], json!([]));
}

#[test]
fn purge_needs_the_namespace_as_a_flag_and_no_live_session() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop");
    let ann = terminal.agent("ann");
    ann.data(&["agents", "register"]);
    let said = terminal.run(&["store", "purge", "--yes"]);
    assert_eq!(said.exit, 2, "{}", said.stderr);
    assert!(
        said.stderr.contains("agentcoord store purge --namespace shop --yes"),
        "{}",
        said.stderr
    );
    let shop = ["store", "purge", "--yes", "--namespace", "shop"];
    let said = ann.run(&shop);
    assert!(said.exit == 5 && said.stderr.contains("for people"), "{}", said.stderr);
    let said = terminal.run(&shop);
    assert!(
        said.exit == 5 && said.stderr.contains("1 live session"),
        "{}",
        said.stderr
    );
    let said = terminal.run(&["store", "purge", "--yes", "--namespace", "shpo"]);
    assert!(said.exit == 2 && said.stderr.contains("shop"), "{}", said.stderr);
    assert!(!repository.root().join(".git/agentcoord/namespaces/shpo").exists());
    ann.data(&["agents", "deregister"]);
    let purged = terminal.data(&shop);
    assert_eq!(
        (&purged["namespace"], &purged["keys"], &purged["redis"]),
        (&json!("shop"), &json!(0), &json!(null))
    );
    assert!(!repository.root().join(".git/agentcoord/namespaces/shop").exists());
    assert_eq!(terminal.data(&["agents", "--all"])["items"], json!([]));
}

#[test]
fn purge_on_files_deletes_the_copy_that_redis_has_from_before() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", &server.url())
        .flag("--namespace")
        .flag("shop");
    terminal.data(&["tasks", "add", "Sell"]);
    terminal.data(&["store", "use", "files"]);
    assert!(keys(&server, "shop") > 0);
    terminal.data(&["store", "purge", "--yes"]);
    assert_eq!(keys(&server, "shop"), 0);
    assert_eq!(terminal.data(&["tasks"])["items"], json!([]), "nothing comes back");
}

#[test]
fn interrupted_purge_closes_the_namespace_and_is_finished_by_the_next() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", &server.url())
        .flag("--namespace")
        .flag("shop");
    terminal.data(&["tasks", "add", "Sell"]);
    // The state after the first step of a purge.
    for words in [
        &["hset", "ac:{shop}:meta", "closed", "1", "leaving", "1"][..],
        &["del", "ac:{shop}:1:index"],
    ] {
        Command::new("redis-cli")
            .args(["-u", &server.url()])
            .args(words)
            .output()
            .unwrap();
    }
    let said = terminal.run(&["tasks"]);
    assert!(
        said.exit != 0 && said.stderr.contains("closed"),
        "{} {}",
        said.exit,
        said.stderr
    );
    terminal.data(&["store", "purge", "--yes"]);
    assert_eq!(keys(&server, "shop"), 0);
    assert_eq!(terminal.data(&["tasks"])["items"], json!([]));
}

#[test]
fn retention_follows_the_project_and_the_environment() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ann = terminal.agent("ann");
    for title in ["first", "second", "third"] {
        terminal.data(&["tasks", "add", title]);
        let claim = ann.data(&["tasks", "claim"]);
        ann.data(&["tasks", "done", claim["task"]["id"].as_str().unwrap()]);
    }
    configure(&repository.root(), "retained = 2\n");
    assert_eq!(terminal.typing("y", &["trust"]).exit, 0);
    assert_eq!(terminal.data(&["store", "prune"])["tasks"], 1);
    assert_eq!(terminal.data(&["store", "prune", "--keep", "1"])["tasks"], 1);
    assert_eq!(terminal.data(&["store", "prune"])["tasks"], 0);
    assert_eq!(
        terminal.variable("AGENTCOORD_RETENTION", "0").data(&["store", "prune"])["tasks"],
        1
    );
}

#[test]
fn redis_that_wants_a_password_says_how_to_give_it() {
    let server = RedisServer::start();
    server.command(&["CONFIG", "SET", "requirepass", "s3cret"]);
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let said = terminal.run(&["status"]);
    assert!(
        said.exit == 5 && said.stderr.contains("needs a password; add it to the URL"),
        "{}",
        said.stderr
    );
    assert!(!said.stderr.contains("HELLO"), "{}", said.stderr);
}

#[test]
fn workspace_that_a_person_has_moved_to_files_does_not_promise_to_return() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    terminal.data(&["status"]);
    terminal.data(&["store", "use", "files"]);
    let now = terminal.data(&["store"])["redis"]["now"].take();
    assert_eq!(now, "healthy; to move the workspace back: agentcoord store use redis");
}
