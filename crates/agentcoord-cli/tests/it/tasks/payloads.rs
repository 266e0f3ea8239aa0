//! Payloads and results come out exactly as they went in.

use crate::support::terminal::{Repository, Terminal};

/// Pretty-printed, with numbers that `serde_json::Value` would change or refuse.
const PRETTY_JSON: &str =
    "{\n  \"z\": 3.10,\n  \"a\": [\n    8214e07,\n    123456789012345678901234,\n    1e999\n  ]\n}";
const COMPACT_JSON: &str = r#"{"z":3.10,"a":[8214e07,123456789012345678901234,1e999]}"#;

fn stdout_of(terminal: &Terminal, args: &[&str]) -> String {
    let output = terminal.run(args);
    assert_eq!(output.stderr, "", "{args:?}");
    output.stdout.trim_end().to_owned()
}

/// Checks that a command prints the value in the given field, in every format.
fn assert_printed(terminal: &Terminal, args: &[&str], field: &str) {
    for format in ["json", "jsonl"] {
        let json = stdout_of(terminal, &[&["-o", format], args].concat());
        assert!(json.contains(&format!("\"{field}\":{COMPACT_JSON}")), "{json}");
        assert_eq!(json.lines().count(), 1, "{json}");
    }

    let text = stdout_of(terminal, args).replace([' ', '\n'], "");
    assert!(text.contains(COMPACT_JSON), "{text}");
}

#[test]
fn json_keeps_its_digits_in_every_format() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let first = stdout_of(&ann, &["-o", "id", "tasks", "add", "first", "--payload", PRETTY_JSON]);
    let join = stdout_of(&ann, &["-o", "id", "tasks", "add", "join", "--depends-on", &first]);
    assert_printed(&ann, &["tasks", "show", &first], "payload");

    assert!(stdout_of(&ann, &["--json", "tasks", "claim"]).contains(COMPACT_JSON));
    stdout_of(&ann, &["tasks", "done", &first, "--result", PRETTY_JSON]);
    assert_printed(&ann, &["tasks", "show", &first], "result");
    assert_printed(&ann, &["tasks", "wait", &first], "result");
    assert_printed(&ann, &["tasks", "show", &join], "result");

    let request = [
        "-o",
        "id",
        "approvals",
        "request",
        "pay",
        "it",
        "--payload",
        PRETTY_JSON,
    ];
    let approval = ann.run(&request).stdout;
    assert_printed(&ann, &["approvals", "show", approval.trim()], "payload");
}

#[test]
fn imported_payloads_keep_their_digits() {
    let payload = r#"{"z":3.10,"a":[8214e07,123456789012345678901234]}"#;
    let task = format!(r#"{{"title": "a", "payload": {payload}}}"#);

    for document in [format!("{task}\n"), format!("{{\"tasks\": [\n{task}\n]}}")] {
        let repository = Repository::new();
        let ann = repository.terminal().agent("ann");
        std::fs::write(ann.cwd().join("tasks.json"), document).unwrap();
        ann.data(&["tasks", "import", "tasks.json"]);

        let claimed = stdout_of(&ann, &["--json", "tasks", "claim"]);
        assert!(claimed.contains(payload), "{claimed}");
    }
}

#[test]
fn text_options_never_parse_their_value() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    for text in ["3.10", "null", "\"quoted\"", "[ -f x ] && rm x"] {
        ann.data(&["tasks", "add", "a", "--payload-text", text]);
        let task = &ann.data(&["tasks", "claim"])["task"];
        assert_eq!(task["payload"], text);

        let done = ann.data(&["tasks", "done", task["id"].as_str().unwrap(), "--result-text", text]);
        assert_eq!(done["task"]["result"], text);

        let approval = ann.run(&["-o", "id", "approvals", "request", "run", "it", "--payload-text", text]);
        let shown = ann.data(&["approvals", "show", approval.stdout.trim()]);
        assert_eq!(shown["approval"]["payload"], text);
    }

    let refused = ann.run(&["tasks", "add", "a", "--payload", "[NaN]"]);
    assert_eq!(refused.exit, 2);
    assert!(refused.stderr.contains("--payload-text"), "{}", refused.stderr);
}
