//! Starts a keeper process, waits for its slot, and tells it which command to hold the slot for.

use std::io::{self, BufReader};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use agentcoord::core::ids::Token;
use agentcoord_system::signals::in_background;
use tokio::sync::oneshot;

use super::protocol::{BuildOwner, Busy, Response, SlotRequest, read_message, write_message};
use super::watch::WatchedCommand;
use crate::error::BuildQueueError;
use crate::queue::BuildQueue;

/// The longest that a hook waits for a slot. Coding agents are configured to wait longer than this for their hooks.
pub const MAX_HOOK_WAIT: Duration = Duration::from_secs(30 * 60);

impl BuildQueue<'_> {
    /// Starts a keeper, which joins the queue at once. `executable` is the path of the `agentcoord` program.
    pub fn start_keeper(self, executable: &Path, request: SlotRequest<'_>) -> Result<Keeper, BuildQueueError> {
        let mut command = Command::new(executable);
        command
            .args(["turn-keeper", request.name])
            .args(["--intent", request.intent])
            .args(["--most", &request.max_wait.as_millis().to_string()])
            .current_dir(&self.settings.root)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());

        // We never wait for the keeper to exit, because it may outlive this process.
        let child = in_background(&mut command)
            .spawn()
            .map_err(BuildQueueError::StartKeeper)?;
        tracing::debug!(pid = child.id(), name = request.name, "started a keeper");

        match (child.stdin, child.stdout) {
            (Some(stdin), Some(stdout)) => Ok(Keeper { stdin, stdout }),
            _ => Err(BuildQueueError::StartKeeper(io::Error::other("no pipe"))),
        }
    }
}

/// A keeper process that's waiting for a slot. It gives up if this process exits first.
#[derive(Debug)]
pub struct Keeper {
    stdin: ChildStdin,
    stdout: ChildStdout,
}

/// How a keeper's wait ended.
#[derive(Debug)]
pub enum KeeperReply {
    /// The keeper has a slot.
    Granted(KeptSlot),
    /// No slot became free in time.
    Busy(Busy),
}

impl Keeper {
    /// Waits until the keeper has a slot or has given up.
    ///
    /// If the future is dropped, the keeper stays in the queue, and releases its slot as soon as it gets one.
    pub async fn wait_for_slot(self) -> Result<KeeperReply, BuildQueueError> {
        let (sender, receiver) = oneshot::channel();

        // This isn't a blocking task, because the runtime would wait for that when it shuts down. Sending only fails
        // if nobody wants the slot anymore.
        std::thread::Builder::new()
            .name("agentcoord-slot".to_owned())
            .spawn(move || drop(sender.send(self.read_reply())))
            .map_err(BuildQueueError::StartThread)?;

        let reply = receiver.await.unwrap_or_else(|closed| Err(io::Error::other(closed)));
        reply.map_err(BuildQueueError::NoReply)
    }

    fn read_reply(self) -> io::Result<KeeperReply> {
        Ok(match read_message(BufReader::new(self.stdout))? {
            Response::Granted(grant) => KeeperReply::Granted(KeptSlot {
                number: grant.slot,
                token: grant.token,
                waited: Duration::from_millis(grant.waited_ms),
                waited_behind: grant.behind,
                keeper: self.stdin,
            }),
            Response::Busy(busy) => KeeperReply::Busy(busy),
        })
    }
}

/// A slot that a keeper holds for us. Dropping it without calling [`KeptSlot::hold_for`] releases the slot.
#[derive(Debug)]
pub struct KeptSlot {
    /// The slot's number, starting at 1.
    pub number: usize,
    /// The fencing token of its permit.
    pub token: Token,
    /// How long the keeper waited.
    pub waited: Duration,
    /// The intent of a command that it waited for, if the wait was noticeable.
    pub waited_behind: Option<String>,
    keeper: ChildStdin,
}

impl KeptSlot {
    /// Tells the keeper to hold the slot until `command` exits, even if this process exits first.
    /// With an `owner`, the keeper also reports the build when it gives the slot back.
    pub fn hold_for(mut self, command: &WatchedCommand, owner: Option<&BuildOwner>) -> Result<(), BuildQueueError> {
        write_message(&mut self.keeper, command).map_err(BuildQueueError::KeeperGone)?;

        if let Some(owner) = owner {
            // An older keeper has closed the pipe by now, but it still holds the slot.
            drop(write_message(&mut self.keeper, owner));
        }
        Ok(())
    }
}
