//! Flags and variables from earlier releases, which are hidden from the help but still work.

use crate::terminal::Repository;

#[test]
fn claimed_by_is_an_alias_of_by() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let task = terminal.run(&["-o", "id", "tasks", "add", "Sell"]).stdout;
    terminal.run(&["tasks", "add", "Buy"]);
    assert_eq!(terminal.agent("amber").run(&["tasks", "claim", task.trim()]).exit, 0);

    for args in [
        &["tasks", "--claimed-by"][..],
        &["tasks", "list", "--claimed-by"],
        &["tasks", "--by"],
    ] {
        let list_tasks = |name| terminal.run(&[&["-o", "id"], args, &[name]].concat()).stdout;
        assert_eq!(list_tasks("amber"), task, "{args:?}");
        assert_eq!(list_tasks("heron"), "", "{args:?}");
    }
}

#[test]
fn as_flag_is_accepted_after_the_subcommand() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let output = terminal.run(&["run", "--as", "amber", "--", "sh", "-c", "echo $AGENTCOORD_AGENT"]);
    assert_eq!(output.stdout, "amber\n", "{}", output.stderr);
    assert_eq!(
        terminal.data(&["agents", "register", "--as", "heron"])["agent"]["name"],
        "heron"
    );
}

#[test]
fn config_show_accepts_the_origin_flag() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let output = terminal.run(&["config", "show", "--origin"]);
    assert_eq!((output.exit, output.stdout), (0, terminal.run(&["config"]).stdout));
}

#[test]
fn demo_says_which_flags_have_no_effect() {
    let repository = Repository::new();
    let scratch = repository.neighbour("scratch");
    let terminal = repository.bare().variable("TMPDIR", scratch.to_str().unwrap());

    let args: Vec<_> = "demo --agents 2 --tasks 2 --kill-one --chaos --repo ."
        .split(' ')
        .collect();
    let output = terminal.run(&args);
    output.assert_exit(0, "--chaos, --kill-one and --repo have no effect");
}

#[test]
fn fence_variables_identify_a_lock_by_token_and_namespace() {
    let repository = Repository::new();
    let terminal = repository.terminal().flag("--namespace").flag("shop");
    let add_fenced_task = |token: &str, namespace: &str| {
        let terminal = terminal.clone().variable("AGENTCOORD_FENCE", token);
        terminal
            .variable("AGENTCOORD_FENCE_NAMESPACE", namespace)
            .run(&["tasks", "add", "x"])
            .exit
    };
    let token = terminal
        .agent("amber")
        .run(&["-o", "id", "locks", "acquire", "a.rs"])
        .stdout;

    assert_eq!(add_fenced_task(token.trim(), "shop"), 0);
    assert_eq!(add_fenced_task("5", "shop"), 9);
    assert_eq!(add_fenced_task("5", "elsewhere"), 0);
    // Without a namespace, the token belongs to a claim or an external resource.
    assert_eq!(add_fenced_task("5", ""), 0);

    let script = "echo $AGENTCOORD_FENCE_NAMESPACE";
    let output = terminal
        .agent("amber")
        .run(&["locks", "run", "b.rs", "--", "sh", "-c", script]);
    assert_eq!(output.stdout, "shop\n");
}

#[test]
fn renamed_options_work_in_both_spellings_and_only_the_new_one_is_listed() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let bob = repository.terminal().agent("bob");
    ann.run(&["locks", "acquire", "held"]);
    ann.run(&["board", "post", "title", "text"]);
    bob.run(&["board", "post", "other", "text"]);
    let task = ann.run(&["-o", "id", "tasks", "add", "claimed"]).stdout;
    ann.run(&["tasks", "claim", task.trim()]);
    let approval = ann.run(&["-o", "id", "approvals", "request", "deploy", "v1"]).stdout;

    let assert_renamed = |command: &[&str], [new, old]: [&str; 2], check: &dyn Fn(&[&str])| {
        for flag in [new, old] {
            check(&[command, &[flag]].concat());
        }
        let help = ann.run(&[&command[..2], &["--help"]].concat()).stdout;
        assert!(help.contains(new) && !help.contains(old), "{help}");
    };

    for noun in ["locks", "tasks", "board", "approvals"] {
        assert_renamed(&[noun, "list"], ["--agent", "--by"], &|args| {
            let count = |name| bob.data(&[args, &[name]].concat())["items"].as_array().unwrap().len();
            assert_eq!([count("ann"), count("eve")], [1, 0], "{args:?}");
        });
    }

    assert_renamed(&["locks", "wait", "held"], ["--wait", "--timeout"], &|args| {
        assert_eq!(bob.run(&[args, &["0"]].concat()).exit, 4);
    });
    assert_renamed(
        &["approvals", "wait", approval.trim()],
        ["--wait", "--timeout"],
        &|args| {
            assert_eq!(ann.run(&[args, &["0"]].concat()).exit, 6);
        },
    );

    assert_renamed(
        &["approvals", "request", "deploy", "v2"],
        ["--ttl", "--timeout"],
        &|args| {
            assert_eq!(ann.run(&[args, &["1ms", "--wait", "1h"]].concat()).exit, 11);
        },
    );
    assert_renamed(&["tasks", "add", "leased"], ["--ttl", "--lease"], &|args| {
        let id = ann.run(&[args, &["7h", "-o", "id"]].concat()).stdout;
        let claimed = ann.run(&["tasks", "claim", id.trim()]).stdout;
        assert!(claimed.contains("7h"), "{claimed}");
    });
    assert_renamed(&["tasks", "claim"], ["--ttl", "--lease"], &|args| {
        ann.run(&["tasks", "add", "next"]);
        let claimed = ann.run(&[args, &["7h"]].concat()).stdout;
        assert!(claimed.contains("7h"), "{claimed}");
    });
    assert_renamed(&["tasks", "work"], ["--ttl", "--lease"], &|args| {
        assert_eq!(
            ann.run(&[args, &["7h", "--until-empty", "--", "true"]].concat()).exit,
            0
        );
    });
}

#[test]
fn sqlite_is_another_name_for_files() {
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", "redis://127.0.0.1:1");

    for name in ["sqlite", "sqlite"] {
        for terminal in [
            terminal.clone().flag("--backend").flag(name),
            terminal.clone().variable("AGENTCOORD_BACKEND", name),
        ] {
            let settings = terminal.data(&["config"]);
            let items = settings["items"].as_array().unwrap();
            let backend = items.iter().find(|item| item["key"] == "backend").unwrap();
            assert_eq!(backend["value"], "sqlite");
            assert_eq!(terminal.data(&["store"])["engine"], "sqlite");
            assert_eq!(terminal.data(&["store", "use", name])["engine"], "sqlite");
            assert!(terminal.run(&["status"]).stdout.contains("backend sqlite"));
        }
    }
}
