//! `store`: showing the active backend, switching backends, pruning and purging.

use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use serde_json::json;

use crate::support::terminal::{Repository, configure};

#[test]
fn workspace_moves_to_redis_and_back_with_everything_in_it() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    terminal
        .clone()
        .flag("--backend")
        .flag("sqlite")
        .data(&["tasks", "add", "Survive"]);

    let before = terminal.data(&["store"]);
    assert_eq!(
        (&before["engine"], &before["degraded"]),
        (&json!("sqlite"), &json!(true))
    );

    let moved = terminal.data(&["store", "use", "redis"]);
    assert_eq!(
        (&moved["from"], &moved["engine"], &moved["switched"]),
        (&json!("sqlite"), &json!("redis"), &json!(true))
    );

    let after = terminal.data(&["store"]);
    assert!(after["epoch"].as_u64().unwrap() > before["epoch"].as_u64().unwrap());
    assert_eq!(after["redis"]["serves"], true);
    assert_eq!(terminal.data(&["tasks"])["items"][0]["title"], "Survive");
    assert_eq!(terminal.data(&["store", "use", "redis"])["switched"], false);

    terminal.data(&["store", "use", "sqlite"]);
    assert_eq!(terminal.data(&["store"])["engine"], "sqlite");
    assert_eq!(terminal.data(&["tasks"])["items"][0]["title"], "Survive");
}

#[test]
fn redis_settings_that_can_lose_locks_get_a_warning() {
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
    let has_warning = |text: &str| {
        let settings =
            ["`maxmemory-policy noeviction`", "`CONFIG SET appendonly yes`"].map(|setting| text.contains(setting));
        assert_eq!(settings[0], settings[1], "{text}");
        settings[0]
    };

    let first = terminal.run(&["locks"]).stderr;
    let second = terminal.run(&["locks"]).stderr;
    assert!(has_warning(&first) && !has_warning(&second), "{first}{second}");
    assert!(has_warning(&terminal.run(&["status"]).stderr));
    assert!(has_warning(&terminal.run(&["store"]).stdout));
    assert!(has_warning(&terminal.run(&["doctor"]).stdout));
}

#[test]
fn shared_workspace_is_not_created_on_a_server_that_evicts() {
    let server = RedisServer::start_with(&RedisServer::binaries()[0], &["--maxmemory", "100mb"]);
    let set_policy = |policy: &str| server.command(&["CONFIG", "SET", "maxmemory-policy", policy]);
    let (fresh, local) = (Repository::new(), Repository::new());
    let on_sqlite = local.bare().variable("AGENTCOORD_NAMESPACE", "shared");
    on_sqlite.data(&["tasks", "add", "From SQLite"]);
    let terminal = fresh.on_redis(&server.url());
    let moving = local.on_redis(&server.url());
    let has_incident = || terminal.data(&["inbox"]).to_string().contains("redis_evicts");

    set_policy("allkeys-lru");
    for refused in [
        terminal.run(&["tasks", "add", "Refused"]),
        moving.run(&["store", "use", "redis"]),
    ] {
        let stderr = refused.stderr;
        assert!(stderr.contains("can't create a shared workspace"), "{stderr}");
        assert!(stderr.contains("`maxmemory-policy noeviction`"), "{stderr}");
    }
    assert_eq!(on_sqlite.data(&["tasks"])["items"][0]["title"], "From SQLite");

    set_policy("volatile-lru");
    terminal.data(&["tasks", "add", "First"]);
    assert!(!has_incident());

    set_policy("allkeys-lru");
    terminal.data(&["tasks", "add", "Second"]);
    assert_eq!(terminal.data(&["tasks"])["items"].as_array().unwrap().len(), 2);
    assert!(has_incident());
}

#[test]
fn asynchronous_replicas_get_a_warning() {
    let primary = RedisServer::start();
    let replica = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&primary.url());

    let has_warning = || terminal.run(&["status"]).stderr.contains("`min-replicas-to-write 1`");
    assert!(!has_warning());

    drop(replica.command(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]));
    wait::until("the warning", has_warning);

    drop(primary.command(&["CONFIG", "SET", "min-replicas-to-write", "1"]));
    assert!(!has_warning());
}

