//! Finds gaps in the protection of a repository that has been set up.
//!
//! `status`, `doctor` and the briefing at the start of a session all report the same list.

use std::fs;
use std::path::Path;

use agentcoord::internal::Workspace;
use agentcoord::settings::Settings;
use agentcoord_caller::is_team_worktree;
use agentcoord_git::checkout_roots;
use agentcoord_system::files::free_space;
use agentcoord_util::environment::Environment;
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::detect::hooks_can_find_agentcoord;
use super::git_hook::GitHook;
use super::worktree_base::advise_on_new_worktrees;
use crate::integrations::{HookConfig, INTEGRATIONS, Integration};

/// A part of the protection that can stop working on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    /// The `agentcoord` command, without which no hook does anything.
    Command,
    /// The ability to record locks.
    Locks,
    /// Git's pre-commit hook.
    Commits,
    /// One coding agent's hooks.
    CodingAgent(&'static Integration),
    /// The hooks in the repository's other worktrees.
    Worktrees,
}

impl Protection {
    /// Returns its name in JSON and in `doctor`'s table.
    pub fn name(self) -> &'static str {
        match self {
            Self::Command => "command",
            Self::Locks => "locks",
            Self::Commits => "commits",
            Self::CodingAgent(integration) => integration.title,
            Self::Worktrees => "worktrees",
        }
    }

    /// Says what's affected when it stops working, to complete the phrase "AgentCoord is off for …".
    pub fn scope(self) -> &'static str {
        match self {
            Self::Command => "all hooks",
            _ => self.name(),
        }
    }
}

impl Serialize for Protection {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// A part of the protection that isn't working.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// What isn't working.
    pub part: Protection,
    /// Why not. If no command fixes it, this also says what to do.
    #[serde(rename = "why")]
    pub reason: String,
    /// The command that fixes it.
    #[serde(rename = "next")]
    pub fix: Option<&'static str>,
}

impl Gap {
    /// The gap that's left when hooks can't find `agentcoord`.
    pub fn missing_command() -> Self {
        Self {
            part: Protection::Command,
            reason: "`agentcoord` is not on your PATH, so the hooks do nothing".to_owned(),
            fix: Some("cargo install --locked --path crates/agentcoord-cli"),
        }
    }
}

/// Lists the gaps in a workspace's protection. This blocks while it reads files and asks git where its hooks are.
pub fn find_gaps(settings: &Settings) -> Vec<Gap> {
    // Without a workspace, or where `init` has never run, there's no protection to have gaps in.
    let Ok(workspace) = Workspace::discover(&settings.root, Some(&settings.state_dir)) else {
        return Vec::new();
    };
    let installed: Vec<&Integration> = INTEGRATIONS
        .iter()
        .filter(|integration| has_hooks(&workspace.root, integration))
        .collect();
    if installed.is_empty() {
        return Vec::new();
    }

    let environment = settings.environment();
    let mut gaps = Vec::new();
    if !hooks_can_find_agentcoord(environment) {
        gaps.push(Gap::missing_command());
    }
    gaps.extend(check_disk_space(&settings.state_dir));
    gaps.extend(check_git_hook(&workspace));
    for integration in &installed {
        gaps.extend(check_off_switch(&workspace.root, integration, environment));
    }
    gaps.extend(check_other_worktrees(&workspace, &installed));
    gaps
}

/// Whether any coding agent has hooks in this checkout, or in another one that someone may work in.
pub fn has_any_hooks(workspace: &Workspace) -> bool {
    let mut roots = workspace.git_dir.as_deref().map(checkout_roots).unwrap_or_default();
    roots.retain(|root| !is_team_worktree(root));
    roots.push(workspace.root.clone());

    let is_set_up = |root: &Path| INTEGRATIONS.iter().any(|integration| has_hooks(root, integration));
    roots.iter().any(|root| is_set_up(root))
}

/// Whether the repository has been set up for coding agents, but git wouldn't check locks on the next commit.
pub(crate) fn lacks_lock_check(workspace: &Workspace) -> bool {
    has_any_hooks(workspace) && check_git_hook(workspace).is_some()
}

fn has_hooks(root: &Path, integration: &Integration) -> bool {
    fs::read_to_string(root.join(integration.hooks.main_file())).is_ok_and(|text| text.contains("agentcoord"))
}

