//! Rules about source files.

use anyhow::Result;

use super::tree::{Tree, uses};

const MAX_LINES: usize = 1000;

/// Finds Rust files that don't start with module documentation.
pub(super) fn documented(tree: &Tree) -> Result<Vec<String>> {
    let bare = tree.rust().filter(|f| !f.text.starts_with("//! "));
    Ok(bare.map(|f| format!("{} does not begin with //!", f.path)).collect())
}

/// Finds files that are too long.
pub(super) fn short(tree: &Tree) -> Result<Vec<String>> {
    let sources = tree.files().filter(|f| f.is_rust() || f.path.ends_with(".lua"));
    let long = sources
        .map(|f| (f, f.text.lines().count()))
        .filter(|(_, lines)| *lines > MAX_LINES);
    Ok(long
        .map(|(f, lines)| format!("{} has {lines} lines, more than {MAX_LINES}", f.path))
        .collect())
}

/// Finds ignored tests.
pub(super) fn no_ignored_tests(tree: &Tree) -> Result<Vec<String>> {
    let ignored = concat!("#[", "ignore");
    let hits = tree
        .rust()
        .flat_map(|f| f.text.lines().filter(|l| l.contains(ignored)).map(|_| f.path.clone()));
    Ok(hits.map(|path| format!("{path} ignores a test")).collect())
}

/// Finds test names that start with `test_`. A test's name should be a sentence that describes behavior.
pub(super) fn names_of_tests(tree: &Tree) -> Result<Vec<String>> {
    let named = concat!("fn ", "test_");
    let hits = tree
        .rust()
        .flat_map(|f| f.text.lines().filter(|l| l.contains(named)).map(move |l| (f, l)));
    Ok(hits
        .map(|(f, line)| format!("{}: `{}`: a test's name should be a sentence", f.path, line.trim()))
        .collect())
}

/// Finds markers for unfinished work.
pub(super) fn no_leftovers(tree: &Tree) -> Result<Vec<String>> {
    let marks = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X:")];
    let mut problems = Vec::new();
    for file in tree.files() {
        for (number, line) in file.text.lines().enumerate() {
            if let Some(mark) = marks.iter().find(|mark| line.contains(**mark)) {
                problems.push(format!("{}:{}: {mark}", file.path, number + 1));
            }
        }
    }
    problems.extend(tree.rust().flat_map(|f| uses(f, &[concat!("unimplemented", "!(")])));
    Ok(problems)
}

#[cfg(test)]
mod tests {
    use super::super::{finds, holds};
    use super::*;

    #[test]
    fn every_module_states_its_responsibility() {
        holds(documented);
        assert_eq!(
            finds(documented, &[("a.rs", "//! Something.\n"), ("b.rs", "fn f() {}\n")]),
            1
        );
    }

    #[test]
    fn no_source_file_is_too_long() {
        holds(short);
        let longest = "\n".repeat(1000);
        let long = "\n".repeat(1001);
        assert_eq!(
            finds(
                short,
                &[("a.rs", &long), ("b.lua", &long), ("c.md", &long), ("d.rs", &longest)]
            ),
            2
        );
    }

    #[test]
    fn no_test_is_ignored() {
        holds(no_ignored_tests);
        assert_eq!(
            finds(no_ignored_tests, &[("a.rs", concat!("#[", "ignore = \"slow\"]\n"))]),
            1
        );
    }

    #[test]
    fn names_of_tests_are_sentences() {
        holds(names_of_tests);
        assert_eq!(
            finds(names_of_tests, &[("a.rs", concat!("    fn ", "test_it() {}\n"))]),
            1
        );
    }

    #[test]
    fn nothing_is_put_off() {
        holds(no_leftovers);
        assert_eq!(
            finds(
                no_leftovers,
                &[("a.lua", concat!("-- TO", "DO: later\n")), ("b.md", "done\n")]
            ),
            1
        );
    }
}
