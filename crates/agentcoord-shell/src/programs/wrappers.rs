//! Finds the program that a command really runs, behind prefixes such as `sudo` or `npx`.

use agentcoord_system::programs;

use super::writers::{is_formatter, is_writer};
use crate::syntax::Dialect;
use crate::syntax::word::{Word, unescape};

/// Programs and shell keywords that are followed by another command.
const WRAPPERS: &[&str] = &[
    "!",
    "{",
    "busybox",
    "caffeinate",
    "chronic",
    "command",
    "do",
    "doas",
    "elif",
    "else",
    "env",
    "exec",
    "flock",
    "if",
    "ionice",
    "nice",
    "nohup",
    "parallel",
    "setsid",
    "stdbuf",
    "sudo",
    "then",
    "time",
    "timeout",
    "until",
    "watch",
    "while",
    "xargs",
];

/// Programs that run tools installed by a package manager. Of the programs we know, only formatters are run that way.
const TOOL_RUNNERS: &[&str] = &[
    "bunx", "mise", "npm", "npx", "pipx", "pnpm", "poetry", "python", "python3", "uv", "uvx", "yarn",
];

/// Commands that the interpreter handles itself, rather than through the tables of writers and formatters.
const INTERPRETED_COMMANDS: &[&str] = &["apply_patch", "cd", "eval", "for", "gh", "git", "popd", "pushd", "read"];

/// A program and its unexpanded arguments.
pub(crate) struct Call<'a> {
    /// The program's name, without its directory.
    pub(crate) program: String,
    pub(crate) arguments: &'a [Word],
}

pub(crate) fn is_wrapper(program: &str) -> bool {
    WRAPPERS.contains(&program)
}

/// Finds the call in a command's words. Returns `None` if there are no words, or if a wrapper runs an unknown program.
pub(crate) fn find_call(words: &[Word]) -> Option<Call<'_>> {
    let mut calls = words.iter().enumerate().map(|(index, word)| Call {
        program: programs::name(&unescape(word)),
        arguments: &words[index + 1..],
    });
    let first = calls.next()?;

    // A wrapper has its own options and values, so skip ahead to the first program that we know.
    if is_wrapper(&first.program) {
        calls.find(|call| is_known_program(&call.program))
    } else if TOOL_RUNNERS.contains(&first.program.as_str()) {
        calls.find(|call| is_formatter(&call.program))
    } else {
        Some(first)
    }
}

fn is_known_program(program: &str) -> bool {
    is_formatter(program)
        || is_writer(program)
        || Dialect::for_shell(program).is_some()
        || INTERPRETED_COMMANDS.contains(&program)
}
