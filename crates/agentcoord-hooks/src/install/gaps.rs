//! Finds the parts of the protection that are off, in a repository that `init` has set up. The start of a session, `status`
//! and `doctor` tell the same.

use std::path::{Path, PathBuf};

use agentcoord::Workspace;
use agentcoord::environment::Environment;
use agentcoord::settings::Settings;
use agentcoord_git::checkout_roots;
use agentcoord_system::files::free_space;
use serde::Serialize;
use serde_json::Value;

use super::git_hook::GitHook;
use super::path;
use crate::programs::{Hooks, PROGRAMS, Program, Switch};

/// A part of the protection that is off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Unprotected {
    /// What is not protected.
    pub(crate) part: &'static str,
    /// Why, and what to do unless a command does it.
    pub(crate) why: String,
    /// The command that helps.
    pub(crate) next: Option<String>,
}

impl Unprotected {
    pub(crate) fn command() -> Self {
        let why = "`agentcoord` is not on your PATH: the hooks do nothing".to_owned();
        Self {
            part: "command",
            why,
            next: Some("cargo install --path crates/agentcoord-cli".to_owned()),
        }
    }

    pub(crate) fn sentence(&self) -> String {
        if self.part == "command" {
            self.why.clone()
        } else {
            format!("{} are not protected: {}", self.part, self.why)
        }
    }

    /// Returns what is off, for a sentence. Without the command, no hook does anything.
    pub(crate) fn name(&self) -> &'static str {
        if self.part == "command" { "all hooks" } else { self.part }
    }
}

/// Returns the parts that are off in a workspace. It reads files, and asks git where its hooks are.
pub(crate) fn find(settings: &Settings) -> Vec<Unprotected> {
    let Ok(workspace) = Workspace::discover(&settings.root, Some(&settings.state_dir)) else {
        return Vec::new();
    };
    let programs: Vec<&Program> = PROGRAMS
        .iter()
        .filter(|program| has_hooks(&workspace.root, program))
        .collect();
    // Where `init` has never run, nothing is missing.
    if programs.is_empty() {
        return Vec::new();
    }
    let mut parts: Vec<Unprotected> = if path::is_found() {
        Vec::new()
    } else {
        vec![Unprotected::command()]
    };
    parts.extend(full_disk(&settings.state_dir));
    parts.extend(commits(&workspace));
    parts.extend(
        programs
            .iter()
            .filter_map(|program| switched_off(&workspace.root, program)),
    );
    parts.extend(worktrees(&workspace, &programs));
    parts
}

fn has_hooks(root: &Path, program: &Program) -> bool {
    let file = match program.hooks {
        Hooks::Json { file, .. } => file,
        Hooks::Files(files) => files[0].0,
    };
    std::fs::read_to_string(root.join(file)).is_ok_and(|text| text.contains("agentcoord"))
}

fn full_disk(state_dir: &Path) -> Option<Unprotected> {
    let free = state_dir.ancestors().find_map(|dir| free_space(dir).ok())?;
    (free == 0).then(|| Unprotected {
        part: "locks",
        why: format!(
            "the disk is full, and no lock can be written to {}",
            state_dir.display()
        ),
        next: None,
    })
}

fn commits(workspace: &Workspace) -> Option<Unprotected> {
    let hook = GitHook::of(workspace)?;
    let file = hook
        .script
        .strip_prefix(&workspace.root)
        .unwrap_or(&hook.script)
        .display();
    let (why, next) = match hook.obstacle() {
        Some(why) => (why, None),
        None if hook.is_set_up() => return None,
        None => (
            "it lacks the check; hook managers write it anew".to_owned(),
            Some("agentcoord init".to_owned()),
        ),
    };
    Some(Unprotected {
        part: "commits",
        why: format!("{file}: {why}"),
        next,
    })
}

fn switched_off(root: &Path, program: &Program) -> Option<Unprotected> {
    let Hooks::Json {
        switch: Some(Switch { files, key, off }),
        ..
    } = program.hooks
    else {
        return None;
    };
    let (file, value) = files
        .iter()
        .find_map(|file| Some((file, setting(&Environment::process().expand_path(file, root), key)?)))?;
    let name = key.trim_start_matches('/').replace('/', ".");
    (value == off).then(|| Unprotected {
        part: program.title,
        why: format!("`{name}` is {off} in {file}, so no hook runs"),
        next: None,
    })
}

/// Returns a value of a configuration file of TOML, or of JSON with comments.
fn setting(file: &Path, pointer: &str) -> Option<bool> {
    let text = std::fs::read_to_string(file).ok()?;
    let value: Value = if file.extension().is_some_and(|extension| extension == "toml") {
        ::toml::from_str(&text).ok()?
    } else {
        jsonc_parser::parse_to_serde_value(&text, &jsonc_parser::ParseOptions::default()).ok()?
    };
    value.pointer(pointer)?.as_bool()
}

/// Finds other worktrees of the repository that lack hooks which this one has.
fn worktrees(workspace: &Workspace, programs: &[&Program]) -> Option<Unprotected> {
    let all = checkout_roots(workspace.git_dir.as_ref()?).into_iter();
    // A new worktree has only what is committed.
    let lacks = |root: &PathBuf| *root != workspace.root && !programs.iter().all(|program| has_hooks(root, program));
    let lacking: Vec<String> = all.filter(lacks).map(|root| root.display().to_string()).collect();
    (!lacking.is_empty()).then(|| Unprotected {
        part: "worktrees",
        why: format!(
            "these lack files that `agentcoord init` has written here; commit and merge them: {}",
            lacking.join(", ")
        ),
        next: None,
    })
}
