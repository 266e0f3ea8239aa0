//! Text that an agent has stored can't control a terminal, whatever the command and the format.

use agentcoord::core::invisible::is_invisible;

use crate::support::terminal::{Repository, Said, Terminal};

/// A new window title, a cleared screen, a fake error line, right-to-left text, and an 8-bit escape.
const EVIL: &str = "\u{1b}]0;owned\u{7}\u{1b}[2Jinnocent\nerror: fake\r\u{202e}txt\u{200b}\u{9b}31m\u{e0041}";

fn assert_harmless(args: &[&str], output: &Said) {
    for stream in [&output.stdout, &output.stderr] {
        assert!(
            !stream.contains(|c| is_invisible(c) && c != '\n'),
            "{args:?}: {stream:?}"
        );

        let is_diagnostic = |line: &str| ["error:", "warning:"].iter().any(|prefix| line.starts_with(prefix));
        let forged = stream
            .lines()
            .filter(|line| is_diagnostic(line))
            .any(|line| line.contains("fake") && !line.contains("u{1b}"));
        assert!(!forged, "{args:?}: {stream}");
    }
}

fn assert_escaped_in_every_format(terminal: &Terminal, args: &[&str]) {
    for format in ["table", "json", "jsonl", "id"] {
        let args = [&["-o", format], args].concat();
        let output = terminal.run(&args);
        assert_eq!(output.exit, 0, "{args:?}: {}", output.stderr);
        assert_harmless(&args, &output);

        let escaped = if format == "table" { r"\u{1b}" } else { r"\u001b" };
        assert!(
            format == "id" || output.stdout.contains(escaped),
            "{args:?}: {}",
            output.stdout
        );
    }
}

#[test]
fn stored_escape_sequences_are_displayed_as_plain_text() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");

    ann.data(&["locks", "acquire", "a", "-m", EVIL]);
    ann.data(&["agents", "update", "--working-on", EVIL, "--status", EVIL]);
    let task = ann.data(&[
        "tasks",
        "add",
        EVIL,
        "--description",
        EVIL,
        "--payload",
        r#"{"a":"\u001b[2J\u202e"}"#,
    ]);
    let thread = ann.data(&["board", "post", EVIL, EVIL]);

    let diff = format!("--- a/x\n+++ b/x\n@@ -1 +1 @@\n-old\n+{EVIL}\n");
    std::fs::write(repository.root().join("evil.diff"), diff).unwrap();
    let request = [
        "--json",
        "approvals",
        "request",
        "deploy",
        EVIL,
        "--diff",
        "@evil.diff",
        "--payload",
        r#""\u001b[2J\n\u202e""#,
    ];
    let requested: serde_json::Value = serde_json::from_str(&ann.run(&request).stdout).unwrap();

    ann.data(&["audit", "log", "note", EVIL, EVIL]);

    let id = |data: &serde_json::Value, noun: &str| data[noun]["id"].as_str().unwrap().to_owned();
    let task = id(&task, "task");
    let thread = id(&thread, "thread");
    let approval = id(&requested["data"], "approval");

    for args in [
        &["status"][..],
        &["locks"],
        &["locks", "show", "a"],
        &["agents"],
        &["agents", "show", "ann"],
        &["tasks"],
        &["tasks", "show", &task],
        &["board"],
        &["board", "show", &thread],
        &["approvals"],
        &["approvals", "show", &approval],
        &["audit"],
    ] {
        assert_escaped_in_every_format(&ben, args);
    }

    let exported = ben.run(&["audit", "export", "-"]);
    assert_harmless(&["audit", "export"], &exported);
    assert!(exported.stdout.contains("owned"), "{}", exported.stderr);

    let approved = repository
        .terminal()
        .run(&["approve", &approval, "--by", "eve", "-m", EVIL]);
    assert_harmless(&["approve"], &approved);

    ben.data(&["export"]);
    for file in ["STATUS.md", "BOARD.md"] {
        let text = std::fs::read_to_string(repository.root().join(file)).unwrap();
        assert!(!text.contains(|c| is_invisible(c) && c != '\n'), "{file}: {text:?}");
    }

    assert_eq!(
        ben.data(&["locks", "show", "a"])["items"][0]["intent"],
        EVIL,
        "JSON preserves the text"
    );
}

#[test]
fn errors_escape_the_text_they_quote() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let ben = repository.terminal().agent("ben");

    ann.data(&["locks", "acquire", "a", "-m", EVIL]);
    for args in [
        &["locks", "acquire", "a"][..],
        &["locks", "acquire", EVIL],
        &["tasks", "show", EVIL],
        &["tasks", "add", "x", "--tag", EVIL],
        &["approve", EVIL],
        &["--as", EVIL, "locks", "acquire", "b"],
        &["--backend", EVIL, "status"],
        &[EVIL],
        &["locks", EVIL, "--no-such-flag"],
    ] {
        for format in ["table", "json"] {
            let args = [&["-o", format], args].concat();
            let output = ben.run(&args);
            assert_ne!(output.exit, 0, "{args:?}");
            assert_harmless(&args, &output);
        }
    }

    let refused = ben.run(&["locks", "acquire", "a"]);
    assert!(
        refused.exit == 4 && refused.stderr.lines().count() == 3,
        "{:?}",
        refused.stderr
    );
}

#[test]
fn diff_is_coloured_on_a_terminal_only() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    std::fs::write(
        repository.root().join("a.diff"),
        "--- a/x\n+++ b/x\n@@ -1 +1 @@\n-old\n+new\n",
    )
    .unwrap();
    let request = ["-o", "id", "approvals", "request", "deploy", "x", "--diff", "@a.diff"];
    let id = terminal.agent("ann").run(&request).stdout.trim().to_owned();
    let plain = terminal.run(&["approvals", "show", &id]).stdout;
    assert!(plain.contains("\n  -old\n  +new\n"), "{plain}");

    let coloured = terminal.run(&["--color", "always", "approvals", "show", &id]).stdout;
    assert!(
        coloured.contains("\u{1b}[31m  -old\u{1b}[0m\n\u{1b}[32m  +new\u{1b}[0m\n"),
        "{coloured:?}"
    );

    let payload = [
        "-o",
        "id",
        "approvals",
        "request",
        "deploy",
        "y",
        "--payload",
        r#"{"patch":"--- a\n+++ b\n@@ @@\n+x\n"}"#,
    ];
    let id = terminal.agent("ann").run(&payload).stdout.trim().to_owned();
    let shown = terminal.run(&["approvals", "show", &id]).stdout;
    assert!(
        shown.contains("payload, patch\n  --- a\n  +++ b\n  @@ @@\n  +x\n"),
        "{shown}"
    );
}
