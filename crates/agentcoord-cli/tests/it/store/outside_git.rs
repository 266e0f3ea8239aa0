//! Which workspace a Redis URL means in a directory that isn't in a repository.

use agentcoord_testkit::redis_server::RedisServer;

use crate::support::terminal::{Repository, Said, Terminal};

const URL: &str = "AGENTCOORD_REDIS_URL";

fn lock(terminal: &Terminal, agent: &str) -> Said {
    terminal.agent(agent).run(&["locks", "acquire", "main.py"])
}

/// Sets the variables that a message recommends, up to the next `;` after the first one.
#[track_caller]
fn follow_advice(terminal: &Terminal, said: &Said) -> Terminal {
    let start = said.stderr.find("AGENTCOORD_NAMESPACE=").expect(&said.stderr);
    let advice = said.stderr[start..].split([';', ')', '\n']).next().unwrap();

    let variables = advice.split(' ').filter_map(|word| word.split_once('='));
    variables.fold(terminal.clone(), |terminal, (name, value)| {
        terminal.variable(name, value)
    })
}

#[test]
fn url_of_a_shared_server_is_enough() {
    let machine = Repository::new();
    let server = RedisServer::start();

    // Looking without the URL first doesn't tie the directory to SQLite.
    let bare = machine.outside_git("one");
    bare.data(&["status"]);
    let one = bare.clone().variable(URL, &server.remote_url());
    lock(&one, "ann").assert_exit(0, "using the namespace `default`");
    assert_eq!(one.run(&["locks"]).stderr, "", "it's only said once");
    assert_eq!(lock(&bare, "ben").exit, 4, "the directory remembers the server");

    let two = machine.outside_git("two");
    let two = two
        .clone()
        .variable("HOME", "")
        .variable("TMPDIR", two.cwd().to_str().unwrap());
    let said = lock(&two.flag(&format!("--redis-url={}", server.remote_url())), "eve");
    said.assert_exit(4, "locked by ann");
    assert!(!said.stderr.contains("its own workspace"), "{}", said.stderr);

    // A local server is another matter, and using one doesn't take the directory away from `default`.
    let local_server = RedisServer::start();
    let local = bare.variable(URL, &local_server.url());
    lock(&local, "ben").expect_success();
    assert_eq!(local.data(&["store"])["shared"], false);
    lock(&one, "ben").assert_exit(4, "locked by ann");
}

#[test]
fn inherited_url_is_not_enough() {
    let machine = Repository::new();
    let server = RedisServer::start();
    let terminal = machine.outside_git("app").variable("REDIS_URL", &server.remote_url());

    let refusal = lock(&terminal, "ann");
    refusal.assert_exit(5, URL);
    assert_eq!(server.command(&["DBSIZE"]), ":0");

    lock(&follow_advice(&terminal, &refusal), "ann").expect_success();
}

#[test]
fn workspace_in_sqlite_is_neither_hidden_nor_moved_without_a_request() {
    let machine = Repository::new();
    let server = RedisServer::start();
    let bare = machine.outside_git("app");
    bare.data(&["tasks", "add", "Local"]);
    let namespace = bare.data(&["store"])["namespace"].as_str().unwrap().to_owned();

    let terminal = bare.variable(URL, &server.remote_url());
    let refusal = terminal.run(&["tasks"]);
    refusal.assert_exit(5, &format!("AGENTCOORD_NAMESPACE={namespace}"));
    assert_eq!(follow_advice(&terminal, &refusal).data(&["tasks"])["total"], 0);

    let named = terminal.variable("AGENTCOORD_NAMESPACE", &namespace);
    named.data(&["store", "use", "redis"]);
    let other = named.directory(machine.outside_git("other").cwd());
    assert_eq!(other.data(&["tasks"])["total"], 1);
}

#[test]
fn separate_workspaces_on_a_local_server_get_a_warning_if_either_is_outside_git() {
    for is_in_git in [[false, false], [false, true], [true, false], [true, true]] {
        let server = RedisServer::start();
        let machines = [Repository::new(), Repository::new()];
        let [first, second] = [0, 1].map(|index| {
            let machine = &machines[index];
            let terminal = if is_in_git[index] {
                machine.bare()
            } else {
                machine.outside_git("app")
            };
            terminal.variable(URL, &server.url())
        });

        assert!(!lock(&first, "ann").stderr.contains("separate workspace"));
        let said = lock(&second, "ben");
        assert_eq!(second.data(&["store"])["protected"], true);
        if is_in_git == [true, true] {
            assert_eq!((said.exit, said.stderr.as_str()), (0, ""));
            continue;
        }

        said.assert_exit(0, "separate workspace");
        lock(&follow_advice(&first, &said), "ann").expect_success();
        lock(&follow_advice(&second, &said), "ben").assert_exit(4, "locked by ann");
    }
}

#[test]
fn operator_who_sees_an_empty_workspace_is_pointed_to_default() {
    let laptop = Repository::init();
    laptop.commit("first");
    let server = RedisServer::start();

    let existing = laptop.outside_git("ops").variable(URL, &server.url());
    existing.data(&["store", "use", "redis"]);
    assert!(!existing.run(&["status"]).stderr.contains("`default`"));

    lock(
        &laptop.outside_git("service").variable(URL, &server.remote_url()),
        "ann",
    )
    .expect_success();

    let in_clone = laptop.bare().variable(URL, &server.remote_url());
    let misnamed = in_clone.clone().variable("AGENTCOORD_NAMESPACE", "shop");
    let tunnel = laptop.outside_git("tunnel").variable(URL, &server.url());
    for (operator, command) in [
        (existing, "status"),
        (in_clone, "approvals"),
        (misnamed, "tasks"),
        (tunnel, "status"),
    ] {
        let said = operator.run(&[command]);
        said.assert_exit(0, "has agents");
        assert_eq!(
            follow_advice(&operator, &said).data(&["status"])["agents"][0]["name"],
            "ann"
        );
    }
}

#[test]
fn default_can_be_moved_to_sqlite() {
    let machine = Repository::new();
    let server = RedisServer::start();
    let bare = machine.outside_git("app");
    let terminal = bare.clone().variable(URL, &server.remote_url());
    terminal.data(&["tasks", "add", "Kept"]);

    terminal.data(&["store", "use", "sqlite"]);

    assert_eq!(terminal.data(&["--backend", "sqlite", "tasks"])["total"], 1);
    assert_eq!(bare.data(&["tasks"])["total"], 1);
}
