//! Proofs that the audit log is unchanged: verification, anchors and the export.

use std::path::PathBuf;
use std::process::Command;

use agentcoord::core::limits::SEAL_RUN;
use agentcoord::{BackendChoice, CoordinationClient};
use serde_json::{Value, json};

use crate::terminal::{Repository, Terminal, Transcript};

fn log(terminal: &Terminal, count: usize) {
    for n in 1..=count {
        terminal.data(&["audit", "log", "test", &format!("entry {n}"), "so"]);
    }
}

fn database(repository: &Repository) -> rusqlite::Connection {
    let namespaces = repository.root().join(".git/agentcoord/namespaces");
    let namespace = std::fs::read_dir(namespaces).unwrap().next().unwrap().unwrap().path();
    rusqlite::Connection::open(namespace.join("agentcoord.db")).unwrap()
}

/// Changes the text of an entry, keeping its length.
fn edit(repository: &Repository, seq: u64) {
    let database = database(repository);
    let key = seq.to_string();
    let record: Vec<u8> = database
        .query_row("SELECT record FROM audit WHERE key = ?1", [&key], |row| row.get(0))
        .unwrap();
    let text = format!("entry {seq}");
    let at = record
        .windows(text.len())
        .position(|bytes| bytes == text.as_bytes())
        .unwrap();
    let changed = [&record[..at], b"ENTRY", &record[at + 5..]].concat();
    database
        .execute(
            "UPDATE audit SET record = ?1 WHERE key = ?2",
            rusqlite::params![changed, key],
        )
        .unwrap();
}

fn verify(terminal: &Terminal, words: &[&str]) -> (i32, Value) {
    let words = [&["--json", "audit", "verify"], words].concat();
    let said = terminal.run(&words);
    assert_eq!(said.stderr, "", "no progress bar without a terminal");
    (
        said.exit,
        serde_json::from_str::<Value>(&said.stdout).unwrap()["data"].take(),
    )
}

