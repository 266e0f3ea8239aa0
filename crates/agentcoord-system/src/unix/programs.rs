//! How programs are named, found and read.

use std::io::{self, Read};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Whether the default shell is PowerShell. If not, it's compatible with `sh`.
pub const USES_POWERSHELL: bool = false;

/// Returns the name of the program that a command word runs.
#[must_use]
pub fn name(word: &str) -> String {
    word.rsplit('/').next().unwrap_or_default().to_owned()
}

/// Returns the path of a program, if it's in `directory`.
#[must_use]
pub fn within(directory: &Path, name: &str) -> Option<PathBuf> {
    Some(directory.join(name)).filter(|file| file.is_file())
}

/// Returns the path to spawn for a program. That's just its name, since the system searches `PATH` itself.
#[must_use]
pub fn startable(name: &str, _: &[PathBuf]) -> PathBuf {
    name.into()
}

/// Converts a path as written in `sh` to a native path.
#[must_use]
pub fn path_in_sh(word: &str) -> PathBuf {
    word.into()
}

/// Runs a command without input, and returns its stdout. Fails unless the command succeeds.
///
/// This doesn't use a pipe. If another thread forked while the command was starting, the child would keep the pipe open,
/// and we'd wait for it to exit. A socket can be shut down no matter who else has it open.
pub fn read_stdout(command: &mut Command) -> io::Result<Vec<u8>> {
    let (mut reader, writer) = UnixStream::pair()?;
    let stdout = OwnedFd::from(writer.try_clone()?);
    let mut child = command
        .stdin(Stdio::null())
        .stdout(stdout)
        .stderr(Stdio::null())
        .spawn()?;

    let reading = std::thread::Builder::new().spawn(move || {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).map(|_| bytes)
    })?;
    let status = child.wait();
    writer.shutdown(Shutdown::Write)?;

    match status? {
        status if status.success() => reading.join().expect("reading doesn't panic"),
        status => Err(io::Error::other(status.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_ends_with_the_command_even_if_another_process_has_it_open() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let script = r#"(while [ -d "$0" ]; do sleep 0.1; done) & head -c 1000000 /dev/zero"#;

        let output = read_stdout(Command::new("sh").args(["-c", script]).arg(dir.path()))?;

        assert_eq!(output.len(), 1_000_000);
        assert!(read_stdout(&mut Command::new("false")).is_err());
        Ok(())
    }
}
