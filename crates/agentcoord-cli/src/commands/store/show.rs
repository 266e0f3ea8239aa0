//! `store show`: shows the active backend, the state of the other one, and where the data is kept.

use agentcoord::backend::EngineKind;
use agentcoord::backend::outage::name_server;
use agentcoord::internal::RedisNow;
use agentcoord_caller::BackendStatus;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::text::count;
use agentcoord_views::output::{Page, Render};
use serde::Serialize;

/// No arguments.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args;

#[derive(Debug, Serialize)]
pub(crate) struct View {
    engine: &'static str,
    namespace: String,
    epoch: u64,
    phase: &'static str,
    degraded: bool,
    protected: bool,
    shared: bool,
    reason: Option<String>,
    reported_by: Option<String>,
    redis: RedisView,
    sqlite: SqliteView,
    journal: JournalView,
    risks: Vec<RiskView>,
}

/// A Redis setting that puts locks and tasks at risk.
#[derive(Debug, Serialize)]
struct RiskView {
    what: String,
    /// The setting that fixes it.
    fix: &'static str,
    /// How to apply that setting safely.
    advice: String,
}

#[derive(Debug, Serialize)]
struct RedisView {
    serves: bool,
    url: Option<String>,
    now: String,
}

#[derive(Debug, Serialize)]
struct SqliteView {
    serves: bool,
    state_dir: String,
    disk_full: bool,
    /// Why other machines that use the repository can't see its state.
    unseen: Option<&'static str>,
    /// While Redis is active, the last change that reached SQLite. `lag` counts the later changes that this host knows
    /// of.
    replica_csn: Option<u64>,
    lag: Option<u64>,
}

#[derive(Debug, Serialize)]
struct JournalView {
    bytes: u64,
    processes: usize,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let backend = match self.phase {
            "serving" => self.engine.to_owned(),
            phase => format!("{} ({phase}: a switch is in progress)", self.engine),
        };
        let degraded = self.degraded.then(|| match &self.reason {
            // If the reason still applies, the line about Redis already shows it.
            Some(reason) if *reason != self.redis.now => format!("yes: {reason}"),
            _ => "yes: Redis is configured, but SQLite is in use".to_owned(),
        });

        let protected = (self.engine == "redis").then(|| {
            let words = match (self.protected, self.shared) {
                (true, _) => "yes: if Redis fails, SQLite takes over with all the data",
                (false, true) => "no: several hosts may use this workspace, so commands fail while Redis is down",
                (false, false) => "no: this host doesn't have a full copy of the data in Redis",
            };
            words.to_owned()
        });

        let redis = self.redis.url.as_ref().map(|url| name_server(url, &self.redis.now));
        let replica = self.sqlite.lag.map(|lag| match lag {
            0 => "up to date".to_owned(),
            lag => format!(
                "{} behind Redis; the local journals have the missing changes",
                count(lag, "change")
            ),
        });
        let journal = format!(
            "{} KiB from {}",
            self.journal.bytes.div_ceil(1_024),
            count(self.journal.processes as u64, "process")
        );

        let risks: Vec<String> = self
            .risks
            .iter()
            .map(|risk| format!("{}; {}", risk.what, risk.advice))
            .collect();

        page.fields([
            ("backend", Some(backend)),
            ("namespace", Some(self.namespace.clone())),
            ("epoch", Some(self.epoch.to_string())),
            ("degraded", degraded),
            ("moved by", self.reported_by.clone().filter(|_| self.degraded)),
            ("protected", protected),
            ("redis", redis),
            ("at risk", Some(risks.join(". ")).filter(|risks| !risks.is_empty())),
            ("replica", replica),
            ("journals", self.sqlite.lag.map(|_| journal)),
            ("state dir", Some(self.sqlite.state_dir.clone())),
            (
                "disk",
                self.sqlite.disk_full.then(|| BackendStatus::DISK_FULL.to_owned()),
            ),
            ("unseen", self.sqlite.unseen.map(ToOwned::to_owned)),
        ]);
    }

    fn ids(&self) -> Vec<String> {
        vec![self.engine.to_owned()]
    }
}

/// Shows the backend's status, even if it's unavailable.
///
/// # Errors
/// If the state directory can't be read.
pub(crate) async fn run(context: &Context, _: Args) -> Result<View, CliError> {
    let settings = context.settings();
    let BackendStatus { connection, condition } = context.invocation().backend_status().await?;

    let return_after = duration::format_short(duration::millis(connection.config().return_after));
    let sqlite = SqliteView {
        serves: condition.engine == EngineKind::Sqlite,
        state_dir: settings.state_dir.display().to_string(),
        disk_full: !connection.has_space(),
        unseen: connection.unseen(),
        replica_csn: condition.replica.map(|(_, replica)| replica.0),
        lag: condition.replica.map(|(known, replica)| known.0 - replica.0),
    };

    let now = match &condition.redis {
        RedisNow::NotAsked => "not configured".to_owned(),
        RedisNow::Serves => "in use".to_owned(),
        // A workspace that was moved manually has to be moved back manually.
        RedisNow::Ready if condition.by_hand => {
            "healthy; to move the workspace back: agentcoord store use redis".to_owned()
        }
        RedisNow::Ready => {
            format!("healthy; the workspace can move there after {return_after}, or now: agentcoord store use redis")
        }
        RedisNow::Other(what) | RedisNow::Away(what) => what.clone(),
    };
    let url = (condition.redis != RedisNow::NotAsked).then(|| connection.shown_redis_url());

    Ok(View {
        engine: condition.engine.word(),
        namespace: connection.namespace().to_owned(),
        epoch: condition.epoch.0,
        phase: condition.phase,
        degraded: condition.degraded,
        protected: condition.protected,
        shared: condition.shared,
        reason: condition.reason,
        reported_by: condition.reported_by,
        redis: RedisView {
            serves: !sqlite.serves,
            url,
            now,
        },
        sqlite,
        journal: JournalView {
            bytes: condition.journal_bytes,
            processes: condition.journals,
        },
        risks: condition
            .risks
            .iter()
            .map(|risk| RiskView {
                what: risk.to_string(),
                fix: risk.fix(),
                advice: risk.advice("the server"),
            })
            .collect(),
    })
}
