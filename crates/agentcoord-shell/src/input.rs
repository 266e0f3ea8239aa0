//! Reads what a command would get as input, such as a script or a patch.

use std::fs::OpenOptions;
use std::io::{self, Read};
use std::path::Path;

use agentcoord_system::files::open_following_links;

use crate::expansion::Scope;
use crate::syntax::word::UNKNOWN;
use crate::syntax::{Command, Input};

const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// What opening a file takes from the budget, in addition to its length.
const OPEN_COST: usize = 256;

/// Returns a command's stdin.
pub(crate) fn read_stdin(command: &Command, scope: &Scope<'_>) -> String {
    let read = |input: &Input| match input {
        Input::Text(text) => scope.expand_text(text),
        Input::HereDocument(body) => body.get().map(|body| scope.expand_text(body)).unwrap_or_default(),
        Input::File(word) => scope.expand(word).iter().map(|name| read_file(name, scope)).collect(),
    };
    command.inputs.iter().map(read).collect()
}

/// Reads a text file. Its content is [`UNKNOWN`] if it's unreadable, too large or not a regular file.
pub(crate) fn read_file(name: &str, scope: &Scope<'_>) -> String {
    let path = scope.resolve_path(name).filter(|_| scope.budget().try_spend(OPEN_COST));

    // An earlier command may not have created the file yet.
    let Some(Ok(bytes)) = path.map(|path| read_regular_file(&path)) else {
        return UNKNOWN.into();
    };
    scope.budget().spend(bytes.len());
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Follows symlinks, but refuses pipes and devices because reading them could block.
fn read_regular_file(path: &Path) -> io::Result<Vec<u8>> {
    let file = open_following_links(OpenOptions::new().read(true), path)?;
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
        assert!(read_regular_file(&path).is_err());
        assert!(read_regular_file(dir.path()).is_err());

        let file = File::create(&path).expect("a file");
        file.set_len(MAX_FILE_BYTES).expect("room for the file");
        assert!(read_regular_file(&path).is_ok());

        file.set_len(MAX_FILE_BYTES + 1).expect("room for the file");
        assert!(read_regular_file(&path).is_err());
    }
}
