//! Reads a command's output, passes it on, and keeps what's needed for the task's result or failure reason.

use std::time::Duration;

use agentcoord::core::json::JsonText;
use agentcoord::core::limits;
use agentcoord::core::workflow::oversized_result;
use agentcoord::worker::HandlerResult;
use agentcoord::{Failure, Task};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::Instant;

use crate::front_end::{FrontEnd, Stream};

/// The size of a pipe. Emptying it in one read keeps a line from being split by another command's output.
const CHUNK_BYTES: usize = 64 * 1024;
/// How long to wait for more output after a command has exited. A process that left its group may hold the pipes open.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How much of the end of the output is kept. It leaves room for the rest of a failure reason.
const TAIL_BYTES: usize = limits::NOTE_BYTES / 2;
/// If stdout continues for this long after stderr's last line, that line was only a progress note.
const STALE_AFTER: Duration = Duration::from_secs(1);

/// How stdout is stored as a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultFormat {
    /// As JSON if it parses, otherwise as text.
    Json,
    /// Always as text.
    Text,
}

/// Where a command's output goes.
pub(crate) enum Destination {
    /// To one of the worker's streams, byte for byte.
    Unchanged(Stream),
    /// To one of the worker's streams, with this label before each line.
    Labelled(Stream, String),
    /// Into the task's result. It isn't shown.
    Result,
}

/// The state of a command's pipe after a read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PipeState {
    /// More output may follow.
    Open,
    /// The output has ended, or can't be read.
    Closed,
    /// The command has exited, but some other process has kept the pipe open for longer than [`DRAIN_TIMEOUT`].
    Abandoned,
}

/// One of a command's output streams.
pub(crate) struct Capture {
    destination: Destination,
    /// The start of a result, or a line that's still to be labelled.
    held: Vec<u8>,
    /// The end of the output, which may say why the command failed.
    tail: Vec<u8>,
    last_read: Option<Instant>,
    has_lost_its_reader: bool,
}

impl Capture {
    pub(crate) fn new(destination: Destination) -> Self {
        Self {
            destination,
            held: Vec::new(),
            tail: Vec::new(),
            last_read: None,
            has_lost_its_reader: false,
        }
    }

    /// Reads `pipe` until it closes, or until shortly after `exited` resolves. Any output is progress on `task`.
    /// Returns the pipe if some process still has it open.
    pub(crate) async fn read<P: AsyncRead + Unpin>(
        &mut self,
        pipe: Option<P>,
        exited: impl Future<Output = ()>,
        task: &Task,
        front_end: &impl FrontEnd,
    ) -> Option<P> {
        let mut pipe = pipe?;
        let abandoned = async {
            exited.await;
            tokio::time::sleep(DRAIN_TIMEOUT).await;
        };
        tokio::pin!(abandoned);

        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        loop {
            chunk.clear();
            let state = tokio::select! {
                biased;
                () = &mut abandoned => {
                    // Passing output on may have taken all that time, so take what's in the pipe by now.
                    drop(tokio::time::timeout(Duration::ZERO, pipe.read_buf(&mut chunk)).await);
                    PipeState::Abandoned
                }
                read = pipe.read_buf(&mut chunk) => match read {
                    Ok(0) | Err(_) => PipeState::Closed,
                    Ok(_) => PipeState::Open,
                },
            };

            if !chunk.is_empty() {
                task.record_progress();
                self.keep_tail(&chunk);
            }

            if let Some((stream, bytes)) = self.route(&chunk, state) {
                let is_relayed = front_end.relay(stream, bytes).await.is_ok();
                // If stdout can't be written, closing the pipe tells the command, as if it had been writing there
                // itself. Losing stderr is no reason to stop the command.
                if !is_relayed && stream == Stream::Stdout {
                    self.has_lost_its_reader = true;
                    return None;
                }
            }

            match state {
                PipeState::Open => {}
                PipeState::Closed => return None,
                PipeState::Abandoned => return Some(pipe),
            }
        }
    }

    /// Returns whether the output couldn't be passed on, as in `tasks work | head`.
    pub(crate) fn has_lost_its_reader(&self) -> bool {
        self.has_lost_its_reader
    }

