//! Importing plans from Markdown, Task Master and Beads with `tasks import`.

use std::io::Write;
use std::process::Stdio;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::{Value, json};

use crate::support::terminal::{Repository, Running, Said, Terminal};

fn write_file(repository: &Repository, name: &str, content: impl AsRef<[u8]>) {
    std::fs::write(repository.root().join(name), content).unwrap();
}

/// Returns how many tasks an import created, updated, closed and skipped as duplicates.
fn counts(summary: &Value) -> [u64; 4] {
    ["created", "updated", "closed", "duplicates"].map(|name| summary[name].as_u64().unwrap())
}

fn list_titles(terminal: &Terminal) -> Vec<String> {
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

fn find_task(terminal: &Terminal, title: &str) -> Value {
    let tasks = terminal.data(&["tasks", "--limit", "1000"])["items"].take();
    let task = tasks.as_array().unwrap().iter().find(|task| task["title"] == title);
    let id = task.unwrap()["id"].as_str().unwrap();
    terminal.data(&["tasks", "show", id])["task"].take()
}

fn import_from_stdin(terminal: &Terminal, text: &[u8]) -> Said {
    let mut child = terminal
        .command(&["tasks", "import", "-"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(text).unwrap();
    Running::from(child).finish()
}

const PLAN: &str = "# Shop\n\n- [x] Choose a format\n- [ ] Login\n  - [ ] Write the form\n  - [ ] Test the form\n\
                    - [ ] Invoices\n  As PDF.\n";

fn check_queue_follows_plan(repository: &Repository, terminal: &Terminal) {
    let import = |text: &str| {
        write_file(repository, "PLAN.md", text);
        terminal.data(&["tasks", "import", "PLAN.md"])
    };

    assert_eq!(counts(&import(PLAN)), [4, 0, 0, 0]);
    let login = find_task(terminal, "Login");
    assert_eq!(login["status"], "blocked", "a task waits for its subtasks");
    assert_eq!(
        find_task(terminal, "Invoices")["description"],
        "As PDF.\n\nFrom PLAN.md: Shop"
    );
    assert_eq!(
        find_task(terminal, "Test the form")["description"],
        "From PLAN.md: Shop > Login"
    );

    assert_eq!(counts(&import(PLAN)), [0, 0, 0, 4]);

    let ann = terminal.agent("ann");
    let form = find_task(terminal, "Write the form")["id"].clone();
    ann.data(&["tasks", "claim", form.as_str().unwrap()]);

    let changed = PLAN
        .replace("Invoices", "Add invoices")
        .replace("Write the form", "Write teh form")
        .replace("[ ] Test", "[x] Test")
        .replace("# Shop\n", "# Shop\n\n- [ ] Search\n");
    write_file(repository, "PLAN.md", &changed);

    let dry_run = terminal.data(&["tasks", "import", "--dry-run", "PLAN.md"]);
    assert_eq!(counts(&dry_run), [1, 1, 1, 2]);
    let changes: Vec<(&Value, &Value, &Value)> = dry_run["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|change| (&change["change"], &change["title"], &change["was"]))
        .collect();
    let null = Value::Null;
    let expected = [
        (&json!("create"), &json!("Search"), &null),
        (&json!("complete"), &json!("Test the form"), &null),
        (&json!("update"), &json!("Add invoices"), &json!("Invoices")),
    ];
    assert_eq!(changes, expected);
    assert_eq!(
        list_titles(terminal),
        ["Invoices", "Login", "Test the form", "Write the form"],
        "a dry run changes nothing"
    );

    let output = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert_eq!(
        output.stdout,
        "1 task created, 1 updated, 1 closed, 2 already existed\n"
    );
    assert!(
        output
            .stderr
            .contains("changed in PLAN.md, but an agent has already started or finished them: Write the form")
    );
    assert_eq!(find_task(terminal, "Test the form")["status"], "completed");
    assert_eq!(list_titles(terminal).len(), 5);
    assert_eq!(find_task(terminal, "Login")["depends_on"].as_array().unwrap().len(), 2);

    // A manual edit is kept until the plan item itself changes.
    let search = find_task(terminal, "Search")["id"].as_str().unwrap().to_owned();
    terminal.data(&["tasks", "edit", &search, "--title", "Search by name"]);

    // Finished tasks are recognized, too.
    ann.data(&["tasks", "done", form.as_str().unwrap()]);
    let output = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert_eq!(output.stdout, "0 tasks created, 4 already existed\n");

    write_file(repository, "PLAN.md", PLAN.replace("- [ ] Invoices\n  As PDF.\n", ""));
    let output = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert!(
        output.stderr.contains("no longer in PLAN.md: Add invoices"),
        "{}",
        output.stderr
    );
    assert!(
        output.stderr.contains(
            "open in PLAN.md, but their tasks have finished (to queue one again, change its title): Write the form"
        ),
        "{}",
        output.stderr
    );
}

#[test]
fn queue_follows_a_plan_on_sqlite() {
    let repository = Repository::new();
    check_queue_follows_plan(&repository, &repository.terminal());
}

#[test]
fn queue_follows_a_plan_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    check_queue_follows_plan(&repository, &repository.on_redis(&server.url()));
}

#[test]
fn format_is_detected_from_content_not_file_name() {
    let plain = "- [ ] Fix the login\n  As on the old page.\n- [ ] Test it\n";
    let utf_16 = |text: &str| {
        [0xfeff]
            .into_iter()
            .chain(text.encode_utf16())
            .flat_map(u16::to_le_bytes)
            .collect()
    };

    let variants: [(&str, Vec<u8>); 8] = [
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
    for (name, content) in variants {
        let repository = Repository::new();
        let terminal = repository.terminal();

        write_file(&repository, name, &content);
        assert_eq!(
            counts(&terminal.data(&["tasks", "import", name])),
            [2, 0, 0, 0],
            "{name}"
        );
        assert_eq!(list_titles(&terminal), ["Fix the login", "Test it"], "{name}");

        let description = format!("As on the old page.\n\nFrom {name}");
        assert_eq!(
            find_task(&terminal, "Fix the login")["description"],
            description.as_str(),
            "{name}"
        );
    }
}

#[test]
fn json_is_accepted_in_every_common_form() {
    let lines = "{\"title\":\"Fix the login\",\"priority\":\"high\"}\n{\"title\":\"Test it\",\"priority\":\"P2\"}\n";
    let pretty = "{\n  \"title\": \"Fix the login\",\n  \"priority\": 5\n}\n{\n  \"title\": \"Test it\"\n}\n";
    let array = "[{\"title\": \"Fix the login\", \"priority\": 5.0},\n {\"title\": \"Test it\"}]";
    let variants = [
        ("lines", lines.to_owned()),
        ("with a BOM", format!("\u{feff}{lines}")),
        ("with CRLF line endings", lines.replace('\n', "\r\n")),
        ("with CR line endings", lines.replace('\n', "\r")),
        ("concatenated objects", pretty.to_owned()),
        ("an array", array.to_owned()),
        ("in a code fence", format!("```json\n{array}\n```\n")),
        (
            "with a comment and a comma",
            format!("// Mine\n{}", array.replace("}]", "},]")),
        ),
        ("a list in an object", format!("{{\"version\": 1, \"tasks\": {array}}}")),
    ];
    for (form, text) in variants {
        let repository = Repository::new();
        let terminal = repository.terminal();

        let output = import_from_stdin(&terminal, text.as_bytes());
        assert_eq!(
            (output.exit, output.stdout.as_str()),
            (0, "2 tasks created\n"),
            "{form}: {}",
            output.stderr
        );
        assert_eq!(list_titles(&terminal), ["Fix the login", "Test it"], "{form}");
        assert_eq!(find_task(&terminal, "Fix the login")["priority"], 5, "{form}");
        assert_eq!(find_task(&terminal, "Test it")["priority"], 3, "{form}");
    }
}

#[test]
fn task_master_import_keeps_dependencies_and_subtasks() {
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
        write_file(&repository, "tasks.json", serde_json::to_string_pretty(file).unwrap());
        terminal.run(&["tasks", "import", "tasks.json"])
    };

    let output = import(&file);
    assert_eq!(output.stdout, "5 tasks created\n", "{}", output.stderr);
    assert!(
        output
            .stderr
            .contains("ignoring items because of their status: Later (deferred)"),
        "{}",
        output.stderr
    );

    let read = find_task(&terminal, "Read");
    assert_eq!(read["priority"], 5);
    let description = "Read dates.\n\nWith serde.\n\nTest strategy:\nUnit tests.\n\nFrom tasks.json: 2";
    assert_eq!(read["description"], description);

    let count_dependencies = |title: &str| find_task(&terminal, title)["depends_on"].as_array().unwrap().len();
    // A subtask inherits its parent's dependencies.
    assert_eq!(
        ["Parse", "Check", "Read", "Format", "Write"].map(count_dependencies),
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
fn beads_issues_depend_on_their_blockers_and_epics_on_their_children() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let issue = |id: &str, title: &str, status: &str, dependencies: Value| {
        json!({"id": id, "title": title, "status": status, "priority": 1, "issue_type": "task", "labels": ["api"],
            "created_at": "2026-01-01T00:00:00Z", "dependencies": dependencies})
        .to_string()
    };
    let link = |id: &str, kind: &str| json!({"issue_id": "x", "depends_on_id": id, "type": kind});

    let lines = [
        issue("bd-1", "Epic", "open", json!([])),
        issue(
            "bd-2",
            "Part",
            "open",
            json!([link("bd-1", "parent-child"), link("bd-3", "blocks")]),
        ),
        issue("bd-3", "Blocker", "in_progress", json!([link("bd-4", "related")])),
        issue("bd-4", "Closed", "closed", json!([])),
    ];
    write_file(&repository, "issues.jsonl", lines.join("\n"));

    let output = terminal.run(&["tasks", "import", "issues.jsonl"]);
    assert_eq!(output.stdout, "3 tasks created\n", "{}", output.stderr);

    let summarize = |title: &str| {
        let task = find_task(&terminal, title);
        (
            task["priority"].as_u64().unwrap(),
            task["depends_on"].as_array().unwrap().len(),
            task["tags"].clone(),
        )
    };
    assert_eq!(
        ["Epic", "Part", "Blocker"].map(summarize),
        [1, 1, 0].map(|dependency_count| (4, dependency_count, json!(["api"])))
    );

    let cycle = [
        issue("a", "A", "open", json!([link("b", "blocks")])),
        issue("b", "B", "open", json!([link("a", "blocks")])),
    ];
    write_file(&repository, "circle.jsonl", cycle.join("\n"));
    let output = terminal.run(&["tasks", "import", "circle.jsonl"]);
    assert_eq!(output.exit, 2);
    assert!(
        output.stderr.contains("`A` and `B` depend on each other"),
        "{}",
        output.stderr
    );
}

#[test]
fn cursor_plan_is_read_from_its_front_matter() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let plan = "---\nname: Login\noverview: Add it.\ntodos:\n  - id: form\n    content: \"Form: with \\\"name\\\"\"\n    \
                status: pending\n  - id: page\n    content: Page\n    status: completed\nisProject: false\n---\n\n\
                # Login\n\n1. Not a task\n";

    write_file(&repository, "login.plan.md", plan);
    assert_eq!(
        counts(&terminal.data(&["tasks", "import", "login.plan.md"])),
        [1, 0, 0, 0]
    );
    assert_eq!(
        find_task(&terminal, "Form: with \"name\"")["description"],
        "From login.plan.md: form"
    );
    assert_eq!(import_from_stdin(&terminal, plan.as_bytes()).stdout, "1 task created\n");

    let changed = plan.replace("Form: with", "Form with");
    let refusal = import_from_stdin(&terminal, changed.as_bytes());
    assert_eq!(refusal.exit, 2);
    let (_, advice) = refusal.stderr.split_once("agentcoord tasks edit ").unwrap();
    terminal.data(&["tasks", "edit", &advice[..8], "--title", "Form with \"name\""]);
    assert_eq!(
        import_from_stdin(&terminal, changed.as_bytes()).stdout,
        "0 tasks created, 1 updated\n"
    );
}

#[test]
fn unsupported_formats_get_a_single_error() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let not_text = "not UTF-8 text (save it as UTF-8, or convert it with `iconv -f ENCODING -t UTF-8`)";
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
        (b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR", not_text),
        (b"- [ ] Gr\xf6\xdfe\n", not_text),
        (
            b"{\n  \"name\": \"shop\",\n  \"version\": \"1\"\n}\n",
            "a JSON object without a list of tasks",
        ),
        (
            b"My tasks:\n{\"title\": \"Fix the login\"}\n",
            "JSON with other text around it",
        ),
        (b"PK\x03\x04\x14\0", not_text),
    ];
    for (content, format) in files {
        write_file(&repository, "file", content);
        let output = terminal.run(&["tasks", "import", "file"]);

        let expected = format!("error: file is {format}; nothing was written\n  supported formats are Markdown,");
        assert!(
            output.exit == 2 && output.stderr.starts_with(&expected),
            "{}",
            output.stderr
        );
        assert!(output.stderr.lines().count() <= 3, "{}", output.stderr);
    }

    assert_eq!(terminal.data(&["status"])["tasks"]["pending"], 0);
}

#[test]
fn plan_without_checkboxes_reports_what_was_imported() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let plan = "Here is my plan:\n\n1. Add a reader\n   - of dates\n2. Test it\n\nNotes:\n- be quick\n";

    let output = import_from_stdin(&terminal, plan.as_bytes());
    assert_eq!(output.stdout, "2 tasks created\n");
    assert!(
        output
            .stderr
            .contains("has no checkboxes, so its tasks are its numbered list items"),
        "{}",
        output.stderr
    );
    assert_eq!(
        import_from_stdin(&terminal, plan.as_bytes()).stdout,
        "0 tasks created, 2 already existed\n"
    );

    write_file(&repository, "PLAN.md", "# Plan\n\nNothing yet.\n");
    let output = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert!(
        output.exit == 0 && output.stderr.contains("no tasks found in PLAN.md"),
        "{}",
        output.stderr
    );
}

#[test]
fn moved_and_finished_items_keep_their_own_tasks() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let import = |text: &str| {
        write_file(&repository, "PLAN.md", text);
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
    assert_eq!(list_titles(&terminal), ["Add invoices", "Write tests"]);
}

#[test]
fn parent_is_unblocked_when_its_subtasks_are_ticked() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    write_file(&repository, "PLAN.md", "- [ ] Login\n  - [ ] Form\n");

    terminal.data(&["tasks", "import", "PLAN.md"]);
    assert_eq!(find_task(&terminal, "Login")["status"], "blocked");

    write_file(&repository, "PLAN.md", "- [ ] Login\n  - [x] Form\n");
    terminal.data(&["tasks", "import", "PLAN.md"]);
    assert_eq!(find_task(&terminal, "Login")["status"], "pending");

    let id = find_task(&terminal, "Login")["id"].as_str().unwrap().to_owned();
    assert_eq!(
        terminal.data(&["tasks", "done", &id])["task"]["status"],
        "completed",
        "a person can complete it without a claim"
    );
}

