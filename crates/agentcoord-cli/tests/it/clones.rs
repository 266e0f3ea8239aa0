//! Clones of a repository that are given the URL of one Redis, and nothing else.

use std::path::PathBuf;
use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::terminal::{Repository, Terminal};

/// A repository with a commit, its clones, and a Redis.
struct Clones {
    repository: Repository,
    server: RedisServer,
}

impl Clones {
    fn new() -> Self {
        let clones = Self {
            repository: Repository::new(),
            server: RedisServer::start(),
        };
        let origin = clones.repository.root().with_file_name("origin");
        git(&["init", "--quiet", &origin.display().to_string()]);
        clones.commit("origin", "first");
        clones
    }

    fn path(&self, name: &str) -> PathBuf {
        self.repository.root().with_file_name(name)
    }

    fn commit(&self, name: &str, message: &str) {
        let author = [
            "-c",
            "user.name=eve",
            "-c",
            "user.email=eve@example.org",
            "-c",
            "commit.gpgsign=false",
        ];
        let path = self.path(name).display().to_string();
        git(&[
            &["-C", &path],
            &author[..],
            &["commit", "--quiet", "--allow-empty", "-m", message],
        ]
        .concat());
    }

    /// Makes a clone, and returns its terminal without any settings.
    fn bare(&self, name: &str, options: &[&str]) -> Terminal {
        let (from, to) = (
            format!("file://{}", self.path("origin").display()),
            self.path(name).display().to_string(),
        );
        git(&[&["clone", "--quiet"], options, &[&from, &to]].concat());
        self.repository.bare().directory(self.path(name))
    }

    /// Makes a clone that is given a URL as of another machine: this spelling reaches the server, and is not known as local.
    fn far(&self, name: &str) -> Terminal {
        self.bare(name, &[]).variable("AGENTCOORD_REDIS_URL", &self.far_url())
    }

    fn far_url(&self) -> String {
        format!("redis://127.1:{}", self.server.port())
    }

    /// Makes a clone that is given the URL of a server on its own machine.
    fn near(&self, name: &str) -> Terminal {
        self.bare(name, &[])
            .variable("AGENTCOORD_REDIS_URL", &self.server.url())
    }

    /// Makes all clones that have used Redis so far those of another machine.
    fn move_to_another_machine(&self) {
        let key = self.redis(&["keys", "ac:*:namespace"]);
        let known = self.redis(&["get", &key]);
        let (namespace, _) = known.split_once(' ').unwrap();
        self.redis(&["set", &key, &format!("{namespace} office other-machine other-boot")]);
    }

    fn redis(&self, words: &[&str]) -> String {
        let output = Command::new("redis-cli")
            .args(["-u", &self.server.url()])
            .args(words)
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }
}

