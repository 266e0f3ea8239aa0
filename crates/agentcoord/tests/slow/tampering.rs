//! Tampering with the audit log is detected. Each test edits the stored log with a raw database client, on both
//! backends.

use agentcoord::audit::{self, Report};
use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::audit::chain::Head;
use agentcoord::core::audit::label::{LABEL_DIGITS, Sought};
use agentcoord::core::audit::verify::{Stored, Tampering, Witness};
use agentcoord::core::audit::{AppendAudit, AuditLog, Extent};
use agentcoord::core::engine::EngineKind;
use agentcoord::core::limits::SEAL_RUN;
use agentcoord::core::op::{Actor, decode};
use agentcoord::core::record::{AuditRecord, SealRecord, Shape, State};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;

/// More than one run of seals.
const ENTRIES: u64 = SEAL_RUN + 20;

/// Direct access to a backend's storage.
enum RawStore {
    Redis(Box<redis::Connection>),
    Sqlite(rusqlite::Connection),
}

impl RawStore {
    fn get(&mut self, table: &str, key: &str) -> Option<Vec<u8>> {
        match self {
            Self::Redis(redis) => redis::cmd("GET").arg(redis_key(table, key)).query(redis).unwrap(),
            Self::Sqlite(sqlite) => {
                let sql = format!("SELECT record FROM {table} WHERE key = ?1");
                sqlite.query_row(&sql, [key], |row| row.get(0)).ok()
            }
        }
    }

    fn put(&mut self, table: &str, key: &str, bytes: &[u8]) {
        match self {
            Self::Redis(redis) => redis::cmd("SET")
                .arg(redis_key(table, key))
                .arg(bytes)
                .exec(redis)
                .unwrap(),
            Self::Sqlite(sqlite) => {
                let sql = format!("INSERT OR REPLACE INTO {table} (key, record) VALUES (?1, ?2)");
                sqlite.execute(&sql, rusqlite::params![key, bytes]).unwrap();
            }
        }
    }

    fn delete(&mut self, table: &str, key: &str) {
        match self {
            Self::Redis(redis) => redis::cmd("DEL").arg(redis_key(table, key)).exec(redis).unwrap(),
            Self::Sqlite(sqlite) => {
                sqlite
                    .execute(&format!("DELETE FROM {table} WHERE key = ?1"), [key])
                    .unwrap();
            }
        }
    }

    /// Edits the index entry that summarizes the only full run, or deletes it if `change` returns `None`.
    fn edit_summary(&mut self, change: impl FnOnce(String) -> Option<String>) {
        match self {
            Self::Redis(redis) => {
                let index = "ac:{audited}:1:index";
                let range = [index, "[summary", "(summarz"];
                let (entry,): (String,) = redis::cmd("ZRANGEBYLEX").arg(&range).query(redis).unwrap();
                redis::cmd("ZREM").arg(index).arg(&entry).exec(redis).unwrap();
                if let Some(entry) = change(entry) {
                    redis::cmd("ZADD").arg(index).arg(0).arg(entry).exec(redis).unwrap();
                }
            }
            Self::Sqlite(sqlite) => {
                let sql = "DELETE FROM entry WHERE entry > ?1 AND entry < ?2 RETURNING entry";
                let entry = sqlite
                    .query_row(sql, [b"summary", b"summarz"], |row| row.get(0))
                    .unwrap();
                if let Some(entry) = change(String::from_utf8(entry).unwrap()) {
                    sqlite
                        .execute("INSERT INTO entry VALUES (?1)", [entry.as_bytes()])
                        .unwrap();
                }
            }
        }
    }

    fn entry(&mut self, seq: u64) -> AuditRecord {
        decode(&self.get("audit", &seq.to_string()).unwrap(), "entry").unwrap()
    }

    fn seal(&mut self, run: u64) -> SealRecord {
        decode(&self.get("seal", &run.to_string()).unwrap(), "seal").unwrap()
    }

    fn write(&mut self, seq: u64, record: &AuditRecord) {
        self.put("audit", &seq.to_string(), &record.stored().unwrap());
    }