#[test]
fn new_plan_in_the_same_file_does_not_reuse_the_old_tasks() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    write_file(
        &repository,
        "PLAN.md",
        "# Login\n- [ ] Add a form\n- [ ] Add a page\n- [ ] Send a mail\n- [ ] Write tests\n",
    );
    terminal.data(&["tasks", "import", "PLAN.md"]);
    write_file(
        &repository,
        "PLAN.md",
        "# Billing\n- [ ] Design invoices\n- [ ] Export as PDF\n- [ ] Write tests\n",
    );

    let output = terminal.run(&["tasks", "import", "PLAN.md"]);
    assert_eq!(output.stdout, "3 tasks created, 4 closed\n");
    assert!(
        output.stderr.contains("no longer in PLAN.md: Add a form"),
        "{}",
        output.stderr
    );
    assert_eq!(list_titles(&terminal).len(), 7);
}

#[test]
fn step_repeated_in_the_next_plan_is_a_new_task() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    write_file(&repository, "PLAN.md", "# Login\n- [ ] Write tests\n");
    ann.data(&["tasks", "import", "PLAN.md"]);
    let id = ann.data(&["tasks", "claim"])["task"]["id"].clone();
    ann.data(&["tasks", "done", id.as_str().unwrap()]);

    write_file(&repository, "PLAN.md", "# Billing\n- [ ] Write tests\n");
    assert_eq!(counts(&ann.data(&["tasks", "import", "PLAN.md"])), [1, 0, 0, 0]);
}

#[test]
fn phases_order_new_tasks_unless_that_is_turned_off() {
    for (flags, status) in [(&[][..], "blocked"), (&["--no-phases"], "pending")] {
        let repository = Repository::new();
        let terminal = repository.terminal();
        write_file(
            &repository,
            "PLAN.md",
            "## Phase 1\n- [ ] Build\n## Phase 2\n- [ ] Deploy\n",
        );

        let output = terminal.run(&[&["tasks", "import", "PLAN.md"], flags].concat());
        assert_eq!(
            output.stderr.contains("--no-phases"),
            flags.is_empty(),
            "{}",
            output.stderr
        );
        assert_eq!(find_task(&terminal, "Deploy")["status"], status);
    }
}
