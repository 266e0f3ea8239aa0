//! Tests which directories are accepted as state directories, and how they're identified.

use std::path::Path;

use agentcoord_core::Error;
use agentcoord_fs::{Namespace, StateDir};
use agentcoord_system::files::real;

fn open_error(path: &Path) -> String {
    match StateDir::open(path) {
        Err(error @ Error::Invalid { field: "state-dir", .. }) => error.to_string(),
        other => panic!("{}: {other:?}", path.display()),
    }
}

#[cfg(unix)]
#[test]
fn new_directory_is_private() {
    use std::os::unix::fs::PermissionsExt;

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a/b");
    let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;

    let state_dir = StateDir::open(&path).unwrap();
    assert_eq!(mode(&path), 0o700);

    let _namespace = Namespace::open(&state_dir, "n").unwrap();
    assert_eq!(mode(&path.join("namespaces/n")), 0o700);
}

#[test]
fn file_is_refused_as_state_directory() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, "x").unwrap();

    assert!(open_error(&file).contains("this path is a file"));
    assert!(open_error(&file.join("below")).contains("this path is a file"));
    assert!(open_error(Path::new("")).contains("can't be empty"));
}

#[test]
fn unwritable_directory_is_refused() {
    // No user can create files there, not even root.
    let text = open_error(Path::new("/sys/kernel/state"));
    assert!(text.contains("can write to") || text.contains("read-only"), "{text}");
}

#[test]
fn namespace_names_are_checked() {
    let dir = tempfile::tempdir().unwrap();
    let state_dir = StateDir::open(dir.path()).unwrap();

    for bad in ["", "..", ".x", "a/b", "a b", "é", &"x".repeat(65)] {
        let error = Namespace::open(&state_dir, bad).unwrap_err();
        assert!(
            matches!(error, Error::Invalid { field: "namespace", .. }),
            "{bad:?}: {error:?}"
        );
    }

    assert_eq!(std::fs::read_dir(dir.path().join("namespaces")).unwrap().count(), 0);
}

fn copy_all(from: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let to = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_all(&entry.path(), &to);
        } else {
            let _bytes = std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

#[test]
fn moved_directory_keeps_its_data_but_a_copy_starts_empty() {
    let dir = tempfile::tempdir().unwrap();
    let first = dir.path().join("first");
    let moved = dir.path().join("moved");
    let copy = dir.path().join("copy");

    let opened = StateDir::open(&first).unwrap();
    let id = opened.host_id().clone();
    let name = opened.default_namespace(None).unwrap();
    drop(Namespace::open(&opened, &name).unwrap());
    assert_eq!(StateDir::open(&first).unwrap().host_id(), &id);

    std::fs::rename(&first, &moved).unwrap();
    let opened = StateDir::open(&moved).unwrap();
    assert_eq!((opened.host_id(), opened.copied_from()), (&id, None));
    assert_eq!(opened.default_namespace(None).unwrap(), name);

    copy_all(&moved, &copy);
    let copied = StateDir::open(&copy).unwrap();
    assert_ne!(copied.host_id(), &id);
    assert_eq!(copied.copied_from(), Some(real(&moved).unwrap().as_path()));
    assert_eq!(copied.namespaces().unwrap(), Vec::<String>::new());
    assert_ne!(copied.default_namespace(None).unwrap(), name);

    let again = StateDir::open(&copy).unwrap();
    assert_eq!((again.host_id(), again.copied_from()), (copied.host_id(), None));
    assert_eq!(StateDir::open(&moved).unwrap().host_id(), &id);

    std::fs::remove_dir_all(&moved).unwrap();
    std::fs::rename(&copy, &moved).unwrap();
    assert_eq!(StateDir::open(&moved).unwrap().host_id(), copied.host_id());
}

#[test]
fn processes_that_start_together_agree_on_the_host_id() {
    let dir = tempfile::tempdir().unwrap();
    let threads: Vec<_> = (0..8)
        .map(|_| dir.path().to_owned())
        .map(|path| std::thread::spawn(move || StateDir::open(path).unwrap().host_id().clone()))
        .collect();

    let ids: std::collections::HashSet<_> = threads.into_iter().map(|thread| thread.join().unwrap()).collect();
    assert_eq!(ids.len(), 1);
}

#[cfg(unix)]
#[test]
fn symlinks_are_not_followed_and_shared_directories_are_refused() {
    use std::os::unix::fs::PermissionsExt;

    let dir = tempfile::tempdir().unwrap();
    let outside = dir.path().join("outside");
    std::fs::write(&outside, "precious").unwrap();

    for file in [
        "mode",
        "mode.lock",
        "queue.lock",
        "wakes",
        "agentcoord.db",
        "agentcoord.db-wal",
        "agentcoord.db-shm",
    ] {
        let state_dir = StateDir::open(dir.path().join(format!("with {file}"))).unwrap();
        let namespace = state_dir.path().join("namespaces/n");
        std::fs::create_dir(&namespace).unwrap();
        std::os::unix::fs::symlink(&outside, namespace.join(file)).unwrap();

        // This may succeed, because some files are only opened later.
        drop(Namespace::open(&state_dir, "n"));
        assert_eq!(std::fs::read_to_string(&outside).unwrap(), "precious", "{file}");
    }

    let shared = dir.path().join("shared");
    std::fs::create_dir(&shared).unwrap();
    std::fs::set_permissions(&shared, std::fs::Permissions::from_mode(0o777)).unwrap();

    let error = StateDir::open(&shared).unwrap_err();
    assert!(
        matches!(
            &error,
            Error::Refused {
                policy: "state_directory",
                ..
            }
        ),
        "{error}"
    );
}
