//! What released versions have stored opens whole. `compat/data` has a small workspace of each release, written by its
//! own program, and what the listings of that program said.

use std::fs;
use std::path::{Path, PathBuf};

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::terminal::{Repository, Terminal};

/// The releases, by their commits.
const RELEASES: [&str; 4] = ["9d94254", "1863788", "45eb191e", "a40972fd"];

/// Fields that are computed rather than stored. The times come from the lease clock, which stands still while no program
/// runs. An agent's branch is read from its checkout, which no longer exists.
const COMPUTED: [&str; 4] = ["deadline", "last_heartbeat", "last_progress", "branch"];

pub(super) fn data(release: &str, store: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../compat/data")
        .join(release)
        .join(store)
}

/// Copies a state directory to the place of a repository's own. If it has an id, it keeps it, as a directory does that
/// stays where it is; so it still owns its namespace in Redis.
pub(super) fn bring(state: &Path, repository: &Repository) {
    // The program names this machine and place in the file of a new directory.
    repository.terminal().data(&["status"]);
    let own = repository.root().join(".git/agentcoord");
    let host = fs::read_to_string(own.join("host")).unwrap();
    fs::remove_dir_all(&own).unwrap();
    copy(state, &own);
    if let Ok(id) = fs::read_to_string(state.join("host")) {
        let (_, place) = host.split_once(' ').unwrap();
        fs::write(own.join("host"), format!("{} {place}", id.trim())).unwrap();
    }
}

