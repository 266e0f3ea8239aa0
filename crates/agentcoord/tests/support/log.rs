//! Captures the library's `tracing` output.

use std::io::Write;

use agentcoord_testkit::wait;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tracing::Dispatch;
use tracing::subscriber::{DefaultGuard, NoSubscriber};

/// The lines logged on the thread that opened this.
pub(crate) struct Log {
    lines: UnboundedReceiver<String>,
    _guard: DefaultGuard,
    /// With only one subscriber, `tracing` disables any call site that another test's thread reaches first.
    _second: Dispatch,
}

impl Log {
    pub(crate) fn open() -> Self {
        let (sender, lines) = unbounded_channel();
        let subscriber = tracing_subscriber::fmt()
            .with_writer(move || LineWriter(sender.clone()))
            .finish();
        Self {
            lines,
            _second: Dispatch::new(NoSubscriber::new()),
            _guard: tracing::subscriber::set_default(subscriber),
        }
    }

    /// Waits for the next line that contains `text`.
    pub(crate) async fn wait_for_line(&mut self, text: &str) -> String {
        wait::for_future(&format!("`{text}` in the log"), async {
            loop {
                let line = self.lines.recv().await.unwrap();
                if line.contains(text) {
                    return line;
                }
            }
        })
        .await
    }
}

struct LineWriter(UnboundedSender<String>);

impl Write for LineWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        // The test may have stopped reading.
        self.0.send(String::from_utf8_lossy(bytes).into_owned()).ok();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
