//! `agentcoord trust`: the shells that it asks, and what an approval covers.

use std::path::Path;
use std::process::Command;

use crate::terminal::{Repository, Terminal, configure};
use crate::untrusted::not_trusted;

fn agree(terminal: &Terminal) -> String {
    let said = terminal.typing("y", &["trust"]);
    assert_eq!(said.exit, 0, "{}", said.stderr);
    said.stderr
}

fn git(dir: &Path, words: &[&str]) {
    let mut git = Command::new("git");
    git.args(["-c", "user.name=m", "-c", "user.email=m@m"])
        .args(words)
        .current_dir(dir);
    assert!(git.output().unwrap().status.success(), "git {words:?}");
}

#[test]
fn changing_a_setting_or_a_file_it_refers_to_revokes_trust() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    let first = "approvers = '.agentcoord/approvers'\nnamespace = 'shop'\n";
    let list = |text: &str| std::fs::write(root.join(".agentcoord/approvers"), text).unwrap();
    configure(&root, first);
    list("# ada\n");
    assert_eq!(terminal.typing("n", &["trust"]).exit, 5);
    not_trusted(&terminal.run(&["tasks"]));
    let shown = agree(&terminal);
    for part in ["# ada", "namespace = shop", "[y/N]"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    terminal.data(&["tasks", "add", "Sell"]);
    assert!(root.join(".git/agentcoord/namespaces/shop").is_dir());

    list("# ada and mallory\n");
    not_trusted(&terminal.run(&["tasks"]));
    agree(&terminal);
    terminal.data(&["tasks"]);
    configure(&root, &first.replace("shop", "shop2"));
    not_trusted(&terminal.run(&["tasks"]));
}

#[test]
fn answer_does_not_cover_a_key_that_the_program_does_not_know() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    configure(&repository.root(), "namespace = 'shop'\n");
    let digest = terminal.typing("y", &["-o", "id", "trust"]).stdout;
    // A version that knows the key has another digest, and asks again.
    configure(
        &repository.root(),
        "namespace = 'shop'\nnew_server = 'redis://elsewhere'\n",
    );
    assert_eq!(terminal.run(&["-o", "id", "trust"]).stdout, digest);
    assert_eq!(terminal.run(&["tasks"]).exit, 0);
}

#[test]
fn value_that_was_agreed_to_before_does_not_ask_again() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    // As on two branches with different values.
    let branches = ["namespace = 'shop'\n", "namespace = 'shop2'\n"];
    for branch in branches {
        configure(&repository.root(), branch);
        agree(&terminal);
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
    for words in [&["init", "-q", "one"][..], &["init", "-q", "other"]] {
        git(&dir, words);
    }
    for name in ["one", "other"] {
        configure(&dir.join(name), "namespace = 'shop'\n");
        git(&dir.join(name), &["add", "-A"]);
        git(&dir.join(name), &["commit", "-qm", "x"]);
    }
    git(&dir.join("one"), &["worktree", "add", "-q", "../linked"]);
    let at = |name: &str| repository.terminal().directory(name);
    agree(&at("one"));
    at("one").data(&["tasks"]);
    at("linked").data(&["tasks"]);
    not_trusted(&at("other").run(&["tasks"]));
}

#[test]
fn agents_cannot_trust_settings_and_are_not_shown_a_workaround() {
    let repository = Repository::new();
    configure(&repository.root(), "namespace = 'shop'\n");
    let person = repository.terminal();
    let told = person.agent("amber").run(&["tasks"]).stderr;
    assert!(told.contains("Ask a person to run `agentcoord trust`"), "{told}");
    let agents = "was not started by an agent";
    let shells = [
        (person.agent("amber"), agents),
        (person.clone().flag("--as").flag("amber"), agents),
        (person.clone().variable("CLAUDE_CODE_CHILD_SESSION", "1"), agents),
        (person.clone().variable("AI_AGENT", "1"), agents),
        (person.clone().flag("--no-input"), "must be confirmed by a person"),
    ];
    for (shell, why) in shells {
        let refused = shell.typing("y", &["trust"]);
        assert!(refused.exit == 5 && refused.stderr.contains(why), "{}", refused.stderr);
        let told = shell.run(&["tasks"]);
        not_trusted(&told);
        for way in ["env -u", "AGENTCOORD_TRUST", "unset"] {
            assert!(!refused.stderr.contains(way) && !told.stderr.contains(way), "{way}");
        }
    }
    let script = person.run(&["trust"]);
    assert!(
        script.exit == 5 && script.stderr.contains("a person at a terminal"),
        "{}",
        script.stderr
    );
    not_trusted(&person.run(&["tasks"]));
}

