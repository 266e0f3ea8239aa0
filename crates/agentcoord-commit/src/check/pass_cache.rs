//! Remembers which trees have passed the check, so that `commit --try` doesn't repeat what `try` has just done.
//!
//! This is only a cache, and the merge queue never reads it.

use std::path::Path;

use agentcoord::backend::state_file::CacheFile;
use agentcoord_check::Recipe;
use agentcoord_git::TreeId;

const MAX_PASSES: usize = 100;

/// The latest passes in all of a repository's checkouts.
#[derive(Debug)]
pub(super) struct PassCache {
    file: CacheFile<Vec<String>>,
    /// The hash of the caller's environment. Passes in other environments don't count.
    environment: String,
}

impl PassCache {
    /// `common_dir` is the git directory that the repository's worktrees share.
    pub(super) fn new(common_dir: &Path, environment: String) -> Self {
        let file = CacheFile::new(common_dir.join("agentcoord/passed"));
        Self { file, environment }
    }

    pub(super) fn contains(&self, tree: &TreeId, recipe: &Recipe) -> bool {
        self.file.read().contains(&recipe.key_for(tree, &self.environment))
    }

    pub(super) fn insert(&self, tree: &TreeId, recipe: &Recipe) {
        self.file.update(|passes| {
            passes.push(recipe.key_for(tree, &self.environment));
            passes.drain(..passes.len().saturating_sub(MAX_PASSES));
        });
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_check::Setup;
    use agentcoord_system::files::create_private_directories;

    use super::*;

    fn tree(number: usize) -> TreeId {
        TreeId::parse(format!("{number:040}")).expect("a valid id")
    }

    fn recipe(check: &str, setup: Option<&str>) -> Recipe {
        Recipe {
            check: check.to_owned(),
            setup: setup.map(|command| Setup {
                command: command.to_owned(),
                inputs: Vec::new(),
            }),
        }
    }

    #[test]
    fn a_pass_counts_for_the_same_tree_and_commands_until_it_is_evicted() -> std::io::Result<()> {
        let dir = tempfile::tempdir()?;
        create_private_directories(&dir.path().join("agentcoord"))?;
        let cache = PassCache::new(dir.path(), String::new());
        let make = recipe("make", None);

        cache.insert(&tree(0), &make);
        assert!(cache.contains(&tree(0), &make));
        assert!(!cache.contains(&tree(1), &make));
        assert!(!cache.contains(&tree(0), &recipe("make test", None)));
        assert!(!cache.contains(&tree(0), &recipe("make", Some("npm ci"))));

        for number in 1..=MAX_PASSES {
            cache.insert(&tree(number), &make);
        }
        assert!(!cache.contains(&tree(0), &make));
        assert!(cache.contains(&tree(1), &make));
        Ok(())
    }
}
