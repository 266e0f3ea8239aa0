//! How programs are named, found and read.

use std::io;
use std::path::{Path, PathBuf, is_separator};
use std::process::{Command, Stdio};

/// Whether the default shell is PowerShell. If not, it's compatible with `sh`.
pub const USES_POWERSHELL: bool = true;

/// The extensions that a shell tries on a program's name, in order.
const EXTENSIONS: [&str; 4] = [".com", ".exe", ".bat", ".cmd"];

/// Runs a command without input, and returns its stdout. Fails unless the command succeeds.
pub fn read_stdout(command: &mut Command) -> io::Result<Vec<u8>> {
    let output = command.stdin(Stdio::null()).stderr(Stdio::null()).output()?;
    if output.status.success() {
        Ok(output.stdout)
    } else {
        Err(io::Error::other(output.status.to_string()))
    }
}

/// Returns the name of the program that a command word runs, such as `git` for `C:\Git\cmd\Git.exe`.
#[must_use]
pub fn name(word: &str) -> String {
    let file = word.rsplit(is_separator).next().unwrap_or_default().to_lowercase();
    EXTENSIONS
        .iter()
        .find_map(|extension| file.strip_suffix(extension))
        .unwrap_or(&file)
        .to_owned()
}

/// Returns the path of a program, if it's in `directory`. Files without an extension are skipped, since they're Git
/// Bash scripts.
#[must_use]
pub fn within(directory: &Path, name: &str) -> Option<PathBuf> {
    EXTENSIONS
        .iter()
        .map(|extension| directory.join(format!("{name}{extension}")))
        .find(|file| file.is_file())
}

/// Returns the path to spawn for a program, given the directories in `PATH`. Windows itself only finds `.exe` files
/// there, and `npm` is a `.cmd`.
#[must_use]
pub fn startable(name: &str, path: &[PathBuf]) -> PathBuf {
    let find = |name: &str| path.iter().find_map(|directory| within(directory, name));

    // Git for Windows includes `sh`, but only puts its `cmd` folder on the `PATH`. Its root directory is two or
    // three levels above the program, which is either `cmd\git.exe` or `mingw64\bin\git.exe`.
    let find_git_sh = || {
        let git = find("git")?;
        git.ancestors()
            .skip(2)
            .take(2)
            .find_map(|root| within(root, r"bin\sh").or_else(|| within(root, r"usr\bin\sh")))
    };

    let found = match name {
        "sh" => find(name).or_else(find_git_sh),
        _ if name.contains(is_separator) => within(Path::new(""), name),
        _ => find(name),
    };
    found.unwrap_or_else(|| name.into())
}

/// Converts a path as written in `sh` to a native path. Git Bash writes `C:\x` as `/c/x`.
#[must_use]
pub fn path_in_sh(word: &str) -> PathBuf {
    match word.as_bytes() {
        [b'/', drive, b'/', ..] if drive.is_ascii_alphabetic() => format!("{}:{}", &word[1..2], &word[2..]).into(),
        _ => word.into(),
    }
}
