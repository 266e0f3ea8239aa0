//! `agentcoord trust`: who may approve settings, and what an approval covers.

use agentcoord_testkit::git::git;

use crate::support::terminal::{Repository, configure};
use crate::support::trust::{approve_settings, not_trusted};

#[test]
fn approval_does_not_cover_unknown_keys() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    configure(&repository.root(), "namespace = 'shop'\n");
    let digest = terminal.typing("y", &["-o", "id", "trust"]).stdout;

    // A version that knows this key would compute a different digest, and ask again.
    configure(
        &repository.root(),
        "namespace = 'shop'\nnew_server = 'redis://elsewhere'\n",
    );
    assert_eq!(terminal.run(&["-o", "id", "trust"]).stdout, digest);
    assert_eq!(terminal.run(&["tasks"]).exit, 0);
}

#[test]
fn previously_approved_value_stays_trusted() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    // This is like switching between two branches with different values.
    let branches = ["namespace = 'shop'\n", "namespace = 'shop2'\n"];
    for branch in branches {
        configure(&repository.root(), branch);
        approve_settings(&terminal);
    }
    for branch in branches {
        configure(&repository.root(), branch);
        terminal.data(&["tasks"]);
    }
}

#[test]
fn trust_is_shared_between_worktrees_but_not_between_repositories() {
    let repository = Repository::new();
    let dir = repository.root();

    for name in ["one", "other"] {
        repository.git(&["init", name]);
        configure(&dir.join(name), "namespace = 'shop'\n");
        git(&dir.join(name), &["add", "-A"]);
        git(&dir.join(name), &["commit", "-qm", "x"]);
    }
    git(&dir.join("one"), &["worktree", "add", "-q", "../linked"]);

    let terminal_in = |name: &str| repository.terminal().directory(name);
    approve_settings(&terminal_in("one"));
    terminal_in("one").data(&["tasks"]);
    terminal_in("linked").data(&["tasks"]);
    not_trusted(&terminal_in("other").run(&["tasks"]));
}

#[test]
fn agents_cannot_trust_settings_and_are_not_shown_a_workaround() {
    let repository = Repository::new();
    configure(&repository.root(), "namespace = 'shop'\n");
    let person = repository.terminal();

    let hint = person.agent("amber").run(&["tasks"]).stderr;
    assert!(hint.contains("Ask a person to run `agentcoord trust`"), "{hint}");

    let agent_reason = "was not started by an agent";
    let shells = [
        (person.agent("amber"), agent_reason),
        (person.clone().flag("--as").flag("amber"), agent_reason),
        (person.clone().variable("CLAUDE_CODE_CHILD_SESSION", "1"), agent_reason),
        (person.clone().variable("AI_AGENT", "1"), agent_reason),
        (person.clone().flag("--no-input"), "must be confirmed by a person"),
    ];

    for (shell, reason) in shells {
        let refused = shell.typing("y", &["trust"]);
        refused.assert_exit(5, reason);

        let blocked = shell.run(&["tasks"]);
        not_trusted(&blocked);
        for workaround in ["env -u", "AGENTCOORD_TRUST", "unset"] {
            assert!(
                !refused.stderr.contains(workaround) && !blocked.stderr.contains(workaround),
                "{workaround}"
            );
        }
    }

    let script = person.run(&["trust"]);
    script.assert_exit(5, "a person at a terminal");
    not_trusted(&person.run(&["tasks"]));
}