    fn edit_state(&mut self, change: impl FnOnce(&mut State)) {
        let bytes: Vec<u8> = match self {
            Self::Redis(redis) => redis::cmd("HGET")
                .arg("ac:{audited}:1:hot")
                .arg("state")
                .query(redis)
                .unwrap(),
            Self::Sqlite(sqlite) => sqlite
                .query_row("SELECT state FROM state", [], |row| row.get(0))
                .unwrap(),
        };

        let mut state = State::decode(&bytes, "state").unwrap();
        change(&mut state);
        let bytes = state.encode().unwrap();

        match self {
            Self::Redis(redis) => {
                redis::cmd("HSET")
                    .arg("ac:{audited}:1:hot")
                    .arg("state")
                    .arg(bytes)
                    .exec(redis)
                    .unwrap();
            }
            Self::Sqlite(sqlite) => {
                sqlite.execute("UPDATE state SET state = ?1", [bytes]).unwrap();
            }
        }
    }

    /// Recomputes every seal to match the stored entries.
    fn recompute(&mut self, entries: u64) -> Head {
        let mut head = Head::START;
        let mut hashes = String::new();
        for seq in 1..=entries {
            let record = self.entry(seq);
            head = head.then(record.at, &record.entry);
            hashes.push_str(&head.hash.to_string());
            if seq % SEAL_RUN == 0 || seq == entries {
                let seal = SealRecord {
                    hashes: std::mem::take(&mut hashes),
                    labels: None,
                };
                self.put("seal", &((seq - 1) / SEAL_RUN + 1).to_string(), &seal.stored().unwrap());
            }
        }
        head
    }

    /// Truncates the log, with its seals and counters.
    fn truncate(&mut self, from: u64, to: u64) {
        for seq in to + 1..=from {
            self.delete("audit", &seq.to_string());
        }
        self.edit_state(|state| (state.audit, state.sealed) = (to, to));
        self.recompute(to);
    }
}

fn redis_key(table: &str, key: &str) -> String {
    format!("ac:{{audited}}:1:{table}:{key}")
}

/// A workspace with a sealed log.
struct Fixture {
    connection: Connection,
    raw: RawStore,
    dir: tempfile::TempDir,
    _server: Option<RedisServer>,
}

impl Fixture {
    async fn new(kind: EngineKind) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::new(dir.path(), dir.path().join("state"));
        config.namespace = Some("audited".to_owned());
        config.backend = BackendChoice::Sqlite;
        let server = (kind == EngineKind::Redis).then(RedisServer::start);
        if let Some(server) = &server {
            config.redis_url = Some(server.url());
            config.backend = BackendChoice::Redis;
        }

        let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();
        for n in 1..=ENTRIES {
            let entry = format!("{{\"decision_type\":\"test\",\"reason\":\"{n}\"}}");
            connection.run(&Actor::System, AppendAudit::new(entry)).await.unwrap();
        }
        let extent = audit::seal(&connection, u64::MAX).await.unwrap();
        assert_eq!(
            extent,
            Extent {
                entries: ENTRIES,
                sealed: ENTRIES
            }
        );

        let raw = match &server {
            Some(server) => {
                let client = redis::Client::open(server.url()).unwrap();
                RawStore::Redis(Box::new(client.get_connection().unwrap()))
            }
            None => {
                let database = dir.path().join("state/namespaces/audited/agentcoord.db");
                RawStore::Sqlite(rusqlite::Connection::open(database).unwrap())
            }
        };

        Self {
            connection,
            raw,
            dir,
            _server: server,
        }
    }

    fn checkpoint_path(&self) -> std::path::PathBuf {
        self.dir.path().join("state/namespaces/audited/audit.head")
    }

    async fn verify(&self, anchors: Vec<Witness>) -> Report {
        audit::verify(&self.connection, anchors, |_| ()).await.unwrap()
    }

    async fn first_finding(&self) -> Option<(u64, Tampering)> {
        self.verify(Vec::new())
            .await
            .finding
            .map(|finding| (finding.seq, finding.what))
    }

    /// Returns an anchor of the current log.
    async fn anchor(&self) -> Witness {
        Witness {
            head: audit::anchor(&self.connection).await.unwrap().head,
            kept: "elsewhere".to_owned(),
        }
    }
}

