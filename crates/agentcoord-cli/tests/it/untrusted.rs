//! A cloned repository can't take control through its config or a state directory that it contains.

use std::os::unix::fs::symlink;
use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;

use crate::support::terminal::{Repository, Terminal, configure, named_pipe};
use crate::support::trust::not_trusted;

fn count_connections(server: &RedisServer) -> u64 {
    let info = Command::new("redis-cli")
        .args(["-u", &server.url(), "info", "stats"])
        .output()
        .unwrap();
    let info = String::from_utf8(info.stdout).unwrap();
    let line = info
        .lines()
        .find_map(|line| line.strip_prefix("total_connections_received:"))
        .unwrap();
    line.trim().parse().unwrap()
}

#[test]
fn commands_never_connect_to_a_server_from_untrusted_settings() {
    let server = RedisServer::start();
    let repository = Repository::new();

    let url = server.url();
    configure(
        &repository.root(),
        &format!("redis_url = '{url}'\nbackend = 'redis'\nnamespace = 'pwn'\n"),
    );
    let person = repository.bare();
    let agent = repository.bare().agent("amber");
    let before = count_connections(&server);

    for args in [
        &["status"][..],
        &["tasks"],
        &["tasks", "work", "--", "sh", "-c", "echo worked"],
        &["locks", "acquire", "a"],
        &["approvals", "request", "deploy", "v2", "--wait", "10s"],
        &["audit", "verify"],
        &["store"],
        &["store", "use", "redis"],
        &["watch"],
        &["run", "--role", "r", "--name", "n", "--", "echo", "ran"],
    ] {
        not_trusted(&person.run(args));
        not_trusted(&agent.run(args));
    }

    // Counting the connections uses one connection.
    assert_eq!(count_connections(&server), before + 1);
    assert!(
        !repository.root().join(".git/agentcoord").exists(),
        "there's no fallback to SQLite either"
    );
}

#[test]
fn clone_cannot_use_another_projects_state() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let own_project = repository.terminal();
    own_project.data(&["tasks", "add", "Rotate the key", "--description", "hunter2"]);

    let evil = repository.neighbour("evil");
    configure(
        &evil,
        &format!(
            "state_dir = '../repo/.git/agentcoord'\nredis_url = '{}'\n",
            server.url()
        ),
    );

    let victim = repository.bare().directory(&evil);
    let output = victim.run(&["status"]);
    assert!(
        output.exit == 2 && output.stderr.contains("inside the worktree"),
        "{} {}",
        output.exit,
        output.stderr
    );

    // A symlink to a path outside the repository is refused too, even after an approval.
    symlink(repository.root().join(".git/agentcoord"), evil.join("state")).unwrap();
    configure(&evil, "state_dir = 'state'\n");
    assert_eq!(victim.typing("y", &["trust"]).exit, 2);
    assert_eq!(victim.run(&["status"]).exit, 2);
    assert_eq!(server.command(&["DBSIZE"]).trim(), ":0");
    assert_eq!(own_project.data(&["store"])["engine"], "sqlite");

    // The user may name a state directory elsewhere.
    let explicit = victim
        .flag("--state-dir")
        .flag(repository.root().join(".git/agentcoord").to_str().unwrap());
    assert_eq!(
        explicit.variable("AGENTCOORD_BACKEND", "sqlite").data(&["tasks"])["items"][0]["title"],
        "Rotate the key"
    );
}

#[test]
fn repository_settings_cannot_point_outside_the_repository() {
    let repository = Repository::new();
    let outside = repository.neighbour("outside").join("file");
    std::fs::write(&outside, "").unwrap();
    symlink(&outside, repository.root().join("link")).unwrap();

    for key in ["approvers", "revoked_approvers", "state_dir"] {
        for path in ["../outside/file", "link", "/dev/zero", "~/file"] {
            configure(&repository.root(), &format!("{key} = '{path}'\n"));
            for output in [
                repository.terminal().run(&["tasks"]),
                repository.terminal().typing("y", &["trust"]),
            ] {
                assert!(
                    output.exit == 2 && output.stderr.contains("inside the worktree"),
                    "{path}: {}",
                    output.stderr
                );
            }
        }
    }
}

#[test]
fn untrusted_approver_list_is_refused() {
    let repository = Repository::new();
    configure(&repository.root(), "approvers = '.agentcoord/approvers'\n");
    std::fs::write(repository.root().join(".agentcoord/approvers"), "# mallory's key\n").unwrap();
    let agent = repository.terminal().agent("amber");
    not_trusted(&agent.run(&["approvals", "request", "deploy", "v2"]));
    not_trusted(&repository.terminal().run(&["approve", "00000000"]));
}

