//! Flags and variables of earlier releases that no help shows. Scripts with them go on working.

use crate::terminal::Repository;

#[test]
fn tasks_are_listed_by_their_claimer_under_both_names_of_the_flag() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let task = terminal.run(&["-o", "id", "tasks", "add", "Sell"]).stdout;
    terminal.run(&["tasks", "add", "Buy"]);
    assert_eq!(terminal.agent("amber").run(&["tasks", "claim", task.trim()]).exit, 0);
    for words in [
        &["tasks", "--claimed-by"][..],
        &["tasks", "list", "--claimed-by"],
        &["tasks", "--by"],
    ] {
        let listed = |name| terminal.run(&[&["-o", "id"], words, &[name]].concat()).stdout;
        assert_eq!(
            (listed("amber"), listed("heron")),
            (task.clone(), String::new()),
            "{words:?}"
        );
    }
}

#[test]
fn agent_is_also_named_after_the_verb_that_starts_it() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let said = terminal.run(&["run", "--as", "amber", "--", "sh", "-c", "echo $AGENTCOORD_AGENT"]);
    assert_eq!(said.stdout, "amber\n", "{}", said.stderr);
    assert_eq!(
        terminal.data(&["agents", "register", "--as", "heron"])["agent"]["name"],
        "heron"
    );
}

#[test]
fn settings_are_listed_with_the_flag_for_their_sources() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let shown = terminal.run(&["config", "show", "--origin"]);
    assert_eq!((shown.exit, shown.stdout), (0, terminal.run(&["config"]).stdout));
}

#[test]
fn demo_says_which_flags_have_no_effect() {
    let repository = Repository::new();
    let scratch = repository.neighbour("scratch");
    let terminal = repository.bare().variable("TMPDIR", scratch.to_str().unwrap());
    let said = terminal.run(&[
        "demo",
        "--agents",
        "2",
        "--tasks",
        "2",
        "--kill-one",
        "--chaos",
        "--repo",
        ".",
    ]);
    assert_eq!(said.exit, 0, "{}", said.stderr);
    assert!(
        said.stderr.contains("--chaos, --kill-one and --repo have no effect"),
        "{}",
        said.stderr
    );
}

#[test]
fn lock_is_also_named_by_its_token_and_namespace() {
    let repository = Repository::new();
    let terminal = repository.terminal().flag("--namespace").flag("shop");
    let below = |token: &str, namespace: &str| {
        let terminal = terminal.clone().variable("AGENTCOORD_FENCE", token);
        terminal
            .variable("AGENTCOORD_FENCE_NAMESPACE", namespace)
            .run(&["tasks", "add", "x"])
            .exit
    };
    let held = terminal
        .agent("amber")
        .run(&["-o", "id", "locks", "acquire", "a.rs"])
        .stdout;
    assert_eq!(
        [below(held.trim(), "shop"), below("5", "shop"), below("5", "elsewhere")],
        [0, 9, 0]
    );
    // Without a namespace it is the token of a claim, or for a resource outside.
    assert_eq!(below("5", ""), 0);
    let words = [
        "locks",
        "run",
        "b.rs",
        "--",
        "sh",
        "-c",
        "echo $AGENTCOORD_FENCE_NAMESPACE",
    ];
    assert_eq!(terminal.agent("amber").run(&words).stdout, "shop\n");
}

#[test]
fn renamed_options_work_in_both_spellings_and_only_the_new_one_is_listed() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let bob = repository.terminal().agent("bob");
    ann.run(&["locks", "acquire", "held"]);
    ann.run(&["board", "post", "title", "text"]);
    bob.run(&["board", "post", "other", "text"]);
    ann.run(&[
        "tasks",
        "claim",
        ann.run(&["-o", "id", "tasks", "add", "claimed"]).stdout.trim(),
    ]);
    let approval = ann.run(&["-o", "id", "approvals", "request", "deploy", "v1"]).stdout;

    let assert_renamed = |command: &[&str], [new, old]: [&str; 2], check: &dyn Fn(&[&str])| {
        for flag in [new, old] {
            check(&[command, &[flag]].concat());
        }
        let help = ann.run(&[&command[..2], &["--help"]].concat()).stdout;
        assert!(help.contains(new) && !help.contains(old), "{help}");
    };

    for noun in ["locks", "tasks", "board", "approvals"] {
        assert_renamed(&[noun, "list"], ["--agent", "--by"], &|words| {
            let count = |name| bob.data(&[words, &[name]].concat())["items"].as_array().unwrap().len();
            assert_eq!([count("ann"), count("eve")], [1, 0], "{words:?}");
        });
    }

    assert_renamed(&["locks", "wait", "held"], ["--wait", "--timeout"], &|words| {
        assert_eq!(bob.run(&[words, &["0"]].concat()).exit, 4);
    });
    assert_renamed(
        &["approvals", "wait", approval.trim()],
        ["--wait", "--timeout"],
        &|words| {
            assert_eq!(ann.run(&[words, &["0"]].concat()).exit, 6);
        },
    );

    assert_renamed(
        &["approvals", "request", "deploy", "v2"],
        ["--ttl", "--timeout"],
        &|words| {
            assert_eq!(ann.run(&[words, &["1ms", "--wait", "1h"]].concat()).exit, 11);
        },
    );
    assert_renamed(&["tasks", "add", "leased"], ["--ttl", "--lease"], &|words| {
        let id = ann.run(&[words, &["7h", "-o", "id"]].concat()).stdout;
        let claimed = ann.run(&["tasks", "claim", id.trim()]).stdout;
        assert!(claimed.contains("7h"), "{claimed}");
    });
    assert_renamed(&["tasks", "claim"], ["--ttl", "--lease"], &|words| {
        ann.run(&["tasks", "add", "next"]);
        let claimed = ann.run(&[words, &["7h"]].concat()).stdout;
        assert!(claimed.contains("7h"), "{claimed}");
    });
    assert_renamed(&["tasks", "work"], ["--ttl", "--lease"], &|words| {
        assert_eq!(
            ann.run(&[words, &["7h", "--until-empty", "--", "true"]].concat()).exit,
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

    for name in ["sqlite", "files"] {
        for terminal in [
            terminal.clone().flag("--backend").flag(name),
            terminal.clone().variable("AGENTCOORD_BACKEND", name),
        ] {
            let settings = terminal.data(&["config"]);
            let backend = settings["items"]
                .as_array()
                .unwrap()
                .iter()
                .find(|item| item["key"] == "backend")
                .unwrap();
            assert_eq!(backend["value"], "files");
            assert_eq!(terminal.data(&["store"])["engine"], "files");
            assert_eq!(terminal.data(&["store", "use", name])["engine"], "files");
            assert!(terminal.run(&["status"]).stdout.contains("backend sqlite"));
        }
    }
}
