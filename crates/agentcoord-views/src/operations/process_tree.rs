//! Stops a process together with its descendants, which may not have a process group to themselves.

use std::time::{Duration, Instant};

use agentcoord::core::agent::ProcessIdentity;
use agentcoord::internal::process::{self, Liveness};
use agentcoord_system::signals::{self, Signal};

/// A process, followed by the descendants that have been found so far.
#[derive(Debug)]
pub struct ProcessTree(Vec<ProcessIdentity>);

impl ProcessTree {
    pub fn new(root: Option<ProcessIdentity>) -> Self {
        Self(root.into_iter().collect())
    }

    /// Call this before signalling the root, because its children are reparented when it exits.
    pub fn find_descendants(&mut self) {
        self.walk(|_| {});
    }

    /// Asks the root to exit, and then whatever it leaves behind. It goes first so that it can stop its children in
    /// its own way. Blocks until they've all exited or been killed.
    pub fn stop(mut self, grace_period: Duration) {
        let deadline = Instant::now() + grace_period;
        let Some(root) = self.0.first().cloned() else { return };

        self.find_descendants();
        send(&root, Signal::TERM);
        if process::ends_within(&root, grace_period) {
            self.stop_all(deadline);
        } else {
            self.kill();
        }
    }

    /// Asks every process to exit, and kills those that are still running at `deadline`. Blocks until then.
    pub fn stop_all(mut self, deadline: Instant) {
        self.0.retain(is_running);
        self.find_descendants();
        for member in &self.0 {
            send(member, Signal::TERM);
        }

        self.0
            .retain(|member| !process::ends_within(member, deadline.saturating_duration_since(Instant::now())));
        self.kill();
    }

    pub fn kill(&mut self) {
        // A stopped process can't spawn children, so nothing escapes.
        self.walk(|member| send(member, Signal::STOP));
        for member in &self.0 {
            send(member, Signal::KILL);
        }
    }

    /// Adds all descendants. Calls `visit` on each process before listing its children.
    fn walk(&mut self, visit: impl Fn(&ProcessIdentity)) {
        let mut index = 0;
        while let Some(parent) = self.0.get(index) {
            visit(parent);

            // Windows keeps the PID of a parent that has exited, so an older process may only seem to be a child.
            let children: Vec<_> = process::all()
                .into_iter()
                .filter(|entry| entry.parent == parent.pid && is_running(parent))
                .filter_map(|entry| process::identify(entry.pid))
                .filter(|child| child.started >= parent.started && !self.0.contains(child))
                .collect();
            self.0.extend(children);
            index += 1;
        }
    }
}

/// The identity includes the process's start time, because the PID alone may have been reused by now.
fn is_running(process: &ProcessIdentity) -> bool {
    process::is_alive(process) == Liveness::Alive
}

fn send(process: &ProcessIdentity, signal: Signal) {
    if is_running(process) {
        signals::send(process.pid, signal);
    }
}
