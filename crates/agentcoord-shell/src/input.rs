//! Reads what a command would get as input, such as a script or a patch.

use std::fs::OpenOptions;
use std::io::{self, Read};
use std::path::Path;

use agentcoord_system::files::open_followed;

use crate::expansion::Scope;
use crate::syntax::Command;

const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// Returns a command's stdin: its inline text, followed by the files that are redirected into it.
pub(crate) fn read_stdin(command: &Command, scope: &Scope<'_>) -> String {
    let files = scope.expand_to_paths(&command.input_files);

    let mut stdin = command.input_text.clone();
    stdin.extend(files.iter().filter_map(|file| read_text(file)));
    stdin
}

/// Reads a text file, unless it's unreadable, too large or not a regular file.
pub(crate) fn read_text(path: &Path) -> Option<String> {
    match read_regular_file(path) {
        Ok(bytes) => Some(String::from_utf8_lossy(&bytes).into_owned()),
        Err(error) => {
            // This only makes the prediction less complete. An earlier command may not have created the file yet.
            tracing::debug!(path = %path.display(), %error, "skipping a command's input file");
            None
        }
    }
}

/// Follows symlinks, but refuses pipes and devices because reading them could block.
fn read_regular_file(path: &Path) -> io::Result<Vec<u8>> {
    let file = open_followed(OpenOptions::new().read(true), path)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }

    let mut bytes = Vec::new();
    file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    #[test]
    fn only_regular_files_within_the_limit_are_read() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("input");
        assert_eq!(read_text(&path), None);
        assert_eq!(read_text(dir.path()), None);

        let file = File::create(&path).expect("a file");
        file.set_len(MAX_FILE_BYTES).expect("room for the file");
        assert!(read_text(&path).is_some());

        file.set_len(MAX_FILE_BYTES + 1).expect("room for the file");
        assert_eq!(read_text(&path), None);
    }
}
