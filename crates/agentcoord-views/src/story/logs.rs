//! Finds the output of checks and agents on this machine.

use std::io;
use std::path::{Path, PathBuf};

use agentcoord::core::redact;
use agentcoord_check::read_log_end;
use agentcoord_git::Checkout;

use crate::context::Context;
use crate::operations::landings::open_queue;

/// A log that AgentCoord has written.
#[derive(Debug)]
pub struct LogFile(PathBuf);

impl LogFile {
    /// Finds the output of a check or a review, by the name that an event gives it.
    pub fn find_check_log(context: &Context, name: &str) -> Option<Self> {
        Self::inside(open_queue(context).ok()?.dir(), Path::new(name))
    }

    /// Finds the output of the agents that `team` has run on a task.
    pub fn find_agent_log(context: &Context, key: &str) -> Option<Self> {
        let checkout = Checkout::open(&context.settings().root)?;
        let (runs, log) = agentcoord_team::find_log(&checkout.common_dir, key)?;
        Self::inside(&runs, &log)
    }

    /// Accepts `name` only if it resolves to a log inside `directory`. Any agent can write an event or create a link,
    /// and that mustn't let it show people some other file.
    fn inside(directory: &Path, name: &Path) -> Option<Self> {
        let path = directory.join(name).canonicalize().ok()?;
        let is_log = path.extension().is_some_and(|extension| extension == "log") && path.is_file();
        (is_log && path.starts_with(directory.canonicalize().ok()?)).then_some(Self(path))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the whole lines in the last `max_bytes` with secrets masked, and says whether that leaves anything out.
    pub fn read_end(&self, max_bytes: u64) -> io::Result<(String, bool)> {
        let text = redact::secrets(&read_log_end(&self.0, max_bytes)?).to_string();
        let is_cut = self.0.metadata()?.len() > max_bytes;

        // The cut has probably split the first line, so that's left out unless it's the only one.
        if is_cut && let Some((_, whole_lines)) = text.trim_end().split_once('\n') {
            return Ok((whole_lines.to_owned(), true));
        }
        Ok((text, is_cut))
    }
}