#[test]
fn workspace_moves_while_agents_are_working() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let ann = terminal.agent("ann");
    let token = ann.data(&["locks", "acquire", "a"])["token"].clone();

    for backend in ["sqlite", "redis", "sqlite"] {
        assert_eq!(terminal.data(&["store", "use", backend])["switched"], true);
        let store = terminal.data(&["store"]);
        assert_eq!(
            (&store["engine"], &store["phase"]),
            (&json!(backend), &json!("serving"))
        );

        let held = terminal.data(&["locks"])["items"][0].clone();
        assert_eq!((&held["token"], &held["holder"]["name"]), (&token, &json!("ann")));
        assert_eq!(terminal.agent("ben").run(&["locks", "acquire", "a"]).exit, 4);
    }

    let output = terminal.run(&["status"]);
    assert!(
        output.stdout.contains("moved manually") && !output.stderr.contains("warning"),
        "{}",
        output.stderr
    );
    assert_eq!(ann.data(&["locks", "release", "a"])["released"][0], "a");
}

#[test]
fn redis_only_workspace_cannot_move_while_a_session_is_live() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    terminal.agent("ann").data(&["agents", "register"]);

    let output = terminal.run(&["store", "use", "sqlite"]);
    assert_eq!(output.exit, 5, "{}", output.stderr);
    assert!(output.stderr.contains("agentcoord status"), "{}", output.stderr);
    assert_eq!(terminal.run(&["store", "use", "paper"]).exit, 2);

    terminal.agent("ann").data(&["agents", "deregister"]);
    assert_eq!(terminal.data(&["store", "use", "sqlite"])["engine"], "sqlite");
}

#[test]
fn only_people_can_prune_finished_tasks() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ann = terminal.agent("ann");
    for title in ["done", "open"] {
        terminal.data(&["tasks", "add", title, "--description", "long"]);
    }
    let claim = ann.data(&["tasks", "claim"]);
    ann.data(&["tasks", "done", claim["task"]["id"].as_str().unwrap()]);

    assert_eq!(
        terminal.data(&["store", "prune"])["tasks"],
        0,
        "the default retention is a week"
    );

    let output = ann.run(&["store", "prune", "--older-than", "0"]);
    assert_eq!(output.exit, 5, "{}", output.stderr);

    let pruned = terminal.data(&["store", "prune", "--older-than", "0"]);
    assert_eq!((&pruned["tasks"], &pruned["sessions"]), (&json!(1), &json!(0)));
    let remaining = terminal.data(&["tasks"]);
    assert_eq!(
        (
            remaining["items"].as_array().unwrap().len(),
            &remaining["items"][0]["title"]
        ),
        (1, &json!("open"))
    );
}

/// Returns the number of keys in a namespace.
fn count_keys(server: &RedisServer, namespace: &str) -> usize {
    let output = Command::new("redis-cli")
        .args(["-u", &server.url(), "keys", &format!("ac:{{{namespace}}}:*")])
        .output();
    String::from_utf8(output.unwrap().stdout)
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
    let in_namespace = |namespace: &str| terminal.clone().flag("--namespace").flag(namespace);
    for namespace in ["shop", "shop2"] {
        in_namespace(namespace).data(&["tasks", "add", "Sell"]);
        assert_eq!(in_namespace(namespace).data(&["store"])["engine"], "redis");
    }

    let keys_before = count_keys(&server, "shop2");
    let dir = repository.root().join(".git/agentcoord/namespaces");

    let output = in_namespace("shop").run(&["store", "purge"]);
    assert_eq!(output.exit, 5, "{}", output.stderr);
    let url = server.url();
    for expected in [
        "delete namespace shop, with",
        "1 task,",
        url.trim_end_matches('/'),
        "namespaces/shop",
        "--namespace shop --yes",
    ] {
        assert!(output.stderr.contains(expected), "{expected}: {}", output.stderr);
    }
    assert_eq!(
        in_namespace("shop").data(&["tasks"])["items"].as_array().unwrap().len(),
        1
    );

    let purged = in_namespace("shop").data(&["store", "purge", "--yes"]);
    assert!(purged["keys"].as_u64().unwrap() > 3, "{purged}");
    assert_eq!(
        (count_keys(&server, "shop"), count_keys(&server, "shop2")),
        (0, keys_before)
    );
    assert!(!dir.join("shop").exists() && dir.join("shop2").exists());
    assert_eq!(in_namespace("shop2").data(&["tasks"])["items"][0]["title"], "Sell");

    // The name is free again, and its new workspace is empty.
    assert_eq!(in_namespace("shop").data(&["tasks"])["items"], json!([]));
}

