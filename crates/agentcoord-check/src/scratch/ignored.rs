//! Decides which of a checkout's ignored files a scratch worktree gets, and how.

use std::collections::BTreeSet;
use std::io::Read;
use std::path::{Path, PathBuf};

use agentcoord_git::{Git, RepoPath};
use agentcoord_system::files;
use walkdir::WalkDir;

use super::python::is_virtual_env;
use super::relocate::Relocator;
use super::settings::{ScratchSettings, matches};
use crate::error::Result;

/// Anything larger is only copied if it holds dependencies, or if the file system can clone it.
pub(super) const MAX_COPIED_BYTES: u64 = 32 << 20;
const MAX_COPIED_FILES: usize = 2_000;
/// A clone takes no space, but each file still takes time.
const MAX_CLONED_FILES: usize = 20_000;

const DEPENDENCIES: [&str; 13] = [
    ".venv",
    "node_modules",
    "bower_components",
    "jspm_packages",
    ".yarn",
    ".pnp.*",
    "vendor",
    ".bundle",
    "Pods",
    "deps",
    "__pypackages__",
    "*.egg-info",
    ".eggs",
];

const BUILD_OUTPUT: [&str; 15] = [
    "build",
    "_build",
    "dist",
    "out",
    "obj",
    "__pycache__",
    ".next",
    ".output",
    ".libs",
    "CMakeFiles",
    "CMakeCache.txt",
    "coverage",
    ".coverage",
    "htmlcov",
    "DerivedData",
];
const BUILD_OUTPUT_PREFIXES: [&str; 2] = ["bazel-", "cmake-build-"];
const BUILD_OUTPUT_EXTENSIONS: [&str; 16] = [
    "a",
    "class",
    "dll",
    "dylib",
    "exe",
    "gcda",
    "gcno",
    "la",
    "lib",
    "lo",
    "o",
    "obj",
    "pyc",
    "pyo",
    "so",
    "tsbuildinfo",
];

/// What tools leave behind, besides the build caches that a scratch worktree keeps.
const LITTER: [&str; 6] = [".DS_Store", ".cache", ".hypothesis", ".next", ".nyc_output", ".vite"];
/// Directories that only belong to a tool if they're beside one of the `PROJECT_FILES`.
const COMMON_NAMES: [&str; 3] = ["deps", "target", "vendor"];
const PROJECT_FILES: [&str; 7] = [
    "Cargo.toml",
    "Gemfile",
    "build.sbt",
    "composer.json",
    "go.mod",
    "mix.exs",
    "pom.xml",
];

const CODE_EXTENSIONS: [&str; 22] = [
    "c", "cc", "cjs", "cpp", "cs", "css", "dart", "go", "h", "hs", "java", "js", "jsx", "kt", "mjs", "php", "py", "rb",
    "rs", "swift", "ts", "tsx",
];

/// How an ignored file or directory gets into the scratch worktree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// Installed dependencies, which are copied as they are.
    Dependency,
    /// Copied, and made to look old, so that a build tool regenerates it if it can.
    Copy,
    /// Linked, because the settings say so.
    Link,
    /// Build output, a nested checkout, or something that's too large or that the settings leave out.
    Skip,
}

#[derive(Clone, Debug)]
pub(super) struct IgnoredEntry {
    pub(super) path: RepoPath,
    /// Where the original is.
    pub(super) source: PathBuf,
    pub(super) treatment: Treatment,
}

impl IgnoredEntry {
    pub(super) fn is_dependency(&self) -> bool {
        self.treatment == Treatment::Dependency
    }
}

/// Sorts a checkout's ignored files by how they should be treated.
pub(super) struct Classifier<'a> {
    pub(super) settings: &'a ScratchSettings,
    pub(super) relocator: &'a Relocator,
    /// With a setup command, only what the settings name is provided.
    pub(super) has_setup: bool,
    /// Whether small build output is copied. Hooks may need a downloaded or built tool, and they prove nothing about
    /// the tree.
    pub(super) allows_build_output: bool,
}

