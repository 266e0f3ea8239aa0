//! Finds the script that a call to a shell runs.

use super::options::{Arguments, Syntax};
use crate::syntax::Dialect;

const SH_SYNTAX: Syntax = Syntax::new("+o:O:", "rcfile= init-file=");

pub(crate) enum ScriptSource {
    /// It's an argument, as in `bash -c SCRIPT`.
    Inline(String),
    Stdin,
    /// It's in a file. Like any other program, that isn't followed.
    File,
}

pub(crate) fn find_script(dialect: Dialect, words: &[String]) -> ScriptSource {
    match dialect {
        Dialect::Sh => {
            let arguments = Arguments::parse(words, &SH_SYNTAX);
            match arguments.operands.first() {
                Some(script) if arguments.has("-c") => ScriptSource::Inline((*script).to_owned()),
                Some(file) if *file != "-" && !arguments.has("-s") => ScriptSource::File,
                _ => ScriptSource::Stdin,
            }
        }
        Dialect::PowerShell => {
            let is_command_option = |word: &String| word.len() > 1 && "-command".starts_with(&word.to_lowercase());
            match (words.iter().position(is_command_option), words) {
                (Some(index), _) => ScriptSource::Inline(words[index + 1..].join(" ")),
                // PowerShell 5 doesn't need `-Command` if the script is the only argument.
                (None, [script]) => ScriptSource::Inline(script.clone()),
                (None, _) => ScriptSource::Stdin,
            }
        }
    }
}