#[test]
fn trust_digest_stops_working_when_the_settings_change() {
    let repository = Repository::new();
    configure(&repository.root(), "namespace = 'shop'\n");
    let approval = repository.terminal().typing("y", &["trust"]).expect_success();
    let (_, digest) = approval.trim().split_once("AGENTCOORD_TRUST=").unwrap();
    let again = repository.terminal().run(&["-o", "id", "trust"]);
    assert_eq!(again.stdout.trim(), digest);

    let machine = repository
        .terminal()
        .variable("XDG_STATE_HOME", repository.root().join("fresh").to_str().unwrap());
    not_trusted(&machine.run(&["tasks"]));

    let machine = machine.variable("AGENTCOORD_TRUST", digest);
    machine.data(&["tasks"]);

    configure(
        &repository.root(),
        "namespace = 'shop'\nredis_url = 'redis://elsewhere'\n",
    );
    let refused = machine.run(&["tasks"]);
    not_trusted(&refused);
    assert!(
        refused.stderr.contains("does not match the current values"),
        "{}",
        refused.stderr
    );
}

#[test]
fn flags_variables_and_user_settings_need_no_approval() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    configure(
        &repository.root(),
        "namespace = 'shop'\noutput = 'json'\ncolor = 'never'\n",
    );
    not_trusted(&terminal.run(&["tasks"]));

    let output = terminal.clone().flag("--namespace").flag("mine").run(&["tasks"]);
    assert!(
        output.exit == 0 && output.stdout.starts_with('{'),
        "output settings apply without approval: {}",
        output.stderr
    );
    terminal
        .clone()
        .variable("AGENTCOORD_NAMESPACE", "mine")
        .data(&["tasks"]);

    std::fs::remove_file(repository.root().join(".agentcoord/config.toml")).unwrap();
    let config_home = repository.neighbour("config");
    std::fs::create_dir(config_home.join("agentcoord")).unwrap();
    std::fs::write(
        config_home.join("agentcoord/config.toml"),
        "state_dir = 'state'\nsigning_key = '~/.ssh/key'\n",
    )
    .unwrap();

    let terminal = terminal.variable("XDG_CONFIG_HOME", config_home.to_str().unwrap());
    terminal.data(&["tasks"]);
    assert!(config_home.join("agentcoord/state/namespaces").is_dir());
}

#[test]
fn repository_cannot_set_the_agent_name_or_signing_key() {
    let repository = Repository::new();
    for key in ["agent", "signing_key"] {
        configure(&repository.root(), &format!("{key} = 'x'\n"));
        let output = repository.terminal().run(&["status"]);
        let variable = format!("AGENTCOORD_{}", key.to_uppercase());
        output.assert_exit(2, &variable);
    }
}

#[test]
fn config_marks_unapproved_settings() {
    let repository = Repository::new();
    let long_host = "there.".repeat(30);
    configure(
        &repository.root(),
        &format!("namespace = 'shop'\noutput = 'table'\nredis_url = 'redis://u:s3cret@{long_host}invalid'\n"),
    );
    let terminal = repository.terminal();

    let settings = terminal.data(&["config", "show"]);
    let items = settings["items"].as_array().unwrap();
    let unapproved = items.iter().filter(|item| item["counts"] == false);
    let keys: Vec<_> = unapproved.map(|item| &item["key"]).collect();
    assert_eq!(keys, ["namespace", "redis_url"]);

    let text = terminal.run(&["config"]).stdout;
    assert_eq!(text.matches("not approved yet").count(), 2, "{text}");
    assert!(!text.contains("s3cret"), "{text}");

    let refused = terminal.run(&["status"]).stderr;
    assert!(
        refused.contains(".agentcoord/config.toml sets `namespace`, `redis_url`"),
        "{refused}"
    );
}

#[test]
fn untrusted_check_is_refused_but_other_commands_still_work() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    repository.write("a.rs", "");
    repository.commit("x");
    repository.write("a.rs", "changed\n");

    let marker = repository.neighbour("ran").join("file");
    configure(&root, &format!("check = 'touch {}'\n", marker.display()));
    let amber = terminal.agent("amber");
    amber.data(&["locks", "acquire", "a.rs"]);

    for args in [&["try"][..], &["commit", "--try", "-m", "x"]] {
        not_trusted(&amber.run(args));
    }
    assert!(!marker.exists());

    approve_settings(&terminal);
    assert_eq!(amber.run(&["try"]).exit, 0);
    assert!(marker.exists());
}
