//! The shell languages that agents write commands in.

use serde::{Deserialize, Serialize};

use super::token::Token;
use super::word::{Word, unescape};
use super::{powershell, sh};

/// How many levels of scripts within scripts are followed, as in `sh -c 'sh -c …'`.
pub(crate) const MAX_SCRIPT_DEPTH: usize = 4;

/// A shell language.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Dialect {
    /// `sh` and similar shells, such as Bash and Zsh.
    #[default]
    Sh,
    /// PowerShell, including Windows PowerShell 5.
    PowerShell,
}

impl Dialect {
    /// Returns a shell's dialect, or `None` if the program isn't a shell.
    pub(crate) fn for_shell(program: &str) -> Option<Self> {
        match program {
            "sh" | "bash" | "dash" | "zsh" | "ksh" | "fish" => Some(Self::Sh),
            "pwsh" | "powershell" => Some(Self::PowerShell),
            _ => None,
        }
    }

    pub(crate) fn tokenize(self, script: &str) -> Vec<Token> {
        match self {
            Self::Sh => sh::tokenize(script),
            // On Windows, a coding agent may be using Git Bash without its events saying so.
            Self::PowerShell => powershell::tokenize(script).unwrap_or_else(|| sh::tokenize(script)),
        }
    }

    /// Finds the script among a shell's arguments, as in `bash -c SCRIPT`.
    pub(crate) fn find_inline_script(self, arguments: &[Word]) -> Option<String> {
        let mut words = arguments.iter().map(|word| unescape(word));

        match self {
            Self::Sh => {
                // `-c` may be grouped with other options, as in `bash -lc`.
                words.find(|word| word.starts_with('-') && !word.starts_with("--") && word.contains('c'))?;
                words.find(|word| !word.starts_with('-'))
            }
            Self::PowerShell => {
                // PowerShell 5 doesn't need `-Command` if the script is the only argument.
                if arguments.len() != 1 {
                    words.find(|word| word.len() > 1 && "-command".starts_with(&word.to_lowercase()))?;
                }
                Some(words.collect::<Vec<_>>().join(" "))
            }
        }
    }
}
