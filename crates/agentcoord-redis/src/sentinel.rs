//! Asks the sentinels for their primary, and follows their announcements of a failover.
//!
//! The old primary keeps accepting writes for about ten seconds after a planned failover, and they're all lost. So a
//! connection is given up as soon as a sentinel starts one, and the next isn't opened until a replica has been promoted.
//!
//! An announcement only says that it's time to ask again. That also works for a client that connects halfway through.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::config::{Deadlines, RedisUrl};
use crate::error::{Fault, LOGIN_POLICY};
use crate::wire::{ServerConnection, open_at};

const ANNOUNCEMENTS: [&str; 6] = [
    "+try-failover",
    "+promoted-slave",
    "+switch-master",
    "-failover-abort-no-good-slave",
    "-failover-abort-not-elected",
    "-failover-abort-slave-timeout",
];
/// How long the other sentinels have to answer after the first one, which may not have heard of a failover yet.
const ANSWER_GRACE: Duration = Duration::from_millis(250);
/// The longest wait for a promotion. It usually takes a second, but Sentinel keeps trying for minutes.
const MAX_HOLD: Duration = Duration::from_secs(5);
/// How often a sentinel is asked if it announces nothing, or can't be reached.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What a sentinel says about the primary.
#[derive(Clone)]
pub(crate) struct Primary {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// Sentinel's configuration epoch, which rises with each promotion.
    epoch: u64,
    is_being_replaced: bool,
}

impl Primary {
    /// Orders the answers of sentinels that disagree. The highest is the latest news.
    fn rank(&self) -> (u64, bool) {
        (self.epoch, self.is_being_replaced)
    }
}

/// The latest answer of each sentinel that has been tried, by its position in the URL. It's `None` after a failure.
type Answers = HashMap<usize, Option<Primary>>;

fn find_latest(answers: &Answers) -> Option<&Primary> {
    answers.values().flatten().max_by_key(|primary| primary.rank())
}

/// Connections to all the sentinels in a URL.
pub(crate) struct Sentinels {
    answers: watch::Receiver<Answers>,
    /// A mistake in the URL, which is more useful to report than a sentinel that's down.
    mistake: Arc<Mutex<Option<Fault>>>,
    followers: JoinSet<!>,
}

impl Sentinels {
    /// Starts following the URL's sentinels, if it has any.
    pub(crate) fn watch(url: &RedisUrl, deadlines: Deadlines) -> Option<Self> {
        let (addresses, name) = url.sentinels()?;
        let (sender, answers) = watch::channel(Answers::new());
        let mistake = Arc::new(Mutex::new(None));

        let mut followers = JoinSet::new();
        for (index, sentinel) in addresses.into_iter().enumerate() {
            let (name, sender, mistake) = (name.to_owned(), sender.clone(), Arc::clone(&mistake));
            let report = move |answer| sender.send_modify(|answers| drop(answers.insert(index, answer)));
            followers.spawn(async move {
                loop {
                    if let Err(fault @ Fault::Unusable { .. }) = follow(&sentinel, &name, deadlines, &report).await {
                        *mistake.lock() = Some(fault);
                    }
                    report(None);
                    sleep(POLL_INTERVAL).await;
                }
            });
        }
        Some(Self {
            answers,
            mistake,
            followers,
        })
    }

    /// Returns the primary, once any promotion that's under way is over or has taken too long.
    pub(crate) async fn find_primary(&mut self, url: &RedisUrl) -> Result<Primary, Fault> {
        let count = self.followers.len();
        let is_complete = |answers: &Answers| answers.len() == count;
        let is_settled = |answers: &Answers| find_latest(answers).is_none_or(|primary| !primary.is_being_replaced);

        self.wait_until(|answers| is_complete(answers) || find_latest(answers).is_some())
            .await;
        // After either time limit, the answers so far have to do.
        let _elapsed = timeout(ANSWER_GRACE, self.wait_until(is_complete)).await;
        let _elapsed = timeout(MAX_HOLD, self.wait_until(is_settled)).await;

        let silence = || Fault::Unconnected(format!("no sentinel at {url} responded"), None);
        let latest = find_latest(&self.answers.borrow()).cloned();
        latest.ok_or_else(|| self.mistake.lock().take().unwrap_or_else(silence))
    }

    /// Resolves when a sentinel starts to replace `current`, or has replaced it.
    pub(crate) async fn wait_for_failover(mut self, current: Primary) {
        self.wait_until(|answers| find_latest(answers).is_some_and(|latest| latest.rank() > current.rank()))
            .await;
    }

    async fn wait_until(&mut self, condition: impl FnMut(&Answers) -> bool) {
        // This can't fail, because the followers keep the channel open.
        drop(self.answers.wait_for(condition).await);
    }
}

/// Reports a sentinel's answer again and again, until its connection fails.
async fn follow(
    sentinel: &RedisUrl,
    name: &str,
    deadlines: Deadlines,
    report: &impl Fn(Option<Primary>),
) -> Result<!, Fault> {
    let announced = Arc::new(Notify::new());
    let connect = |url: RedisUrl| {
        let announced = Arc::clone(&announced);
        async move { open_at(&url, deadlines, Some(Arc::new(move |_| announced.notify_one()))).await }
    };

    // Most sentinels have no password, and they don't know about the servers' users or databases.
    let conn = match connect(sentinel.without_login()).await {
        Err(Fault::Unusable {
            policy: LOGIN_POLICY, ..
        }) => connect(sentinel.without_database()).await?,
        result => result?,
    };

    let mut connection = conn.connection.clone();
    let subscribed = conn.with_timeout(deadlines.connect, connection.subscribe(&ANNOUNCEMENTS));
    // A user who isn't allowed to subscribe is left with polling.
    if let Err(fault @ Fault::Lost(..)) = subscribed.await {
        return Err(fault);
    }

    loop {
        report(Some(ask(&conn, name).await?));
        let _elapsed = timeout(POLL_INTERVAL, announced.notified()).await;
    }
}

async fn ask(conn: &ServerConnection, name: &str) -> Result<Primary, Fault> {
    let sentinel = &conn.server;
    let query = |subcommand: &str| redis::cmd("SENTINEL").arg(subcommand).arg(name).clone();

    // These go out in order, so an epoch is never newer than the address that's paired with it.
    let (details, address) = (query("MASTER"), query("GET-MASTER-ADDR-BY-NAME"));
    let (details, address) = tokio::join!(
        biased;
        conn.query::<HashMap<String, String>>(&details),
        conn.query::<Option<(String, u16)>>(&address),
    );
    let (host, port) = match address {
        Ok(Some(address)) => address,
        Ok(None) => {
            let reason = format!("the sentinel {sentinel} has no primary named {name}");
            return Err(Fault::wrong_address(reason));
        }
        Err(Fault::Unusable { .. }) => return Err(Fault::wrong_address(format!("{sentinel} is not a sentinel"))),
        Err(fault) => return Err(fault),
    };

    // The user may not be allowed to ask for the details.
    let details = details.unwrap_or_default();
    let field = |name: &str| details.get(name).map_or("", String::as_str);
    // After the promotion, the details still describe the old primary until the other replicas have been reconfigured.
    let is_old_primary = field("ip") == host && field("port") == port.to_string();

    Ok(Primary {
        is_being_replaced: is_old_primary && field("flags").contains("failover_in_progress"),
        epoch: field("config-epoch").parse().unwrap_or(0),
        host,
        port,
    })
}
