//! Recognises formats that can't be imported, so that the error can name the format instead of listing bad lines.

use std::collections::BTreeMap;
use std::path::Path;

use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag};

use super::markdown::Document;
use super::prose::strip_list_marker;

/// The first bytes of common binary formats, and what to call each format.
const MAGIC_NUMBERS: &[(&[u8], &str)] = &[
    (b"\x89PNG", "a PNG image"),
    (b"\xff\xd8\xff", "a JPEG image"),
    (b"GIF8", "a GIF image"),
    (b"%PDF", "a PDF document"),
    (b"PK\x03\x04", "a ZIP archive or an Office document"),
    (b"\xd0\xcf\x11\xe0", "an Office document"),
    (b"{\\rtf", "an RTF document"),
    (b"\x1f\x8b", "a gzip file"),
    (b"SQLite format 3\0", "an SQLite database"),
];

const TABLE: &str = "a CSV file or similar table";

/// The extensions of text formats that could pass for Markdown, and what to call each format.
const EXTENSIONS: &[(&[&str], &str)] = &[
    (&["csv", "tsv"], TABLE),
    (&["yaml", "yml"], "YAML"),
    (&["toml"], "TOML"),
    (&["ini"], "an INI file"),
    (&["xml", "opml"], "XML"),
    (&["html", "htm"], "an HTML page"),
    (&["org"], "an Org file"),
    (&["rst"], "reStructuredText"),
    (&["adoc", "asciidoc"], "AsciiDoc"),
    (&["tex"], "LaTeX"),
    (&["ics"], "an iCalendar file"),
    (&["taskpaper"], "a TaskPaper file"),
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
pub(crate) fn detect_text_format(file: &str, text: &str, document: &Document) -> Option<&'static str> {
    // A plan can quote any format. Without tasks, though, the code may be what the user meant to import.
    let has_tasks = document.tasks().next().is_some();
    let own_text = if has_tasks {
        strip_fenced_code(text)
    } else {
        text.to_owned()
    };

    if is_org(&own_text) {
        return Some("an Org file");
    }

    let lines: Vec<&str> = own_text
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
        .take(SAMPLE_LINES)
        .collect();
    let first_line = lines.first()?.trim();

    // The cells of a table and the long strings of YAML can contain Markdown, checkboxes included.
    if has_tasks && is_table(text, has_tasks) {
        return Some(TABLE);
    }
    let has_long_string = |line: &&str| yaml_field_value(line).is_some_and(starts_long_string);
    if yaml_field_value(first_line).is_some() && lines.iter().any(has_long_string) {
        return Some("YAML");
    }

    // Otherwise a text with checkboxes is a plan, whatever else it looks like.
    let starts_as_plan = text.trim_start().starts_with(['#', '[']) || strip_list_marker(first_line).is_some();
    let by_extension = name_by_extension(file);
    if document.has_checkboxes() {
        return by_extension.filter(|_| !starts_as_plan);
    }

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
    } else if !has_tasks && is_table(text, has_tasks) {
        Some(TABLE)
    } else if first_line == "BEGIN:VCALENDAR" {
        Some("an iCalendar file")
    } else {
        by_extension
    }
}

fn strip_fenced_code(text: &str) -> String {
    let mut stripped = String::new();
    let mut start = 0;

    for (event, range) in Parser::new(text).into_offset_iter() {
        if matches!(event, Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(_)))) {
            stripped.push_str(&text[start..range.start]);
            start = range.end;
        }
    }
    stripped + &text[start..]
}

fn name_by_extension(file: &str) -> Option<&'static str> {
    let extension = Path::new(file).extension()?.to_str()?.to_ascii_lowercase();
    let (_, format) = EXTENSIONS
        .iter()
        .find(|(extensions, _)| extensions.contains(&extension.as_str()))?;
    Some(format)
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

/// Whether a field's value is the `|` or `>-` that introduces a long string, as opposed to text such as `>90%`.
fn starts_long_string(value: &str) -> bool {
    let value = value.split(" #").next().unwrap_or(value);
    matches!(value.trim().trim_end_matches(['+', '-']), "|" | ">" | "|2" | "|4")
}

