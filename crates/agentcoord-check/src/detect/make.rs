//! Reads what a Makefile defines, and which programs it calls.

use super::project::Project;

pub(super) const TEST: &str = "make test";
pub(super) const CHECK: &str = "make check";

/// The file names that `make` tries, in order.
const MAKEFILES: [&str; 3] = ["GNUmakefile", "makefile", "Makefile"];

/// A project's Makefile, which is empty if there's none.
pub(super) struct Makefile(String);

impl Makefile {
    pub(super) fn read(project: &Project) -> Self {
        let name = MAKEFILES.into_iter().find(|name| project.has(name));
        Self(name.map(|name| project.read(name)).unwrap_or_default())
    }

    pub(super) fn has_target(&self, name: &str) -> bool {
        self.0.lines().flat_map(parse_targets).any(|target| target == name)
    }

    pub(super) fn mentions(&self, programs: &[&str]) -> bool {
        self.list_code().any(|line| mentions(line, programs))
    }

    /// Returns whether a recipe seems to run tests with one of these programs.
    pub(super) fn runs_tests_with(&self, programs: &[&str]) -> bool {
        let mut targets = Vec::new();

        for line in self.list_code() {
            let is_recipe = line.starts_with('\t');
            if !is_recipe {
                targets = parse_targets(line);
                continue;
            }

            let is_about_tests = line.to_lowercase().contains("test") || targets.contains(&"test");
            if is_about_tests && mentions(line, programs) {
                return true;
            }
        }
        false
    }

    fn list_code(&self) -> impl Iterator<Item = &str> {
        let lines = self.0.lines().map(|line| line.split('#').next().unwrap_or(line));
        lines.filter(|line| !line.trim().is_empty())
    }
}

/// Returns whether a command names one of these programs, perhaps through a variable such as `$(GO)`.
pub(super) fn mentions(command: &str, programs: &[&str]) -> bool {
    let mut words = command.split(|letter: char| !letter.is_ascii_alphanumeric() && !"._".contains(letter));
    words.any(|word| programs.iter().any(|program| word.eq_ignore_ascii_case(program)))
}

/// Returns the targets that a line defines. Recipes, comments and assignments define none.
fn parse_targets(line: &str) -> Vec<&str> {
    let Some((targets, rest)) = line.split_once(':') else {
        return Vec::new();
    };

    let is_recipe = line.starts_with('\t');
    let is_assignment = targets.contains('=') || rest.trim_start_matches(':').starts_with('=');
    if is_recipe || is_assignment || targets.contains('#') {
        return Vec::new();
    }
    targets.split_whitespace().collect()
}