pub(super) fn copy(from: &Path, to: &Path) {
    use std::os::unix::fs::DirBuilderExt;
    fs::DirBuilder::new().recursive(true).mode(0o700).create(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Compares all listings with those of the release.
fn assert_whole(terminal: &Terminal, store: &Path) {
    let listings = fs::read_to_string(store.join("listings")).unwrap();
    assert!(listings.lines().count() > 10, "{}", store.display());
    for line in listings.lines() {
        let (words, answer) = line.split_once('\t').unwrap();
        let words: Vec<&str> = serde_json::from_str(words).unwrap();
        let before: Value = serde_json::from_str(answer).unwrap();
        let (mut before, mut now) = (before["data"].clone(), terminal.data(&words));
        if words[0] == "audit" {
            // A change of the engine adds its own entry.
            (before, now) = (before["items"].take(), now["items"].take());
            now.as_array_mut().unwrap().truncate(before.as_array().unwrap().len());
        }
        let lost = lost(&before, &now, "");
        assert!(lost.is_empty(), "{} {words:?}:\n{}", store.display(), lost.join("\n"));
    }
}

/// Returns what an answer lacks, or says differently. It may say more.
fn lost(before: &Value, now: &Value, at: &str) -> Vec<String> {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => {
            let known = |(name, value): (&String, &Value)| {
                // The first release has called them setbacks.
                let today = if name == "setbacks" { "failed_attempts" } else { name };
                lost(value, now.get(today).unwrap_or(&Value::Null), &format!("{at}.{name}"))
            };
            before
                .iter()
                .filter(|(name, _)| !COMPUTED.contains(&name.as_str()))
                .flat_map(known)
                .collect()
        }
        (Value::Array(before), Value::Array(now)) if before.len() == now.len() => {
            let each = before.iter().zip(now).enumerate();
            each.flat_map(|(index, (before, now))| lost(before, now, &format!("{at}[{index}]")))
                .collect()
        }
        // The first release has counted what later ones list.
        (Value::Number(before), Value::Array(now)) if before.as_u64() == Some(now.len() as u64) => Vec::new(),
        _ if before == now => Vec::new(),
        _ => vec![format!("{at}: {before} is {now}")],
    }
}

/// Goes on with the work that was under way: a waiting lock, a claim, an approval with one of two votes. Then deletes the
/// copy in the earlier format, if the release had one.
fn go_on(terminal: &Terminal, release: &str) {
    let (amber, heron) = (terminal.agent("amber"), terminal.agent("heron"));
    let token = |terminal: &Terminal| terminal.data(&["locks", "show", "src/token.rs"])["items"][0]["token"].as_u64();
    let before = token(terminal);
    amber.data(&["locks", "release", "src/token.rs"]);
    heron.data(&["locks", "acquire", "src/token.rs", "--wait", "1m"]);
    assert!(token(terminal) > before, "{:?} {before:?}", token(terminal));
    let named = |title: &str, tasks: &Value| {
        tasks["items"]
            .as_array()
            .unwrap()
            .iter()
            .find(|task| task["title"] == title)
            .unwrap()
            .clone()
    };
    let tasks = terminal.data(&["tasks", "list"]);
    amber.data(&[
        "tasks",
        "done",
        named("Build the release", &tasks)["id"].as_str().unwrap(),
    ]);
    assert_eq!(
        named("Deploy the release", &terminal.data(&["tasks", "list"]))["status"],
        "pending"
    );
    let approval = terminal.data(&["approvals"])["items"][0]["id"].take();
    terminal.data(&["approve", approval.as_str().unwrap(), "--by", "ben"]);
    assert_eq!(
        terminal.data(&["approvals", "show", approval.as_str().unwrap()])["approval"]["status"],
        "approved"
    );
    assert_eq!(terminal.run(&["audit", "verify"]).exit, 0);
    for has_copy in [release == "9d94254", false] {
        assert_eq!(
            terminal.data(&["store", "prune", "--older-than", "1000d"])["earlier_copy"],
            has_copy,
            "{release}"
        );
        assert_eq!(terminal.data(&["tasks", "list"])["total"], tasks["total"]);
    }
}

/// Lets the copied state continue in a later epoch, as after a failover: the time since it was stored ends no leases.
pub(super) fn begin_epoch(repository: &Repository) {
    for namespace in fs::read_dir(repository.root().join(".git/agentcoord/namespaces")).unwrap() {
        let database = rusqlite::Connection::open(namespace.unwrap().path().join("agentcoord.db")).unwrap();
        database.execute("UPDATE mode SET epoch = epoch + 1", []).unwrap();
    }
}

#[test]
fn files_of_every_release_open_whole() {
    for release in RELEASES {
        let (repository, store) = (Repository::new(), data(release, "files"));
        bring(&store.join("state"), &repository);
        begin_epoch(&repository);
        let terminal = repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop");
        assert_whole(&terminal, &store);
        go_on(&terminal, release);
    }
}

#[test]
fn conversion_without_space_changes_nothing_and_happens_later() {
    let (repository, store) = (Repository::new(), data("9d94254", "files"));
    bring(&store.join("state"), &repository);
    begin_epoch(&repository);
    let directory = repository.root().join(".git/agentcoord/namespaces/shop");
    let (database, files) = (directory.join("agentcoord.db"), || {
        fs::read_dir(&directory).unwrap().count()
    });
    let terminal = repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop");
    let half = fs::metadata(&database).unwrap().len() / 2;
    let limited = format!("trap '' XFSZ; ulimit -f {}; exec \"$0\" locks", half / 1024);
    let mut known = None;
    for _ in 0..2 {
        let said = terminal
            .program("sh")
            .args(["-c", &limited, env!("CARGO_BIN_EXE_agentcoord")])
            .output()
            .unwrap();
        let text = String::from_utf8(said.stderr).unwrap();
        assert!(
            said.status.code() == Some(7) && text.contains("could not copy the database before converting it"),
            "{text}"
        );
        assert_eq!(*known.get_or_insert(files()), files(), "nothing is left behind");
    }
    assert_whole(&terminal, &store);
}

#[test]
fn shared_redis_of_every_release_opens_whole() {
    for release in RELEASES {
        let (repository, store) = (Repository::new(), data(release, "shared"));
        let server = RedisServer::start_from_dump(&store.join("dump.rdb"));
        let terminal = in_redis(&repository, &server).variable("AGENTCOORD_BACKEND", "redis");
        assert_whole(&terminal, &store);
        go_on(&terminal, release);
        assert_eq!(
            server.command(&["KEYS", "ac:{shop}:*:index"]),
            "*1",
            "only the valid state is left"
        );
    }
}

#[test]
fn redis_and_the_files_of_its_host_open_whole() {
    for release in RELEASES {
        let (repository, store) = (Repository::new(), data(release, "fallback"));
        bring(&store.join("state"), &repository);
        let server = RedisServer::start_from_dump(&store.join("dump.rdb"));
        let terminal = in_redis(&repository, &server);
        assert_whole(&terminal, &store);
        go_on(&terminal, release);
    }
}

#[test]
fn files_of_every_release_take_over_from_a_redis_that_is_gone() {
    for release in RELEASES {
        let (repository, store) = (Repository::new(), data(release, "fallback"));
        bring(&store.join("state"), &repository);
        let mut server = RedisServer::start();
        server.kill9();
        let terminal = in_redis(&repository, &server);
        assert_whole(&terminal, &store);
        go_on(&terminal, release);
    }
}

pub(super) fn in_redis(repository: &Repository, server: &RedisServer) -> Terminal {
    let terminal = repository.bare().variable("AGENTCOORD_NAMESPACE", "shop");
    terminal.variable("AGENTCOORD_REDIS_URL", &server.url())
}