    fn keep_tail(&mut self, chunk: &[u8]) {
        self.last_read = Some(Instant::now());
        self.tail.extend_from_slice(chunk);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
    }

    /// Takes in a chunk of output, and returns the bytes that are now ready to pass on, if any.
    fn route(&mut self, chunk: &[u8], state: PipeState) -> Option<(Stream, Vec<u8>)> {
        let (stream, bytes) = match &self.destination {
            Destination::Unchanged(stream) => (*stream, chunk.to_vec()),
            Destination::Labelled(stream, label) => {
                self.held.extend_from_slice(chunk);
                // An unfinished line is held back, unless the output has ended or the line has grown too long.
                if state != PipeState::Open || self.held.len() > CHUNK_BYTES {
                    end_last_line(&mut self.held);
                }
                (*stream, take_labelled_lines(&mut self.held, label))
            }
            Destination::Result => {
                if self.held.len() <= limits::STEP_BYTES {
                    self.held.extend_from_slice(chunk);
                }
                return None;
            }
        };
        (!bytes.is_empty()).then_some((stream, bytes))
    }

    /// Converts the output to JSON, or fails the task if that's too large. Bytes that aren't UTF-8 become U+FFFD.
    pub(crate) fn to_result(&self, format: ResultFormat) -> HandlerResult {
        let text = String::from_utf8_lossy(&self.held);
        let too_large = || Failure::fatal(oversized_result("on stdout, which is too large to store".to_owned()));

        let result = match format {
            // This is only the start of the output.
            _ if self.held.len() > limits::STEP_BYTES => return Err(too_large()),
            _ if text.trim().is_empty() => return Ok(None),
            ResultFormat::Json => JsonText::parse_or_quote(text.trim()),
            ResultFormat::Text => JsonText::quote(text.trim_end_matches(['\r', '\n'])),
        };
        if result.get().len() > limits::STEP_BYTES {
            return Err(too_large());
        }
        Ok((result.get() != "null").then(|| result.get().to_owned()))
    }

    /// Returns the last meaningful line, without colors. Blank lines and notes are skipped. An indented line is a last
    /// resort, because it's usually part of the hints or the stack trace that follow an error.
    fn last_line(&self) -> Option<String> {
        let tail = String::from_utf8_lossy(&self.tail);
        let lines = tail
            .rsplit(['\n', '\r'])
            .map(|line| anstream::adapter::strip_str(line).to_string())
            .filter(|line| !line.trim().is_empty() && !line.starts_with("note: "));

        let unindented = lines.clone().find(|line| !line.starts_with([' ', '\t']));
        unindented
            .or_else(|| lines.clone().next())
            .map(|line| line.trim().to_owned())
    }
}

/// Adds a line feed if the last line doesn't have one.
fn end_last_line(text: &mut Vec<u8>) {
    if !text.is_empty() && !text.ends_with(b"\n") {
        text.push(b'\n');
    }
}

/// Removes the complete lines from `text`, and returns them with `label` before each one.
fn take_labelled_lines(text: &mut Vec<u8>, label: &str) -> Vec<u8> {
    let Some(last_line_feed) = text.iter().rposition(|byte| *byte == b'\n') else {
        return Vec::new();
    };

    let mut labelled = Vec::new();
    for line in text[..=last_line_feed].split_inclusive(|byte| *byte == b'\n') {
        labelled.extend_from_slice(label.as_bytes());
        labelled.extend_from_slice(line);
    }
    text.drain(..=last_line_feed);
    labelled
}

/// Returns the line of a failed command's output that's most likely to say why it failed.
pub(crate) fn error_summary(stdout: &Capture, stderr: &Capture) -> Option<String> {
    let prefers_stdout = match (stdout.last_read, stderr.last_read) {
        (Some(stdout_at), Some(stderr_at)) => stdout_at > stderr_at + STALE_AFTER,
        (Some(_), None) => true,
        (None, _) => false,
    };

    if prefers_stdout {
        stdout.last_line().or_else(|| stderr.last_line())
    } else {
        stderr.last_line().or_else(|| stdout.last_line())
    }
}
