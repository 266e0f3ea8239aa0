//! Turns path arguments into lock paths.

use agentcoord::Error;
use agentcoord::core::lock::LockPath;
use agentcoord::internal::Spelling;
use agentcoord_build_queue::SLOT_PREFIX;

use super::Context;
use crate::error::CliError;

impl Context {
    /// Resolves path arguments, expanding patterns.
    pub fn lock_paths(&self, arguments: &[String]) -> Result<Vec<LockPath>, CliError> {
        let settings = self.settings();

        let mut paths = Vec::new();
        for argument in arguments {
            self.reject_machine_slot(argument)?;
            let matches = agentcoord::internal::lock_paths(&settings.root, &settings.cwd, &[argument]);
            paths.extend(matches.map_err(|error| quote_argument(error, argument))?);
        }
        Ok(paths)
    }

    /// Resolves one path argument.
    pub fn lock_path(&self, argument: &str) -> Result<LockPath, CliError> {
        self.reject_machine_slot(argument)?;

        let settings = self.settings();
        agentcoord::internal::lock_path(&settings.root, &settings.cwd, argument)
            .map_err(|error| quote_argument(error, argument))
    }

    /// Returns the path that identifies a plan. It's relative to the root, so that it's the same in every worktree. A
    /// file outside the root keeps the name it was given.
    pub fn plan_path(&self, argument: &str) -> String {
        self.lock_path(argument)
            .map_or_else(|_| argument.to_owned(), |path| path.to_string())
    }

    /// Resolves path arguments that refer to existing locks, and spells them as those locks do.
    pub async fn locked_paths(&self, arguments: &[String]) -> Result<Vec<LockPath>, CliError> {
        self.spell_as_locked(self.lock_paths(arguments)?).await
    }

    /// Like [`Context::locked_paths`], for one argument that isn't a pattern.
    pub async fn locked_path(&self, argument: &str) -> Result<LockPath, CliError> {
        let path = self.lock_path(argument)?;
        let spellings = self.spell_as_locked(vec![path.clone()]).await?;
        Ok(spellings.into_iter().next().unwrap_or(path))
    }

    async fn spell_as_locked(&self, paths: Vec<LockPath>) -> Result<Vec<LockPath>, CliError> {
        let spelling = Spelling::of(&self.settings().root);
        if !paths.iter().any(|path| spelling.is_ambiguous(path)) {
            return Ok(paths);
        }

        let locks = self.store().await?.locks().list().await?;
        let locked: Vec<LockPath> = locks.into_iter().map(|(path, _)| path).collect();
        Ok(spelling.adopt(&paths, &locked))
    }

    /// Slots live in the machine's workspace, so locking that name in a repository would protect nothing.
    fn reject_machine_slot(&self, argument: &str) -> Result<(), CliError> {
        let Some(slot) = argument.strip_prefix(SLOT_PREFIX) else {
            return Ok(());
        };
        if self.settings().root == self.settings().machine_dir() {
            return Ok(());
        }

        let name = slot.split('/').next().unwrap_or_default();
        let message = format!("`{argument}` is a build slot, which can only be held by a running command");
        Err(CliError::invalid(message)
            .next(
                "run a command in the slot",
                format!("agentcoord locks run {SLOT_PREFIX}{name} -- COMMAND"),
            )
            .next("see what's running", "agentcoord status"))
    }
}

/// Makes an error show what the user typed, rather than the resolved path.
fn quote_argument(error: Error, argument: &str) -> CliError {
    match error {
        Error::Invalid { field, allowed, .. } => Error::invalid(field, argument, allowed).into(),
        error => error.into(),
    }
}