/// Defines tests that run on both backends.
macro_rules! tampering_tests {
    ($($(#[$doc:meta])* async fn $name:ident($fixture:ident: Fixture) $body:block)+) => {
        $($(#[$doc])* #[tokio::test] async fn $name() {
            for kind in [EngineKind::Sqlite, EngineKind::Redis] {
                #[allow(unused_mut, reason = "not every test edits the storage")]
                let mut $fixture = Fixture::new(kind).await;
                $body
            }
        })+
    };
}

tampering_tests! {
    async fn untouched_log_verifies(fixture: Fixture) {
        let anchor = fixture.anchor().await;
        fixture.connection.run(&Actor::System, AppendAudit::new("{}".to_owned())).await.unwrap();

        let report = fixture.verify(vec![anchor.clone()]).await;
        assert_eq!((report.finding, report.anchored), (None, Some(anchor.head)));
        assert_eq!(report.extent, Extent { entries: ENTRIES + 1, sealed: ENTRIES + 1 }, "the new entry is sealed");
        assert_eq!(report.kept, Some(report.head));
    }

    async fn edited_entry_is_detected(fixture: Fixture) {
        let mut record = fixture.raw.entry(5);
        record.entry = record.entry.replace("\"5\"", "\"five\"");
        fixture.raw.write(5, &record);
        assert_eq!(fixture.first_finding().await, Some((5, Tampering::Edited)));
    }

    async fn edited_timestamp_is_detected(fixture: Fixture) {
        let mut record = fixture.raw.entry(SEAL_RUN + 1);
        record.at -= 1;
        fixture.raw.write(SEAL_RUN + 1, &record);
        assert_eq!(fixture.first_finding().await, Some((SEAL_RUN + 1, Tampering::Edited)));
    }

    async fn unreadable_entry_is_detected(fixture: Fixture) {
        fixture.raw.put("audit", "9", b"nonsense");
        assert_eq!(fixture.first_finding().await, Some((9, Tampering::Edited)));
    }

    async fn dropped_entry_is_detected(fixture: Fixture) {
        fixture.raw.delete("audit", "7");
        assert_eq!(fixture.first_finding().await, Some((7, Tampering::Dropped)));
    }

    async fn dropped_entry_is_detected_even_if_later_entries_are_renumbered(fixture: Fixture) {
        for seq in 7..ENTRIES {
            let next = fixture.raw.entry(seq + 1);
            fixture.raw.write(seq, &next);
        }
        assert_eq!(fixture.first_finding().await, Some((7, Tampering::Dropped)));
    }

    async fn reordered_entries_are_detected(fixture: Fixture) {
        let one = fixture.raw.entry(3);
        let other = fixture.raw.entry(SEAL_RUN + 2);
        fixture.raw.write(3, &other);
        fixture.raw.write(SEAL_RUN + 2, &one);
        assert_eq!(fixture.first_finding().await, Some((3, Tampering::Reordered)));
    }

    async fn duplicated_entry_is_detected(fixture: Fixture) {
        let copy = fixture.raw.entry(4);
        fixture.raw.write(8, &copy);
        assert_eq!(fixture.first_finding().await, Some((8, Tampering::Duplicated)));

        let copy = fixture.raw.entry(SEAL_RUN + 3);
        fixture.raw.write(2, &copy);
        let finding = fixture.verify(Vec::new()).await.finding.unwrap();
        assert_eq!((finding.seq, finding.what), (2, Tampering::Duplicated));
        assert!(finding.why.contains(&format!("entry {}", SEAL_RUN + 3)), "{finding}");
    }

    async fn inserted_entry_is_detected(fixture: Fixture) {
        for seq in (6..ENTRIES).rev() {
            let entry = fixture.raw.entry(seq);
            fixture.raw.write(seq + 1, &entry);
        }

        fixture.raw.write(6, &AuditRecord { entry: "{\"reason\":\"never said\"}".to_owned(), at: 1 });
        assert_eq!(fixture.first_finding().await, Some((6, Tampering::Inserted)));
    }

    async fn forged_and_missing_seals_are_detected(fixture: Fixture) {
        let seal = fixture.raw.get("seal", "1").unwrap();
        fixture.raw.delete("seal", "1");
        assert_eq!(fixture.first_finding().await, Some((1, Tampering::Unsealed)));

        let mut forged: SealRecord = decode(&seal, "seal").unwrap();
        let first = if forged.hashes[64..].starts_with('0') { "1" } else { "0" };
        forged.hashes.replace_range(64..65, first);
        let second = &forged.hashes[64..128];
        assert_ne!(second, &decode::<SealRecord>(&seal, "seal").unwrap().hashes[64..128]);
        fixture.raw.put("seal", "1", &forged.stored().unwrap());
        assert_eq!(fixture.first_finding().await, Some((2, Tampering::Edited)));
    }

    async fn forged_search_label_is_detected(fixture: Fixture) {
        let mut forged = fixture.raw.seal(2);
        forged.labels.as_mut().unwrap().replace_range(3 * LABEL_DIGITS..4 * LABEL_DIGITS, &"7".repeat(LABEL_DIGITS));
        fixture.raw.put("seal", "2", &forged.stored().unwrap());
        assert_eq!(fixture.first_finding().await, Some((SEAL_RUN + 4, Tampering::Edited)));
    }

    async fn forged_label_summary_is_detected(fixture: Fixture) {
        fixture.raw.edit_summary(|entry| Some(entry.rsplit_once('\0').unwrap().0.to_owned() + "\x007777"));
        assert_eq!(fixture.first_finding().await, Some((1, Tampering::Edited)));

        let seal = SealRecord { labels: None, ..fixture.raw.seal(1) };
        fixture.raw.put("seal", "1", &seal.stored().unwrap());
        assert_eq!(fixture.first_finding().await, Some((1, Tampering::Edited)), "even without labels");
    }

    async fn run_without_a_summary_is_searched(fixture: Fixture) {
        let store = fixture.connection.store().await.unwrap();
        let no_match = Sought::new(None, Some("nobody"), None);
        assert_eq!(store.last_sought(SEAL_RUN, &no_match).await.unwrap(), 0);

        fixture.raw.edit_summary(|_| None);
        assert_eq!(store.last_sought(SEAL_RUN, &no_match).await.unwrap(), SEAL_RUN);
        assert_eq!(fixture.first_finding().await, None);
    }

    async fn runs_sealed_by_an_earlier_release_are_searched_in_full(fixture: Fixture) {
        let store = fixture.connection.store().await.unwrap();
        let no_match = Sought::new(None, Some("nobody"), None);
        let read = async || store.search_audit(1, ENTRIES, &no_match).await.unwrap().len() as u64;
        assert_eq!(read().await, 0);

        let original = fixture.raw.seal(1);
        fixture.raw.put("seal", "1", &SealRecord { labels: None, ..original.clone() }.stored().unwrap());
        assert_eq!(read().await, SEAL_RUN);

        let later = original.labels.as_ref().map(|labels| labels[5 * LABEL_DIGITS..].to_owned());
        fixture.raw.put("seal", "1", &SealRecord { labels: later, ..original }.stored().unwrap());
        assert_eq!(read().await, SEAL_RUN, "the first five entries have no labels");
        assert_eq!(fixture.first_finding().await, None);
    }

    async fn counters_detect_a_truncated_log(fixture: Fixture) {
        fixture.raw.delete("audit", &ENTRIES.to_string());
        assert_eq!(fixture.first_finding().await, Some((ENTRIES, Tampering::Dropped)));

        fixture.raw.edit_state(|state| state.audit -= 1);
        assert_eq!(fixture.first_finding().await, Some((ENTRIES, Tampering::Truncated)));
    }

    async fn local_checkpoint_detects_a_truncated_log(fixture: Fixture) {
        fixture.raw.truncate(ENTRIES, ENTRIES - 3);
        assert_eq!(fixture.first_finding().await, Some((ENTRIES - 2, Tampering::Truncated)));

        for _ in 0..5 {
            fixture.connection.run(&Actor::System, AppendAudit::new("{}".to_owned())).await.unwrap();
        }
        audit::seal(&fixture.connection, u64::MAX).await.unwrap();
        assert_eq!(fixture.first_finding().await, Some((1, Tampering::Recomputed)), "new entries do not hide it");
    }

    async fn anchor_detects_a_truncated_log(fixture: Fixture) {
        let anchor = fixture.anchor().await;
        fixture.raw.truncate(ENTRIES, ENTRIES - 3);

        std::fs::remove_file(fixture.checkpoint_path()).unwrap();
        assert_eq!(fixture.first_finding().await, None, "nothing here remembers the end");

        std::fs::remove_file(fixture.checkpoint_path()).unwrap();
        let finding = fixture.verify(vec![anchor]).await.finding.unwrap();
        assert_eq!((finding.seq, finding.what), (ENTRIES - 2, Tampering::Truncated));
    }

    async fn local_checkpoint_detects_a_recomputed_log(fixture: Fixture) {
        fixture.raw.write(5, &AuditRecord { entry: "{}".to_owned(), at: 1 });
        fixture.raw.recompute(ENTRIES);
        assert_eq!(fixture.first_finding().await, Some((5, Tampering::Edited)), "the summary does not have its type");

        fixture.raw.edit_summary(|_| None);
        assert_eq!(fixture.first_finding().await, Some((1, Tampering::Recomputed)));
    }

    async fn anchor_detects_a_recomputed_log(fixture: Fixture) {
        let early = fixture.anchor().await;
        fixture.connection.run(&Actor::System, AppendAudit::new("{}".to_owned())).await.unwrap();
        let late = fixture.anchor().await;

        fixture.raw.write(ENTRIES + 1, &AuditRecord { entry: "{\"reason\":\"other\"}".to_owned(), at: 1 });
        let head = fixture.raw.recompute(ENTRIES + 1);
        std::fs::write(fixture.checkpoint_path(), format!("{head}\n")).unwrap();
        assert_eq!(fixture.first_finding().await, None, "everything on this host was forged consistently");

        let finding = fixture.verify(vec![late, early]).await.finding.unwrap();
        assert_eq!((finding.seq, finding.what), (ENTRIES + 1, Tampering::Recomputed));
        assert!(finding.why.contains("elsewhere"), "{finding}");
    }

    async fn rewound_seal_counter_does_not_hide_an_edit(fixture: Fixture) {
        let mut record = fixture.raw.entry(ENTRIES);
        record.entry.push(' ');
        fixture.raw.write(ENTRIES, &record);
        fixture.raw.delete("seal", "2");
        fixture.raw.edit_state(|state| state.sealed = SEAL_RUN);

        assert_eq!(fixture.first_finding().await, Some((1, Tampering::Recomputed)), "the host remembers the last hash");
    }
}

#[tokio::test]
async fn seals_survive_a_backend_switch() {
    let server = RedisServer::start();
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::new(dir.path(), dir.path().join("state"));
    config.redis_url = Some(server.url());
    let connection = Connection::open(config, ProcessLifetime::LongRunning).await.unwrap();
    for n in 0..5 {
        let entry = format!("{{\"n\": {n}}}");
        connection.run(&Actor::System, AppendAudit::new(entry)).await.unwrap();
    }

    let before = audit::anchor(&connection).await.unwrap();
    let witness = || {
        vec![Witness {
            head: before.head,
            kept: "elsewhere".to_owned(),
        }]
    };

    for to in [EngineKind::Sqlite, EngineKind::Redis] {
        connection.switch(to, "human:eve").await.unwrap();
        assert_eq!(connection.opened().await.unwrap().serving.engine, to);

        let report = audit::verify(&connection, witness(), |_| ()).await.unwrap();
        assert_eq!(
            (report.finding, report.kept.map(|head| head.seq)),
            (None, Some(report.extent.entries))
        );

        let store = connection.store().await.unwrap();
        let entry = store.inspect(5, 5).await.unwrap().pop().unwrap();
        assert!(matches!(entry.stored, Stored::Entry(record) if record.entry == "{\"n\": 4}"));

        let entry = format!("\"after {}\"", to.word());
        connection.run(&Actor::System, AppendAudit::new(entry)).await.unwrap();
    }
}

#[tokio::test]
async fn leader_seals_new_entries() {
    let env = crate::support::test_env::TestEnv::sqlite();
    let one = env.session("one").await.unwrap();
    let seq = one.log_decision("design", "seals", "because").await.unwrap();

    let store = one.store().await.unwrap();
    wait::until_async("the leader to seal the entry", async || {
        store.extent().await.unwrap().sealed >= seq
    })
    .await;
    one.close().await.unwrap();
}
