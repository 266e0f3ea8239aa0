//! Tests the mode row, the mode word, and the epoch check that each transaction makes.

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Epoch, Id};
use agentcoord_core::{Disposition, Error};
use agentcoord_fs::{ModeEngine, ModeLock, ModeRow, Phase};
use agentcoord_system::files::FileExt;
use agentcoord_system::locks::{self, LockFile};

use crate::fixture::{Agent, EPOCH, Store, open, run, tasks};

#[test]
fn row_and_word_are_read_back_as_written() {
    let store = Store::without_mode();
    assert_eq!(
        (store.namespace.mode_word(), store.namespace.mode_row().unwrap()),
        (None, None)
    );

    let row = ModeRow {
        phase: Phase::Returning,
        attempt: 3,
        reported_by: Some("ada".into()),
        run_id: Some("abc".into()),
        instance: Some("def".into()),
        generation: 2,
        reason: Some("gone".into()),
        replica_complete: true,
        right_to_take_over: true,
        owner: Some(Id::random()),
        ..ModeRow::serving(Epoch(16_000), ModeEngine::Redis)
    };
    ModeLock::take(&store.namespace).unwrap().write(&row).unwrap();

    let other = open(store.dir.path());
    assert_eq!(other.mode_row().unwrap().as_ref(), Some(&row));
    assert_eq!(other.mode_word(), Some(row.word()));
    // A handle that was opened earlier sees the change as well.
    assert_eq!(store.namespace.mode_word(), Some(row.word()));
}

#[test]
fn epoch_never_decreases() {
    let store = Store::new();
    let lock = ModeLock::take(&store.namespace).unwrap();

    let error = lock
        .write(&ModeRow::serving(Epoch(EPOCH.0 - 1), ModeEngine::Redis))
        .unwrap_err();
    assert!(matches!(error, Error::Refused { .. }), "{error:?}");
    assert!(
        lock.write(&ModeRow::serving(Epoch(1 << 30), ModeEngine::Redis))
            .is_err()
    );

    assert_eq!(
        lock.read_row().unwrap(),
        Some(ModeRow::serving(EPOCH, ModeEngine::Sqlite))
    );
}

#[test]
fn torn_word_is_ignored_until_it_is_republished() {
    let store = Store::new();
    let word = store.namespace.mode_word();
    let file = std::fs::OpenOptions::new()
        .write(true)
        .open(store.file("mode"))
        .unwrap();

    file.write_all_at(&[9], 0).unwrap();
    assert_eq!(store.namespace.mode_word(), None);

    assert!(ModeLock::take(&store.namespace).unwrap().publish().unwrap().is_some());
    assert_eq!(store.namespace.mode_word(), word);
}

#[test]
fn stale_word_does_not_admit_transactions_and_is_repaired_by_publishing() {
    run(async {
        let store = Store::new();
        let agent = Agent::register(store.engine(), "ada").await;

        // Simulate a process that died between writing the row and the word.
        let conn = rusqlite::Connection::open(store.file("agentcoord.db")).unwrap();
        conn.execute("UPDATE mode SET epoch = epoch + 1, engine = 'redis'", [])
            .unwrap();
        assert_eq!(store.namespace.mode_word().map(|word| word.epoch), Some(EPOCH));

        let error = agent.run(tasks(["late".to_owned()])).await.unwrap_err();
        assert!(matches!(error, Error::Fenced { epoch: EPOCH, .. }), "{error:?}");

        let row = ModeLock::take(&store.namespace).unwrap().publish().unwrap().unwrap();
        assert_eq!(store.namespace.mode_word(), Some(row.word()));
    });
}

#[test]
fn transactions_are_fenced_unless_sqlite_is_active_in_their_epoch() {
    run(async {
        let store = Store::new();
        let engine = store.engine();
        let agent = Agent::register(engine.clone(), "ada").await;
        let before = engine.dump().unwrap();

        let serving = ModeRow::serving(EPOCH, ModeEngine::Sqlite);
        for row in [
            ModeRow {
                phase: Phase::Preparing,
                ..serving.clone()
            },
            ModeRow {
                engine: ModeEngine::Redis,
                ..serving.clone()
            },
            ModeRow {
                epoch: Epoch(EPOCH.0 + 1),
                ..serving
            },
        ] {
            ModeLock::take(&store.namespace).unwrap().write(&row).unwrap();
            let error = agent.run(tasks(["late".to_owned()])).await.unwrap_err();
            assert!(
                matches!(error, Error::Fenced { epoch: EPOCH, .. }),
                "{row:?}: {error:?}"
            );
            assert_eq!(error.disposition(), Disposition::Unavailable);
        }

        let after = engine.dump().unwrap();
        assert_eq!((before.records, before.state), (after.records, after.state));
    });
}

#[test]
fn transactions_are_unavailable_until_a_backend_is_chosen() {
    run(async {
        let initialized = Store::new();
        let store = Store::without_mode();
        let agent = Agent::register(initialized.engine(), "ada").await;

        let call = agent.call(agent.session(), tasks(["early".to_owned()]));
        let error = store.engine().step(call).await.unwrap_err();
        assert!(matches!(error, Error::Unavailable { .. }), "{error:?}");
    });
}

#[test]
fn lock_timeout_names_the_holder() {
    run(async {
        let store = Store::new();
        let agent = Agent::register(store.engine(), "ada").await;

        // Simulate a stopped process that holds both locks.
        let mode_lock = ModeLock::take(&store.namespace).unwrap();
        let file = LockFile::open(|| std::fs::File::create(store.file("writer.lock"))).unwrap();
        locks::lock(&file).unwrap();
        file.write_all_at(b"4242      \n", 0).unwrap();

        let namespace = store.namespace.clone();
        let mode = tokio::task::spawn_blocking(move || ModeLock::take(&namespace).map(|_| ()));
        let write = agent.run(tasks(["stuck".to_owned()])).await.unwrap_err().to_string();
        let mode = mode.await.unwrap().unwrap_err().to_string();

        assert!(write.contains("process 4242 is using it"), "{write}");
        assert!(
            mode.contains(&format!("process {} is using it", std::process::id())),
            "{mode}"
        );

        drop((mode_lock, file));
        assert!(agent.run(tasks(["free again".to_owned()])).await.is_ok());
        assert!(ModeLock::take(&store.namespace).is_ok());
    });
}

#[cfg(unix)]
#[test]
fn repeated_lock_timeouts_leak_no_files() {
    let store = Store::new();
    let file = LockFile::open(|| std::fs::File::open(store.file("mode.lock"))).unwrap();
    locks::lock(&file).unwrap();

    let identity = |meta: std::fs::Metadata| std::os::unix::fs::MetadataExt::ino(&meta);
    let locked = identity(file.metadata().unwrap());
    let open_files = || {
        let files = std::fs::read_dir("/dev/fd")
            .unwrap()
            .filter_map(|fd| std::fs::metadata(fd.ok()?.path()).ok());
        files.filter(|meta| identity(meta.clone()) == locked).count()
    };

    assert!(ModeLock::take(&store.namespace).is_err());
    let waiting = open_files();
    assert!(ModeLock::take(&store.namespace).is_err());
    assert_eq!(open_files(), waiting);

    drop(file);
    assert!(ModeLock::take(&store.namespace).is_ok());
}
