//! `tasks import` of plans that people and other tools keep: Markdown, Task Master, Beads.

use std::io::Write;
use std::process::Stdio;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::{Value, json};

use crate::terminal::{Repository, Said, Terminal};

fn write(repository: &Repository, name: &str, content: impl AsRef<[u8]>) {
    std::fs::write(repository.root().join(name), content).unwrap();
}

/// Returns the numbers of an answer: created, updated, closed, and existed already.
fn counts(answer: &Value) -> [u64; 4] {
    ["created", "updated", "closed", "duplicates"].map(|name| answer[name].as_u64().unwrap())
}

fn titles(terminal: &Terminal) -> Vec<String> {
    let tasks = terminal.data(&["tasks", "--limit", "1000"])["items"].take();
    let mut titles: Vec<String> = tasks
        .as_array()
        .unwrap()
        .iter()
        .map(|task| task["title"].as_str().unwrap().to_owned())
        .collect();
    titles.sort();
    titles
}

fn task(terminal: &Terminal, title: &str) -> Value {
    let tasks = terminal.data(&["tasks", "--limit", "1000"])["items"].take();
    let id = tasks
        .as_array()
        .unwrap()
        .iter()
        .find(|task| task["title"] == title)
        .unwrap()["id"]
        .clone();
    terminal.data(&["tasks", "show", id.as_str().unwrap()])["task"].take()
}

