//! Decides by a file's name which rules apply to it.

use super::language::Language;
use super::outline::Html;

/// Parts of the names of files that a program writes. The program has to run again instead.
const GENERATED: [&str; 10] = [
    ".lock.",
    "-lock.",
    "shrinkwrap.",
    ".generated.",
    "_generated.",
    ".gen.",
    ".min.",
    ".pb.",
    "_pb2.",
    ".designer.",
];
/// Text files that usually have no extension.
const PROSE_NAMES: [&str; 12] = [
    "authors",
    "contributors",
    "readme",
    "news",
    "changelog",
    "changes",
    "history",
    "todo",
    "notes",
    "thanks",
    "credits",
    "contributing",
];
/// Files that end in `.txt`, but that a program reads.
const NOT_PROSE: [&str; 7] = [
    "cmakelists",
    "cmakecache",
    "robots",
    "conanfile",
    "meson_options",
    "runtime",
    "compile_flags",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileKind {
    Prose(Html),
    Yaml,
    Code(Language),
}

impl FileKind {
    /// Returns `None` for files that are never auto-merged, which includes every unknown type.
    pub(super) fn detect(path: &str) -> Option<Self> {
        let path = path.to_lowercase();
        let mut components = path.rsplit('/');
        let name = components.next()?;
        if GENERATED.iter().any(|part| name.contains(part)) {
            return None;
        }

        let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
        let lists_packages = stem.contains("requirements")
            || stem.starts_with("constraints")
            || components.next() == Some("requirements");
        Some(match (stem, extension) {
            ("makefile" | "gnumakefile", "") => Self::Code(Language::Make),
            (_, "txt") if !lists_packages && !NOT_PROSE.contains(&stem) => Self::Prose(Html::Plain),
            (_, "") if PROSE_NAMES.contains(&stem) => Self::Prose(Html::Plain),
            (_, "md" | "markdown" | "mdx") => Self::Prose(Html::Markdown),
            (_, "rst") => Self::Prose(Html::Rst),
            (_, "adoc") => Self::Prose(Html::AsciiDoc),
            (_, "org") => Self::Prose(Html::Org),
            (_, "yaml" | "yml") => Self::Yaml,
            _ => Self::Code(Language::from_extension(extension)?),
        })
    }
}

/// Returns whether a file is text for people to read, such as a changelog or a README.
pub(crate) fn is_prose(path: &str) -> bool {
    matches!(FileKind::detect(path), Some(FileKind::Prose(_)))
}
