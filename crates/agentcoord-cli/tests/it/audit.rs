//! Detecting changes to the audit log, with verification, anchors and exports.

use std::path::PathBuf;
use std::process::Command;

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord::core::limits::SEAL_RUN;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::support::terminal::{Repository, Terminal, Transcript};

fn add_entries(terminal: &Terminal, count: usize) {
    for n in 1..=count {
        terminal.data(&["audit", "log", "test", &format!("entry {n}"), "so"]);
    }
}

pub(crate) fn open_database(repository: &Repository) -> rusqlite::Connection {
    let namespaces = repository.root().join(".git/agentcoord/namespaces");
    let namespace = std::fs::read_dir(namespaces).unwrap().next().unwrap().unwrap().path();
    rusqlite::Connection::open(namespace.join("agentcoord.db")).unwrap()
}

/// Changes the text of an entry, keeping its length.
fn edit_entry(repository: &Repository, seq: u64) {
    let database = open_database(repository);
    let key = seq.to_string();
    let record: Vec<u8> = database
        .query_row("SELECT record FROM audit WHERE key = ?1", [&key], |row| row.get(0))
        .unwrap();

    let text = format!("entry {seq}");
    let offset = record
        .windows(text.len())
        .position(|bytes| bytes == text.as_bytes())
        .unwrap();
    let changed = [&record[..offset], b"ENTRY", &record[offset + 5..]].concat();

    database
        .execute(
            "UPDATE audit SET record = ?1 WHERE key = ?2",
            rusqlite::params![changed, key],
        )
        .unwrap();
}

fn verify(terminal: &Terminal, args: &[&str]) -> (i32, Value) {
    let args = [&["--json", "audit", "verify"], args].concat();
    let output = terminal.run(&args);
    assert_eq!(output.stderr, "", "no progress bar without a terminal");
    (output.exit, output.data())
}

/// Runs `audit verify`, asserts that it reports `problem` at entry `seq`, and returns its data.
#[track_caller]
fn expect_bad_entry(terminal: &Terminal, args: &[&str], seq: u64, problem: &str) -> Value {
    let (exit, data) = verify(terminal, args);
    assert_eq!(exit, 8, "{data}");
    assert_eq!(data["first_bad"]["seq"], seq);
    assert_eq!(data["first_bad"]["what"], problem);
    data
}

#[test]
fn verify_reports_counts_and_the_first_bad_entry() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    assert_eq!(verify(&terminal, &[]).0, 0, "an empty log is good");

    add_entries(&terminal, 4);
    let (exit, data) = verify(&terminal, &[]);
    assert_eq!(exit, 0);
    let counts = ["entries", "sealed", "kept", "anchored", "first_bad"].map(|field| data[field].clone());
    assert_eq!(counts, [json!(4), json!(4), json!(4), Value::Null, Value::Null]);
    assert_eq!(data["head"].as_str().unwrap().len(), 64);

    edit_entry(&repository, 3);
    let data = expect_bad_entry(&terminal, &[], 3, "edited");
    assert_eq!(data["head"], Value::Null);

    let mut transcript = Transcript::new(&repository);
    transcript.run("eve", &terminal, &["audit", "verify"]);
    transcript.run("eve", &terminal, &["audit", "verify", "-o", "id"]);
    transcript.run("eve", &terminal, &["audit", "verify", "--anchor", "nowhere"]);
    transcript.run("eve", &terminal, &["audit", "anchor"]);
    transcript.run("eve", &terminal, &["audit", "anchor", "--git"]);
    transcript.check("audit_verify");
}

#[test]
fn log_with_missing_seals_can_still_be_listed_and_extended() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add_entries(&terminal, 2);
    open_database(&repository).execute("DELETE FROM seal", []).unwrap();
    add_entries(&terminal, 1);

    let data = terminal.data(&["audit"]);
    assert_eq!((&data["entries"], &data["sealed"]), (&json!(3), &json!(2)));
    expect_bad_entry(&terminal, &[], 1, "unsealed");
}

