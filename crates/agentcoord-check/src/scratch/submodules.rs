//! Checks out a scratch worktree's submodules at the commits that its tree names.
//!
//! `git submodule update` would download each one again, and register it in the configuration that all worktrees share.
//! Instead, each submodule becomes a small repository that borrows its objects from the local clones.

use std::path::{Path, PathBuf};

use agentcoord_git::{Git, GitError, Interrupt, Mode, RepoPath, TreeEntry, split_nul};

use super::mirror;
use super::settings::{ScratchSettings, matches};
use crate::error::{CheckError, Result};

/// A repository in the scratch worktree whose submodules are being checked out.
pub(super) struct Superproject {
    pub(super) git: Git,
    /// Where it is in the scratch worktree.
    pub(super) prefix: RepoPath,
    /// The git directories of its local clones, under which git keeps theirs.
    pub(super) clones: Vec<PathBuf>,
    /// What relative submodule URLs start from.
    pub(super) url: String,
    /// The tree or commit that it has checked out.
    pub(super) tree: String,
    /// The commit that's being landed on. Submodules that differ from it must have been pushed.
    pub(super) base: Option<String>,
}

/// Checks out submodules, and keeps track of how that went.
pub(super) struct Submodules<'a> {
    pub(super) scratch: &'a Path,
    /// The roots of the repository's checkouts.
    pub(super) roots: &'a [PathBuf],
    /// If set, only the submodules that are initialized in this checkout are wanted, and nothing is downloaded.
    pub(super) only_those_of: Option<&'a Path>,
    pub(super) settings: &'a ScratchSettings,
    /// Returns a git that writes files in a directory the same way whatever the user's settings are.
    pub(super) git_at: &'a dyn Fn(&Path) -> Git,
    pub(super) interrupt: &'a Interrupt,
    pub(super) checked_out: Vec<RepoPath>,
    pub(super) notes: Vec<String>,
}

/// What `.gitmodules` and the user's configuration say about a submodule.
struct Declaration {
    name: String,
    url: String,
    /// Whether the URL is from the user's own configuration, and so may use any protocol.
    is_url_trusted: bool,
}

/// A submodule that's about to be checked out.
struct Submodule<'a> {
    /// Where it is in the scratch worktree.
    path: &'a RepoPath,
    /// The commit that the superproject's tree names.
    commit: &'a str,
    /// This is `None` if the submodule can't or mustn't be fetched from anywhere.
    declaration: Option<Declaration>,
    /// The git directories of its local clones.
    clones: Vec<PathBuf>,
    /// Whether the branch that's being landed adds it, or moves it to this commit.
    is_new: bool,
}

impl Submodule<'_> {
    /// Returns whether its commit may be taken from the local clones. A commit that only exists on this machine would
    /// break every other clone, so a new one has to be on the remote, if there is a remote.
    fn may_borrow(&self) -> bool {
        let must_be_published = self.is_new && self.declaration.is_some();
        !must_be_published || self.clones.iter().any(|clone| is_published(clone, self.commit))
    }
}

impl Superproject {
    /// Returns whether the branch that's being landed adds a submodule, or moves it to another commit.
    fn is_changed_by_landing(&self, gitlink: &TreeEntry) -> Result<bool> {
        let Some(base) = &self.base else {
            return Ok(false);
        };
        Ok(self.git.find_object(base, &gitlink.path)?.as_ref() != Some(&gitlink.id))
    }
}

