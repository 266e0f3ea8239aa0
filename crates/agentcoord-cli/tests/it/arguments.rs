//! What people type: short forms, synonyms, forgotten quotes, pasted paths and IDs.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::support::terminal::{Repository, Terminal};

fn create_file(repository: &Repository, path: &str) {
    let path = repository.root().join(path);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, "").unwrap();
}

fn locked_paths(terminal: &Terminal) -> Vec<String> {
    let locks = terminal.data(&["locks"])["items"].take();
    locks
        .as_array()
        .unwrap()
        .iter()
        .map(|lock| lock["path"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn lock_and_unlock_take_paths_and_verbs() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    for path in ["src/x.rs", "run", "Makefile"] {
        create_file(&repository, path);
    }

    assert_eq!(ann.run(&["lock", "src/x.rs", "Makefile"]).exit, 0);
    assert_eq!(ann.run(&["lock", "./run", "--wait", "1m"]).exit, 0);
    assert_eq!(ann.run(&["--json", "lock", "-m", "why", "new.rs"]).exit, 0);
    assert_eq!(locked_paths(&ann), ["Makefile", "new.rs", "run", "src/x.rs"]);

    assert_eq!(ann.run(&["lock", "list"]).exit, 0, "a verb stays a verb");
    assert_eq!(ann.run(&["lock", "run"]).exit, 2, "even if a file has the same name");

    assert_eq!(
        ann.run(&["unlock", "src/x.rs", "run"]).stdout,
        "released run\nreleased src/x.rs\n"
    );
    assert_eq!(ann.run(&["unlock", "--all"]).exit, 0);
    assert_eq!(locked_paths(&ann), Vec::<String>::new());

    let output = ann.run(&["lock", "relase", "src/x.rs"]);
    assert!(
        output.exit == 2 && output.stderr.contains("release"),
        "{}",
        output.stderr
    );

    let output = ann.run(&["locks", "src/x.rs"]);
    assert!(
        output
            .stderr
            .contains("tip: to see who holds the lock: agentcoord locks show src/x.rs"),
        "{}",
        output.stderr
    );
}

#[test]
fn synonyms_run_or_suggest_the_right_command() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    let id = ann.data(&["tasks", "add", "x"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    assert_eq!(ann.data(&["tasks", "cancel", &id])["task"]["status"], "cancelled");
    assert_eq!(ann.run(&["tasks", "ls"]).exit, 0);
    assert_eq!(ann.run(&["message", "ann", "Remember this"]).exit, 0);

    let tagged = ann.run(&["tasks", "add", "y", "--tag", "a,b"]);
    assert!(tagged.exit == 0 && tagged.stderr.contains("`a,b` is one tag"));

    let cases: [(&[&str], &str); 14] = [
        (&["ls"], "agentcoord status"),
        (&["whoami"], "agentcoord me"),
        (&["tasks", "delete", &id], "agentcoord tasks cancel ID"),
        (&["tasks", "complete"], "agentcoord tasks done ID"),
        (&["agents", "message", "ben", "hi"], "agentcoord message NAME TEXT"),
        (&["pause"], "agentcoord tasks pause"),
        (
            &["tasks", "add", "x", "--delay", "5s"],
            "agentcoord tasks add TITLE --not-before 10m",
        ),
        (&["kill", "ben"], "agentcoord agents evict NAME --kill -m REASON"),
        (
            &["agents", "rm", "ben"],
            "agentcoord agents evict NAME --kill -m REASON",
        ),
        (&["send", "ben", "hi"], "agentcoord message NAME TEXT"),
        (&["add", "x"], "agentcoord tasks add TITLE"),
        (
            &["board", "post", "A", "question", "to", "you"],
            "agentcoord board post \"TITLE\" \"TEXT\"",
        ),
        (
            &["tasks", "add", "Fix", "the", "login", "--tag", "a b"],
            "agentcoord tasks add \"Fix the login\" --tag 'a b'",
        ),
        (
            &["tasks", "add", "“Fix", "the", "login”"],
            "agentcoord tasks add \"Fix the login\"",
        ),
    ];
    for (typed, command) in cases {
        let output = ann.run(typed);
        assert!(
            output.exit == 2 && output.stderr.contains(&format!(": {command}\n")),
            "{typed:?}: {}",
            output.stderr
        );

        let output = ann.run(&[&["--json"], typed].concat());
        let error: serde_json::Value = serde_json::from_str(&output.stderr).unwrap();
        assert_eq!(error["error"]["next"][0], command, "{typed:?}");
    }
}

#[test]
fn rejection_reason_can_follow_the_id() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let eve = repository.terminal();
    let request_approval = || {
        ann.run(&["-o", "id", "approvals", "request", "deploy", "Deploy it"])
            .stdout
            .trim()
            .to_owned()
    };

    for reason in [&["not today"][..], &["bad", "idea"]] {
        let id = format!("#{}", request_approval().to_uppercase());
        let output = eve.run(&[&["reject", &id], reason].concat());
        assert!(
            output.exit == 0 && output.stdout.contains(&reason.join(" ")),
            "{}{}",
            output.stdout,
            output.stderr
        );
    }

    let id = request_approval();
    let output = eve.run(&["reject", &id]);
    assert!(
        output.exit == 2 && output.stderr.contains(&format!("agentcoord reject {id} -m")),
        "{}",
        output.stderr
    );
}

fn check_pasted_ids_are_accepted(terminal: &Terminal) {
    let ann = terminal.agent("ann");
    let id = ann.data(&["tasks", "add", "x"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned();

    for typed in [format!("#{id}"), format!(" {id} "), id.to_uppercase()] {
        assert_eq!(ann.data(&["tasks", "show", &typed])["task"]["id"], json!(id), "{typed}");
    }

    ann.data(&["tasks", "cancel", &format!("#{id}")]);
}

#[test]
fn pasted_ids_are_accepted_on_sqlite() {
    check_pasted_ids_are_accepted(&Repository::new().terminal());
}

#[test]
fn pasted_ids_are_accepted_on_redis() {
    let server = RedisServer::start();
    check_pasted_ids_are_accepted(&Repository::new().on_redis(&server.url()));
}

#[test]
fn mistyped_path_suggests_the_file_and_its_holder() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");

    for path in ["src/x.rs", "src/y.rs", "my notes/a b.md"] {
        create_file(&repository, path);
    }

    ann.run(&["lock", "src/x.rs"]);
    let cases: [(&[&str], &str); 5] = [
        (
            &["src/x.rs:42"],
            "there is no file `src/x.rs:42`; did you mean src/x.rs (locked by ann)?",
        ),
        (&["SRC/Y.rs"], "there is no file `SRC/Y.rs`; did you mean src/y.rs?"),
        (
            &["src/x.rs,src/y.rs"],
            "did you mean src/x.rs (locked by ann) and src/y.rs?",
        ),
        (
            &["@src/x.rs"],
            "there is no file `@src/x.rs`; did you mean src/x.rs (locked by ann)?",
        ),
        (
            &["my", "notes/a", "b.md"],
            "there is no file `my notes/a b.md`; did you mean 'my notes/a b.md'?",
        ),
    ];
    for (typed, hint) in cases {
        let output = ben.run(&[&["lock"], typed].concat());
        assert!(output.stderr.contains(hint), "{typed:?}: {}", output.stderr);
    }

    for typed in ["src/new.rs", "src/y.rs", "@release"] {
        let output = ben.run(&["locks", "acquire", typed]);
        assert!(!output.stderr.contains("did you mean"), "{typed}: {}", output.stderr);
    }
}

#[test]
fn both_unicode_forms_of_a_name_share_a_lock() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");
    let [composed, decomposed] = ["gr\u{f6}\u{df}e.md", "gro\u{308}\u{df}e.md"];

    ann.data(&["locks", "acquire", composed]);
    assert_eq!(
        ben.run(&["locks", "acquire", decomposed]).exit,
        4,
        "even before the file exists"
    );

    create_file(&repository, composed);
    assert_eq!(ben.run(&["locks", "acquire", decomposed]).exit, 4);
    assert_eq!(ann.run(&["unlock", decomposed]).exit, 0);

    std::fs::rename(repository.root().join(composed), repository.root().join(decomposed)).unwrap();
    ann.data(&["locks", "acquire", composed]);
    assert_eq!(locked_paths(&ann), [decomposed], "as git and earlier releases name it");

    std::fs::rename(repository.root().join(decomposed), repository.root().join(composed)).unwrap();
    assert_eq!(ann.run(&["unlock", composed]).exit, 0);
}

#[test]
fn mistyped_agent_name_gets_a_hint() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("finch").data(&["lock", "a.rs"]);
    let output = terminal.run(&["--as", "Finch", "lock", "b.rs"]);
    assert!(
        output
            .stderr
            .contains("Finch is a new agent; to act as finch, add `--as finch`"),
        "{}",
        output.stderr
    );

    for (name, has_hint) in [("heron", false), ("herom", true), ("w1", false), ("w2", false)] {
        let stderr = terminal.run(&["--as", name, "lock", name]).stderr;
        assert_eq!(stderr.contains("is a new agent"), has_hint, "{name}: {stderr}");
    }
}

#[test]
fn parsed_time_is_echoed_with_its_time_zone() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("TZ", "JST-9");

    let output = terminal.run(&["--json", "tasks", "add", "x", "--not-before", "2030-01-31 9:00"]);
    assert!(
        output
            .stderr
            .contains("`2030-01-31 9:00` is Thu 2030-01-31 09:00 UTC+09:00"),
        "{}",
        output.stderr
    );
    assert!(output.stdout.contains("2030-01-31T00:00:00.000Z"), "{}", output.stdout);

    for time in ["1h30m", "10 min", "tomorrow 9:00", "2030-01-31", "23:59"] {
        assert_eq!(
            terminal.run(&["tasks", "add", "x", "--not-before", time]).exit,
            0,
            "{time}"
        );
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
fn sqlite_has_one_name() {
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", "redis://127.0.0.1:1");

    for terminal in [
        terminal.clone().flag("--backend").flag("sqlite"),
        terminal.clone().variable("AGENTCOORD_BACKEND", "sqlite"),
    ] {
        let settings = terminal.data(&["config"]);
        let items = settings["items"].as_array().unwrap();
        let backend = items.iter().find(|item| item["key"] == "backend").unwrap();
        assert_eq!(backend["value"], "sqlite");
        assert_eq!(terminal.data(&["store"])["engine"], "sqlite");
        assert!(terminal.run(&["status"]).stdout.contains("backend sqlite"));
    }

    terminal.run(&["--backend", "files", "status"]).assert_exit(2, "sqlite");
    terminal
        .run(&["store", "use", "files"])
        .assert_exit(2, "use redis or sqlite");
}
