//! How programs are named and found.

use std::path::{Path, PathBuf, is_separator};

/// Whether the usual shell is PowerShell. Otherwise it is one that understands `sh`.
pub const USES_POWERSHELL: bool = true;

/// What a shell adds to the name of a program, in its order.
const EXTENSIONS: [&str; 4] = [".com", ".exe", ".bat", ".cmd"];

/// Returns the name of the program that a word of a command line starts: `git` for `C:\Git\cmd\Git.exe`.
#[must_use]
pub fn name(word: &str) -> String {
    let file = word.rsplit(is_separator).next().unwrap_or_default().to_lowercase();
    EXTENSIONS
        .iter()
        .find_map(|extension| file.strip_suffix(extension))
        .unwrap_or(&file)
        .to_owned()
}

/// Returns the file of a program, if a directory has it. A file without an extension is a script for Git Bash.
#[must_use]
pub fn within(directory: &Path, name: &str) -> Option<PathBuf> {
    EXTENSIONS
        .iter()
        .map(|extension| directory.join(format!("{name}{extension}")))
        .find(|file| file.is_file())
}

/// Returns what starts a program; `path` has the directories of `PATH`. Windows itself finds only an `.exe` there, and
/// `npm` is a `.cmd`.
#[must_use]
pub fn startable(name: &str, path: &[PathBuf]) -> PathBuf {
    let find = |name: &str| path.iter().find_map(|directory| within(directory, name));
    // Git for Windows has `sh`, and puts only its folder `cmd` on the `PATH`.
    let of_git = || {
        let git = find("git")?;
        git.ancestors()
            .skip(2)
            .take(2)
            .find_map(|root| within(root, r"bin\sh").or_else(|| within(root, r"usr\bin\sh")))
    };
    let found = match name {
        "sh" => find(name).or_else(of_git),
        _ if name.contains(is_separator) => within(Path::new(""), name),
        _ => find(name),
    };
    found.unwrap_or_else(|| name.into())
}

/// Returns the path that a word of `sh` means. Git Bash writes `C:\x` as `/c/x`.
#[must_use]
pub fn path_in_sh(word: &str) -> PathBuf {
    match word.as_bytes() {
        [b'/', drive, b'/', ..] if drive.is_ascii_alphabetic() => format!("{}:{}", &word[1..2], &word[2..]).into(),
        _ => word.into(),
    }
}