#[tokio::test]
async fn search_by_agent_skips_runs_without_its_entries() -> agentcoord::Result<()> {
    let repository = Repository::new();
    let session = |name| {
        CoordinationClient::session(name)
            .isolated()
            .dir(repository.root())
            .backend(BackendChoice::Sqlite)
    };
    let ada = session("ada").await?;
    let bob = session("bob").await?;

    let ada_entries = [1, SEAL_RUN, 3 * SEAL_RUN + 1];
    for seq in 1..=4 * SEAL_RUN {
        let author = if ada_entries.contains(&seq) { &ada } else { &bob };
        author.log_decision("test", "entry", "so").await?;
    }
    agentcoord::audit::seal(ada.connection(), u64::MAX).await?;

    // Damage the second run, so that a search fails if it reads that run.
    let damage = "DELETE FROM seal WHERE key = '2'; DELETE FROM audit WHERE key = '300'";
    open_database(&repository).execute_batch(damage).unwrap();

    let search = |options: &[&str]| {
        let data = repository
            .terminal()
            .data(&[&["audit", "--agent", "ada"], options].concat());
        let entries = data["items"].as_array().unwrap();
        let seqs: Vec<_> = entries.iter().map(|entry| &entry["seq"]).collect();
        json!([seqs, data["cursor"]])
    };

    assert_eq!(search(&[]), json!([ada_entries, null]));
    assert_eq!(search(&["--limit", "2"]), json!([ada_entries[1..], "256"]));
    assert_eq!(search(&["--cursor", "256"]), json!([[1], null]));
    Ok(())
}

#[test]
fn anchor_in_a_file_shows_that_the_log_was_replaced() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add_entries(&terminal, 3);
    let first = terminal.data(&["audit", "anchor", "anchors.txt"]);
    add_entries(&terminal, 1);

    // An editor can save the file without a final newline.
    repository.write("anchors.txt", first["anchor"].as_str().unwrap());
    terminal.data(&["audit", "anchor", "anchors.txt"]);

    let text = std::fs::read_to_string(repository.root().join("anchors.txt")).unwrap();
    assert_eq!(text.lines().next(), first["anchor"].as_str());
    assert_eq!(text.lines().count(), 2);
    let (exit, data) = verify(&terminal, &["--anchor", "anchors.txt"]);
    assert_eq!((exit, &data["anchored"]), (0, &json!(4)));

    // Delete the state directory, and replace the log with a new one.
    let state = repository.root().join(".git/agentcoord");
    let namespace = std::fs::read_to_string(state.join("namespace")).unwrap();
    std::fs::remove_dir_all(&state).unwrap();

    let terminal = terminal.flag("--namespace").flag(namespace.trim());
    add_entries(&terminal, 4);
    assert_eq!(verify(&terminal, &[]).0, 0);
    let data = expect_bad_entry(&terminal, &["--anchor", "anchors.txt"], 1, "recomputed");
    assert!(
        data["first_bad"]["why"].as_str().unwrap().contains("anchors.txt"),
        "{data}"
    );

    let other = terminal.flag("--namespace").flag("other");
    let output = other.run(&["audit", "verify", "--anchor", "anchors.txt"]);
    assert_eq!(
        output.exit, 2,
        "anchors of another namespace prove nothing: {}",
        output.stderr
    );
}

#[test]
fn anchor_in_a_git_note_is_found_automatically() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add_entries(&terminal, 2);
    let output = terminal.run(&["audit", "anchor", "--git"]);
    assert_eq!(output.exit, 1, "there is no commit to put a note on: {}", output.stderr);

    repository.commit("one");
    terminal.data(&["audit", "anchor", "--git"]);
    add_entries(&terminal, 1);
    terminal.data(&["audit", "anchor", "--git"]);
    repository.commit("two");
    add_entries(&terminal, 1);
    let anchor = terminal.data(&["audit", "anchor", "--git"]);

    let note = repository.git(&["notes", "--ref=agentcoord-audit", "show", "HEAD"]);
    assert_eq!(note.trim(), anchor["anchor"].as_str().unwrap());
    let (exit, data) = verify(&terminal, &[]);
    assert_eq!((exit, &data["anchored"]), (0, &json!(4)));

    // Delete the entries and their seals, along with the host's record of them.
    let database = open_database(&repository);
    database.execute("DELETE FROM audit", []).unwrap();
    database.execute("DELETE FROM seal", []).unwrap();
    database.execute("DELETE FROM state", []).unwrap();
    for file in std::fs::read_dir(repository.root().join(".git/agentcoord/namespaces")).unwrap() {
        std::fs::remove_file(file.unwrap().path().join("audit.head")).unwrap();
    }

    let data = expect_bad_entry(&terminal, &[], 1, "truncated");
    assert!(
        data["first_bad"]["why"].as_str().unwrap().contains("git notes"),
        "{data}"
    );
}

