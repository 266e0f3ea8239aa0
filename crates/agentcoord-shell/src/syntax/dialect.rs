//! The languages in which agents write commands.

use serde::{Deserialize, Serialize};

use super::powershell;
use super::words::{self, Part, Word, plain};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::commands::hook) enum Language {
    #[default]
    Sh,
    PowerShell,
}

impl Language {
    /// Returns the language of a program, if that is a shell.
    pub(super) fn of(program: &str) -> Option<Self> {
        match program {
            "sh" | "bash" | "dash" | "zsh" | "ksh" | "fish" => Some(Self::Sh),
            "pwsh" | "powershell" => Some(Self::PowerShell),
            _ => None,
        }
    }

    pub(super) fn parts(self, line: &str) -> Vec<Part> {
        // On Windows, a program may have Git Bash as its shell, and its events do not say so.
        (self == Self::PowerShell)
            .then(|| powershell::parts(line))
            .flatten()
            .unwrap_or_else(|| words::parts(line))
    }

    /// Returns the command line among the arguments of a shell.
    pub(super) fn script(self, arguments: &[Word]) -> Option<String> {
        let mut words = arguments.iter().map(|word| plain(word));
        match self {
            Self::Sh => {
                // The option can stand in a group, as in `bash -lc`.
                words.find(|word| word.starts_with('-') && !word.starts_with("--") && word.contains('c'))?;
                words.find(|word| !word.starts_with('-'))
            }
            Self::PowerShell => {
                // PowerShell 5 also takes it as the only argument.
                if arguments.len() != 1 {
                    words.find(|word| word.len() > 1 && "-command".starts_with(&word.to_lowercase()))?;
                }
                Some(words.collect::<Vec<_>>().join(" "))
            }
        }
    }
}
