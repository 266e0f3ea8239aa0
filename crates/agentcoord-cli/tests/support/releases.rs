//! Restores the workspaces that releases have stored, and checks that nothing in them is lost.

use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::terminal::{Repository, Terminal};

/// The commit of each release.
pub(crate) const RELEASES: [&str; 12] = [
    "9d94254", "1863788", "45eb191e", "a40972fd", "27a4bb2c", "868d0451", "5c292506", "6c188831", "16cd14c2",
    "0e3c8a75", "6d425f0a", "dc82d086",
];

/// The releases that have groups and pauses.
pub(crate) const RELEASES_WITH_HELD_TASKS: [&str; 4] = ["16cd14c2", "0e3c8a75", "6d425f0a", "dc82d086"];

/// Fields that are computed rather than stored. The times come from the lease clock, which stands still while no program
/// runs. An agent's branch is read from its checkout, which no longer exists.
pub(crate) const COMPUTED_FIELDS: [&str; 4] = ["deadline", "last_heartbeat", "last_progress", "branch"];

pub(crate) fn fixture_dir(release: &str, fixture: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../compat/data")
        .join(release)
        .join(fixture)
}

/// Replaces a repository's state directory with a recorded one. The directory keeps its id, as if it had never moved,
/// so it still owns its namespace in Redis.
pub(crate) fn restore_state_dir(state: &Path, repository: &Repository) {
    restore_at(state, &repository.terminal(), repository.root().join(".git/agentcoord"));
}

pub(crate) fn restore_at(state: &Path, terminal: &Terminal, state_dir: PathBuf) {
    // Let the program record this machine and location in the `host` file.
    terminal.data(&["status"]);
    let host = fs::read_to_string(state_dir.join("host")).unwrap();

    fs::remove_dir_all(&state_dir).unwrap();
    copy_dir(state, &state_dir);

    if let Ok(id) = fs::read_to_string(state.join("host")) {
        let (_, location) = host.split_once(' ').unwrap();
        fs::write(state_dir.join("host"), format!("{} {location}", id.trim())).unwrap();
    }
}

pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_dir(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Compares all listings with the release's recorded output.
pub(crate) fn assert_intact(terminal: &Terminal, fixture: &Path) {
    let listings = fs::read_to_string(fixture.join("listings")).unwrap();
    assert!(listings.lines().count() > 10, "{}", fixture.display());

    for line in listings.lines() {
        let (args, response) = line.split_once('\t').unwrap();
        let args: Vec<&str> = serde_json::from_str(args).unwrap();
        let mut recorded = serde_json::from_str::<Value>(response).unwrap()["data"].take();
        let mut current = terminal.data(&args);

        if args[0] == "audit" {
            // Switching backends adds an entry.
            recorded = recorded["items"].take();
            current = current["items"].take();
            current
                .as_array_mut()
                .unwrap()
                .truncate(recorded.as_array().unwrap().len());
        }

        let changes = find_changes(&recorded, &current, "");
        assert!(
            changes.is_empty(),
            "{} {args:?}:\n{}",
            fixture.display(),
            changes.join("\n")
        );
    }
}

/// Lists the recorded values that are missing or different in the current output. Extra fields are allowed.
pub(crate) fn find_changes(recorded: &Value, current: &Value, path: &str) -> Vec<String> {
    let mut changes = Vec::new();
    match (recorded, current) {
        (Value::Object(fields), Value::Object(_)) => {
            for (name, value) in fields
                .iter()
                .filter(|(name, _)| !COMPUTED_FIELDS.contains(&name.as_str()))
            {
                // The first release called them setbacks.
                let current_name = if name == "setbacks" { "failed_attempts" } else { name };
                changes.extend(find_changes(value, &current[current_name], &format!("{path}.{name}")));
            }
        }
        (Value::Array(recorded), Value::Array(current)) if recorded.len() == current.len() => {
            for (index, value) in recorded.iter().enumerate() {
                changes.extend(find_changes(value, &current[index], &format!("{path}[{index}]")));
            }
        }
        // The first release printed a count where later ones print a list.
        (Value::Number(count), Value::Array(items)) if count.as_u64() == Some(items.len() as u64) => {}
        _ if recorded == current => {}
        _ => changes.push(format!("{path}: {recorded} is {current}")),
    }
    changes
}

pub(crate) fn find_task<'a>(tasks: &'a Value, title: &str) -> &'a Value {
    let items = tasks["items"].as_array().unwrap();
    items.iter().find(|task| task["title"] == title).unwrap()
}

