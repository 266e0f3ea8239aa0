//! Restored backups and power cuts: the store goes on with what it has, gives no token twice, and says what is missing.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::terminal::{Repository, Terminal};

/// Returns the database, its log, and the index of the log.
fn database(repository: &Repository) -> [PathBuf; 3] {
    let namespaces = repository.root().join(".git/agentcoord/namespaces");
    let dir = fs::read_dir(namespaces).unwrap().next().unwrap().unwrap().path();
    ["", "-wal", "-shm"].map(|end| dir.join(format!("agentcoord.db{end}")))
}

/// Makes a backup with SQLite, as people do it.
fn back_up(repository: &Repository) -> PathBuf {
    let backup = repository.root().join("backup.db");
    let database = rusqlite::Connection::open(&database(repository)[0]).unwrap();
    database.execute("VACUUM INTO ?1", [backup.to_str().unwrap()]).unwrap();
    backup
}

fn acquire(terminal: &Terminal, path: &str) -> u64 {
    terminal.data(&["locks", "acquire", path])["token"].as_u64().unwrap()
}

fn locked(terminal: &Terminal) -> Vec<Value> {
    terminal.data(&["locks"])["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|lock| lock["path"].clone())
        .collect()
}

fn remove(files: &[PathBuf]) {
    // SQLite may have removed the log already.
    files
        .iter()
        .filter(|file| file.exists())
        .for_each(|file| fs::remove_file(file).unwrap());
}

#[test]
fn backup_can_be_restored_even_if_old_database_files_remain() {
    for (removed, has_asked) in [(0..3, false), (0..3, true), (0..1, true)] {
        let repository = Repository::new();
        let terminal = repository.terminal();
        let ann = terminal.agent("ann");
        acquire(&ann, "kept");
        let backup = back_up(&repository);
        let lost = acquire(&ann, "lost");
        let files = database(&repository);
        remove(&files[removed.clone()]);
        if has_asked {
            let said = terminal.run(&["locks"]);
            assert!(
                said.exit == 5 && said.stderr.contains("from a backup"),
                "{} {}",
                said.exit,
                said.stderr
            );
            assert!(!files[0].exists(), "a refused command creates no database");
        }
        fs::copy(&backup, &files[0]).unwrap();
        assert_eq!(locked(&terminal), ["kept"], "{removed:?} {has_asked}");
        assert!(
            acquire(&terminal.agent("ben"), "lost") > lost,
            "no token is given twice"
        );
        let database = rusqlite::Connection::open(&files[0]).unwrap();
        let check: String = database
            .query_row("PRAGMA integrity_check", [], |row| row.get(0))
            .unwrap();
        assert_eq!(check, "ok");
        let journal = database.query_row("PRAGMA journal_mode", [], |row| row.get::<_, String>(0));
        assert_eq!(journal.unwrap(), "wal");
    }
}

#[test]
fn file_that_is_no_sound_backup_is_refused_and_stays_as_it_is() {
    type Spoil = fn(&[u8]) -> Vec<u8>;
    fn damaged((at, page): (usize, &[u8])) -> Vec<u8> {
        if at % 3 == 2 {
            vec![7; page.len()]
        } else {
            page.to_vec()
        }
    }
    let cases: [(&str, Spoil, i32); 4] = [
        ("empty", |_| Vec::new(), 5),
        ("no database", |_| b"a text, and no database at all".repeat(200), 8),
        (
            "damaged",
            |backup| backup.chunks(4096).enumerate().flat_map(damaged).collect(),
            8,
        ),
        ("cut off", |backup| backup[..backup.len() / 2].to_vec(), 8),
    ];
    for (what, spoiled, exit) in cases {
        let repository = Repository::new();
        let terminal = repository.terminal();
        acquire(&terminal.agent("ann"), "kept");
        let (backup, files) = (fs::read(back_up(&repository)).unwrap(), database(&repository));
        remove(&files);
        fs::write(&files[0], spoiled(&backup)).unwrap();
        for words in [&["locks"][..], &["locks", "acquire", "a"]] {
            let said = terminal.agent("ann").run(words);
            assert_eq!(said.exit, exit, "{what}: {}", said.stderr);
        }
        assert_eq!(
            fs::read(&files[0]).unwrap(),
            spoiled(&backup),
            "{what}: nothing is written"
        );
        remove(&files);
        fs::write(&files[0], &backup).unwrap();
        assert_eq!(locked(&terminal), ["kept"], "{what}: a sound backup helps");
    }
}

/// Copies the database with its log.
fn copy(from: &[PathBuf], to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in from {
        fs::copy(file, to.join(file.file_name().unwrap())).unwrap();
    }
}

/// A workspace with four entries in its audit log. A power cut has taken the last of them, and a lock.
struct PowerCut {
    repository: Repository,
    /// The token of the lock.
    token: u64,
}

impl PowerCut {
    fn new() -> Self {
        let repository = Repository::new();
        let ann = repository.terminal().agent("ann");
        (1..=3).for_each(|n| log(&ann, n));
        let before = repository.root().join("before");
        copy(&database(&repository), &before);
        log(&ann, 4);
        let token = acquire(&ann, "a");
        let files = database(&repository);
        remove(&files);
        for file in &files {
            fs::copy(before.join(file.file_name().unwrap()), file).unwrap();
        }
        Self { repository, token }
    }
}

fn log(terminal: &Terminal, n: u64) {
    terminal.data(&["audit", "log", "test", &format!("entry {n}"), "so"]);
}

fn verify(terminal: &Terminal) -> (i32, Value) {
    let said = terminal.run(&["--json", "audit", "verify"]);
    (
        said.exit,
        serde_json::from_str::<Value>(&said.stdout).unwrap()["data"].take(),
    )
}

#[test]
fn token_that_a_power_cut_took_is_not_given_again() {
    let cut = PowerCut::new();
    assert!(acquire(&cut.repository.terminal().agent("ben"), "a") > cut.token);
}

#[test]
fn verify_names_what_a_power_cut_took_until_a_person_explains_it() {
    let PowerCut { repository, .. } = PowerCut::new();
    let terminal = repository.terminal();
    let ben = terminal.agent("ben");
    for new in 0..3 {
        let (exit, data) = verify(&terminal);
        assert_eq!(
            (exit, &data["missing"], &data["entries"]),
            (8, &json!({"first": 4, "last": 4}), &json!(3 + new)),
            "{data}"
        );
        log(&ben, new);
    }
    assert!(
        terminal
            .run(&["audit", "verify"])
            .stdout
            .contains("rewritten   entry 4\n")
    );
    let refused = ben.run(&["audit", "explain", "it was me"]);
    assert!(
        refused.exit == 5 && refused.stderr.contains("for people only"),
        "{}",
        refused.stderr
    );
    let entry = terminal.data(&["audit", "explain", "the power was off"])["entry"].take();
    let fields = ["seq", "decision_type", "context", "reason"].map(|field| entry[field].clone());
    assert_eq!(
        fields,
        [
            json!(7),
            json!("audit_loss"),
            json!("missing: entry 4"),
            json!("the power was off")
        ]
    );
    let (exit, data) = verify(&terminal);
    assert_eq!(
        (exit, &data["kept"], &data["missing"]),
        (0, &json!(7), &Value::Null),
        "{data}"
    );
    let said = terminal.run(&["audit", "explain", "once more"]);
    assert!(
        said.exit == 5 && said.stderr.contains("nothing to explain"),
        "{}",
        said.stderr
    );
    // The new entries are protected as the old ones were.
    let database = rusqlite::Connection::open(&database(&repository)[0]).unwrap();
    database.execute("DELETE FROM audit WHERE key = '5'", []).unwrap();
    assert_eq!(verify(&terminal).0, 8);
    let said = terminal.run(&["audit", "explain", "it was the disk"]);
    assert!(
        said.exit == 5 && said.stderr.contains("entry 5 (dropped)"),
        "{}",
        said.stderr
    );
}
