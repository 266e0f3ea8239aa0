//! Gives an agent its prompt, follows its output, and stops it if it takes too long.

use std::io;
use std::pin::pin;
use std::process::ExitStatus;
use std::time::Duration;

use agentcoord_system::signals::Signal;
use agentcoord_system::supervisor::Supervised;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::log::Log;
use super::transcript::{Outage, Transcript};

/// A longer line is read in pieces, which don't count as events.
const MAX_LINE_BYTES: u64 = 4 << 20;
/// How long an agent gets to exit after it's asked to.
const STOP_GRACE: Duration = Duration::from_secs(10);
/// A server that the agent has detached may keep its pipes open, so reading ends after this much silence.
const DRAIN_SILENCE: Duration = Duration::from_secs(1);
/// It may even keep writing. This is long enough for a busy machine to reach the agent's closing line.
const MAX_DRAIN_TIME: Duration = Duration::from_secs(20);
/// After an ordinary error, agents retry within half a minute. One that stays silent is waiting out a usage limit, so
/// another had better take over.
const MAX_HELD_UP_TIME: Duration = Duration::from_secs(40);
/// How long an agent may take to exit after its closing line. A command that it has started can keep it alive.
const MAX_LINGERING_TIME: Duration = Duration::from_secs(10);

/// How an agent's turn ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Succeeded,
    /// It ran out of time, or a plain command failed, as this says.
    Failed(String),
    Outage(Outage),
    /// The caller stopped it.
    Stopped,
}

#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) ending: Ending,
    pub(crate) transcript: Transcript,
}

/// An agent that has been started with all three pipes.
pub(crate) struct Process<'a> {
    pub(crate) log: Log,
    pub(crate) transcript: Transcript,
    pub(crate) max_silence: Duration,
    pub(crate) max_time: Duration,
    /// Notified whenever it prints something.
    pub(crate) progress: &'a Notify,
}

enum Line {
    Stdout(Vec<u8>),
    Stderr(Vec<u8>),
}

impl Process<'_> {
    /// Waits until the agent and everything that it started are gone.
    pub(crate) async fn follow(
        mut self,
        mut supervised: Supervised,
        prompt: String,
        stop: impl Future<Output = ()>,
    ) -> io::Result<Finished> {
        self.log.write_prompt(&prompt);
        let child = &mut supervised.child;

        // These tasks end when the pipes close.
        let (sender, mut lines) = mpsc::channel(1);
        tokio::spawn(forward_lines(child.stdout.take(), Line::Stdout, sender.clone()));
        tokio::spawn(forward_lines(child.stderr.take(), Line::Stderr, sender));
        if let Some(mut stdin) = child.stdin.take() {
            // A command may ignore its input.
            tokio::spawn(async move { drop(stdin.write_all(prompt.as_bytes()).await) });
        }

        let deadline = Instant::now() + self.max_time;
        let mut stop = pin!(stop);
        let interruption = loop {
            let (max_silence, if_silent) = self.judge_silence();
            tokio::select! {
                biased;
                () = &mut stop => break Some(Ending::Stopped),
                () = sleep_until(deadline) => break Some(Ending::Failed(format!("it took longer than {:?}", self.max_time))),
                _ = child.wait() => break None,
                Some(line) = lines.recv() => self.record(line),
                () = sleep(max_silence) => break Some(if_silent),
            }
        };

        let status = supervised.stop(Signal::TERM, sleep(STOP_GRACE)).await?;
        let drain = async {
            while let Ok(Some(line)) = timeout(DRAIN_SILENCE, lines.recv()).await {
                self.record(line);
            }
        };
        drop(timeout(MAX_DRAIN_TIME, drain).await);

        let ending = match interruption {
            _ if self.transcript.has_closed() => Ending::Succeeded,
            Some(ending) => ending,
            None => self.judge_exit(status),
        };
        Ok(Finished {
            ending,
            transcript: self.transcript,
        })
    }

    fn record(&mut self, line: Line) {
        match &line {
            Line::Stdout(bytes) => self.transcript.read_stdout(&String::from_utf8_lossy(bytes)),
            Line::Stderr(bytes) => self.transcript.read_stderr(&String::from_utf8_lossy(bytes)),
        }

        let (Line::Stdout(bytes) | Line::Stderr(bytes)) = line;
        self.log.write_line(&bytes);
        self.progress.notify_one();
    }

    /// Returns how long the agent may be silent from here on, and what it means if it is.
    fn judge_silence(&self) -> (Duration, Ending) {
        let transcript = &self.transcript;

        if transcript.has_closed() {
            return (self.max_silence.min(MAX_LINGERING_TIME), Ending::Succeeded);
        }
        if transcript.is_held_up {
            return (self.max_silence.min(MAX_HELD_UP_TIME), Ending::Outage(Outage::Limit));
        }

        // An agent that has given its final message is judged as if it had exited normally.
        let exit_code = if transcript.has_ended { Some(0) } else { None };
        let ending = match transcript.find_outage(exit_code) {
            // A coding agent that can't reach its model may simply hang.
            Some(outage) => Ending::Outage(outage),
            None if transcript.has_ended => Ending::Succeeded,
            None => Ending::Failed(format!("it printed nothing for {:?}", self.max_silence)),
        };
        (self.max_silence, ending)
    }

    fn judge_exit(&self, status: ExitStatus) -> Ending {
        match self.transcript.find_outage(status.code()) {
            Some(outage) => Ending::Outage(outage),
            None if status.success() => Ending::Succeeded,
            None => Ending::Failed(format!("it ended with {status}")),
        }
    }
}

async fn forward_lines(pipe: Option<impl AsyncRead + Unpin>, wrap: fn(Vec<u8>) -> Line, lines: mpsc::Sender<Line>) {
    let Some(mut reader) = pipe.map(BufReader::new) else {
        return;
    };

    loop {
        let mut line = Vec::new();
        let read = (&mut reader).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await;
        if !matches!(read, Ok(1..)) || lines.send(wrap(line)).await.is_err() {
            return;
        }
    }
}