/// Whether most rows have the same number of cells, and anything that looks like a task is inside a quoted cell.
fn is_table(text: &str, has_tasks: bool) -> bool {
    [',', ';', '\t'].into_iter().any(|delimiter| {
        let rows = split_rows(text, delimiter);

        let is_markdown = |row: &Row<'_>| strip_list_marker(row.text).is_some() || row.text.starts_with("##");
        let has_long_cells = rows.iter().any(|row| row.text.trim_end().contains('\n'));
        if has_tasks && (!has_long_cells || rows.iter().any(is_markdown)) {
            return false;
        }

        // A title or a remark above the header has no cells.
        let mut rows_by_width: BTreeMap<usize, usize> = BTreeMap::new();
        for row in rows.iter().filter(|row| row.delimiters > 0) {
            *rows_by_width.entry(row.delimiters).or_default() += 1;
        }
        rows_by_width
            .into_values()
            .any(|count| count > 1 && count * 2 >= rows.len())
    })
}

/// A row of a table, which may span several lines.
struct Row<'a> {
    text: &'a str,
    delimiters: usize,
}

/// Splits a text into rows that aren't blank, as CSV would.
fn split_rows(text: &str, delimiter: char) -> Vec<Row<'_>> {
    let mut rows = Vec::new();
    let mut start = 0;
    let mut delimiters = 0;
    let mut is_quoted = false;

    for (offset, c) in text.char_indices().chain([(text.len(), '\n')]) {
        match c {
            // A quote only opens a cell at its start. `""` within a cell closes and reopens it.
            '"' => {
                is_quoted =
                    !is_quoted && (offset == start || text[..offset].trim_end_matches(' ').ends_with([delimiter, '"']));
            }
            _ if is_quoted => {}
            '\n' => {
                rows.push(Row {
                    text: &text[start..offset],
                    delimiters,
                });
                start = offset + 1;
                delimiters = 0;
            }
            _ => delimiters += usize::from(c == delimiter),
        }
    }

    rows.retain(|row| !row.text.trim().is_empty());
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::markdown::parse_document;
    use crate::order::Phases;

    fn detect(file: &str, text: &str) -> Option<&'static str> {
        detect_text_format(file, text, &parse_document(text, Phases::InOrder).expect("a document"))
    }

    #[test]
    fn other_text_formats_are_told_apart_from_plans() {
        let cases = [
            ("- Login: reset it\n- Billing: add it", None),
            ("Backlog:\n- Login: reset it\n- Bills", None),
            ("1. a, b\n2. c, d", None),
            ("# Plan\nCoverage: >90%\n\n- [ ] Fix it", None),
            ("title: Login\nowner: Ann\n- [ ] Fix it", None),
            ("title: Login\npriority: 1", Some("YAML")),
            ("- title: Login\n  priority: 1\n- title: Bills", Some("YAML")),
            ("#+TITLE: Plan\n- [ ] Fix it", Some("an Org file")),
            ("- [ ] Parse it\n\n```org\n** DONE Login\n```", None),
            ("1. Parse it\n\n~~~\n{\"a\": 1}\n~~~", None),
            ("Owner: Ann\n- [ ] Parse it\n```\nrun: |\n```", None),
            ("* Plan\n** DONE Login\n- [ ] Fix it", Some("an Org file")),
            (
                "Here\n```\n[{\"title\": 1}]\n```",
                Some("JSON with other text around it"),
            ),
            ("<!DOCTYPE html>\n<p>", Some("an HTML page")),
            ("<?xml version=\"1.0\"?>", Some("XML")),
            ("Here you go\n[{\"title\": 1}]", Some("JSON with other text around it")),
            ("[task]\ntitle = \"a\"", Some("TOML")),
            ("title,priority\nLogin,1", Some(TABLE)),
            (
                "Export\n\na;b\nLogin;\"Steps:\n- [ ] open \"\"it\"\"\n\n## More\"\nBills;",
                Some(TABLE),
            ),
            ("Read this, \"and\nthat\"\n- [ ] One, two\n- [ ] Three, four", None),
            (
                "tasks:\n  - title: Login\n    body: |\n      - [ ] Fix it",
                Some("YAML"),
            ),
        ];

        for (text, format) in cases {
            assert_eq!(detect("file", text), format, "{text}");
        }
    }

    #[test]
    fn the_extension_decides_unless_the_text_is_clearly_a_plan() {
        assert_eq!(detect("a.CSV", "Summary\n- Login"), Some(TABLE));
        assert_eq!(detect("a.yml", "tasks:\n- Login"), Some("YAML"));
        assert_eq!(detect("a.csv", "- [ ] Login"), None);
    }
}
