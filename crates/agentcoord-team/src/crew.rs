//! The seats of one kind of agent, which share its sessions and its usage limit.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::Scope;
use std::time::Duration;

use agentcoord_util::duration::now_millis;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, mpsc};

use crate::agent::Agent;
use crate::error::Result;
use crate::event::Event;
use crate::job::Job;
use crate::job::Next;
use crate::run::{RETRY_DELAY, Release, Run};
use crate::tasks::to_note;

const CLOCK_INTERVAL: Duration = Duration::from_millis(250);
const RETIRED: u64 = u64::MAX;

#[derive(Debug)]
pub(crate) struct Crew<'run> {
    pub(crate) run: &'run Run,
    pub(crate) agent: Agent,
    /// The jobs that have come back from the merge queue.
    fixes: Mutex<mpsc::UnboundedReceiver<Job<'run>>>,
    new_fixes: mpsc::UnboundedSender<Job<'run>>,
    /// The Unix time in milliseconds until which it can't work.
    paused_until: AtomicU64,
}

impl<'run> Crew<'run> {
    pub(crate) fn new(run: &'run Run, agent: Agent) -> Self {
        let (new_fixes, fixes) = mpsc::unbounded_channel();
        Self {
            run,
            agent,
            fixes: fixes.into(),
            new_fixes,
            paused_until: AtomicU64::new(0),
        }
    }

    /// Does what a job needs next. A landing gets a thread of its own, so that no seat waits for the merge queue.
    pub(crate) async fn advance<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        mut job: Job<'run>,
        next: Result<Next>,
    ) {
        let Ok(Next::Land(id)) = next else {
            return self.conclude(job, next).await;
        };

        let runtime = Handle::current();
        scope.spawn(move || {
            runtime.block_on(async {
                let next = job.land(&id).await;
                self.conclude(job, next).await;
            });
        });
    }

    async fn conclude(&self, job: Job<'run>, next: Result<Next>) {
        match next {
            Ok(Next::Work | Next::Land(_)) => drop(self.new_fixes.send(job)),
            Ok(Next::Finish) => {
                // The next runner tidies up what's left.
                if let Err(error) = job.finish() {
                    tracing::info!("could not tidy up after a task: {error}");
                }
            }
            Ok(Next::PutBack(release)) => job.put_back(release).await,
            Err(error) if error.is_temporary() => job.put_back(Release::Snooze(RETRY_DELAY, error.to_string())).await,
            Err(_) if self.run.is_stopping() => job.put_back(Release::PutBack).await,
            Err(error) => {
                let release = job.put_off(to_note(&error.to_string()));
                job.put_back(release).await;
            }
        }
    }

    pub(crate) async fn next_fix(&self) -> Option<Job<'run>> {
        self.fixes.lock().await.recv().await
    }

    /// Puts back the jobs that no seat has got around to.
    pub(crate) async fn put_back_fixes(&self) {
        while let Ok(job) = self.fixes.lock().await.try_recv() {
            job.put_back(Release::PutBack).await;
        }
    }

    pub(crate) fn pause(&self, until: u64) {
        if self.paused_until.fetch_max(until, Ordering::SeqCst) <= now_millis() {
            let agent = self.agent.name().to_owned();
            self.run.report(Event::Paused { agent, until });
        }
    }

    pub(crate) fn retire(&self, reason: String) {
        if self.paused_until.swap(RETIRED, Ordering::SeqCst) != RETIRED {
            let agent = self.agent.name().to_owned();
            self.run.report(Event::Retired { agent, reason });
        }
    }

    pub(crate) fn is_retired(&self) -> bool {
        self.paused_until.load(Ordering::SeqCst) == RETIRED
    }

    pub(crate) fn is_available(&self) -> bool {
        self.paused_until.load(Ordering::SeqCst) <= now_millis() && !self.run.is_over_budget()
    }

    /// A limit ends at a time of day, and the machine may sleep until then, so this keeps looking at the clock.
    pub(crate) async fn wait_until_available(&self) {
        while !self.is_available() {
            tokio::time::sleep(CLOCK_INTERVAL).await;
        }
    }
}
