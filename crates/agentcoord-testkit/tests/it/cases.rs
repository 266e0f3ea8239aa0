//! Checks that every behavior documented in `agentcoord-core` has a conformance case.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Reads all the files under a directory. Returns nothing if the directory doesn't exist.
fn read_files(dir: &Path) -> Vec<String> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(dir).into_iter().flatten() {
        let path = entry.expect("readable").path();
        if path.is_dir() {
            texts.extend(read_files(&path));
        } else {
            texts.push(fs::read_to_string(path).expect("readable"));
        }
    }
    texts
}

/// Reads the source of one of `agentcoord-core`'s modules, including its submodules.
fn read_core_module(module: &str) -> Vec<String> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../agentcoord-core/src/{module}.rs"));

    let mut sources = vec![fs::read_to_string(&file).expect("readable")];
    sources.extend(read_files(&file.with_extension("")));
    sources
}

fn case_names() -> BTreeSet<String> {
    let sources = read_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/cases"));

    sources
        .iter()
        .flat_map(|source| source.lines())
        .filter_map(|line| line.strip_prefix("pub async fn ")?.split_once('('))
        .map(|(name, _)| name.to_owned())
        .collect()
}

/// Returns the case names listed in the `# Behavior` sections of a module's doc comments.
fn documented_cases(module: &str) -> BTreeSet<String> {
    let sources = read_core_module(module);
    let mut names = BTreeSet::new();
    let mut in_section = false;

    for line in sources.iter().flat_map(|source| source.lines()).map(str::trim) {
        match line.strip_prefix("///").map(str::trim) {
            Some("# Behavior") => in_section = true,
            Some(text) if text.starts_with('#') => in_section = false,
            Some(text) if in_section => {
                // A case name contains underscores, while other code spans are single words.
                let code_spans = text.split('`').skip(1).step_by(2);
                names.extend(code_spans.filter(|span| span.contains('_')).map(str::to_owned));
            }
            Some(_) => {}
            None => in_section = false,
        }
    }
    names
}

#[test]
fn every_documented_behavior_has_a_case() {
    let mut documented = BTreeSet::new();
    for module in [
        "lock", "agent", "task", "board", "approval", "audit", "workflow", "limiter", "schedule",
    ] {
        let count_before = documented.len();
        documented.extend(documented_cases(module));
        assert!(documented.len() > count_before, "{module} documents no behavior");
    }

    let cases = case_names();
    let missing: Vec<&String> = documented.difference(&cases).collect();
    assert!(
        missing.is_empty(),
        "documented in core, but without a case: {missing:?}"
    );
}
