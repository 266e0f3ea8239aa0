//! Every behaviour that `agentcoord-core` promises is a case.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Returns the sources of a noun in `agentcoord-core`: its file, and those in the folder of its name.
fn sources(noun: &str) -> Vec<String> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../agentcoord-core/src/{noun}.rs"));
    let folder = fs::read_dir(file.with_extension("")).into_iter().flatten();
    let parts = folder.map(|entry| entry.expect("readable").path());
    std::iter::once(file)
        .chain(parts)
        .map(|path| fs::read_to_string(path).expect("readable"))
        .collect()
}

/// Returns the names of all cases.
fn cases() -> BTreeSet<String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/cases");
    let files = fs::read_dir(folder)
        .expect("there are cases")
        .map(|entry| entry.expect("readable").path());
    let sources: Vec<String> = files.map(|file| fs::read_to_string(file).expect("readable")).collect();
    let name = |line: &str| Some(line.strip_prefix("pub async fn ")?.split_once('(')?.0.to_owned());
    sources
        .iter()
        .flat_map(|source| source.lines())
        .filter_map(name)
        .collect()
}

#[test]
fn every_promised_behaviour_is_a_case() {
    let cases = cases();
    let mut promised = BTreeSet::new();
    for noun in ["lock", "agent", "task", "board", "approval", "audit"] {
        let before = promised.len();
        let mut in_section = false;
        for line in sources(noun).iter().flat_map(|source| source.lines()).map(str::trim) {
            match line.strip_prefix("///").map(str::trim) {
                Some("# Behavior") => in_section = true,
                Some(text) if text.starts_with('#') => in_section = false,
                Some(text) if in_section => {
                    // The name of a case is a sentence with underscores. Other code in the text is a single word.
                    let words = text.split('`').skip(1).step_by(2).filter(|w| w.contains('_'));
                    promised.extend(words.map(str::to_owned));
                }
                Some(_) => {}
                None => in_section = false,
            }
        }
        assert!(promised.len() > before, "{noun} promises nothing");
    }
    let missing: Vec<&String> = promised.difference(&cases).collect();
    assert!(missing.is_empty(), "promised in core but no case: {missing:?}");
}
