//! Data stored by earlier releases opens intact. For each release, `compat/data` has a small workspace that it wrote,
//! and the output of its list commands.

use std::collections::BTreeSet;
use std::fs;

use agentcoord::core::op::sha256;
use agentcoord_testkit::redis_server::RedisServer;

use crate::support::releases::{
    RELEASES, advance_epoch, assert_intact, fixture_dir, restore_at, restore_state_dir, resume_work,
};
use crate::support::terminal::{Repository, Terminal};

#[test]
fn every_recorded_release_is_tested() {
    let entries = fs::read_dir(fixture_dir("", "")).unwrap().map(Result::unwrap);
    let folders = entries.filter(|entry| entry.path().join("files").is_dir());
    let recorded: BTreeSet<String> = folders.map(|entry| entry.file_name().into_string().unwrap()).collect();

    assert_eq!(recorded, BTreeSet::from(RELEASES.map(str::to_owned)));
}

#[test]
fn conversion_without_disk_space_changes_nothing_and_is_retried() {
    let repository = Repository::new();
    let fixture = fixture_dir("9d94254", "files");
    restore_state_dir(&fixture.join("state"), &repository);
    advance_epoch(&repository);

    let directory = repository.root().join(".git/agentcoord/namespaces/shop");
    let count_files = || fs::read_dir(&directory).unwrap().count();
    let terminal = repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop");
    let half = fs::metadata(directory.join("agentcoord.db")).unwrap().len() / 2;
    let script = format!("trap '' XFSZ; ulimit -f {}; exec \"$0\" locks", half / 1024);

    let mut file_count = None;
    for _ in 0..2 {
        let output = terminal.run_program("sh", &["-c", &script, env!("CARGO_BIN_EXE_agentcoord")]);
        output.assert_exit(7, "could not copy the database before converting it");
        assert_eq!(
            *file_count.get_or_insert(count_files()),
            count_files(),
            "nothing is left behind"
        );
    }

    assert_intact(&terminal, &fixture);
}

#[test]
fn shared_redis_of_every_release_opens_intact() {
    for release in RELEASES {
        let repository = Repository::new();
        let fixture = fixture_dir(release, "shared");
        let server = RedisServer::start_from_dump(&fixture.join("dump.rdb"));
        let terminal = redis_terminal(&repository, &server).variable("AGENTCOORD_BACKEND", "redis");
        terminal.data(&["store", "upgrade"]);
        assert_intact(&terminal, &fixture);
        resume_work(&terminal, release);
        assert_eq!(
            server.command(&["KEYS", "ac:{shop}:*:index"]),
            "*1",
            "only the valid state is left"
        );
    }
}

#[test]
fn redis_with_a_sqlite_fallback_opens_intact() {
    for release in RELEASES {
        let repository = Repository::new();
        let fixture = fixture_dir(release, "fallback");
        restore_state_dir(&fixture.join("state"), &repository);
        let server = RedisServer::start_from_dump(&fixture.join("dump.rdb"));
        let terminal = redis_terminal(&repository, &server);
        assert_intact(&terminal, &fixture);
        resume_work(&terminal, release);
    }
}

#[test]
fn sqlite_fallback_of_every_release_takes_over_when_redis_is_down() {
    for release in RELEASES {
        let repository = Repository::new();
        let fixture = fixture_dir(release, "fallback");
        restore_state_dir(&fixture.join("state"), &repository);
        let mut server = RedisServer::start();
        server.kill9();
        let terminal = redis_terminal(&repository, &server);
        assert_intact(&terminal, &fixture);
        resume_work(&terminal, release);
    }
}

#[test]
fn unnamed_workspace_outside_git_stays_where_it_is() {
    for release in [
        "868d0451", "5c292506", "6c188831", "16cd14c2", "0e3c8a75", "6d425f0a", "dc82d086",
    ] {
        open_unnamed_workspace(release);
    }
}

fn open_unnamed_workspace(release: &str) {
    let fixture = fixture_dir(release, "outside-git");

    // `127.1` looks like a shared server, whose URL would mean the namespace `default` in a new directory.
    for host in ["127.0.0.1", "127.1"] {
        let repository = Repository::new();
        let terminal = repository.outside_git("app");
        let digest = sha256(terminal.cwd().as_os_str().as_encoded_bytes());
        let state_dir = repository.home().join(".local/state/agentcoord").join(&digest[..16]);
        restore_at(&fixture.join("state"), &terminal, state_dir);

        let server = RedisServer::start_from_dump(&fixture.join("dump.rdb"));
        let terminal = terminal.variable("AGENTCOORD_REDIS_URL", &format!("redis://{host}:{}", server.port()));
        assert_intact(&terminal, &fixture);
        resume_work(&terminal, release);
    }
}

pub(super) fn redis_terminal(repository: &Repository, server: &RedisServer) -> Terminal {
    let terminal = repository.bare().variable("AGENTCOORD_NAMESPACE", "shop");
    terminal.variable("AGENTCOORD_REDIS_URL", &server.url())
}