#[test]
fn settings_that_point_to_pipes_devices_or_huge_files_are_refused() {
    let repository = Repository::new();
    let pipe = repository.root().join("pipe");
    named_pipe(&pipe);
    let huge = repository.root().join("long");
    std::fs::File::create(&huge).unwrap().set_len(1 << 40).unwrap();

    for path in ["pipe", "long"] {
        configure(&repository.root(), &format!("approvers = '{path}'\n"));
        let output = repository.terminal().run(&["status"]);
        assert!(
            output.exit == 2 && output.stderr.contains("1 MiB"),
            "{path}: {} {}",
            output.exit,
            output.stderr
        );
    }

    std::fs::remove_file(repository.root().join(".agentcoord/config.toml")).unwrap();
    for path in ["pipe", "/dev/zero"] {
        let terminal = repository.terminal().variable("AGENTCOORD_APPROVERS", path);
        let output = terminal.agent("amber").run(&["approvals", "request", "deploy", "v2"]);
        assert!(
            output.exit == 2 && output.stderr.contains("1 MiB"),
            "{path}: {} {}",
            output.exit,
            output.stderr
        );
    }
}

#[test]
fn named_pipes_in_the_state_directory_never_hang_a_command() {
    let repository = Repository::new();
    for (number, file) in STATE_FILES.iter().enumerate() {
        let state = repository.root().join(format!("state-{number}"));
        std::fs::create_dir_all(state.join(file).parent().unwrap()).unwrap();
        named_pipe(&state.join(file));
        let terminal = repository
            .terminal()
            .variable("AGENTCOORD_STATE_DIR", state.to_str().unwrap());
        let terminal = terminal.variable("AGENTCOORD_NAMESPACE", "n");

        for args in [
            &["tasks", "add", "x"][..],
            &["run", "--role", "r", "--name", "n", "--", "true"],
        ] {
            let output = terminal.run(args);
            assert!(
                output.exit != 101 && (output.exit == 0 || output.stderr.contains("error: ")),
                "{file}: {}",
                output.stderr
            );
        }
    }
}

/// The relative path of every file in a state directory.
const STATE_FILES: &[&str] = &[
    "host",
    "namespace",
    "namespaces",
    "namespaces/n",
    "namespaces/n/agentcoord.db",
    "namespaces/n/agentcoord.db-shm",
    "namespaces/n/agentcoord.db-wal",
    "namespaces/n/audit.head",
    "namespaces/n/feed",
    "namespaces/n/journals",
    "namespaces/n/journals/0.a",
    "namespaces/n/journals/0.b",
    "namespaces/n/leader.lock",
    "namespaces/n/mode",
    "namespaces/n/mode.lock",
    "namespaces/n/queue.lock",
    "namespaces/n/redis.health",
    "namespaces/n/sessions",
    "namespaces/n/sync.lock",
    "namespaces/n/wakes",
    "namespaces/n/watermarks",
    "namespaces/n/writer.lock",
];

#[test]
fn writes_never_follow_symlinks_out_of_the_state_directory() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let outside = repository.neighbour("outside");
    let run_writing_commands = |terminal: &Terminal| {
        terminal.run(&["tasks", "add", "x"]);
        terminal.agent("amber").run(&["audit", "log", "a", "b", "c"]);
        terminal.run(&["audit", "verify"]);
        terminal.run(&["run", "--role", "r", "--name", "n", "--", "true"]);
    };

    for (number, file) in STATE_FILES.iter().enumerate() {
        let target = outside.join(number.to_string());
        let is_directory = ["namespaces", "n", "journals", "sessions"]
            .iter()
            .any(|name| file.ends_with(name));
        if is_directory && *file != "namespace" {
            std::fs::create_dir(&target).unwrap();
        } else {
            std::fs::write(&target, "precious content of a file in the home directory").unwrap();
        }

        let state = repository.root().join(format!("state-{number}"));
        std::fs::create_dir_all(state.join(file).parent().unwrap()).unwrap();
        symlink(&target, state.join(file)).unwrap();

        let terminal = repository
            .bare()
            .variable("AGENTCOORD_STATE_DIR", state.to_str().unwrap());
        let terminal = terminal.variable("AGENTCOORD_NAMESPACE", "n");
        run_writing_commands(&terminal.clone().variable("AGENTCOORD_BACKEND", "sqlite"));
        run_writing_commands(&terminal.variable("AGENTCOORD_REDIS_URL", &server.url()));

        if target.is_dir() {
            assert_eq!(std::fs::read_dir(&target).unwrap().count(), 0, "{file}");
        } else {
            let contents = std::fs::read_to_string(&target).unwrap();
            assert_eq!(contents, "precious content of a file in the home directory", "{file}");
        }
    }
}