fn git(repository: &Repository, words: &[&str]) -> String {
    let author = ["-c", "user.name=ada", "-c", "user.email=ada@localhost"];
    let output = Command::new("git")
        .current_dir(repository.root())
        .args(author)
        .args(words)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{words:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn verify_says_what_it_has_looked_at_and_names_the_first_bad_entry() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    assert_eq!(verify(&terminal, &[]).0, 0, "an empty log is good");
    log(&terminal, 4);
    let (exit, data) = verify(&terminal, &[]);
    assert_eq!(exit, 0);
    let counts = ["entries", "sealed", "kept", "anchored", "first_bad"].map(|field| data[field].clone());
    assert_eq!(counts, [json!(4), json!(4), json!(4), Value::Null, Value::Null]);
    assert_eq!(data["head"].as_str().unwrap().len(), 64);
    edit(&repository, 3);
    let (exit, data) = verify(&terminal, &[]);
    assert_eq!(
        (exit, &data["first_bad"]["seq"], &data["first_bad"]["what"]),
        (8, &json!(3), &json!("edited"))
    );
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
fn log_that_is_missing_an_entry_is_listed_and_goes_on() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log(&terminal, 2);
    database(&repository).execute("DELETE FROM seal", []).unwrap();
    log(&terminal, 1);
    let data = terminal.data(&["audit"]);
    assert_eq!((&data["entries"], &data["sealed"]), (&json!(3), &json!(2)));
    let (exit, data) = verify(&terminal, &[]);
    assert_eq!(
        (exit, &data["first_bad"]["seq"], &data["first_bad"]["what"]),
        (8, &json!(1), &json!("unsealed"))
    );
}

#[tokio::test]
async fn search_finds_all_entries_of_an_agent_and_reads_no_run_that_has_none() -> agentcoord::Result<()> {
    let repository = Repository::new();
    let session = |name| {
        CoordinationClient::session(name)
            .dir(repository.root())
            .backend(BackendChoice::Files)
    };
    let (ada, bob) = (session("ada").await?, session("bob").await?);
    let of_ada = [1, SEAL_RUN, 3 * SEAL_RUN + 1];
    for seq in 1..=4 * SEAL_RUN {
        if of_ada.contains(&seq) { &ada } else { &bob }
            .log_decision("test", "entry", "so")
            .await?;
    }
    agentcoord::audit::seal(ada.connection(), u64::MAX).await?;
    // A search that came by the second run would find neither labels nor entries there.
    let lost = "DELETE FROM seal WHERE key = '2'; DELETE FROM audit WHERE key = '300'";
    database(&repository).execute_batch(lost).unwrap();
    let found = |more: &[&str]| {
        let data = repository
            .terminal()
            .data(&[&["audit", "--agent", "ada"], more].concat());
        let places: Vec<_> = data["items"]
            .as_array()
            .unwrap()
            .iter()
            .map(|entry| entry["seq"].clone())
            .collect();
        json!([places, data["cursor"]])
    };
    assert_eq!(found(&[]), json!([of_ada, null]));
    assert_eq!(found(&["--limit", "2"]), json!([of_ada[1..], "256"]));
    assert_eq!(found(&["--cursor", "256"]), json!([[1], null]));
    Ok(())
}

#[test]
fn anchor_in_a_file_shows_that_the_log_was_replaced() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log(&terminal, 3);
    let first = terminal.data(&["audit", "anchor", "anchors.txt"]);
    log(&terminal, 1);
    // An editor can save the file without the end of its last line.
    std::fs::write(repository.root().join("anchors.txt"), first["anchor"].as_str().unwrap()).unwrap();
    terminal.data(&["audit", "anchor", "anchors.txt"]);
    let text = std::fs::read_to_string(repository.root().join("anchors.txt")).unwrap();
    assert_eq!(text.lines().next(), first["anchor"].as_str());
    assert_eq!(text.lines().count(), 2);
    let (exit, data) = verify(&terminal, &["--anchor", "anchors.txt"]);
    assert_eq!((exit, &data["anchored"]), (0, &json!(4)));
    // The state directory is deleted, and a new log takes the place of the old one.
    let state = repository.root().join(".git/agentcoord");
    let namespace = std::fs::read_to_string(state.join("namespace")).unwrap();
    std::fs::remove_dir_all(&state).unwrap();
    let terminal = terminal.flag("--namespace").flag(namespace.trim());
    log(&terminal, 4);
    assert_eq!(verify(&terminal, &[]).0, 0);
    let (exit, data) = verify(&terminal, &["--anchor", "anchors.txt"]);
    assert_eq!(
        (exit, &data["first_bad"]["seq"], &data["first_bad"]["what"]),
        (8, &json!(1), &json!("recomputed"))
    );
    assert!(
        data["first_bad"]["why"].as_str().unwrap().contains("anchors.txt"),
        "{data}"
    );
    let said = terminal
        .clone()
        .flag("--namespace")
        .flag("other")
        .run(&["audit", "verify", "--anchor", "anchors.txt"]);
    assert_eq!(
        said.exit, 2,
        "anchors of another namespace prove nothing: {}",
        said.stderr
    );
}

#[test]
fn anchor_in_a_git_note_is_found_without_being_named() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    git(&repository, &["init", "--quiet"]);
    log(&terminal, 2);
    let said = terminal.run(&["audit", "anchor", "--git"]);
    assert_eq!(said.exit, 1, "there is no commit to put a note on: {}", said.stderr);
    git(&repository, &["commit", "--quiet", "--allow-empty", "-m", "one"]);
    terminal.data(&["audit", "anchor", "--git"]);
    log(&terminal, 1);
    terminal.data(&["audit", "anchor", "--git"]);
    git(&repository, &["commit", "--quiet", "--allow-empty", "-m", "two"]);
    log(&terminal, 1);
    let anchor = terminal.data(&["audit", "anchor", "--git"]);
    let note = git(&repository, &["notes", "--ref=agentcoord-audit", "show", "HEAD"]);
    assert_eq!(note.trim(), anchor["anchor"].as_str().unwrap());
    let (exit, data) = verify(&terminal, &[]);
    assert_eq!((exit, &data["anchored"]), (0, &json!(4)));
    // The last entry and its seal are deleted, and so is the host's record of them.
    let database = database(&repository);
    database.execute("DELETE FROM audit", []).unwrap();
    database.execute("DELETE FROM seal", []).unwrap();
    database.execute("DELETE FROM state", []).unwrap();
    for file in std::fs::read_dir(repository.root().join(".git/agentcoord/namespaces")).unwrap() {
        std::fs::remove_file(file.unwrap().path().join("audit.head")).unwrap();
    }
    let (exit, data) = verify(&terminal, &[]);
    assert_eq!(
        (exit, &data["first_bad"]["seq"], &data["first_bad"]["what"]),
        (8, &json!(1), &json!("truncated"))
    );
    assert!(
        data["first_bad"]["why"].as_str().unwrap().contains("git notes"),
        "{data}"
    );
}