fn import_from_stdin(terminal: &Terminal, text: &[u8]) -> Said {
    let mut child = terminal
        .command(&["tasks", "import", "-"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(text).unwrap();
    crate::terminal::Running::from(child).finish()
}

const PLAN: &str = "# Shop\n\n- [x] Choose a format\n- [ ] Login\n  - [ ] Write the form\n  - [ ] Test the form\n\
                    - [ ] Invoices\n  As PDF.\n";

fn plan_is_followed(repository: &Repository, terminal: &Terminal) {
    let import = |text: &str| {
        write(repository, "PLAN.md", text);
        terminal.data(&["tasks", "import", "PLAN.md"])
    };
    assert_eq!(counts(&import(PLAN)), [4, 0, 0, 0]);
    let login = task(terminal, "Login");
    assert_eq!(login["status"], "blocked", "a task comes after its parts");
    assert_eq!(
        task(terminal, "Invoices")["description"],
        "As PDF.\n\nFrom PLAN.md: Shop"
    );
    assert_eq!(
        task(terminal, "Test the form")["description"],
        "From PLAN.md: Shop > Login"
    );
    assert_eq!(counts(&import(PLAN)), [0, 0, 0, 4]);

    let ann = terminal.agent("ann");
    let form = task(terminal, "Write the form")["id"].clone();
    ann.data(&["tasks", "claim", form.as_str().unwrap()]);
    let changed = PLAN
        .replace("Invoices", "Add invoices")
        .replace("Write the form", "Write teh form")
        .replace("[ ] Test", "[x] Test")
        .replace("# Shop\n", "# Shop\n\n- [ ] Search\n");
    write(repository, "PLAN.md", &changed);
    let shown = terminal.data(&["tasks", "import", "--dry-run", "PLAN.md"]);
    assert_eq!(counts(&shown), [1, 1, 1, 2]);
    let changes: Vec<(&Value, &Value, &Value)> = shown["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|c| (&c["change"], &c["title"], &c["was"]))
        .collect();
    let null = Value::Null;
    let expected = [
        (&json!("create"), &json!("Search"), &null),
        (&json!("complete"), &json!("Test the form"), &null),
        (&json!("update"), &json!("Add invoices"), &json!("Invoices")),
    ];
    assert_eq!(changes, expected);
    assert_eq!(
        titles(terminal),
        ["Invoices", "Login", "Test the form", "Write the form"],
        "a dry run changes nothing"
    );

    let said = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert_eq!(said.stdout, "1 task created, 1 updated, 1 closed, 2 already existed\n");
    assert!(
        said.stderr
            .contains("changed in PLAN.md, but an agent has already started or finished them: Write the form")
    );
    assert_eq!(task(terminal, "Test the form")["status"], "completed");
    assert_eq!(titles(terminal).len(), 5);
    assert_eq!(task(terminal, "Login")["depends_on"].as_array().unwrap().len(), 2);
    // What a person has changed stays, until its item changes.
    let search = task(terminal, "Search")["id"].as_str().unwrap().to_owned();
    terminal.data(&["tasks", "edit", &search, "--title", "Search by name"]);
    // Finished tasks are recognised, too.
    ann.data(&["tasks", "done", form.as_str().unwrap()]);
    let said = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert_eq!(said.stdout, "0 tasks created, 4 already existed\n");
    write(repository, "PLAN.md", PLAN.replace("- [ ] Invoices\n  As PDF.\n", ""));
    let said = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert!(
        said.stderr
            .contains("in the queue, but no longer in PLAN.md: Add invoices"),
        "{}",
        said.stderr
    );
    assert!(
        said.stderr
            .contains("open in PLAN.md, but their tasks have finished: Write the form"),
        "{}",
        said.stderr
    );
}

#[test]
fn queue_follows_a_plan_on_files() {
    let repository = Repository::new();
    plan_is_followed(&repository, &repository.terminal());
}

#[test]
fn queue_follows_a_plan_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    plan_is_followed(&repository, &repository.on_redis(&server.url()));
}

#[test]
fn content_tells_the_format_and_the_name_does_not() {
    let plain = "- [ ] Fix the login\n  As on the old page.\n- [ ] Test it\n";
    let utf_16 = |text: &str| {
        [0xfeff]
            .into_iter()
            .chain(text.encode_utf16())
            .flat_map(u16::to_le_bytes)
            .collect()
    };
    let spellings: [(&str, Vec<u8>); 8] = [
        ("plan.txt", plain.into()),
        ("plan.markdown", plain.into()),
        ("plan", plain.into()),
        ("mark.md", format!("\u{feff}{plain}").into()),
        ("dos.md", plain.replace('\n', "\r\n").into()),
        ("mac.md", plain.replace('\n', "\r").into()),
        (
            "copied.md",
            plain
                .replace("- [ ] ", "- [\u{a0}]\u{a0}")
                .replace("  As", "\u{a0} As")
                .into(),
        ),
        ("windows.md", utf_16(plain)),
    ];
    for (name, content) in spellings {
        let repository = Repository::new();
        let terminal = repository.terminal();
        write(&repository, name, &content);
        assert_eq!(
            counts(&terminal.data(&["tasks", "import", name])),
            [2, 0, 0, 0],
            "{name}"
        );
        assert_eq!(titles(&terminal), ["Fix the login", "Test it"], "{name}");
        let description = format!("As on the old page.\n\nFrom {name}");
        assert_eq!(
            task(&terminal, "Fix the login")["description"],
            description.as_str(),
            "{name}"
        );
    }
}

#[test]
fn json_is_read_in_all_its_forms() {
    let lines = "{\"title\":\"Fix the login\",\"priority\":\"high\"}\n{\"title\":\"Test it\",\"priority\":\"P2\"}\n";
    let pretty = "{\n  \"title\": \"Fix the login\",\n  \"priority\": 5\n}\n{\n  \"title\": \"Test it\"\n}\n";
    let array = "[{\"title\": \"Fix the login\", \"priority\": 5.0},\n {\"title\": \"Test it\"}]";
    let spellings = [
        ("lines", lines.to_owned()),
        ("with a mark", format!("\u{feff}{lines}")),
        ("of Windows", lines.replace('\n', "\r\n")),
        ("of an old Mac", lines.replace('\n', "\r")),
        ("with other blanks", lines.replace(":\"", ":\u{a0}\"")),
        ("one after the other", pretty.to_owned()),
        ("an array", array.to_owned()),
        ("an answer of a chat", format!("```json\n{array}\n```\n")),
        (
            "with a comment and a comma",
            format!("// Mine\n{}", array.replace("}]", "},]")),
        ),
        ("a list in an object", format!("{{\"version\": 1, \"tasks\": {array}}}")),
    ];
    for (form, text) in spellings {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let said = import_from_stdin(&terminal, text.as_bytes());
        assert_eq!(
            (said.exit, said.stdout.as_str()),
            (0, "2 tasks created\n"),
            "{form}: {}",
            said.stderr
        );
        assert_eq!(titles(&terminal), ["Fix the login", "Test it"], "{form}");
        assert_eq!(task(&terminal, "Fix the login")["priority"], 5, "{form}");
        assert_eq!(task(&terminal, "Test it")["priority"], 3, "{form}");
    }
}

#[test]
fn tasks_of_task_master_keep_their_order_and_their_parts() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut file = json!({"master": {"tasks": [
        {"id": 1, "title": "Set up", "status": "done", "dependencies": []},
        {"id": 2, "title": "Read", "description": "Read dates.", "details": "With serde.", "testStrategy": "Unit tests.",
         "status": "pending", "priority": "high", "dependencies": [1], "subtasks": [
            {"id": 1, "title": "Parse", "status": "pending", "dependencies": []},
            {"id": 2, "title": "Check", "status": "pending", "dependencies": [1]}]},
        {"id": 3, "title": "Write", "status": "pending", "priority": "low", "dependencies": [2], "subtasks": [
            {"id": 1, "title": "Format", "status": "in-progress", "dependencies": []}]},
        {"id": 4, "title": "Later", "status": "deferred", "dependencies": [], "subtasks": [
            {"id": 4, "title": "Part", "status": "pending"}, {"id": 4, "title": "Same number", "status": "pending"}]}
    ], "metadata": {"version": "1"}}});
    let import = |file: &Value| {
        write(&repository, "tasks.json", serde_json::to_string_pretty(file).unwrap());
        terminal.run(&["tasks", "import", "tasks.json"])
    };
    let said = import(&file);
    assert_eq!(said.stdout, "5 tasks created\n", "{}", said.stderr);
    assert!(
        said.stderr
            .contains("ignoring items because of their status: Later (deferred)"),
        "{}",
        said.stderr
    );
    let read = task(&terminal, "Read");
    assert_eq!(read["priority"], 5);
    let text = "Read dates.\n\nWith serde.\n\nTest strategy:\nUnit tests.\n\nFrom tasks.json: 2";
    assert_eq!(read["description"], text);
    let first = |title: &str| task(&terminal, title)["depends_on"].as_array().unwrap().len();
    // A part waits for what the whole waits for.
    assert_eq!(
        ["Parse", "Check", "Read", "Format", "Write"].map(first),
        [0, 1, 2, 1, 2]
    );
    file["master"]["tasks"][1]["title"] = json!("Completely different");
    file["master"]["tasks"][2]["subtasks"][0]["status"] = json!("done");
    assert_eq!(
        import(&file).stdout,
        "0 tasks created, 3 updated, 1 closed, 1 already existed\n"
    );
}

#[test]
fn issues_of_beads_wait_for_their_blockers_and_epics_for_their_parts() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let issue = |id: &str, title: &str, status: &str, dependencies: Value| {
        json!({"id": id, "title": title, "status": status, "priority": 1, "issue_type": "task", "labels": ["api"],
            "created_at": "2026-01-01T00:00:00Z", "dependencies": dependencies})
        .to_string()
    };
    let on = |id: &str, kind: &str| json!({"issue_id": "x", "depends_on_id": id, "type": kind});
    let lines = [
        issue("bd-1", "Epic", "open", json!([])),
        issue(
            "bd-2",
            "Part",
            "open",
            json!([on("bd-1", "parent-child"), on("bd-3", "blocks")]),
        ),
        issue("bd-3", "Blocker", "in_progress", json!([on("bd-4", "related")])),
        issue("bd-4", "Closed", "closed", json!([])),
    ];
    write(&repository, "issues.jsonl", lines.join("\n"));
    let said = terminal.run(&["tasks", "import", "issues.jsonl"]);
    assert_eq!(said.stdout, "3 tasks created\n", "{}", said.stderr);
    let of = |title: &str| {
        let task = task(&terminal, title);
        (
            task["priority"].as_u64().unwrap(),
            task["depends_on"].as_array().unwrap().len(),
            task["tags"].clone(),
        )
    };
    assert_eq!(
        ["Epic", "Part", "Blocker"].map(of),
        [1, 1, 0].map(|first| (4, first, json!(["api"])))
    );
    let circle = [
        issue("a", "A", "open", json!([on("b", "blocks")])),
        issue("b", "B", "open", json!([on("a", "blocks")])),
    ];
    write(&repository, "circle.jsonl", circle.join("\n"));
    let said = terminal.run(&["tasks", "import", "circle.jsonl"]);
    assert_eq!(said.exit, 2);
    assert!(
        said.stderr.contains("`A` and `B` depend on each other"),
        "{}",
        said.stderr
    );
}

