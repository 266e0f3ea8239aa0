//! A directory of files to analyze commands in.

use std::fs;
use std::path::Path;

use agentcoord_shell::{Dialect, Effects, ShellEnv, effects};
use agentcoord_system::machine::HOME;
use tempfile::TempDir;

const EMPTY_FILES: &[&str] = &[
    "a.rs",
    "b.rs",
    "c d.rs",
    "src/a.rs",
    "src/b.rs",
    "src/deep/c.rs",
    "src/.hidden.rs",
    "[id].tsx",
];

pub(crate) struct Project {
    dir: TempDir,
    dialect: Dialect,
}

impl Project {
    pub(crate) fn new(dialect: Dialect) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let project = Self { dir, dialect };

        for file in EMPTY_FILES {
            project.write(file, "");
        }
        project.write("x.sh", "rm b.rs\n");
        project.write("x.diff", "--- a/src/a.rs\n+++ b/src/a.rs\n@@ -1 +1 @@\n");
        project
    }

    pub(crate) fn root(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn write(&self, file: &str, content: &str) {
        let path = self.root().join(file);
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
        fs::write(path, content).expect("a file");
    }

    pub(crate) fn effects(&self, command: &str) -> Effects {
        let lookup_variable = |name: &str| match name {
            HOME => Some(self.root().join("home").display().to_string()),
            "OUT_DIR" => Some("out".to_owned()),
            _ => None,
        };
        effects(command, self.dialect, &ShellEnv::new(self.root(), &lookup_variable))
    }

    /// Returns the files that a command writes, relative to the root and separated by ` | `.
    pub(crate) fn written_files(&self, command: &str) -> String {
        let files = self.effects(command).files;
        let names: Vec<String> = files
            .iter()
            .map(|file| file.strip_prefix(self.root()).unwrap_or(file).display().to_string())
            .collect();
        names.join(" | ")
    }
}
