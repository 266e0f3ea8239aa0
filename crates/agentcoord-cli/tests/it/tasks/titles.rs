//! Wherever a person or a model is shown a task's ID, its title comes with it.

use std::collections::HashSet;

use serde_json::json;

use crate::support::terminal::{Repository, Said, Terminal, hook};

/// Runs commands, and collects the lines that have a task's ID without its title.
#[derive(Default)]
struct Scanner {
    /// Each task's ID and title.
    tasks: Vec<(String, &'static str)>,
    bare_ids: Vec<String>,
}

impl Scanner {
    fn add(&mut self, terminal: &Terminal, title: &'static str, flags: &[&str]) -> String {
        let added = terminal.data(&[&["tasks", "add", title], flags].concat());
        let id = added["task"]["id"].as_str().unwrap().to_owned();
        self.tasks.push((id.clone(), title));
        id
    }

    /// Runs a command that's expected to mention a task.
    fn run(&mut self, terminal: &Terminal, args: &[&str]) {
        self.scan(&args.join(" "), &terminal.run(args));
    }

    fn scan(&mut self, command: &str, output: &Said) {
        let text = format!("{}{}", output.stdout, output.stderr);
        let mentions_a_task = self.tasks.iter().any(|(_, title)| text.contains(title));
        assert!(mentions_a_task, "`{command}` names no task:\n{text}");

        for line in text.lines() {
            for (id, title) in self.tasks.iter().filter(|(id, _)| line.contains(id)) {
                // An `id` field and a suggested command only need the title to be nearby.
                let stands_alone = line.starts_with("id ")
                    || ["show", "cancel"]
                        .iter()
                        .any(|verb| line.ends_with(&format!("tasks {verb} {id}")));
                let surroundings = if stands_alone { &text } else { line };

                if !surroundings.contains(title) {
                    self.bare_ids.push(format!("{command}: {line}"));
                }
            }
        }
    }
}

#[test]
fn task_id_is_never_shown_without_its_title() {
    let repository = Repository::new();
    let person = repository.terminal();
    let ann = person.agent("ann");
    let ben = person.agent("ben");
    let mut scanner = Scanner::default();

    let parse = scanner.add(&ann, "Parse dates", &[]);
    let ship = scanner.add(&ann, "Ship it", &["--depends-on", &parse]);
    let style = scanner.add(&ann, "Style the page", &[]);

    scanner.run(&ann, &["tasks", "claim"]);
    scanner.run(&ann, &["tasks", "claim"]);
    scanner.run(&ann, &["tasks", "start", &parse]);
    scanner.run(&ann, &["tasks", "progress", &parse, "--percent", "5"]);
    scanner.run(&ann, &["tasks", "extend", &parse, "2h"]);
    scanner.run(&ann, &["tasks", "done", &parse, "--token", "1"]);
    scanner.run(&ann, &["me"]);
    scanner.run(&ben, &["tasks", "claim"]);
    scanner.run(&ben, &["tasks", "claim", &parse]);
    scanner.run(&ben, &["tasks", "claim", &ship]);
    scanner.run(&ben, &["tasks", "done", &parse]);
    scanner.run(&ben, &["tasks", "retry", &parse]);
    for command in ["tasks", "tasks graph", "agents", "agents show ann", "status"] {
        scanner.run(&person, &command.split(' ').collect::<Vec<_>>());
    }
    scanner.run(&person, &["tasks", "show", &ship]);

    for name in ["SessionStart", "Stop"] {
        let event = json!({"hook_event_name": name, "session_id": "s1", "cwd": repository.root()});
        let output = hook(&ann, &["hook", "claude-code"], event.to_string().as_bytes());
        scanner.scan(name, &output);
    }

    scanner.run(&ann, &["tasks", "release", &style]);
    scanner.run(&person, &["tasks", "assign", &style, "ben"]);
    scanner.run(&ben, &["board", "read"]);
    scanner.run(&ben, &["tasks", "done", &style]);
    scanner.run(&ben, &["tasks", "cancel", &style]);
    scanner.run(&ann, &["tasks", "fail", &parse, "-m", "no", "--no-retry"]);
    scanner.run(&person, &["tasks", "wait", &ship]);
    for command in ["inbox", "status", "log", "audit"] {
        scanner.run(&person, &[command]);
    }

    scanner.run(&ann, &["tasks", "retry", &parse]);
    let program = env!("CARGO_BIN_EXE_agentcoord");
    for listing in ["locks", "locks show a.rs"] {
        let script = format!("'{program}' locks acquire a.rs && '{program}' {listing} >&2");
        scanner.run(&ann, &["tasks", "work", "--until-empty", "--", "sh", "-c", &script]);
        scanner.add(&ann, "Lock a file", &[]);
    }

    assert_eq!(scanner.bare_ids, [""; 0]);
}

#[test]
fn ambiguous_id_lists_its_candidates_by_title() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    // A plan's task IDs are derived from its path, so the same two always share a prefix.
    let plan: String = (0..400).map(|n| format!("- [ ] Part {n}\n")).collect();
    std::fs::write(repository.root().join("PLAN.md"), plan).unwrap();
    let imported = terminal.run(&["-o", "id", "tasks", "import", "PLAN.md"]).stdout;

    let mut prefixes = HashSet::new();
    let (number, id) = imported
        .lines()
        .enumerate()
        .find(|(_, id)| !prefixes.insert(&id[..4]))
        .unwrap();

    let error = terminal.run(&["tasks", "show", &id[..4]]).stderr;
    assert!(error.contains(&format!("{id} \"Part {number}\"")), "{error}");
}

#[test]
fn tasks_whose_ids_share_nine_digits_are_distinguished() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    // An issue's task ID is derived from its number, and both of these start with 7ea48481e.
    let issues = r#"[{"number": 78904, "title": "First"}, {"number": 86022, "title": "Second"}]"#;
    std::fs::write(repository.root().join("issues.json"), issues).unwrap();
    terminal.data(&["tasks", "import", "issues.json"]);
    assert_eq!(
        terminal.data(&["tasks", "show", "7ea48481e"])["task"]["title"],
        "Second"
    );

    // Finished tasks are listed last, so the longer ID now comes first.
    terminal.data(&["tasks", "cancel", "7ea48481"]);
    let error = terminal.run(&["tasks", "show", "7ea4848"]).stderr;
    assert!(error.contains(r#"7ea48481e "Second", 7ea48481 "First""#), "{error}");
}

#[test]
fn a_users_own_title_and_tags_are_not_taken_for_a_teams() {
    let repository = Repository::new();
    let person = repository.terminal();

    for (title, tag) in [("Dropped: calls", "item:42"), ("Ship it", "item:20270101")] {
        let added = person.data(&["tasks", "add", title, "--tag", tag]);
        let id = added["task"]["id"].as_str().unwrap();
        assert!(person.run(&["tasks"]).stdout.contains(tag), "{tag}");

        person.data(&["tasks", "cancel", id]);
        let retried = person.run(&["tasks", "retry", id]);
        assert_eq!(retried.stdout + &retried.stderr, format!("{id}  ready  {title}\n"));

        person.data(&["tasks", "done", id]);
        let shown = person.run(&["tasks", "show", id]).stdout;
        assert!(shown.contains("done") && !shown.contains("dropped"), "{shown}");
    }
}