#[test]
fn plan_of_cursor_has_its_tasks_in_the_head() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let plan = "---\nname: Login\noverview: Add it.\ntodos:\n  - id: form\n    content: \"Form: with \\\"name\\\"\"\n    \
                status: pending\n  - id: page\n    content: Page\n    status: completed\nisProject: false\n---\n\n\
                # Login\n\n1. Not a task\n";
    write(&repository, "login.plan.md", plan);
    assert_eq!(
        counts(&terminal.data(&["tasks", "import", "login.plan.md"])),
        [1, 0, 0, 0]
    );
    assert_eq!(
        task(&terminal, "Form: with \"name\"")["description"],
        "From login.plan.md: form"
    );
    assert_eq!(import_from_stdin(&terminal, plan.as_bytes()).stdout, "1 task created\n");
    let changed = plan.replace("Form: with", "Form with");
    assert_eq!(
        import_from_stdin(&terminal, changed.as_bytes()).stdout,
        "0 tasks created, 1 updated\n"
    );
}

#[test]
fn other_formats_get_one_error() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let unsupported = "in an unsupported format";
    let files: [(&[u8], &str); 10] = [
        (b"title,priority\nFix the login,1\nTest it,2\n", unsupported),
        (b"title;priority\nFix the login;1\nTest it;2\n", unsupported),
        (
            b"tasks:\n  - title: Fix the login\n    priority: 1\n  - title: Test it\n",
            "YAML",
        ),
        (
            b"<!DOCTYPE html>\n<html><body><ul><li>Fix</li></ul></body></html>\n",
            unsupported,
        ),
        (b"#+TITLE: Plan\n* DONE Fix the login\n** DONE Test it\n", "an Org file"),
        (b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR", "a binary file"),
        (b"- [ ] Gr\xf6\xdfe\n", "text in an encoding other than UTF-8"),
        (
            b"{\n  \"name\": \"shop\",\n  \"version\": \"1\"\n}\n",
            "a JSON object without a list of tasks",
        ),
        (
            b"My tasks:\n{\"title\": \"Fix the login\"}\n",
            "JSON with other text around it",
        ),
        (b"PK\x03\x04\x14\0", "a binary file"),
    ];
    for (content, format) in files {
        write(&repository, "file", content);
        let said = terminal.run(&["tasks", "import", "file"]);
        let expected = format!("error: file is {format}; nothing was written\n  supported formats are Markdown,");
        assert!(said.exit == 2 && said.stderr.starts_with(&expected), "{}", said.stderr);
        assert!(said.stderr.lines().count() <= 3, "{}", said.stderr);
    }
    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], 0);
}

