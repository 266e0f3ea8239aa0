//! What people type: short forms, synonyms, forgotten quotes, copied paths and ids.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use crate::terminal::{Repository, Terminal};

fn write(repository: &Repository, path: &str) {
    let path = repository.root().join(path);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, "").unwrap();
}

/// Returns the paths that are locked.
fn locked(terminal: &Terminal) -> Vec<String> {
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
        write(&repository, path);
    }
    assert_eq!(ann.run(&["lock", "src/x.rs", "Makefile"]).exit, 0);
    assert_eq!(ann.run(&["lock", "./run", "--wait", "1m"]).exit, 0);
    assert_eq!(ann.run(&["--json", "lock", "-m", "why", "new.rs"]).exit, 0);
    assert_eq!(locked(&ann), ["Makefile", "new.rs", "run", "src/x.rs"]);
    assert_eq!(ann.run(&["lock", "list"]).exit, 0, "a verb stays a verb");
    assert_eq!(ann.run(&["lock", "run"]).exit, 2, "also if a file has its name");
    assert_eq!(
        ann.run(&["unlock", "src/x.rs", "run"]).stdout,
        "released run\nreleased src/x.rs\n"
    );
    assert_eq!(ann.run(&["unlock", "--all"]).exit, 0);
    assert_eq!(locked(&ann), Vec::<String>::new());
    let said = ann.run(&["lock", "relase", "src/x.rs"]);
    assert!(said.exit == 2 && said.stderr.contains("release"), "{}", said.stderr);
    let said = ann.run(&["locks", "src/x.rs"]);
    assert!(
        said.stderr
            .contains("tip: to see who holds the lock: agentcoord locks show src/x.rs"),
        "{}",
        said.stderr
    );
}

#[test]
fn synonyms_run_or_name_the_right_command() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let id = ann.data(&["tasks", "add", "x"])["task"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    assert_eq!(ann.data(&["tasks", "delete", &id])["task"]["status"], "cancelled");
    assert_eq!(ann.run(&["ls"]).exit, 0);
    assert_eq!(ann.run(&["message", "ann", "Remember this"]).exit, 0);
    let cases: [(&[&str], &str); 7] = [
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
        let said = ann.run(typed);
        assert!(
            said.exit == 2 && said.stderr.contains(&format!(": {command}\n")),
            "{typed:?}: {}",
            said.stderr
        );
        let said = ann.run(&[&["--json"], typed].concat());
        let error: serde_json::Value = serde_json::from_str(&said.stderr).unwrap();
        assert_eq!(error["error"]["next"][0], command, "{typed:?}");
    }
}

#[test]
fn reason_of_a_rejection_may_stand_after_the_id() {
    let repository = Repository::new();
    let (ann, eve) = (repository.terminal().agent("ann"), repository.terminal());
    let ask = || {
        ann.run(&["-o", "id", "approvals", "request", "deploy", "Deploy it"])
            .stdout
            .trim()
            .to_owned()
    };
    for words in [&["not today"][..], &["bad", "idea"]] {
        let id = format!("#{}", ask().to_uppercase());
        let said = eve.run(&[&["reject", &id], words].concat());
        assert!(
            said.exit == 0 && said.stdout.contains(&words.join(" ")),
            "{}{}",
            said.stdout,
            said.stderr
        );
    }
    let id = ask();
    let said = eve.run(&["reject", &id]);
    assert!(
        said.exit == 2 && said.stderr.contains(&format!("agentcoord reject {id} -m")),
        "{}",
        said.stderr
    );
}

fn copied_ids_are_ids(terminal: &Terminal) {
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
fn copied_ids_are_ids_on_files() {
    copied_ids_are_ids(&Repository::new().terminal());
}

#[test]
fn copied_ids_are_ids_on_redis() {
    let server = RedisServer::start();
    copied_ids_are_ids(&Repository::new().on_redis(&server.url()));
}

#[test]
fn path_that_resembles_a_file_is_noted_with_its_holder() {
    let repository = Repository::new();
    let (ann, ben) = (repository.terminal().agent("ann"), repository.terminal().agent("ben"));
    for path in ["src/x.rs", "src/y.rs", "my notes/a b.md"] {
        write(&repository, path);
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
    for (typed, note) in cases {
        let said = ben.run(&[&["lock"], typed].concat());
        assert!(said.stderr.contains(note), "{typed:?}: {}", said.stderr);
    }
    for typed in ["src/new.rs", "src/y.rs", "@release"] {
        let said = ben.run(&["locks", "acquire", typed]);
        assert!(!said.stderr.contains("did you mean"), "{typed}: {}", said.stderr);
    }
}

#[test]
fn both_unicode_forms_of_a_name_are_one_lock() {
    let repository = Repository::new();
    let (ann, ben) = (repository.terminal().agent("ann"), repository.terminal().agent("ben"));
    let [short, long] = ["gr\u{f6}\u{df}e.md", "gro\u{308}\u{df}e.md"];
    ann.data(&["locks", "acquire", short]);
    assert_eq!(ben.run(&["locks", "acquire", long]).exit, 4, "of a new file");
    write(&repository, short);
    assert_eq!(ben.run(&["locks", "acquire", long]).exit, 4);
    assert_eq!(ann.run(&["unlock", long]).exit, 0);
    std::fs::rename(repository.root().join(short), repository.root().join(long)).unwrap();
    ann.data(&["locks", "acquire", short]);
    assert_eq!(locked(&ann), [long], "as git and earlier releases name it");
    std::fs::rename(repository.root().join(long), repository.root().join(short)).unwrap();
    assert_eq!(ann.run(&["unlock", short]).exit, 0);
}

#[test]
fn name_that_is_spelled_like_another_is_noted() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("finch").data(&["lock", "a.rs"]);
    let said = terminal.run(&["--as", "Finch", "lock", "b.rs"]);
    assert!(
        said.stderr
            .contains("Finch is a new agent; to act as finch, add `--as finch`"),
        "{}",
        said.stderr
    );

    for (name, is_noted) in [("heron", false), ("herom", true), ("w1", false), ("w2", false)] {
        let said = terminal.run(&["--as", name, "lock", name]).stderr;
        assert_eq!(said.contains("is a new agent"), is_noted, "{name}: {said}");
    }
}

#[test]
fn moment_that_was_taken_from_words_is_told_with_its_zone() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("TZ", "JST-9");
    let said = terminal.run(&["--json", "tasks", "add", "x", "--not-before", "2030-01-31 9:00"]);
    assert!(
        said.stderr
            .contains("`2030-01-31 9:00` is Thu 2030-01-31 09:00 UTC+09:00"),
        "{}",
        said.stderr
    );
    assert!(said.stdout.contains("2030-01-31T00:00:00.000Z"), "{}", said.stdout);
    for time in ["1h30m", "10 min", "tomorrow 9:00", "2030-01-31", "23:59"] {
        assert_eq!(
            terminal.run(&["tasks", "add", "x", "--not-before", time]).exit,
            0,
            "{time}"
        );
    }
}
