//! Rules that keep the project ready to publish.

use anyhow::{Context, Result};

use super::tree::Tree;

const WORKFLOW: &str = ".github/workflows/release.yml";

/// Finds published crates that have no README or license file. Cargo only packages what's in the crate's own directory.
pub(super) fn complete_crates(tree: &Tree) -> Result<Vec<String>> {
    let published = tree
        .files()
        .filter(|file| file.path.starts_with("crates/") && !file.text.contains("\npublish = false"))
        .filter_map(|file| file.path.strip_suffix("/Cargo.toml"));

    Ok(published
        .flat_map(|directory| ["README.md", "LICENSE"].map(|name| format!("{directory}/{name}")))
        .filter(|path| !tree.files().any(|file| file.path == *path))
        .map(|path| format!("{path} is missing"))
        .collect())
}

/// Finds published crates that a search of the registry by keyword or category would miss.
pub(super) fn searchable_crates(tree: &Tree) -> Result<Vec<String>> {
    let mut problems = Vec::new();

    for file in tree.files() {
        let is_manifest = file.path.starts_with("crates/") && file.path.ends_with("/Cargo.toml");
        if !is_manifest || file.text.contains("\npublish = false") {
            continue;
        }
        for field in ["keywords", "categories"] {
            if !file.text.lines().any(|line| line.starts_with(field)) {
                problems.push(format!("{} has no {field}", file.path));
            }
        }
    }
    Ok(problems)
}

/// Finds steps in the release workflow that don't run a script from `packaging/`, and so can't be tried locally.
pub(super) fn scripted_jobs(tree: &Tree) -> Result<Vec<String>> {
    let workflow = tree.files().find(|file| file.path == WORKFLOW);
    let workflow = workflow.with_context(|| format!("{WORKFLOW} is missing"))?;

    let is_script = |command: &str| {
        let program = command.split(' ').next().unwrap_or_default();
        program.starts_with("packaging/") && tree.files().any(|file| file.path == program)
    };
    Ok(workflow
        .text
        .lines()
        .filter_map(|line| line.trim_start_matches([' ', '-']).strip_prefix("run: "))
        .filter(|command| !is_script(command))
        .map(|command| format!("{WORKFLOW}: `{command}` is not a script in packaging/"))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::super::{finds, holds};
    use super::*;

    #[test]
    fn every_published_crate_has_a_readme_and_a_license() {
        holds(complete_crates);
        let files = [
            ("crates/a/Cargo.toml", "[package]\n"),
            ("crates/a/README.md", ""),
            ("crates/b/Cargo.toml", "[package]\npublish = false\n"),
        ];
        assert_eq!(finds(complete_crates, &files), 1);
    }

    #[test]
    fn every_published_crate_has_keywords_and_categories() {
        holds(searchable_crates);
        let files = [
            ("crates/a/Cargo.toml", "[package]\nkeywords.workspace = true\n"),
            ("crates/b/Cargo.toml", "[package]\npublish = false\n"),
        ];
        assert_eq!(finds(searchable_crates, &files), 1);
    }

    #[test]
    fn every_release_step_runs_a_script() {
        holds(scripted_jobs);
        let steps = "- run: packaging/test.sh x\n- run: packaging/gone.sh\n- name: x\n  run: apk add curl\n";
        assert_eq!(finds(scripted_jobs, &[(WORKFLOW, steps), ("packaging/test.sh", "")]), 2);
    }
}