impl Classifier<'_> {
    /// Lists the ignored entries of the repository at `prefix` in the checkout at `root`. The prefix is empty unless
    /// the repository is a submodule.
    pub(super) fn list(&self, root: &Path, prefix: &RepoPath) -> Result<Vec<IgnoredEntry>> {
        if self.provides_nothing() {
            return Ok(Vec::new());
        }
        Ok(self.classify_all(root, list_units(root, prefix)?))
    }

    /// Classifies the [units](group_into_units) of the checkout at `root`.
    pub(super) fn classify_all(&self, root: &Path, units: BTreeSet<RepoPath>) -> Vec<IgnoredEntry> {
        if self.provides_nothing() {
            return Vec::new();
        }

        let mut entries = Vec::new();
        for path in units {
            let source = path.under(root);
            if let Some(treatment) = self.classify(&path, &source) {
                entries.push(IgnoredEntry {
                    path,
                    source,
                    treatment,
                });
            }
        }
        entries
    }

    /// Lists the dependencies that are installed in the checkout at `root`.
    pub(super) fn list_dependencies(&self, root: &Path) -> Result<Vec<IgnoredEntry>> {
        let mut entries = self.list(root, &RepoPath::default())?;
        entries.retain(IgnoredEntry::is_dependency);
        Ok(entries)
    }

    fn provides_nothing(&self) -> bool {
        self.has_setup && self.settings.copy.is_empty() && self.settings.link.is_empty()
    }

    /// Returns `None` for what isn't worth mentioning.
    fn classify(&self, path: &RepoPath, source: &Path) -> Option<Treatment> {
        let settings = self.settings;
        if matches(&settings.skip, path) {
            return Some(Treatment::Skip);
        }
        if matches(&settings.link, path) {
            return Some(Treatment::Link);
        }
        if matches(&settings.copy, path) {
            return Some(Treatment::Copy);
        }
        if self.has_setup || is_cache(settings, path) {
            return None;
        }

        if is_dependency(path, source) {
            return Some(Treatment::Dependency);
        }

        // Other checkouts and earlier builds have code that isn't in the tree, which a check must not run.
        let holds_checkout =
            source.join(".git").exists() || self.relocator.roots().iter().any(|root| root.starts_with(source));
        if holds_checkout {
            return Some(Treatment::Skip);
        }
        if is_build_output(path, source) {
            let is_copied = self.allows_build_output && is_small(source);
            return Some(if is_copied { Treatment::Copy } else { Treatment::Skip });
        }

        // A link would be cheaper, but whatever runs in the worktree could then destroy the original.
        if is_small(source) || can_clone(source, &self.relocator.scratch) {
            Some(Treatment::Copy)
        } else {
            Some(Treatment::Skip)
        }
    }
}

/// Lists the ignored files and directories of the repository at `prefix` in the checkout at `root`.
pub(super) fn list_units(root: &Path, prefix: &RepoPath) -> Result<BTreeSet<RepoPath>> {
    let ignored = Git::at(prefix.under(root)).ignored_paths()?;
    Ok(group_into_units(prefix, &ignored))
}

/// Turns what git ignores in the repository at `prefix` into the paths that are each provided or left out as a whole.
pub(super) fn group_into_units(prefix: &RepoPath, ignored: &[RepoPath]) -> BTreeSet<RepoPath> {
    let ignored: BTreeSet<RepoPath> = ignored.iter().map(|path| prefix.join(path.as_bytes())).collect();

    // Git lists the contents of a directory one by one if it has its own `.gitignore`, as a virtual environment does.
    let is_one_unit = |dir: &RepoPath| {
        dir != prefix && (dir.file_name() == "node_modules" || ignored.contains(&dir.join(".gitignore")))
    };
    let to_unit = |path: &RepoPath| path.parents().find(is_one_unit).unwrap_or_else(|| path.clone());
    ignored.iter().map(to_unit).collect()
}

/// Returns whether a path is a cache that each worktree keeps for itself, or that's cheap to rebuild.
pub(super) fn is_cache(settings: &ScratchSettings, path: &RepoPath) -> bool {
    matches(settings.cache_patterns(), path) || matches(["__pycache__"], path)
}

/// Returns whether an ignored path in the checkout at `root` looks like a cache, dependencies or build output.
pub fn is_generated(settings: &ScratchSettings, root: &Path, path: &RepoPath) -> bool {
    let is_match = |path: RepoPath| {
        let source = path.under(root);
        is_dependency(&path, &source) || is_build_output(&path, &source)
    };
    is_cache(settings, path) || path.parents().chain([path.clone()]).any(is_match)
}