fn git(words: &[&str]) {
    let output = Command::new("git").args(words).output().unwrap();
    assert!(
        output.status.success(),
        "{words:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn clones_sharing_a_redis_server_never_lock_the_same_file() {
    let clones = Clones::new();
    let (one, two) = (clones.far("one"), clones.far("two"));
    one.agent("ann").data(&["locks", "acquire", "src/a.rs"]);
    let said = two.agent("ben").run(&["locks", "acquire", "src/a.rs"]);
    assert!(
        said.exit == 5 && said.stderr.contains("agentcoord store join"),
        "{}",
        said.stderr
    );
    assert_eq!(
        two.agent("ben").run(&["store", "join", "--yes"]).exit,
        5,
        "only people join"
    );
    let said = two.run(&["store", "join"]);
    assert!(said.exit == 5 && said.stderr.contains("used by "), "{}", said.stderr);
    two.data(&["store", "join", "--yes"]);
    assert_eq!(two.agent("ben").run(&["locks", "acquire", "src/a.rs"]).exit, 4);
    two.data(&["store", "join", "--yes"]);
    assert_eq!(one.data(&["store"])["namespace"], two.data(&["store"])["namespace"]);
    let store = one.data(&["store"]);
    assert_eq!(
        (&store["protected"], &store["shared"]),
        (&json!(false), &json!(true)),
        "no host takes over"
    );
}

#[test]
fn configured_name_needs_no_question() {
    let clones = Clones::new();
    let [one, two] = ["one", "two"].map(|name| clones.far(name).variable("AGENTCOORD_NAMESPACE", "shop"));
    one.agent("ann").data(&["locks", "acquire", "a"]);
    assert_eq!(two.agent("ben").run(&["locks", "acquire", "a"]).exit, 4);
    let said = clones.far("three").run(&["status"]);
    assert!(
        said.stderr.contains("agentcoord store join"),
        "the others find it too: {}",
        said.stderr
    );
}

#[test]
fn name_that_two_repositories_use_is_noted() {
    let clones = Clones::new();
    let one = clones.far("one").variable("AGENTCOORD_NAMESPACE", "shop");
    one.data(&["tasks", "add", "Here"]);
    git(&["init", "--quiet", &clones.path("other").display().to_string()]);
    clones.commit("other", "another first commit");
    let said = one.clone().directory(clones.path("other")).run(&["store"]);
    assert!(
        said.exit == 0 && said.stderr.contains("belongs to another repository"),
        "{}",
        said.stderr
    );
    assert_eq!(one.run(&["store"]).stderr, "");
    assert!(one.run(&["status"]).stdout.contains("namespace shop"));
}

#[test]
fn directory_without_its_first_commit_needs_a_name() {
    let clones = Clones::new();
    clones.commit("origin", "second");
    let shallow = clones
        .bare("shallow", &["--depth", "1"])
        .variable("AGENTCOORD_REDIS_URL", &clones.far_url());
    let said = shallow.run(&["tasks", "add", "Lost"]);
    assert!(
        said.exit == 5 && said.stderr.contains("AGENTCOORD_NAMESPACE="),
        "{}",
        said.stderr
    );
    assert_eq!(clones.redis(&["keys", "ac:*:meta"]), "");
    assert_eq!(
        shallow
            .variable("AGENTCOORD_NAMESPACE", "shop")
            .run(&["tasks", "add", "Found"])
            .exit,
        0
    );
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
fn clones_on_one_machine_are_workspaces_of_their_own() {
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
    let (one, two) = (clones.near("one"), clones.near("two"));
    let token = one.agent("ann").data(&["locks", "acquire", "a"])["token"].clone();
    clones.move_to_another_machine();
    let said = two.agent("ben").run(&["locks", "acquire", "a"]);
    assert!(
        said.exit == 5 && said.stderr.contains("agentcoord store share"),
        "{}",
        said.stderr
    );
    assert_eq!(one.agent("ann").run(&["store", "share"]).exit, 5, "only people share");
    one.data(&["store", "share"]);
    two.data(&["store", "join", "--yes"]);
    assert_eq!(two.agent("ben").run(&["locks", "acquire", "a"]).exit, 4);
    assert_eq!(one.data(&["locks"])["items"][0]["token"], token, "the state is kept");
    assert_eq!(one.data(&["store"])["protected"], false);
}

#[test]
fn workspace_that_began_on_files_learns_of_the_others_when_redis_is_back() {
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
fn workspace_of_a_host_that_is_gone_is_taken_with_its_state() {
    let clones = Clones::new();
    let (one, two) = (clones.near("one"), clones.far("two"));
    one.data(&["tasks", "add", "Go on"]);
    assert!(two.run(&["status"]).stderr.contains("agentcoord store share"));
    two.data(&["store", "share", "--owner-is-gone"]);
    assert_eq!(two.data(&["tasks"])["items"][0]["title"], "Go on");
    // It was not gone: it follows.
    one.data(&["tasks", "add", "Back"]);
    assert_eq!(two.data(&["tasks"])["items"].as_array().unwrap().len(), 2);
}

#[test]
fn workspace_on_files_moves_to_the_redis_of_all_hosts_on_request() {
    let clones = Clones::new();
    let one = clones.far("one");
    one.clone()
        .variable("AGENTCOORD_REDIS_URL", "")
        .data(&["tasks", "add", "Before"]);
    let said = one.run(&["tasks"]);
    assert!(
        said.exit == 5 && said.stderr.contains("agentcoord store use redis"),
        "{}",
        said.stderr
    );
    one.data(&["store", "use", "redis"]);

    let two = clones.far("two");
    two.clone()
        .variable("AGENTCOORD_REDIS_URL", "")
        .data(&["tasks", "add", "Elsewhere"]);
    let said = two.run(&["tasks"]);
    assert!(
        said.exit == 5 && said.stderr.contains("agentcoord store join"),
        "{}",
        said.stderr
    );
    two.data(&["store", "join", "--yes"]);
    assert_eq!(two.data(&["tasks"])["items"][0]["title"], json!("Before"));
}

#[test]
fn name_in_the_url_is_the_only_one() {
    let (place, server) = (Repository::new(), RedisServer::start());
    // `127.1` makes the server look like one on another host.
    let url = format!("redis://127.1:{}/0?namespace=shop", server.port());
    let terminal = place.bare().agent("ann").variable("AGENTCOORD_REDIS_URL", &url);
    terminal.data(&["locks", "acquire", "src/a.rs"]);
    let said = terminal
        .clone()
        .variable("AGENTCOORD_NAMESPACE", "other")
        .run(&["locks"]);
    assert!(
        said.exit == 2 && said.stderr.contains("`shop`, the namespace in the Redis URL"),
        "{}",
        said.stderr
    );
    let bare = terminal.variable("AGENTCOORD_REDIS_URL", "").agent("ben");
    assert_eq!(
        bare.run(&["locks", "acquire", "src/a.rs"]).exit,
        4,
        "a shell without the URL finds the workspace"
    );
}