#[test]
fn plan_without_check_boxes_says_what_was_taken() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let plan = "Here is my plan:\n\n1. Add a reader\n   - of dates\n2. Test it\n\nNotes:\n- be quick\n";
    let said = import_from_stdin(&terminal, plan.as_bytes());
    assert_eq!(said.stdout, "2 tasks created\n");
    assert!(
        said.stderr
            .contains("has no checkboxes, so its tasks are its numbered list items"),
        "{}",
        said.stderr
    );
    assert_eq!(
        import_from_stdin(&terminal, plan.as_bytes()).stdout,
        "0 tasks created, 2 already existed\n"
    );
    write(&repository, "PLAN.md", "# Plan\n\nNothing yet.\n");
    let said = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert!(
        said.exit == 0 && said.stderr.contains("no tasks found in PLAN.md"),
        "{}",
        said.stderr
    );
}

#[test]
fn moved_and_finished_items_keep_their_tasks_apart() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let import = |text: &str| {
        write(&repository, "PLAN.md", text);
        counts(&terminal.data(&["tasks", "import", "PLAN.md"]))
    };
    let plan = "## Login\n- [x] Write tests\n## Billing\n- [ ] Write tests\n- [ ] Add invoices\n";
    assert_eq!(import(plan), [2, 0, 0, 0]);
    assert_eq!(
        import(&plan.replace("Billing", "Invoices")),
        [0, 2, 0, 0],
        "a heading was renamed"
    );
    let done = plan
        .replace("Billing", "Invoices")
        .replace("[ ] Add invoices", "[x] Add invoices (#12)");
    assert_eq!(import(&done), [0, 0, 1, 1]);
    assert_eq!(titles(&terminal), ["Add invoices", "Write tests"]);
}

