//! Clones of a repository whose only setting is the URL of the same Redis server.

use std::process::Command;

use agentcoord_testkit::git::git;
use agentcoord_testkit::redis_server::RedisServer;

use crate::support::terminal::{Repository, Terminal};

/// A repository with a commit, its clones, and a Redis server.
struct Clones {
    origin: Repository,
    server: RedisServer,
}

impl Clones {
    fn new() -> Self {
        let origin = Repository::init();
        origin.commit("first");

        Self {
            origin,
            server: RedisServer::start(),
        }
    }

    /// Creates a clone next to the origin, and returns a terminal in it without any settings.
    fn clone_origin(&self, name: &str, options: &[&str]) -> Terminal {
        let url = format!("file://{}", self.origin.root().display());
        let dir = self.origin.root().with_file_name(name);

        self.origin
            .git(&[&["clone"], options, &[&url, dir.to_str().unwrap()]].concat());
        self.origin.bare().directory(dir)
    }

    /// Creates a clone for which the server seems to be on another machine.
    fn far(&self, name: &str) -> Terminal {
        self.clone_origin(name, &[])
            .variable("AGENTCOORD_REDIS_URL", &self.server.remote_url())
    }

    /// Creates a clone for which the server is local.
    fn near(&self, name: &str) -> Terminal {
        self.clone_origin(name, &[])
            .variable("AGENTCOORD_REDIS_URL", &self.server.url())
    }

    /// Makes the clones that have used Redis so far seem to be on another machine.
    fn move_to_another_machine(&self) {
        let key = self.run_redis_cli(&["keys", "ac:*:namespace"]);
        let founder = self.run_redis_cli(&["get", &key]);
        let (namespace, _) = founder.split_once(' ').unwrap();
        self.run_redis_cli(&["set", &key, &format!("{namespace} office other-machine other-boot")]);
    }

    fn run_redis_cli(&self, args: &[&str]) -> String {
        let output = Command::new("redis-cli")
            .args(["-u", &self.server.url()])
            .args(args)
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }
}

#[test]
fn clones_sharing_a_redis_server_never_lock_the_same_file() {
    let clones = Clones::new();
    let one = clones.far("one");
    let two = clones.far("two");

    one.agent("ann").data(&["locks", "acquire", "src/a.rs"]);
    let output = two.agent("ben").run(&["locks", "acquire", "src/a.rs"]);
    output.assert_exit(5, "agentcoord store join");

    assert_eq!(
        two.agent("ben").run(&["store", "join", "--yes"]).exit,
        5,
        "only people join"
    );
    let output = two.run(&["store", "join"]);
    output.assert_exit(5, "used by ");

    two.data(&["store", "join", "--yes"]);
    assert_eq!(two.agent("ben").run(&["locks", "acquire", "src/a.rs"]).exit, 4);
    two.data(&["store", "join", "--yes"]);
    assert_eq!(one.data(&["store"])["namespace"], two.data(&["store"])["namespace"]);

    let store = one.data(&["store"]);
    assert_eq!(store["protected"], false, "no host takes over");
    assert_eq!(store["shared"], true);
}

#[test]
fn clones_with_a_configured_namespace_need_not_join() {
    let clones = Clones::new();
    let [one, two] = ["one", "two"].map(|name| clones.far(name).variable("AGENTCOORD_NAMESPACE", "shop"));
    one.agent("ann").data(&["locks", "acquire", "a"]);
    assert_eq!(two.agent("ben").run(&["locks", "acquire", "a"]).exit, 4);

    let output = clones.far("three").run(&["status"]);
    assert!(
        output.stderr.contains("agentcoord store join"),
        "the others find it too: {}",
        output.stderr
    );
}

#[test]
fn namespace_used_by_another_repository_gets_a_warning() {
    let clones = Clones::new();
    let one = clones.far("one").variable("AGENTCOORD_NAMESPACE", "shop");
    one.data(&["tasks", "add", "Here"]);

    let other = clones.origin.neighbour("other");
    git(&other, &["commit", "--allow-empty", "-m", "another first commit"]);
    let output = one.clone().directory(other).run(&["store"]);
    output.assert_exit(0, "belongs to another repository");
    assert_eq!(one.run(&["store"]).stderr, "");
    assert!(one.run(&["status"]).stdout.contains("namespace shop"));
}

#[test]
fn shallow_clone_needs_a_namespace() {
    let clones = Clones::new();
    clones.origin.commit("second");
    let shallow = clones
        .clone_origin("shallow", &["--depth", "1"])
        .variable("AGENTCOORD_REDIS_URL", &clones.server.remote_url());

    let output = shallow.run(&["tasks", "add", "Lost"]);
    output.assert_exit(5, "AGENTCOORD_NAMESPACE=");
    assert_eq!(clones.run_redis_cli(&["keys", "ac:*:meta"]), "");

    let named = shallow.variable("AGENTCOORD_NAMESPACE", "shop");
    named.run(&["tasks", "add", "Found"]).expect_success();
}

#[test]
fn shell_without_the_url_sees_the_same_agents() {
    for open in [Clones::far, Clones::near] {
        let clones = Clones::new();
        let terminal = open(&clones, "one");
        terminal.agent("ann").data(&["locks", "acquire", "a"]);

        let bare = terminal.variable("AGENTCOORD_REDIS_URL", "");
        assert_eq!(bare.data(&["store"])["engine"], "redis");
        assert_eq!(bare.agent("ben").run(&["locks", "acquire", "a"]).exit, 4);
    }
}