/// Returns whether an ignored path in the checkout at `root` isn't worth saving, because it holds dependencies, a cache
/// or a large build. Anything else may be somebody's work, whatever it's called.
pub fn is_disposable(settings: &ScratchSettings, root: &Path, path: &RepoPath) -> bool {
    let belongs_to_tool = |path: RepoPath| {
        let source = path.under(root);
        let name = path.file_name();
        if source.join("CACHEDIR.TAG").exists() || LITTER.contains(&name.as_str()) {
            return true;
        }
        if COMMON_NAMES.contains(&name.as_str()) {
            return PROJECT_FILES.iter().any(|file| source.with_file_name(file).exists());
        }
        is_dependency(&path, &source) || is_cache(settings, &RepoPath::new(name))
    };

    let source = path.under(root);
    matches(&settings.cache, path)
        || path.parents().chain([path.clone()]).any(belongs_to_tool)
        || (is_generated(settings, root, path) && !is_small(&source))
}

pub(super) fn is_dependency(path: &RepoPath, source: &Path) -> bool {
    matches(DEPENDENCIES, &RepoPath::new(path.file_name())) || is_virtual_env(source)
}

/// Returns whether a directory has an entry that looks like installed dependencies.
pub(super) fn holds_dependencies(dir: &Path) -> bool {
    let mut entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| is_dependency(&RepoPath::new(entry.file_name().as_encoded_bytes()), &entry.path()))
}

/// Lists the source files at or below a path. If git ignores them, they've usually been generated.
pub(super) fn find_code(source: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let is_code = |file: &PathBuf| {
        file.extension()
            .is_some_and(|own| CODE_EXTENSIONS.iter().any(|known| own == *known))
    };
    // What can't be read can't be compiled either.
    WalkDir::new(source)
        .sort_by_file_name()
        .into_iter()
        .flatten()
        .map(walkdir::DirEntry::into_path)
        .filter(is_code)
}

fn is_build_output(path: &RepoPath, source: &Path) -> bool {
    let name = path.file_name();
    let has_extension = source
        .extension()
        .is_some_and(|own| BUILD_OUTPUT_EXTENSIONS.iter().any(|known| own == *known));

    BUILD_OUTPUT.contains(&name.as_str())
        || BUILD_OUTPUT_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || source.join("CMakeCache.txt").exists()
        || (source.is_file() && (has_extension || is_native_program(source)))
}

fn is_native_program(file: &Path) -> bool {
    const ELF: [u8; 4] = *b"\x7fELF";
    const MACH_O: [u8; 4] = [0xcf, 0xfa, 0xed, 0xfe];

    let mut magic = [0; 4];
    let read = std::fs::File::open(file).and_then(|mut file| file.read_exact(&mut magic));
    read.is_ok() && [ELF, MACH_O].contains(&magic)
}

pub(super) fn is_small(source: &Path) -> bool {
    is_within(source, MAX_COPIED_BYTES, MAX_COPIED_FILES)
}

/// Returns whether copies of these files in the directory `scratch` would be clones, by trying that with the first.
fn can_clone(source: &Path, scratch: &Path) -> bool {
    let mut entries = WalkDir::new(source).into_iter().take(MAX_CLONED_FILES).flatten();
    let Some(file) = entries.find(|entry| entry.file_type().is_file()) else {
        return false;
    };

    let probe = scratch.join(".agentcoord-clone");
    let is_cloned = files::clone_file(file.path(), &probe).is_ok();
    // If this fails, it goes when the worktree is cleaned.
    drop(std::fs::remove_file(probe));
    is_cloned && is_within(source, u64::MAX, MAX_CLONED_FILES)
}

/// Measures only as much as it needs to, since the directory may be huge.
fn is_within(source: &Path, max_bytes: u64, max_files: usize) -> bool {
    let mut bytes = 0;
    for (count, entry) in WalkDir::new(source).into_iter().enumerate() {
        // What we can't read, we can't copy either.
        let Ok(metadata) = entry.and_then(|entry| entry.metadata()) else {
            return false;
        };
        if metadata.is_file() {
            bytes += metadata.len();
        }
        if bytes > max_bytes || count > max_files {
            return false;
        }
    }
    true
}
