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
pub(super) struct PassCache(CacheFile<Vec<String>>);

impl PassCache {
    /// `common_dir` is the git directory that the repository's worktrees share.
    pub(super) fn new(common_dir: &Path) -> Self {
        Self(CacheFile::new(common_dir.join("agentcoord/passed")))
    }

    pub(super) fn contains(&self, tree: &TreeId, recipe: &Recipe) -> bool {
        self.0.read().contains(&pass_key(tree, recipe))
    }

    pub(super) fn insert(&self, tree: &TreeId, recipe: &Recipe) {
        self.0.update(|passes| {
            passes.push(pass_key(tree, recipe));
            passes.drain(..passes.len().saturating_sub(MAX_PASSES));
        });
    }
}

/// Earlier releases have stored their passes under the same keys.
fn pass_key(tree: &TreeId, Recipe { check, setup }: &Recipe) -> String {
    match setup {
        Some(setup) => format!("{tree} {check}\0{}", setup.command),
        None => format!("{tree} {check}"),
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
        let cache = PassCache::new(dir.path());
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
