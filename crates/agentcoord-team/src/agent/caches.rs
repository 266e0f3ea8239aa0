//! The caches that package managers use in a coding agent's sandbox.
//!
//! The sandbox can't write to the user's own caches, and mustn't be able to, because every other project runs code from
//! them.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use agentcoord_system::files;
use agentcoord_util::environment::Environment;

const CARGO_DIR: &str = "cargo";

/// The variables that move a cache, each with its directory. `XDG_CACHE_HOME` stays as it is, or tools would lose what
/// they've installed there, such as Playwright's browsers and Poetry's environments.
const VARIABLES: [(&str, &str); 5] = [
    ("npm_config_cache", "npm"),
    ("UV_CACHE_DIR", "uv"),
    ("UV_TOOL_DIR", "uv-tools"),
    ("PIP_CACHE_DIR", "pip"),
    ("CARGO_HOME", CARGO_DIR),
];

/// Cargo has no variable for its cache alone. These files in its home say which registries to use, and how.
const CARGO_SETTINGS: [&str; 4] = ["config.toml", "config", "credentials.toml", "credentials"];

/// A directory with a cache for each package manager, which all of the user's runs share.
#[derive(Clone, Debug)]
pub(crate) struct Caches {
    pub(crate) dir: PathBuf,
    /// Whether the project is known to use pnpm.
    uses_pnpm: bool,
    environment: Environment,
}

impl Caches {
    pub(crate) fn new(dir: PathBuf, uses_pnpm: bool, environment: &Environment) -> Self {
        let environment = environment.clone();
        Self {
            dir,
            uses_pnpm,
            environment,
        }
    }

    /// Lists the variables that make package managers use these caches.
    pub(crate) fn list_variables(&self) -> Vec<(String, String)> {
        let variables = VARIABLES.map(|(name, dir)| (name.to_owned(), self.locate(dir)));
        [&variables[..], &self.list_pnpm_variables()].concat()
    }

    /// Lists those for pnpm.
    pub(crate) fn list_pnpm_variables(&self) -> Vec<(String, String)> {
        let mut prefixes = vec!["pnpm_config_"];
        // Until version 10 it reads npm's variables, but npm complains about any that it doesn't know.
        if self.uses_pnpm {
            prefixes.push("npm_config_");
        }

        let settings = [
            ("store_dir", self.locate("pnpm-store")),
            ("cache_dir", self.locate("pnpm")),
        ];
        let mut variables = Vec::new();
        for prefix in prefixes {
            variables.extend(
                settings
                    .iter()
                    .map(|(name, value)| (format!("{prefix}{name}"), value.clone())),
            );
        }
        variables
    }

    /// Creates the directory, and links the user's settings for Cargo into it, for an agent that works in `worktree`.
    pub(crate) fn create(&self, worktree: &Path) -> io::Result<()> {
        let cargo_home = self.dir.join(CARGO_DIR);
        files::create_private_directories(&cargo_home)?;

        let Some(users_home) = self.find_users_cargo_home() else {
            return Ok(());
        };
        // Cargo also reads the configuration in any `.cargo` above the project, and would apply its lists twice.
        let is_above = |dir: &Path| files::real(&dir.join(".cargo")).is_ok_and(|found| found == users_home);
        let finds_configuration = worktree.ancestors().any(is_above);

        for name in CARGO_SETTINGS {
            let original = users_home.join(name);
            let is_read_anyway = finds_configuration && name.starts_with("config");
            if is_read_anyway || !original.exists() {
                continue;
            }
            match files::link(&original, &cargo_home.join(name)) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                linked => linked?,
            }
        }
        Ok(())
    }

    fn find_users_cargo_home(&self) -> Option<PathBuf> {
        let configured = self.environment.variable("CARGO_HOME").map(PathBuf::from);
        let home = configured.or_else(|| Some(self.environment.home()?.join(".cargo")))?;
        files::real(&home).ok()
    }

    fn locate(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargo_reads_each_of_the_users_settings_once() {
        for (worktree, is_linked) in [("home/work", false), ("elsewhere", true)] {
            let top = tempfile::tempdir().expect("a directory");
            let users_home = top.path().join("home/.cargo");
            std::fs::create_dir_all(&users_home).expect("a home");
            for name in ["config.toml", "credentials.toml"] {
                std::fs::write(users_home.join(name), name).expect("a file");
            }
            let caches = Caches::new(
                top.path().join("caches"),
                false,
                &Environment::fixed([("CARGO_HOME", users_home)]),
            );

            for _ in 0..2 {
                caches.create(&top.path().join(worktree)).expect("the caches");
            }

            let has = |name| caches.dir.join(CARGO_DIR).join(name).exists();
            assert_eq!(
                (has("config.toml"), has("credentials.toml"), has("config")),
                (is_linked, true, false)
            );
        }
    }
}
