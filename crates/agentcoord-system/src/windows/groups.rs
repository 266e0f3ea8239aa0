//! Process groups that are killed if this process dies. Each is in a job that ends when its handle is closed.

use std::collections::BTreeMap;
use std::io::Result;
use std::os::windows::io::OwnedHandle;

use tokio::process::{Child, Command};

use super::{calls, signals};

/// The groups that are being guarded.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    jobs: BTreeMap<u32, OwnedHandle>,
}

impl Groups {
    /// Starts a command in a new group.
    pub(crate) fn spawn(&mut self, mut command: Command) -> Result<Child> {
        signals::in_new_group(command.as_std_mut());
        let child = command.spawn()?;

        if let Some(group) = child.id() {
            signals::track_group(group);
            // If Windows refuses to create the job, the group is still killed unless this process dies first.
            if let Ok(job) = calls::create_job(group).and_then(calls::kill_on_close) {
                self.jobs.insert(group, job);
            }
        }
        Ok(child)
    }

    /// Does nothing, because Windows has no such limit.
    pub(crate) fn allow_open_files(_: u64) {}

    /// Stops guarding a group.
    pub(crate) fn forget(&mut self, group: u32) {
        self.jobs.remove(&group);
    }

    /// Returns false, so what a command leaves behind gets no time to exit. A group can't be addressed reliably once
    /// its first process is gone.
    pub(crate) fn is_running(_: u32) -> bool {
        false
    }

    /// Does nothing, because Windows has no zombies.
    pub(crate) fn reap_orphans(_: &std::sync::Mutex<Self>) -> impl Future<Output = ()> + use<> {
        std::future::ready(())
    }
}