/// Resumes the work in progress: a queued lock request, a claim, and an approval with one of two votes. Then prunes the
/// data in the earlier format.
pub(crate) fn resume_work(terminal: &Terminal, release: &str) {
    let amber = terminal.agent("amber");
    let heron = terminal.agent("heron");

    let read_token = || terminal.data(&["locks", "show", "src/token.rs"])["items"][0]["token"].as_u64();
    let old_token = read_token();
    amber.data(&["locks", "release", "src/token.rs"]);
    heron.data(&["locks", "acquire", "src/token.rs", "--wait", "1m"]);
    assert!(read_token() > old_token, "{:?} {old_token:?}", read_token());

    let tasks = terminal.data(&["tasks", "list"]);
    let build = find_task(&tasks, "Build the release");
    amber.data(&["tasks", "done", build["id"].as_str().unwrap()]);
    let updated = terminal.data(&["tasks", "list"]);
    assert_eq!(find_task(&updated, "Deploy the release")["status"], "pending");

    let approvals = terminal.data(&["approvals"]);
    let id = approvals["items"][0]["id"].as_str().unwrap();
    terminal.data(&["approve", id, "--by", "ben"]);
    assert_eq!(
        terminal.data(&["approvals", "show", id])["approval"]["status"],
        "approved"
    );
    assert_eq!(terminal.run(&["audit", "verify"]).exit, 0);

    if RELEASES_WITH_HELD_TASKS.contains(&release) {
        resume_held_tasks(terminal);
    }

    for has_copy in [true, false] {
        assert_eq!(
            terminal.data(&["store", "prune", "--older-than", "1000d"])["earlier_copy"],
            has_copy,
            "{release}"
        );
        assert_eq!(terminal.data(&["tasks", "list"])["total"], tasks["total"]);
    }
}

/// Works through an ordered group, and then ends a pause.
pub(crate) fn resume_held_tasks(terminal: &Terminal) {
    let wren = terminal.agent("wren");
    let claim = |tag: &str| wren.data(&["tasks", "claim", "--tag", tag])["task"].take();
    let count_pending = |tag: &str| {
        let pending = terminal.data(&["tasks", "list", "--tag", tag, "--status", "pending"]);
        pending["items"].as_array().unwrap().len()
    };

    let greeting = claim("chat");
    assert_eq!(greeting["title"], "Greet the customer");
    assert_eq!(count_pending("chat"), 0);
    wren.data(&["tasks", "done", greeting["id"].as_str().unwrap()]);
    assert_eq!(claim("chat")["title"], "Answer the customer");

    assert_eq!(count_pending("mail"), 0);
    terminal.data(&["tasks", "resume", "--tag", "mail"]);
    assert_eq!(claim("mail")["title"], "Send the newsletter");
}

/// Starts a new epoch, as a failover does, so that leases don't expire because of the time since the recording.
pub(crate) fn advance_epoch(repository: &Repository) {
    for namespace in fs::read_dir(repository.root().join(".git/agentcoord/namespaces")).unwrap() {
        let database = rusqlite::Connection::open(namespace.unwrap().path().join("agentcoord.db")).unwrap();
        database.execute("UPDATE mode SET epoch = epoch + 1", []).unwrap();
    }
}
