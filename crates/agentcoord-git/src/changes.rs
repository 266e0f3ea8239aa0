//! Shows what some commits have changed, however much that is.

use std::io::{self, Read};
use std::path::Path;
use std::process::Stdio;

use crate::command::Git;
use crate::error::{GitError, Result};
use crate::id::CommitId;

impl Git {
    /// Returns the first `max_bytes` of the diff between two commits, which starts with a list of the files.
    pub fn read_diff(&self, base: &CommitId, tip: &CommitId, max_bytes: u64) -> Result<Vec<u8>> {
        let mut command = self.program("git");
        command
            .args(["-c", "core.quotePath=false"])
            .args([
                "diff",
                "--no-color",
                "--no-ext-diff",
                "--no-textconv",
                "--src-prefix=a/",
                "--dst-prefix=b/",
                "--patch",
                "--stat=100,60,100",
            ])
            .args([base.as_str(), tip.as_str(), "--"])
            .stdout(Stdio::piped())
            .stderr(Stdio::null());

        let mut read = || {
            let mut child = command.spawn()?;
            let mut diff = Vec::new();
            // Closing the pipe ends git early.
            if let Some(stdout) = child.stdout.take() {
                stdout.take(max_bytes).read_to_end(&mut diff)?;
            }

            let status = child.wait()?;
            let is_cut = diff.len() as u64 == max_bytes;
            if status.success() || is_cut {
                Ok(diff)
            } else {
                Err(io::Error::other(format!("`git diff` failed ({status})")))
            }
        };
        read().map_err(GitError::io("run", Path::new("git")))
    }
}