#[test]
fn whole_is_released_when_its_parts_are_ticked_off() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    write(&repository, "PLAN.md", "- [ ] Login\n  - [ ] Form\n");
    terminal.data(&["tasks", "import", "PLAN.md"]);
    assert_eq!(task(&terminal, "Login")["status"], "blocked");
    write(&repository, "PLAN.md", "- [ ] Login\n  - [x] Form\n");
    terminal.data(&["tasks", "import", "PLAN.md"]);
    assert_eq!(task(&terminal, "Login")["status"], "pending");
    let id = task(&terminal, "Login")["id"].as_str().unwrap().to_owned();
    assert_eq!(
        terminal.data(&["tasks", "done", &id])["task"]["status"],
        "completed",
        "a person has done it"
    );
}

#[test]
fn another_plan_in_the_same_file_does_not_take_the_tasks_of_the_first() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    write(
        &repository,
        "PLAN.md",
        "# Login\n- [ ] Add a form\n- [ ] Add a page\n- [ ] Send a mail\n- [ ] Write tests\n",
    );
    terminal.data(&["tasks", "import", "PLAN.md"]);
    write(
        &repository,
        "PLAN.md",
        "# Billing\n- [ ] Design invoices\n- [ ] Export as PDF\n- [ ] Write tests\n",
    );
    let said = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert_eq!(said.stdout, "3 tasks created\n");
    assert!(
        said.stderr
            .contains("in the queue, but no longer in PLAN.md: Add a form"),
        "{}",
        said.stderr
    );
    assert_eq!(titles(&terminal).len(), 7);
}

#[test]
fn the_same_steps_at_the_end_of_the_next_plan_are_new_tasks() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    write(&repository, "PLAN.md", "# Login\n- [ ] Write tests\n");
    ann.data(&["tasks", "import", "PLAN.md"]);
    let id = ann.data(&["tasks", "claim"])["task"]["id"].clone();
    ann.data(&["tasks", "done", id.as_str().unwrap()]);
    write(&repository, "PLAN.md", "# Billing\n- [ ] Write tests\n");
    assert_eq!(counts(&ann.data(&["tasks", "import", "PLAN.md"])), [1, 0, 0, 0]);
}

#[test]
fn phases_order_new_tasks_unless_that_is_turned_off() {
    for (flags, status) in [(&[][..], "blocked"), (&["--no-phases"], "pending")] {
        let repository = Repository::new();
        let terminal = repository.terminal();
        write(
            &repository,
            "PLAN.md",
            "## Phase 1\n- [ ] Build\n## Phase 2\n- [ ] Deploy\n",
        );

        let said = terminal.run(&[&["tasks", "import", "PLAN.md"], flags].concat());
        assert_eq!(said.stderr.contains("--no-phases"), flags.is_empty(), "{}", said.stderr);
        assert_eq!(task(&terminal, "Deploy")["status"], status);
    }
}
