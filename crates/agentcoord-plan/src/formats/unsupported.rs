//! Recognises formats that can't be imported, so that the error can name the format instead of listing bad lines.

use super::markdown::Document;

/// The first bytes of common binary formats, and what to call each format.
const MAGIC_NUMBERS: &[(&[u8], &str)] = &[
    (b"\x89PNG", "a PNG picture"),
    (b"\xff\xd8\xff", "a JPEG picture"),
    (b"GIF8", "a GIF picture"),
    (b"%PDF", "a PDF document"),
    (b"PK\x03\x04", "a ZIP archive or an Office document"),
    (b"\xd0\xcf\x11\xe0", "an Office document"),
    (b"{\\rtf", "an RTF document"),
    (b"\x1f\x8b", "a gzip file"),
    (b"SQLite format 3\0", "an SQLite database"),
];

/// How many lines are inspected to recognise a text format.
const SAMPLE_LINES: usize = 50;

/// Names the format of a binary file from its first bytes. UTF-16 must already have been converted.
pub(super) fn detect_binary_format(head: &[u8]) -> Option<&'static str> {
    MAGIC_NUMBERS
        .iter()
        .find(|(magic, _)| head.starts_with(magic))
        .map(|(_, format)| *format)
        .or_else(|| head.contains(&0).then_some("a binary file"))
}

/// Names the format of a text that isn't Markdown, even though parsing it as a `document` may have found list items.
pub(crate) fn detect_text_format(text: &str, document: &Document) -> Option<&'static str> {
    if is_org(text) {
        return Some("an Org file");
    }

    // A text with checkboxes is a plan, whatever else it looks like.
    if document.has_checkboxes() {
        return None;
    }

    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
        .take(SAMPLE_LINES)
        .collect();
    let first_line = lines.first()?.trim();

    if starts_with_any_tag(first_line, &["<!doctype html", "<html", "<head", "<body"]) {
        Some("an HTML page")
    } else if starts_with_any_tag(first_line, &["<?xml", "<svg"]) {
        Some("XML")
    } else if lines.iter().any(|line| starts_json(line)) {
        Some("JSON with other text around it")
    } else if is_yaml(&lines) {
        Some("YAML")
    } else if is_toml_header(first_line) && lines.iter().any(|line| line.contains(" = ")) {
        Some("TOML")
    } else if document.items.is_empty() && is_table(&lines) {
        Some("a table, such as CSV")
    } else {
        None
    }
}

/// Org mode's headings look like Markdown list items.
fn is_org(text: &str) -> bool {
    const HEADINGS: [&str; 2] = [concat!("\n** TO", "DO "), "\n** DONE "];

    text.starts_with("#+") || HEADINGS.iter().any(|heading| text.contains(heading))
}

fn starts_with_any_tag(line: &str, tags: &[&str]) -> bool {
    tags.iter().any(|tag| {
        line.get(..tag.len())
            .is_some_and(|start| start.eq_ignore_ascii_case(tag))
    })
}

fn starts_json(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("{\"") || line.starts_with("[{")
}

fn is_toml_header(line: &str) -> bool {
    line.starts_with('[') && line.ends_with(']')
}

/// Markdown items can look like fields too, as in `- Login: fix it`, but YAML also has fields that aren't list items.
fn is_yaml(lines: &[&str]) -> bool {
    let field_count = lines.iter().filter_map(|line| yaml_field_value(line)).count();
    let has_mapping = lines
        .iter()
        .filter(|line| !line.trim_start().starts_with('-'))
        .filter_map(|line| yaml_field_value(line))
        .any(|value| !value.is_empty());

    field_count * 2 > lines.len() && has_mapping
}

/// Returns what follows the colon in a line such as `title: x`, `- title: x` or `tasks:`.
fn yaml_field_value(line: &str) -> Option<&str> {
    let (key, value) = line.trim_start_matches([' ', '-']).split_once(':')?;
    (!key.contains(' ') && (value.is_empty() || value.starts_with(' '))).then_some(value)
}

/// Whether at least 80% of the lines have as many columns as the first.
fn is_table(lines: &[&str]) -> bool {
    let [header, _, ..] = lines else { return false };

    [',', ';', '\t'].into_iter().any(|delimiter| {
        let delimiter_count = header.matches(delimiter).count();
        let full_rows = lines
            .iter()
            .filter(|line| line.matches(delimiter).count() >= delimiter_count)
            .count();
        delimiter_count > 0 && full_rows * 10 >= lines.len() * 8
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::markdown::parse_document;

    #[test]
    fn other_text_formats_are_told_apart_from_plans() {
        let cases = [
            ("- Login: reset it\n- Billing: add it", None),
            ("Backlog:\n- Login: reset it\n- Bills", None),
            ("1. a, b\n2. c, d", None),
            ("title: Login\nowner: Ann\n- [ ] Fix it", None),
            ("title: Login\npriority: 1", Some("YAML")),
            ("- title: Login\n  priority: 1\n- title: Bills", Some("YAML")),
            ("#+TITLE: Plan\n- [ ] Fix it", Some("an Org file")),
            ("<!DOCTYPE html>\n<p>", Some("an HTML page")),
            ("<?xml version=\"1.0\"?>", Some("XML")),
            ("Here you go\n[{\"title\": 1}]", Some("JSON with other text around it")),
            ("[task]\ntitle = \"a\"", Some("TOML")),
            ("title,priority\nLogin,1", Some("a table, such as CSV")),
        ];

        for (text, format) in cases {
            assert_eq!(detect_text_format(text, &parse_document(text)), format, "{text}");
        }
    }
}
