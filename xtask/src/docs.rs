//! `docs`: generates pages and sources from other sources. A function returns the text of each one.

use std::fmt::Write;
use std::fs;

use anyhow::{Result, bail};

use crate::{command, limits, lua, python, report, verbs};

/// The path of a page, and the function that returns its text.
type Page = (&'static str, fn() -> Result<String>);

const PAGES: [Page; 2] = [
    ("docs/internals/verbs.md", verbs_page),
    ("docs/reference/limits.md", limits::page),
];

/// Returns the path and the text of every generated file.
fn generate() -> Result<Vec<(String, String)>> {
    let mut files = python::blocking::generate()?;
    for (path, page) in PAGES {
        files.push((path.to_owned(), page()?));
    }
    Ok(files)
}

pub(crate) fn write() -> Result<()> {
    for (path, text) in generate()? {
        fs::write(command::root().join(&path), text)?;
        report::line(&path);
    }
    Ok(())
}

/// Fails when a page differs from the text that is generated from the sources.
pub(crate) fn check() -> Result<()> {
    for (path, text) in generate()? {
        let stored = fs::read_to_string(command::root().join(&path)).unwrap_or_default();
        if stored != text {
            bail!("{path} is not current; run: cargo xtask docs");
        }
    }
    Ok(())
}

/// Returns the page of all verbs, with the documentation of their request types.
fn verbs_page() -> Result<String> {
    let mut text = String::from("# Verbs\n\nMade from the sources by `cargo xtask docs`; do not edit.\n\n");
    text.push_str(
        "Every change is one of these requests. A verb has the same name as a request type, as a rule in Rust\n",
    );
    text.push_str(
        "(`crates/agentcoord-core/src/machine/`, the file or folder of its noun) and as a script for Redis\n",
    );
    let _infallible = writeln!(text, "(`{}<noun>/<verb>.lua`).", lua::FOLDER);
    let mut noun = String::new();
    for verb in verbs::all()? {
        if verb.noun() != noun {
            verb.noun().clone_into(&mut noun);
            let _infallible = write!(text, "\n## {noun}\n\n| Verb | Request | |\n|---|---|---|\n");
        }
        let _infallible = writeln!(text, "| `{}` | `{}` | {} |", verb.name, verb.request, verb.says);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    #[test]
    fn generated_pages_are_current() {
        super::check().expect("run: cargo xtask docs");
    }
}