fn check_disk_space(state_dir: &Path) -> Option<Gap> {
    // The directory may not exist yet.
    let free_bytes = state_dir.ancestors().find_map(|dir| free_space(dir).ok())?;

    (free_bytes == 0).then(|| Gap {
        part: Protection::Locks,
        reason: format!("the disk is full, so locks can't be written to {}", state_dir.display()),
        fix: None,
    })
}

fn check_git_hook(workspace: &Workspace) -> Option<Gap> {
    let hook = GitHook::locate(workspace)?;
    let file = hook.script.strip_prefix(&workspace.root).unwrap_or(&hook.script);

    match hook.check_usable() {
        Ok(()) if hook.is_installed() => None,
        Ok(()) => Some(Gap {
            part: Protection::Commits,
            reason: format!(
                "{}: the check is missing; a hook manager may have overwritten it",
                file.display()
            ),
            fix: Some("agentcoord init"),
        }),
        Err(error) => Some(Gap {
            part: Protection::Commits,
            reason: format!("{}: {error}", file.display()),
            fix: None,
        }),
    }
}

/// Checks whether a coding agent's own settings turn its hooks off.
fn check_off_switch(root: &Path, integration: &'static Integration, environment: &Environment) -> Option<Gap> {
    let HookConfig::Json(config) = &integration.hooks else {
        return None;
    };
    let switch = config.off_switch.as_ref()?;

    let (file, value) = switch.files.iter().find_map(|file| {
        let value = read_bool_setting(&environment.expand_path(file, root), switch.pointer)?;
        Some((file, value))
    })?;
    if value != switch.off_value {
        return None;
    }

    let name = switch.pointer.trim_start_matches('/').replace('/', ".");
    Some(Gap {
        part: Protection::CodingAgent(integration),
        reason: format!("`{name}` is {value} in {file}, so hooks don't run"),
        fix: None,
    })
}

/// Reads a setting from a TOML file, or a JSON file that may have comments. A missing or invalid file sets nothing.
fn read_bool_setting(file: &Path, pointer: &str) -> Option<bool> {
    let text = fs::read_to_string(file).ok()?;

    let settings: Value = if file.extension().is_some_and(|extension| extension == "toml") {
        toml::from_str(&text).ok()?
    } else {
        jsonc_parser::parse_to_serde_value(&text, &jsonc_parser::ParseOptions::default()).ok()?
    };
    settings.pointer(pointer)?.as_bool()
}

/// Looks for worktrees that lack hooks that this one has, since a new worktree only gets what's been committed.
fn check_other_worktrees(workspace: &Workspace, installed: &[&Integration]) -> Option<Gap> {
    let has_all_hooks = |root: &Path| installed.iter().all(|integration| has_hooks(root, integration));
    let unprotected: Vec<String> = checkout_roots(workspace.git_dir.as_ref()?)
        .into_iter()
        .filter(|root| *root != workspace.root && !has_all_hooks(root))
        .map(|root| root.display().to_string())
        .collect();

    if unprotected.is_empty() {
        return None;
    }

    let mut sentences = vec![format!(
        "the hooks are missing from {}; commit the files that `agentcoord init` wrote, then merge that commit into \
         each worktree",
        unprotected.join(", ")
    )];
    for integration in installed {
        sentences.extend(advise_on_new_worktrees(&workspace.root, integration).map(str::to_owned));
    }
    Some(Gap {
        part: Protection::Worktrees,
        reason: sentences.join(". "),
        fix: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_file_that_has_the_off_switch_decides() {
        let off = "// mine\n{\"disableAllHooks\": true}";
        let on = r#"{"disableAllHooks": false}"#;

        for (name, files, is_off) in [
            ("claude-code", &[(".claude/settings.json", off)][..], true),
            (
                "claude-code",
                &[(".claude/settings.json", off), (".claude/settings.local.json", on)],
                false,
            ),
            (
                "claude-code",
                &[(".claude/settings.json", off), (".claude/settings.local.json", "{")],
                true,
            ),
            ("codex", &[(".codex/config.toml", "[features]\nhooks = false")], true),
            ("codex", &[(".codex/config.toml", "features.hooks = true")], false),
        ] {
            let root = tempfile::tempdir().expect("a directory");
            let integration = Integration::find(name).expect("an integration");
            fs::create_dir(root.path().join(integration.config_dir)).expect("a directory");
            for (file, text) in files {
                fs::write(root.path().join(file), text).expect("a file");
            }

            let gap = check_off_switch(root.path(), integration, &Environment::default());

            assert_eq!(gap.is_some(), is_off, "{files:?}");
        }
    }
}
