//! What the hooks do when a repository's settings change, or are unapproved or invalid.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::support::conversation::{Conversation, refused, start_two_agents};
use crate::support::terminal::{Repository, configure};

const SETTINGS_FILE: &str = ".agentcoord/config.toml";

/// Checks that commands are refused if they could take or erase others' work, and only then.
fn assert_only_harmless_commands_run(agent: &Conversation) {
    for command in ["git reset --hard", "git stash", "git commit -am x", "rm src/a.rs"] {
        let response = agent.shell("PreToolUse", command);
        assert!(refused(&response).contains("can't lock files"), "{command}");
    }
    for command in [
        "git log",
        "git diff > /tmp/changes",
        "git checkout .agentcoord/config.toml",
    ] {
        let response = agent.shell("PreToolUse", command);
        assert!(
            response["hookSpecificOutput"]["permissionDecision"].is_null(),
            "{command}"
        );
    }
}

fn approve(repository: &Repository, settings: &str) {
    configure(&repository.root(), settings);
    assert_eq!(repository.terminal().typing("y", &["trust"]).exit, 0);
}

#[test]
fn edits_wait_for_the_approval_of_another_workspace() {
    let repository = Repository::init();
    let [one, two] = start_two_agents(&repository);
    configure(&repository.root(), "namespace = 'theirs'\n");

    for _ in 0..2 {
        assert!(refused(&one.edit("src/a.rs")).contains("agentcoord trust"));
    }
    assert_only_harmless_commands_run(&one);

    assert_eq!(repository.terminal().typing("y", &["trust"]).exit, 0);
    one.write("src/a.rs", "fn one() {}\n");
    assert!(refused(&two.edit("src/a.rs")).contains("src/a.rs is locked by claude-"));
}

#[test]
fn only_the_settings_file_can_be_edited_while_it_is_invalid() {
    let repository = Repository::init();
    let [one, _] = start_two_agents(&repository);

    for (settings, cause) in [
        ("<<<<<<< HEAD\ncheck = 'make'\n", SETTINGS_FILE),
        ("[hooks]\nmode = 'strict'\n", "expected one of auto, warn, off"),
    ] {
        configure(&repository.root(), settings);

        let response = one.edit("src/a.rs");
        assert!(refused(&response).contains(cause), "{response}");
        assert!(one.edit(SETTINGS_FILE)["hookSpecificOutput"]["permissionDecision"].is_null());
        assert_only_harmless_commands_run(&one);
    }

    configure(&repository.root(), "check = 'make'\n");
    assert_eq!(one.edit("src/a.rs"), Value::Null);
}

#[test]
fn locks_follow_their_agents_to_another_workspace() {
    let servers = [RedisServer::start(), RedisServer::start()];
    let [first, second] = [0, 1].map(|index| format!("redis_url = '{}?namespace=shop'", servers[index].url()));

    for [before, after] in [
        ["", "namespace = 'new'"],
        ["namespace = 'old'", ""],
        ["state_dir = '.git/old'", "state_dir = '.git/new'"],
        [&first, &second],
    ] {
        let repository = Repository::init();
        let approve = |settings| approve(&repository, settings);
        approve(before);
        let [one, two] = start_two_agents(&repository);
        one.write("src/a.rs", "fn one() {}\n");
        two.write("src/b.rs", "fn two() {}\n");
        approve(after);

        // Only the first agent's file is refused, although that agent hasn't been to the new workspace yet.
        let commands = ["git stash", "git commit -am x"].map(|command| two.shell("PreToolUse", command));
        for response in commands.into_iter().chain([two.edit("src/a.rs")]) {
            assert!(refused(&response).contains("src/a.rs, which claude-"), "{response}");
        }
        two.write("src/c.rs", "fn three() {}\n");

        // Any tool call brings an agent's locks along, and from then on they're released as usual.
        assert!(refused(&one.edit("src/b.rs")).contains("src/b.rs is locked by claude-"));
        assert!(refused(&two.edit("src/a.rs")).contains("src/a.rs is locked by claude-"));
        one.run("git add src/a.rs && git commit --quiet --no-verify --message one");
        two.write("src/a.rs", "fn two() {}\n");
    }
}

#[test]
fn an_agent_can_commit_its_own_files_before_the_others_have_followed_it() {
    let repository = Repository::init();
    let [one, two] = start_two_agents(&repository);
    one.write("src/a.rs", "fn one() {}\n");
    two.write("src/b.rs", "fn two() {}\n");
    approve(&repository, "namespace = 'new'");

    assert!(!refused(&two.edit("src/a.rs")).contains("commit"));
    assert!(refused(&two.shell("PreToolUse", "git commit -am two")).contains("agentcoord commit -m"));

    let shell = two.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "two");
    assert_eq!(shell.run(&["commit", "-m", "two"]).exit, 0);
    assert_eq!(shell.git(&["show", "--name-only", "--format="]).trim(), "src/b.rs");
}