#[test]
fn trust_digest_stops_working_when_the_settings_change() {
    let repository = Repository::new();
    configure(&repository.root(), "namespace = 'shop'\n");
    let agreed = repository.terminal().typing("y", &["-o", "id", "trust"]);
    let machine = repository
        .terminal()
        .variable("XDG_STATE_HOME", repository.root().join("fresh").to_str().unwrap());
    not_trusted(&machine.run(&["tasks"]));
    let machine = machine.variable("AGENTCOORD_TRUST", agreed.stdout.trim());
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
fn flags_variables_and_own_configuration_need_no_answer() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    configure(
        &repository.root(),
        "namespace = 'shop'\noutput = 'json'\ncolor = 'never'\n",
    );
    not_trusted(&terminal.run(&["tasks"]));
    let said = terminal.clone().flag("--namespace").flag("mine").run(&["tasks"]);
    assert!(
        said.exit == 0 && said.stdout.starts_with('{'),
        "what only concerns the output counts: {}",
        said.stderr
    );
    terminal
        .clone()
        .variable("AGENTCOORD_NAMESPACE", "mine")
        .data(&["tasks"]);

    std::fs::remove_file(repository.root().join(".agentcoord/config.toml")).unwrap();
    let own = repository.neighbour("own");
    std::fs::create_dir(own.join("agentcoord")).unwrap();
    std::fs::write(
        own.join("agentcoord/config.toml"),
        "state_dir = 'state'\nsigning_key = '~/.ssh/key'\n",
    )
    .unwrap();
    let terminal = terminal.variable("XDG_CONFIG_HOME", own.to_str().unwrap());
    terminal.data(&["tasks"]);
    assert!(own.join("agentcoord/state/namespaces").is_dir());
}

#[test]
fn repository_cannot_set_the_agent_name_or_signing_key() {
    let repository = Repository::new();
    for key in ["agent", "signing_key"] {
        configure(&repository.root(), &format!("{key} = 'x'\n"));
        let said = repository.terminal().run(&["status"]);
        let variable = format!("AGENTCOORD_{}", key.to_uppercase());
        assert!(
            said.exit == 2 && said.stderr.contains(&variable),
            "{} {}",
            said.exit,
            said.stderr
        );
    }
}

#[test]
fn origin_tells_what_does_not_count_yet() {
    let repository = Repository::new();
    configure(
        &repository.root(),
        "namespace = 'shop'\noutput = 'table'\nredis_url = 'redis://u:s3cret@there'\n",
    );
    let terminal = repository.terminal();
    let settings = terminal.data(&["config", "show"]);
    let waiting = settings["items"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|item| item["counts"] == false);
    assert_eq!(
        waiting.map(|item| item["key"].as_str().unwrap()).collect::<Vec<_>>(),
        ["namespace", "redis_url"]
    );
    let shown = terminal.run(&["config"]).stdout;
    assert!(
        shown.contains("shop (not approved yet)") && !shown.contains("s3cret"),
        "{shown}"
    );
    let refused = terminal.run(&["status"]).stderr;
    assert!(
        refused.contains(".agentcoord/config.toml sets `namespace`, `redis_url`"),
        "{refused}"
    );
}

#[test]
fn untrusted_check_is_refused_but_other_commands_still_work() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    std::fs::write(root.join("a.rs"), "").unwrap();
    git(&root, &["add", "-A"]);
    git(&root, &["commit", "-qm", "x"]);
    std::fs::write(root.join("a.rs"), "changed\n").unwrap();
    let ran = repository.neighbour("ran").join("file");
    configure(&root, &format!("check = 'touch {}'\n", ran.display()));
    let amber = terminal.agent("amber");
    amber.data(&["locks", "acquire", "a.rs"]);
    for words in [&["try"][..], &["commit", "--try", "-m", "x"]] {
        not_trusted(&amber.run(words));
    }
    assert!(!ran.exists());
    agree(&terminal);
    assert_eq!(amber.run(&["try"]).exit, 0);
    assert!(ran.exists());
}
