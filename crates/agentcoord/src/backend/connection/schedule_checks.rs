//! Lets the schedules on one link share their periodic check.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};
use std::time::Duration;

use agentcoord_core::schedule::Schedule;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Result, Store, boxed};
use futures_util::future::try_join;
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep_until};

/// The next check, while any schedule is waiting for it.
#[derive(Default)]
pub(crate) struct NextCheck(Mutex<Weak<Check>>);

struct Check {
    at: Instant,
    names: Mutex<BTreeSet<String>>,
    /// `None` if the read has failed.
    found: OnceCell<Option<Found>>,
}

struct Found {
    schedules: HashMap<String, Schedule>,
    now: WallMs,
}

impl NextCheck {
    /// Adds a schedule to the next check. If there's none within `interval`, this plans one.
    fn join(&self, name: &str, interval: Duration) -> Arc<Check> {
        let mut next = self.0.lock();
        let now = Instant::now();

        let planned = next
            .upgrade()
            .filter(|check| now < check.at && check.at <= now + interval);
        let check = planned.unwrap_or_else(|| {
            Arc::new(Check {
                at: now + interval,
                names: Mutex::default(),
                found: OnceCell::new(),
            })
        });
        check.names.lock().insert(name.to_owned());
        *next = Arc::downgrade(&check);
        check
    }

    /// Waits for up to `interval`, and then reads a schedule and the backend's time. Returns `None` if the schedule is
    /// missing or the read has failed, in which case the caller has to read it separately.
    #[boxed]
    pub(crate) async fn wait(&self, store: &Store, name: &str, interval: Duration) -> Option<(Schedule, WallMs)> {
        let check = self.join(name, interval);
        sleep_until(check.at).await;

        let read = || async { check.read(store).await.ok() };
        let found = check.found.get_or_init(read).await.as_ref()?;
        Some((found.schedules.get(name)?.clone(), found.now))
    }
}

impl Check {
    async fn read(&self, store: &Store) -> Result<Found> {
        let names = Vec::from_iter(self.names.lock().iter().cloned());
        let (stored, state) = try_join(store.schedules_by_name(&names), store.state()).await?;

        let with_name = |schedule: Schedule| (schedule.name.clone(), schedule);
        Ok(Found {
            schedules: stored.into_iter().map(with_name).collect(),
            now: state.clock.wall,
        })
    }
}