#[test]
fn subagents_keep_their_own_files_in_another_workspace() {
    let repository = Repository::init();
    let [parent, other] = start_two_agents(&repository);
    let [first, second] = ["a1", "a2"].map(|id| parent.subagent(id));
    parent.write("src/a.rs", "fn parent() {}\n");
    first.write("src/b.rs", "fn first() {}\n");
    approve(&repository, "namespace = 'new'");

    second.write("src/a.rs", "fn second() {}\n");
    for agent in [&second, &parent, &other] {
        assert!(refused(&agent.edit("src/b.rs")).contains("src/b.rs, which"));
    }

    first.fire("SubagentStop");
    assert!(refused(&other.edit("src/b.rs")).contains("src/b.rs is locked by claude-"));
    parent.write("src/b.rs", "fn parent() {}\n");
}

#[test]
fn edits_are_refused_while_the_settings_name_a_backend_that_the_workspace_does_not_use() {
    let redis = RedisServer::start();
    let repository = Repository::init();
    let [one, _] = start_two_agents(&repository);
    approve(
        &repository,
        &format!("namespace = 'shop'\nredis_url = '{}'", redis.url()),
    );
    one.write("src/a.rs", "fn one() {}\n");

    approve(&repository, "namespace = 'shop'\nbackend = 'sqlite'");

    assert!(refused(&one.edit("src/b.rs")).contains("agentcoord store use sqlite"));
    assert_only_harmless_commands_run(&one);
}

#[test]
fn held_files_cannot_be_erased_during_an_outage() {
    let redis = RedisServer::start();
    let repository = Repository::init();
    let [one, two] = start_two_agents(&repository);
    approve(
        &repository,
        &format!("namespace = 'shop'\nredis_url = '{}'", redis.url()),
    );
    repository.write("src/a.rs", "");
    repository.write("docs/guide.md", "");
    repository.terminal().git(&["add", "src", "docs"]);
    one.write("src/a.rs", "fn one() {}\n");

    drop(redis);

    for command in [
        "git reset --hard",
        "cd src && git clean -f",
        "git restore $(git diff --name-only)",
        "git add -A && git commit -m two",
    ] {
        let response = two.shell("PreToolUse", command);
        assert!(
            refused(&response).contains("src/a.rs was locked by claude-"),
            "{command}"
        );
    }
    for (agent, command) in [
        (&one, "git reset --hard"),
        (&one, "git commit -am one"),
        (&two, "git clean -fX"),
        (&two, "cd docs && git restore ."),
        (&two, "cd docs && git clean -f"),
    ] {
        let response = agent.shell("PreToolUse", command);
        assert!(
            response["hookSpecificOutput"]["permissionDecision"].is_null(),
            "{response}"
        );
    }
}

#[test]
fn unapproved_setting_gives_way_to_the_users_own() {
    let repository = Repository::init();
    let own_file = repository.root().join(".git/own/agentcoord/config.toml");
    repository.write(".git/own/agentcoord/config.toml", "[hooks]\non_error = 'closed'\n");
    configure(&repository.root(), "[hooks]\non_error = 'open'\n");

    let [mut one, _] = start_two_agents(&repository);
    let config_home = own_file.ancestors().nth(2).unwrap();
    one.terminal = one
        .terminal
        .variable("XDG_CONFIG_HOME", config_home.to_str().unwrap())
        .variable("AGENTCOORD_STATE_DIR", own_file.to_str().unwrap());
    assert!(refused(&one.edit("src/a.rs")).contains("hooks.on_error is `closed`"));
}

#[test]
fn unusable_settings_refuse_nothing_if_the_user_has_turned_off_blocking() {
    let repository = Repository::init();

    for mode in ["warn", "off"] {
        let [mut one, _] = start_two_agents(&repository);
        let assert_allowed = |agent: &Conversation, settings: &str| {
            configure(&repository.root(), settings);
            let response = agent.edit("src/a.rs");
            assert!(
                response["hookSpecificOutput"]["permissionDecision"].is_null(),
                "{mode}: {settings}"
            );
        };
        assert_allowed(&one, &format!("retention = 'soon'\n[hooks]\nmode = '{mode}'\n"));

        one.terminal = one.terminal.variable("AGENTCOORD_HOOKS_MODE", mode);
        assert_allowed(&one, "namespace = 'theirs'\n");
        assert_allowed(&one, "<<<<<<< HEAD\n");
    }
}