/// Returns the code block for `language` in `docs/guides/audit.md`.
fn read_documented_example(language: &str) -> String {
    let page = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../docs/guides/audit.md");
    let page = std::fs::read_to_string(page).unwrap();
    let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0.to_owned()
}

#[test]
fn export_can_be_verified_by_others() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    add_entries(&terminal, 3);
    terminal.data(&["audit", "log", "test", "quotes \" and \\ and \u{1F980}", "line\nfeed"]);
    let (_, verified) = verify(&terminal, &[]);
    let head = verified["head"].as_str().unwrap();

    let output = terminal.run(&["audit", "export"]);
    assert_eq!((output.exit, output.stdout.lines().count()), (0, 4));
    let data = terminal.data(&["audit", "export", "log.jsonl"]);
    assert_eq!(data, json!({"entries": 4, "file": "log.jsonl"}));
    assert_eq!(
        std::fs::read_to_string(repository.root().join("log.jsonl")).unwrap(),
        output.stdout
    );

    // Recompute the hashes by the rule in docs/reference/semantics/audit.md.
    let mut hash = "0".repeat(64);
    for (line, seq) in output.stdout.lines().zip(1..) {
        let line: Value = serde_json::from_str(line).unwrap();
        assert_eq!(line["seq"], seq);
        let text = format!("{hash} {seq} {}\n{}", line["time"], line["entry"].as_str().unwrap());
        hash = agentcoord::core::op::hex(&Sha256::digest(text));
        assert_eq!(line["hash"], hash);
        assert!(serde_json::from_str::<Value>(line["entry"].as_str().unwrap()).unwrap()["context"].is_string());
    }
    assert_eq!(hash, head);

    // The program in docs/guides/audit.md computes the same head.
    let program = read_documented_example("python");
    let check_export = |export: &str| {
        repository.write("log.jsonl", export);
        let mut python = Command::new("python3");
        python
            .current_dir(repository.root())
            .args(["-c", &program, "log.jsonl"]);
        python.output().expect("this test needs python3")
    };
    assert_eq!(check_export(&output.stdout).stdout, format!("4 {head}\n").as_bytes());

    let changed = check_export(&output.stdout.replace("entry 2", "entry 0"));
    assert!(!changed.status.success() && String::from_utf8_lossy(&changed.stderr).contains("entry 2"));
}

#[test]
fn anchors_in_notes_are_found_whatever_git_is_configured_to_do() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    repository.commit("one");
    add_entries(&terminal, 1);
    let anchored = terminal.data(&["audit", "anchor", "--git"])["seq"].take();

    for [name, value] in [
        ["grep.lineNumber", "true"],
        ["color.grep", "always"],
        ["grep.patternType", "fixed"],
    ] {
        repository.git(&["config", name, value]);
    }
    repository.write(".gitattributes", "* binary\n");
    let note = repository.git(&["notes", "--ref=agentcoord-audit", "list", "HEAD"]);
    let note = note.trim();
    let other = repository.git(&["hash-object", "-w", ".gitattributes"]);
    repository.git(&["replace", note, other.trim()]);

    let (exit, data) = verify(&terminal, &[]);
    assert_eq!((exit, &data["anchored"]), (0, &anchored));

    // A note that can't be read isn't the same as no note.
    let object = format!(".git/objects/{}/{}", &note[..2], &note[2..]);
    std::fs::remove_file(repository.root().join(object)).unwrap();
    assert_ne!(terminal.run(&["audit", "verify"]).exit, 0);
}

#[test]
fn damaged_notes_ref_fails_verification() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.data(&["audit", "verify"]);

    let notes = repository.root().join(".git/refs/notes");
    std::fs::create_dir_all(&notes).unwrap();
    std::fs::write(notes.join("agentcoord-audit"), "").unwrap();

    let output = terminal.run(&["audit", "verify"]);
    assert_ne!(output.exit, 0);
    assert!(
        output.stderr.contains("refs/notes/agentcoord-audit"),
        "{}",
        output.stderr
    );
}
