//! Parses the verb table in core's `verbs.rs`.

use std::fs;

use anyhow::{Context, Result, bail};

use crate::command;

/// A verb, as described in the source code.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Verb {
    /// `noun/verb`.
    pub(crate) name: String,
    /// The request type.
    pub(crate) request: String,
    /// The summary from the request type's doc comment.
    pub(crate) says: String,
}

impl Verb {
    pub(crate) fn noun(&self) -> &str {
        self.name.split('/').next().unwrap_or_default()
    }
}

/// Returns all verbs, in table order.
pub(crate) fn all() -> Result<Vec<Verb>> {
    let source = command::root().join("crates/agentcoord-core/src");
    let read = |file: &str| {
        fs::read_to_string(source.join(file)).with_context(|| format!("could not read {file} in agentcoord-core"))
    };
    let table = read("verbs.rs")?;
    let mut verbs = Vec::new();
    for (request, name) in pairs(&table) {
        let noun = name.split('/').next().unwrap_or_default();
        let mut text = read(&format!("{noun}.rs"))?;
        for part in parts(&source.join(noun))? {
            text.push_str(&part);
        }
        // Both the table and the source files are parsed as plain text, so make sure that a typo can't drop a verb.
        if !text.contains(&format!("\"{name}\"")) {
            bail!("verbs.rs lists {name} for {request}, but {noun}.rs does not define that verb");
        }
        let says = documentation(&text, &request).with_context(|| format!("{request} has no doc comment"))?;
        verbs.push(Verb { name, request, says });
    }
    if verbs.is_empty() {
        bail!("no verbs found in verbs.rs");
    }
    Ok(verbs)
}

/// Returns the contents of the files in a noun's directory, if it has one.
fn parts(folder: &std::path::Path) -> Result<Vec<String>> {
    if !folder.is_dir() {
        return Ok(Vec::new());
    }

    let mut texts = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            texts.extend(parts(&path)?);
        } else {
            texts.push(fs::read_to_string(path)?);
        }
    }
    Ok(texts)
}

/// Parses lines of the form `noun/verb: Request,` into `(request, noun/verb)` pairs.
fn pairs(table: &str) -> Vec<(String, String)> {
    let lines = table.lines().filter_map(|line| {
        let (name, request) = line.trim().strip_suffix(',')?.split_once(": ")?;
        // A flag in parentheses may follow.
        let request = request.split(' ').next()?;
        (name.contains('/') && !name.contains(' ')).then(|| (request.to_owned(), name.to_owned()))
    });
    lines.collect()
}

/// Returns the summary of the doc comment on `pub struct Request`, or on `Request, "noun/verb"` in a macro call. The
/// summary ends with the first line that ends a sentence.
fn documentation(text: &str, request: &str) -> Option<String> {
    let as_struct = format!("pub struct {request} ");
    let in_macro = format!("{request}, \"");
    let mut summary: Option<String> = None;
    for line in text.lines().map(str::trim) {
        if line.starts_with(&as_struct) || line.starts_with(&in_macro) {
            return summary;
        }
        match (line.strip_prefix("/// "), &mut summary) {
            (Some(text), None) => summary = Some(text.to_owned()),
            (Some(text), Some(summary)) if !summary.ends_with('.') => summary.extend([" ", text]),
            (Some(_), Some(_)) => {}
            (None, _) if line == "///" || line.starts_with("#[") => {}
            (None, _) => summary = None,
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verbs_are_read_from_the_table_with_their_documentation() {
        let table = "$then! {\n    agent/register: Register,\n    agent/tick: Tick (flag),\n}";
        let pair = |request: &str, name: &str| (request.to_owned(), name.to_owned());
        assert_eq!(
            pairs(table),
            [pair("Register", "agent/register"), pair("Tick", "agent/tick")]
        );
        let source = "/// Of something else.\npub struct Other;\n/// Says\n/// hello.\n/// More.\n///\n\
                      /// # Behavior\n#[derive(Debug)]\npub struct Register {";
        assert_eq!(documentation(source, "Register").as_deref(), Some("Says hello."));
        let source = "claim_verb! {\n    /// Begins.\n    StartTask, \"task/start\" {} |_t| Ok(())";
        assert_eq!(documentation(source, "StartTask").as_deref(), Some("Begins."));
    }

    #[test]
    fn every_verb_of_core_is_found() {
        let verbs = all().expect("core's sources");
        assert!(
            verbs
                .iter()
                .any(|v| v.name == "lock/acquire" && v.request == "AcquireLock")
        );
        assert!(verbs.iter().any(|v| v.name == "task/start" && v.noun() == "task"));
    }
}
