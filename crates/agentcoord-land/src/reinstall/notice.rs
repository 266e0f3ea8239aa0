//! The text that asks for a reinstall.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::{escape_line, mention};

use super::installs::Install;

/// How many branches, files or commands a notice names.
const MAX_NAMED: usize = 5;

/// Says that a checkout's dependencies have changed, and how to install them. It may cover several landings.
#[derive(Debug)]
pub struct ReinstallNotice {
    root: PathBuf,
    branches: BTreeSet<String>,
    files: BTreeSet<String>,
    commands: BTreeSet<String>,
}

impl ReinstallNotice {
    /// Combines installs, each with the branch that made it necessary.
    pub(super) fn new(root: &Path, installs: &[(&str, &Install)]) -> Self {
        let files = installs.iter().flat_map(|(_, install)| &install.files);

        Self {
            root: root.to_owned(),
            branches: installs.iter().map(|(branch, _)| mention(branch)).collect(),
            files: files.map(mention).collect(),
            commands: installs.iter().map(|(_, install)| format_command(install)).collect(),
        }
    }
}

impl fmt::Display for ReinstallNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Dependencies have changed in {}: {} landed changes to {}. Reinstall before you build or test there, \
             probably with {}.",
            mention(self.root.display()),
            list(&self.branches),
            list(&self.files),
            list(&self.commands),
        )
    }
}

fn format_command(install: &Install) -> String {
    let Install { dir, command, .. } = install;
    let line = if dir.as_bytes().is_empty() {
        command.clone()
    } else {
        format!("(cd {} && {command})", shell_quote(&format!("./{dir}")))
    };
    format!("`{}`", escape_line(&line))
}

fn list(items: &BTreeSet<String>) -> String {
    let mut names: Vec<String> = items.iter().take(MAX_NAMED).cloned().collect();
    if items.len() > MAX_NAMED {
        names.push(format!("{} more", items.len() - MAX_NAMED));
    }

    match names.as_slice() {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}