#[test]
fn purge_needs_the_namespace_as_a_flag_and_no_live_session() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop");
    let ann = terminal.agent("ann");
    ann.data(&["agents", "register"]);

    let output = terminal.run(&["store", "purge", "--yes"]);
    assert_eq!(output.exit, 2, "{}", output.stderr);
    assert!(
        output.stderr.contains("agentcoord store purge --namespace shop --yes"),
        "{}",
        output.stderr
    );

    let purge_shop = ["store", "purge", "--yes", "--namespace", "shop"];
    let output = ann.run(&purge_shop);
    assert!(
        output.exit == 5 && output.stderr.contains("for people"),
        "{}",
        output.stderr
    );

    let output = terminal.run(&purge_shop);
    assert!(
        output.exit == 5 && output.stderr.contains("1 live session"),
        "{}",
        output.stderr
    );

    let output = terminal.run(&["store", "purge", "--yes", "--namespace", "shpo"]);
    assert!(output.exit == 2 && output.stderr.contains("shop"), "{}", output.stderr);
    assert!(!repository.root().join(".git/agentcoord/namespaces/shpo").exists());

    ann.data(&["agents", "deregister"]);
    let purged = terminal.data(&purge_shop);
    assert_eq!(
        (&purged["namespace"], &purged["keys"], &purged["redis"]),
        (&json!("shop"), &json!(0), &json!(null))
    );
    assert!(!repository.root().join(".git/agentcoord/namespaces/shop").exists());
    assert_eq!(terminal.data(&["agents", "--all"])["items"], json!([]));
}

#[test]
fn purge_on_sqlite_also_deletes_the_stale_copy_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", &server.url())
        .flag("--namespace")
        .flag("shop");
    terminal.data(&["tasks", "add", "Sell"]);

    terminal.data(&["store", "use", "sqlite"]);
    assert!(count_keys(&server, "shop") > 0);

    terminal.data(&["store", "purge", "--yes"]);
    assert_eq!(count_keys(&server, "shop"), 0);
    assert_eq!(terminal.data(&["tasks"])["items"], json!([]), "nothing comes back");
}

#[test]
fn interrupted_purge_closes_the_namespace_until_it_is_rerun() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", &server.url())
        .flag("--namespace")
        .flag("shop");
    terminal.data(&["tasks", "add", "Sell"]);

    // Simulate a purge that stopped after its first step.
    for args in [
        &["hset", "ac:{shop}:meta", "closed", "1", "leaving", "1"][..],
        &["del", "ac:{shop}:1:index"],
    ] {
        Command::new("redis-cli")
            .args(["-u", &server.url()])
            .args(args)
            .output()
            .unwrap();
    }

    let output = terminal.run(&["tasks"]);
    assert!(
        output.exit != 0 && output.stderr.contains("closed"),
        "{} {}",
        output.exit,
        output.stderr
    );

    terminal.data(&["store", "purge", "--yes"]);
    assert_eq!(count_keys(&server, "shop"), 0);
    assert_eq!(terminal.data(&["tasks"])["items"], json!([]));
}

#[test]
fn retention_is_read_from_the_config_and_the_environment() {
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
fn missing_redis_password_gets_a_hint() {
    let server = RedisServer::start();
    server.command(&["CONFIG", "SET", "requirepass", "s3cret"]);
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());

    let output = terminal.run(&["status"]);
    assert!(
        output.exit == 5 && output.stderr.contains("needs a password; add it to the URL"),
        "{}",
        output.stderr
    );
    assert!(!output.stderr.contains("HELLO"), "{}", output.stderr);
}

#[test]
fn manual_move_to_sqlite_does_not_promise_a_failback() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    terminal.data(&["status"]);
    terminal.data(&["store", "use", "sqlite"]);

    let redis_status = terminal.data(&["store"])["redis"]["now"].take();
    assert_eq!(
        redis_status,
        "healthy; to move the workspace back: agentcoord store use redis"
    );
}