/// Returns the fenced block of a language in `docs/guides/audit.md`.
fn documented(language: &str) -> String {
    let page = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../docs/guides/audit.md");
    let page = std::fs::read_to_string(page).unwrap();
    let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0.to_owned()
}

#[test]
fn export_can_be_verified_by_others() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log(&terminal, 3);
    terminal.data(&["audit", "log", "test", "quotes \" and \\ and \u{1F980}", "line\nfeed"]);
    let (_, verified) = verify(&terminal, &[]);
    let head = verified["head"].as_str().unwrap();
    let said = terminal.run(&["audit", "export"]);
    assert_eq!((said.exit, said.stdout.lines().count()), (0, 4));
    let data = terminal.data(&["audit", "export", "log.jsonl"]);
    assert_eq!(data, json!({"entries": 4, "file": "log.jsonl"}));
    assert_eq!(
        std::fs::read_to_string(repository.root().join("log.jsonl")).unwrap(),
        said.stdout
    );
    // The hashes, computed by the rule in docs/reference/semantics/audit.md.
    let mut hash = "0".repeat(64);
    for (line, seq) in said.stdout.lines().zip(1..) {
        let line: Value = serde_json::from_str(line).unwrap();
        assert_eq!(line["seq"], seq);
        let text = format!("{hash} {seq} {}\n{}", line["time"], line["entry"].as_str().unwrap());
        hash = sha256(text.as_bytes());
        assert_eq!(line["hash"], hash);
        assert!(serde_json::from_str::<Value>(line["entry"].as_str().unwrap()).unwrap()["context"].is_string());
    }
    assert_eq!(hash, head);
    // The program in docs/guides/audit.md computes the same.
    let program = documented("python");
    let run = |export: &str| {
        std::fs::write(repository.root().join("log.jsonl"), export).unwrap();
        let mut python = Command::new("python3");
        python
            .current_dir(repository.root())
            .args(["-c", &program, "log.jsonl"])
            .output()
            .expect("this test needs python3")
    };
    assert_eq!(
        String::from_utf8(run(&said.stdout).stdout).unwrap(),
        format!("4 {head}\n")
    );
    let changed = run(&said.stdout.replace("entry 2", "entry 0"));
    assert!(!changed.status.success() && String::from_utf8_lossy(&changed.stderr).contains("entry 2"));
}

fn sha256(bytes: &[u8]) -> String {
    use sha2::Digest as _;
    sha2::Sha256::digest(bytes)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

#[test]
fn anchors_in_notes_are_found_whatever_git_is_configured_to_do() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    git(&repository, &["commit", "--quiet", "--allow-empty", "-m", "one"]);
    log(&terminal, 1);
    let anchored = terminal.data(&["audit", "anchor", "--git"])["seq"].take();

    for [name, value] in [
        ["grep.lineNumber", "true"],
        ["color.grep", "always"],
        ["grep.patternType", "fixed"],
    ] {
        git(&repository, &["config", name, value]);
    }
    std::fs::write(repository.root().join(".gitattributes"), "* binary\n").unwrap();
    let note = git(&repository, &["notes", "--ref=agentcoord-audit", "list", "HEAD"]);
    let note = note.trim();
    let other = git(&repository, &["hash-object", "-w", ".gitattributes"]);
    git(&repository, &["replace", note, other.trim()]);

    let (exit, data) = verify(&terminal, &[]);
    assert_eq!((exit, &data["anchored"]), (0, &anchored));

    // A note that can't be read isn't the same as no note.
    let object = format!(".git/objects/{}/{}", &note[..2], &note[2..]);
    std::fs::remove_file(repository.root().join(object)).unwrap();
    assert_ne!(terminal.run(&["audit", "verify"]).exit, 0);
}

#[test]
fn damaged_notes_ref_is_not_taken_for_a_lack_of_anchors() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.data(&["audit", "verify"]);

    let notes = repository.root().join(".git/refs/notes");
    std::fs::create_dir_all(&notes).unwrap();
    std::fs::write(notes.join("agentcoord-audit"), "").unwrap();

    let said = terminal.run(&["audit", "verify"]);
    assert_ne!(said.exit, 0);
    assert!(said.stderr.contains("refs/notes/agentcoord-audit"), "{}", said.stderr);
}
