//! Restored backups and power cuts: the backend continues, never reuses a token, and reports what's missing.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::support::backups::{acquire, back_up, database_files, locked_paths, remove_files};
use crate::support::terminal::{Repository, Terminal};

#[test]
fn invalid_backup_is_refused_and_left_unchanged() {
    type Corrupt = fn(&[u8]) -> Vec<u8>;

    fn damage_every_third_page((index, page): (usize, &[u8])) -> Vec<u8> {
        if index % 3 == 2 {
            vec![7; page.len()]
        } else {
            page.to_vec()
        }
    }

    let cases: [(&str, Corrupt, i32); 4] = [
        ("empty", |_| Vec::new(), 5),
        ("no database", |_| b"a text, and no database at all".repeat(200), 8),
        (
            "damaged",
            |backup| {
                backup
                    .chunks(4096)
                    .enumerate()
                    .flat_map(damage_every_third_page)
                    .collect()
            },
            8,
        ),
        ("cut off", |backup| backup[..backup.len() / 2].to_vec(), 8),
    ];

    for (case, corrupt, exit) in cases {
        let repository = Repository::new();
        let terminal = repository.terminal();

        acquire(&terminal.agent("ann"), "kept");
        let backup = fs::read(back_up(&repository)).unwrap();
        let files = database_files(&repository);
        remove_files(&files);
        fs::write(&files[0], corrupt(&backup)).unwrap();

        for args in [&["locks"][..], &["locks", "acquire", "a"]] {
            let output = terminal.agent("ann").run(args);
            assert_eq!(output.exit, exit, "{case}: {}", output.stderr);
        }

        assert_eq!(
            fs::read(&files[0]).unwrap(),
            corrupt(&backup),
            "{case}: nothing is written"
        );

        remove_files(&files);
        fs::write(&files[0], &backup).unwrap();
        assert_eq!(locked_paths(&terminal), ["kept"], "{case}: a valid backup restores it");
    }
}

fn copy_files(from: &[PathBuf], to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in from {
        fs::copy(file, to.join(file.file_name().unwrap())).unwrap();
    }
}

/// A workspace that lost a lock and the last of its four audit entries in a power cut.
struct PowerCut {
    repository: Repository,
    /// The lost lock's token.
    token: u64,
}

impl PowerCut {
    fn new() -> Self {
        let repository = Repository::new();
        let ann = repository.terminal().agent("ann");

        for number in 1..=3 {
            log_entry(&ann, number);
        }

        let snapshot = repository.root().join("before");
        copy_files(&database_files(&repository), &snapshot);

        log_entry(&ann, 4);
        let token = acquire(&ann, "a");

        let files = database_files(&repository);
        remove_files(&files);
        for file in &files {
            fs::copy(snapshot.join(file.file_name().unwrap()), file).unwrap();
        }

        Self { repository, token }
    }
}

fn log_entry(terminal: &Terminal, number: u64) {
    terminal.data(&["audit", "log", "test", &format!("entry {number}"), "so"]);
}

fn verify_audit_log(terminal: &Terminal) -> (i32, Value) {
    let output = terminal.run(&["--json", "audit", "verify"]);
    let mut response: Value = serde_json::from_str(&output.stdout).unwrap();
    (output.exit, response["data"].take())
}

#[test]
fn token_lost_in_a_power_cut_is_not_reused() {
    let cut = PowerCut::new();
    assert!(acquire(&cut.repository.terminal().agent("ben"), "a") > cut.token);
}

#[test]
fn verify_reports_lost_entries_until_a_person_explains_them() {
    let PowerCut { repository, .. } = PowerCut::new();
    let terminal = repository.terminal();
    let ben = terminal.agent("ben");

    for added in 0..3 {
        let (exit, data) = verify_audit_log(&terminal);
        assert_eq!(
            (exit, &data["missing"], &data["entries"]),
            (8, &json!({"first": 4, "last": 4}), &json!(3 + added)),
            "{data}"
        );
        log_entry(&ben, added);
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

    let (exit, data) = verify_audit_log(&terminal);
    assert_eq!(
        (exit, &data["kept"], &data["missing"]),
        (0, &json!(7), &Value::Null),
        "{data}"
    );

    let output = terminal.run(&["audit", "explain", "once more"]);
    assert!(
        output.exit == 5 && output.stderr.contains("nothing to explain"),
        "{}",
        output.stderr
    );

    // The new entries are protected just like the old ones.
    let database = rusqlite::Connection::open(&database_files(&repository)[0]).unwrap();
    database.execute("DELETE FROM audit WHERE key = '5'", []).unwrap();
    assert_eq!(verify_audit_log(&terminal).0, 8);

    let output = terminal.run(&["audit", "explain", "it was the disk"]);
    assert!(
        output.exit == 5 && output.stderr.contains("entry 5 (dropped)"),
        "{}",
        output.stderr
    );
}