#[test]
fn clones_on_one_machine_are_separate_workspaces() {
    let clones = Clones::new();
    for name in ["one", "two"] {
        let terminal = clones.near(name);
        terminal.agent("ann").data(&["locks", "acquire", "a"]);
        assert_eq!(terminal.data(&["store"])["protected"], true);
    }
}

#[test]
fn tunnel_from_another_machine_is_refused_until_the_workspace_is_shared() {
    let clones = Clones::new();
    let one = clones.near("one");
    let two = clones.near("two");
    let token = one.agent("ann").data(&["locks", "acquire", "a"])["token"].clone();

    clones.move_to_another_machine();
    let output = two.agent("ben").run(&["locks", "acquire", "a"]);
    output.assert_exit(5, "agentcoord store share");

    assert_eq!(one.agent("ann").run(&["store", "share"]).exit, 5, "only people share");
    one.data(&["store", "share"]);
    two.data(&["store", "join", "--yes"]);
    assert_eq!(two.agent("ben").run(&["locks", "acquire", "a"]).exit, 4);
    assert_eq!(one.data(&["locks"])["items"][0]["token"], token, "the state is kept");
    assert_eq!(one.data(&["store"])["protected"], false);
}

#[test]
fn workspace_started_on_sqlite_discovers_other_clones_when_redis_returns() {
    let clones = Clones::new();
    clones.far("one").data(&["tasks", "add", "Here"]);

    clones.server.pause();
    let two = clones.near("two");
    two.data(&["tasks", "add", "Alone"]);

    clones.server.resume();
    two.until(&["store"], |store| {
        store["redis"]["now"]
            .as_str()
            .unwrap()
            .contains("agentcoord store join")
    });
}

#[test]
fn taking_over_from_a_lost_host_keeps_the_state() {
    let clones = Clones::new();
    let one = clones.near("one");
    let two = clones.far("two");
    let too_early = two.run(&["store", "share", "--owner-is-gone"]);
    too_early.assert_exit(5, "nothing to take over");

    one.data(&["tasks", "add", "Go on"]);
    assert!(two.run(&["status"]).stderr.contains("agentcoord store share"));

    two.data(&["store", "share", "--owner-is-gone"]);
    assert_eq!(two.data(&["tasks"])["items"][0]["title"], "Go on");

    // The first host wasn't gone after all, so it follows.
    one.data(&["tasks", "add", "Back"]);
    assert_eq!(two.data(&["tasks"])["items"].as_array().unwrap().len(), 2);
}

#[test]
fn sqlite_workspace_moves_to_shared_redis_on_request() {
    let clones = Clones::new();
    let one = clones.far("one");
    one.clone()
        .variable("AGENTCOORD_REDIS_URL", "")
        .data(&["tasks", "add", "Before"]);
    let output = one.run(&["tasks"]);
    output.assert_exit(5, "agentcoord store use redis");
    one.data(&["store", "use", "redis"]);

    let two = clones.far("two");
    two.clone()
        .variable("AGENTCOORD_REDIS_URL", "")
        .data(&["tasks", "add", "Elsewhere"]);
    let output = two.run(&["tasks"]);
    output.assert_exit(5, "agentcoord store join");
    two.data(&["store", "join", "--yes"]);
    assert_eq!(two.data(&["tasks"])["items"][0]["title"], "Before");
}

#[test]
fn reading_the_status_does_not_register_a_clone_in_redis() {
    let clones = Clones::new();
    let one = clones.far("one");
    let on_sqlite = one.clone().variable("AGENTCOORD_REDIS_URL", "");
    on_sqlite.data(&["tasks", "add", "Local"]);

    one.data(&["store"]);

    assert_eq!(clones.run_redis_cli(&["keys", "ac:*:namespace"]), "");
    clones.far("two").data(&["tasks", "add", "Shared"]);
}

#[test]
fn namespace_in_the_url_cannot_be_overridden() {
    let repository = Repository::new();
    let server = RedisServer::start();
    // `127.1` makes the server look like one on another host.
    let url = format!("redis://127.1:{}/0?namespace=shop", server.port());
    let terminal = repository.bare().agent("ann").variable("AGENTCOORD_REDIS_URL", &url);
    terminal.data(&["locks", "acquire", "src/a.rs"]);

    let output = terminal
        .clone()
        .variable("AGENTCOORD_NAMESPACE", "other")
        .run(&["locks"]);
    output.assert_exit(2, "`shop`, the namespace in the Redis URL");

    let bare = terminal.variable("AGENTCOORD_REDIS_URL", "").agent("ben");
    assert_eq!(
        bare.run(&["locks", "acquire", "src/a.rs"]).exit,
        4,
        "a shell without the URL finds the workspace"
    );
}

#[test]
fn clone_is_only_registered_in_a_named_workspace_once_it_writes() {
    let clones = Clones::new();
    let service = clones.origin.outside_git("service");
    let service = service.variable("AGENTCOORD_REDIS_URL", &clones.server.remote_url());
    service.data(&["tasks", "add", "Deployed"]);
    service.data(&["--namespace", "shop", "tasks", "add", "Deployed"]);

    let operator = clones.far("one").variable("AGENTCOORD_NAMESPACE", "shop");
    operator.data(&["--namespace", "default", "tasks", "add", "Belongs to no repository"]);
    assert_eq!(operator.data(&["tasks"])["total"], 1);
    assert_eq!(clones.run_redis_cli(&["keys", "ac:*:namespace"]), "");

    operator.data(&["tasks", "add", "By hand"]);
    clones
        .far("two")
        .run(&["tasks"])
        .assert_exit(5, "agentcoord store join");
}
