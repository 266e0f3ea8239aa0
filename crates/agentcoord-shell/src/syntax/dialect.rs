//! The shell languages that agents write commands in.

use serde::{Deserialize, Serialize};

use super::tree::Script;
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

    pub(crate) fn parse(self, script: &str) -> Script {
        match self {
            Self::Sh => sh::parse(script),
            // On Windows, a coding agent may be using Git Bash without its events saying so.
            Self::PowerShell => powershell::parse(script).unwrap_or_else(|| sh::parse(script)),
        }
    }
}