impl Submodules<'_> {
    /// Checks out the submodules among `files`, and theirs in turn.
    pub(super) fn check_out_all(&mut self, parent: &Superproject, files: &[TreeEntry]) -> Result<()> {
        for gitlink in files.iter().filter(|file| file.mode == Mode::Submodule) {
            let path = parent.prefix.join(gitlink.path.as_bytes());
            let dir = path.under(self.scratch);
            // A sparse checkout may not have the directory.
            if !dir.symlink_metadata().is_ok_and(|found| found.is_dir()) {
                continue;
            }

            if !self.is_wanted(&path) {
                empty_directory(&dir)?;
                continue;
            }

            let is_checked_out = self.check_out(parent, gitlink, &path)?;
            if !is_checked_out {
                empty_directory(&dir)?;
            }
        }
        Ok(())
    }

    fn is_wanted(&self, path: &RepoPath) -> bool {
        if matches(&self.settings.skip, path) {
            return false;
        }
        match self.only_those_of {
            Some(checkout) => path.under(checkout).join(".git").exists(),
            None => true,
        }
    }

    /// Checks out one submodule, and then its own. Returns false if it has to stay empty.
    fn check_out(&mut self, parent: &Superproject, gitlink: &TreeEntry, path: &RepoPath) -> Result<bool> {
        let dir = path.under(self.scratch);
        let git = (self.git_at)(&dir)
            .with_env("GIT_DIR", dir.join(".git"))
            .with_env("GIT_WORK_TREE", &dir);
        let commit = gitlink.id.as_str();

        let declaration = find_declaration(parent, &gitlink.path)?;
        let clones = self.find_clones(parent, path, declaration.as_ref());
        let submodule = Submodule {
            path,
            commit,
            declaration,
            clones,
            is_new: parent.is_changed_by_landing(gitlink)?,
        };

        if !dir.join(".git").exists() {
            init_repository(&git, commit)?;
        }
        let has_commit = self.obtain_commit(&git, &submodule)?;
        if !has_commit {
            return Ok(false);
        }

        git.command(["read-tree", "--reset", "-u", "--no-recurse-submodules", commit])
            .until(self.interrupt)
            .run()?;
        git.command(["update-ref", "--no-deref", "HEAD", commit]).run()?;
        self.checked_out.push(path.clone());

        if let Some(declaration) = &submodule.declaration {
            ensure_origin(&git, &declaration.url)?;
        }
        self.check_out_nested(git, submodule)?;
        Ok(true)
    }

    /// Checks out the submodules of a submodule.
    fn check_out_nested(&mut self, git: Git, submodule: Submodule<'_>) -> Result<()> {
        let files = git.list_tree(submodule.commit)?;
        let parent = Superproject {
            git,
            prefix: submodule.path.clone(),
            clones: submodule.clones,
            url: submodule
                .declaration
                .map(|declaration| declaration.url)
                .unwrap_or_default(),
            tree: submodule.commit.to_owned(),
            base: None,
        };
        self.check_out_all(&parent, &files)
    }

    /// Gets a submodule's commit from a local clone, or else from its remote. Returns false if neither provides it.
    fn obtain_commit(&mut self, git: &Git, submodule: &Submodule<'_>) -> Result<bool> {
        if submodule.may_borrow() {
            let dir = submodule.path.under(self.scratch);
            let has_commit = try_borrow(git, &dir, &submodule.clones, submodule.commit)?;
            if has_commit {
                return Ok(true);
            }
        }
        self.try_download(git, submodule)
    }

    /// Returns false if the submodule has to stay empty. A failed download is only an error if the commit is new.
    fn try_download(&mut self, git: &Git, submodule: &Submodule<'_>) -> Result<bool> {
        let Submodule {
            path, commit, is_new, ..
        } = *submodule;
        let Some(declaration) = &submodule.declaration else {
            return Ok(false);
        };
        let may_download = self.only_those_of.is_none();
        if !may_download {
            return Ok(false);
        }

        match self.download(git, &path.under(self.scratch), declaration, commit) {
            Ok(()) => Ok(true),
            Err(CheckError::Git(GitError::Failed { .. })) if is_new => Err(CheckError::UnpublishedSubmodule {
                path: path.clone(),
                commit: commit.to_owned(),
            }),
            // The target has the same commit, so this isn't the branch's fault, and the check may not need it.
            Err(CheckError::Git(GitError::Failed { message, .. })) => {
                self.notes.push(format!(
                    "submodule {path} was left empty, because fetching it failed: {message}"
                ));
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Lists the git directories of a submodule's local clones. They're either inside a checkout, or under `modules` in
    /// the git directory of one of the superproject's clones.
    fn find_clones(&self, parent: &Superproject, path: &RepoPath, declaration: Option<&Declaration>) -> Vec<PathBuf> {
        let mut clones: Vec<PathBuf> = self.roots.iter().map(|root| path.under(root).join(".git")).collect();
        if let Some(declaration) = declaration {
            clones.extend(
                parent
                    .clones
                    .iter()
                    .map(|git_dir| git_dir.join("modules").join(&declaration.name)),
            );
        }
        clones.retain(|git_dir| git_dir.join("objects").is_dir());
        clones
    }

    /// Fetches a commit as a fresh clone would.
    fn download(&self, git: &Git, dir: &Path, declaration: &Declaration, commit: &str) -> Result<()> {
        // With borrowed objects, git wouldn't ask the remote for a commit that only exists here.
        let alternates = dir.join(".git/objects/info/alternates");
        if alternates.metadata().is_ok_and(|found| found.len() > 0) {
            empty_directory(dir)?;
            init_repository(git, commit)?;
        }

        let git = git.with_env(
            "GIT_PROTOCOL_FROM_USER",
            if declaration.is_url_trusted { "1" } else { "0" },
        );
        let fetch = |refspecs: &[&str]| {
            let fetch = git.command(["fetch", "--quiet", "--no-recurse-submodules", "--", &declaration.url]);
            fetch.args(refspecs).until(self.interrupt).run()
        };

        tracing::info!("fetching submodule {}", declaration.name);
        fetch(&["+refs/heads/*:refs/remotes/origin/*", "+refs/tags/*:refs/tags/*"])?;
        if git.find_commit(commit)?.is_none() {
            fetch(&[commit])?;
        }
        Ok(())
    }
}

/// Creates a repository that uses the same hash function as `commit`.
fn init_repository(git: &Git, commit: &str) -> Result<()> {
    const SHA256_HEX_DIGITS: usize = 64;

    let format = if commit.len() == SHA256_HEX_DIGITS {
        "--object-format=sha256"
    } else {
        "--object-format=sha1"
    };
    git.command(["init", "--quiet", "--template=", format]).run()?;
    Ok(())
}

/// Gives a submodule its remote, which an agent needs in order to upgrade it.
fn ensure_origin(git: &Git, url: &str) -> Result<()> {
    if git.config("remote.origin.url")?.is_some() {
        return Ok(());
    }

    git.command(["remote", "add", "--", "origin", url]).run()?;
    // `git submodule update --remote` reads this ref, which only a clone would create.
    let head = "+HEAD:refs/remotes/origin/HEAD";
    git.command(["config", "--add", "remote.origin.fetch", head]).run()?;
    Ok(())
}

/// Lists the settings in a repository's `.gitmodules`. Each is a key and a value with a line break between them, such
/// as `"submodule.lib.path\nvendor/lib"`.
fn read_gitmodules(parent: &Superproject) -> Result<Vec<String>> {
    let Some(blob) = parent.git.find_object(&parent.tree, &RepoPath::new(".gitmodules"))? else {
        return Ok(Vec::new());
    };
    let listing = parent
        .git
        .command(["config", "-z", "--list", "--blob", blob.as_str()])
        .run()?;

    let settings: Vec<String> = split_nul(&listing)
        .map(|record| String::from_utf8_lossy(record).into_owned())
        .collect();
    Ok(settings)
}

/// Looks up the submodule at `path`. Returns `None` if it can't or mustn't be fetched from anywhere.
fn find_declaration(parent: &Superproject, path: &RepoPath) -> Result<Option<Declaration>> {
    let settings = read_gitmodules(parent)?;

    // A submodule's name is only found in its keys: `submodule.lib.path` belongs to the submodule `lib`.
    let path_setting = format!(".path\n{path}");
    let name = settings
        .iter()
        .find_map(|record| record.strip_prefix("submodule.")?.strip_suffix(&path_setting));
    let Some(name) = name else {
        return Ok(None);
    };
    // The name becomes part of a path, which must not lead out of the git directory.
    if name.contains("..") {
        return Ok(None);
    }

    let value = |key: &str| {
        settings
            .iter()
            .find_map(|record| record.strip_prefix(&format!("submodule.{name}.{key}\n")))
    };

    let own_url = parent.git.config(&format!("submodule.{name}.url"))?;
    // The project has asked for this submodule not to be fetched.
    if value("update") == Some("none") {
        return Ok(None);
    }

    let (url, is_url_trusted) = match (own_url, value("url")) {
        (Some(own), _) => (own, true),
        (None, Some(declared)) => (resolve_url(&parent.url, declared), false),
        (None, None) => return Ok(None),
    };
    Ok(Some(Declaration {
        name: name.to_owned(),
        url,
        is_url_trusted,
    }))
}

/// Resolves a URL such as `../lib.git` against the superproject's.
fn resolve_url(base: &str, url: &str) -> String {
    if !url.starts_with("./") && !url.starts_with("../") {
        return url.to_owned();
    }

    let mut base = format!("{}/", base.trim_end_matches('/'));
    let mut rest = url.trim_start_matches("./");
    while let Some(below) = rest.strip_prefix("../") {
        // Drop the trailing separator, and then the last component. In `git@example.com:acme`, a colon precedes it.
        base.pop();
        base.truncate(base.rfind(['/', ':']).map_or(0, |separator| separator + 1));
        rest = below;
    }
    base + rest
}

/// Returns whether a clone has seen a commit on its remote.
fn is_published(clone: &Path, commit: &str) -> bool {
    let git = Git::at(clone)
        .with_env("GIT_DIR", clone)
        .with_env("GIT_WORK_TREE", clone);
    // This fails if the clone doesn't have the commit at all.
    let containing = git
        .command(["for-each-ref", "--count=1", "--contains", commit, "refs/remotes"])
        .run();
    containing.is_ok_and(|refs| !refs.is_empty())
}

/// Gives the repository in `dir` the objects and tags of the local clones. Returns false if it still lacks `commit`.
fn try_borrow(git: &Git, dir: &Path, clones: &[PathBuf], commit: &str) -> Result<bool> {
    // If borrowing fails, the commit can still be downloaded.
    if borrow_objects(dir, clones).is_err() {
        return Ok(false);
    }
    if git.find_commit(commit)?.is_none() {
        return Ok(false);
    }

    copy_tags(git, clones);
    Ok(true)
}

/// Lists the clones as alternates of the repository in `dir`, so that git reads their objects without copying them.
fn borrow_objects(dir: &Path, clones: &[PathBuf]) -> std::io::Result<()> {
    let line = |clone: &PathBuf| [clone.join("objects").as_os_str().as_encoded_bytes(), b"\n"].concat();
    std::fs::write(
        dir.join(".git/objects/info/alternates"),
        clones.iter().flat_map(line).collect::<Vec<u8>>(),
    )?;

    // Without the boundaries of shallow clones, git would look for history that isn't there.
    let shallow: Vec<u8> = clones
        .iter()
        .filter_map(|clone| std::fs::read(clone.join("shallow")).ok())
        .flatten()
        .collect();
    if shallow.is_empty() {
        mirror::remove(&dir.join(".git/shallow"))
    } else {
        std::fs::write(dir.join(".git/shallow"), shallow)
    }
}

/// Copies the tags of the first clone that can be read, for builds that call `git describe`. Most builds don't need
/// tags, so it's no error if that fails.
fn copy_tags(git: &Git, clones: &[PathBuf]) {
    let fetch = |clone: &PathBuf| {
        let fetch =
            git.with_config(&["protocol.file.allow=always"])
                .command(["fetch", "--quiet", "--no-recurse-submodules"]);
        fetch.arg(clone).arg("+refs/tags/*:refs/tags/*").run().is_ok()
    };

    for clone in clones {
        let has_fetched = fetch(clone);
        if has_fetched {
            return;
        }
    }
    tracing::info!("a submodule's tags couldn't be copied");
}

fn empty_directory(dir: &Path) -> Result<()> {
    mirror::remove(dir)
        .and_then(|()| std::fs::create_dir(dir))
        .map_err(CheckError::io("empty", dir))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_urls_start_from_the_superproject() {
        assert_eq!(
            resolve_url("https://example.com/acme/app.git", "../lib.git"),
            "https://example.com/acme/lib.git"
        );
        assert_eq!(
            resolve_url("git@example.com:acme/app", "../../other/lib"),
            "git@example.com:other/lib"
        );
        assert_eq!(resolve_url("/srv/app/", "./lib"), "/srv/app/lib");
        assert_eq!(resolve_url("/srv/app", "/srv/lib"), "/srv/lib");
    }
}
