//! What `land`, `try` and `commit` have in common: the settings for checks and scratch worktrees, and a check's output.

use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use agentcoord::settings::keys::{CHECK, SCRATCH_CACHE, SCRATCH_COPY, SCRATCH_LFS, SCRATCH_LINK, SCRATCH_SKIP, SETUP};
use agentcoord::settings::{CommittedSettings, Settings};
use agentcoord_git::Checkout;
use agentcoord_hooks::install::detect_check;
use agentcoord_land::{Recipe, ScratchSettings};
use agentcoord_system::{machine, programs};
use anstream::adapter::strip_str;

use crate::error::CliError;
use crate::exit::Exit;
use crate::process::search::search_path;

/// How much of a failed check's output is shown. A test suite can print megabytes, and a coding agent pays to read them.
const MAX_SHOWN_LINES: usize = 20;
const MAX_SHOWN_BYTES: u64 = 4_000;

/// Returns the project's check and setup. They're settings that a person has approved, because a command given as an
/// argument would get around a coding agent's permission rules.
///
/// # Errors
/// `NOT_FOUND` if there's no check; `NOT_TRUSTED` if nobody has approved it.
pub(super) fn require_recipe(
    settings: &Settings,
    checkout: &Checkout,
    committed: Option<&CommittedSettings>,
) -> Result<Recipe, CliError> {
    if let Some(recipe) = find_recipe(settings, committed)? {
        return Ok(recipe);
    }

    let mut error = CliError::new(
        Exit::NotFound,
        "NOT_FOUND",
        "this repository has no `check` in its settings",
    );
    let found = detect_check(&checkout.root);
    if let Some(found) = found {
        error = error.next(format!("set it to `{found}`, which was found here"), "agentcoord init");
    }
    Err(error
        .next(
            "add a line like this to .agentcoord/config.toml",
            format!("check = \"{}\"", found.unwrap_or("make test")),
        )
        .next("have a person approve it", "agentcoord trust"))
}

/// Returns the project's check and setup, or `None` if there's no check.
pub(super) fn find_recipe(
    settings: &Settings,
    committed: Option<&CommittedSettings>,
) -> Result<Option<Recipe>, CliError> {
    let Some(check) = settings.command(CHECK, committed)? else {
        return Ok(None);
    };
    Ok(Some(Recipe {
        check,
        setup: settings.command(SETUP, committed)?,
    }))
}

pub(super) fn scratch_settings(settings: &Settings) -> ScratchSettings {
    // A coding agent's sandbox may not let us write to the home directory.
    let fallback = std::env::temp_dir().join(format!("agentcoord-worktrees-{}", machine::user()));
    let preferred = settings
        .environment()
        .state_home()
        .map(|home| home.join("agentcoord/worktrees"));

    ScratchSettings {
        homes: preferred.into_iter().chain([fallback]).collect(),
        variables: std::env::vars_os().collect(),
        cache: settings.list(SCRATCH_CACHE).to_vec(),
        copy: settings.list(SCRATCH_COPY).to_vec(),
        link: settings.list(SCRATCH_LINK).to_vec(),
        skip: settings.list(SCRATCH_SKIP).to_vec(),
        has_lfs_content: settings.value(SCRATCH_LFS) == Some("content"),
    }
}

pub(super) fn shell() -> PathBuf {
    programs::startable("sh", &search_path())
}

/// Returns the last lines of a log, without colours. A log that's gone has none.
pub(super) fn last_lines(log: &Path) -> Vec<String> {
    let read_end = || -> std::io::Result<Vec<u8>> {
        let mut file = std::fs::File::open(log)?;
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(MAX_SHOWN_BYTES)))?;
        let mut end = Vec::new();
        file.take(MAX_SHOWN_BYTES).read_to_end(&mut end)?;
        Ok(end)
    };

    let text = strip_str(&String::from_utf8_lossy(&read_end().unwrap_or_default())).to_string();
    let lines: Vec<&str> = text.trim_end().lines().collect();
    lines[lines.len().saturating_sub(MAX_SHOWN_LINES)..]
        .iter()
        .map(|line| (*line).to_owned())
        .collect()
}
