//! Recognises texts that aren't Markdown, although a Markdown parser accepts them and may even find list items.

use std::path::Path;

use super::front_matter;
use super::markdown::Document;
use super::prose::strip_list_marker;
use crate::warning::Guess;

const OTHER_FORMAT: &str = "in an unsupported format";
const OTHER_EXTENSIONS: &str = "adoc asciidoc csv htm html ics ini opml org rst taskpaper tex toml tsv xml yaml yml";

/// How many lines are inspected to recognise a format.
const SAMPLE_LINES: usize = 50;

/// Describes the format of a text that has been parsed as a `document`, unless it really is Markdown.
pub(crate) fn detect_text_format(file: &str, text: &str, document: &Document) -> Option<&'static str> {
    let extension = Path::new(file).extension().unwrap_or_default().to_ascii_lowercase();
    let body = front_matter::split(text).map_or(text, |(_, body)| body).trim_start();

    let has_tasks = document.tasks().next().is_some();
    let lines = sample_lines(body, document);

    let starts_as_plan = body.starts_with(['#', '[']) || strip_list_marker(body).is_some();
    let has_other_extension = OTHER_EXTENSIONS.split(' ').any(|other| extension == other);
    let has_markdown_extension = extension == "md" || extension == "markdown";
    let has_headings =
        document.guess == Some(Guess::NumberedHeadings) || body.lines().any(|line| line.starts_with("## "));
    let is_markdown = has_markdown_extension || has_headings;

    // A checklist is a plan, whatever its file is called.
    let is_checklist = starts_as_plan && document.has_checkboxes();
    if has_other_extension && !is_checklist {
        return Some(OTHER_FORMAT);
    }

    // These formats can contain what Markdown takes for list items, so they're refused even if tasks were found.
    if body.starts_with("#+") || lines.iter().any(|line| is_org_heading(line)) {
        return Some("an Org file");
    }
    if !starts_as_plan && has_multiline_cell(&lines) {
        return Some("a CSV file or similar table");
    }
    if !is_markdown && is_yaml(&lines, document) {
        return Some("YAML");
    }
    if has_tasks {
        return None;
    }

    // The remaining checks only serve to explain why no tasks were found.
    if body.lines().any(starts_json) {
        return Some("JSON with other text around it");
    }
    (!is_markdown && is_data(&lines)).then_some(OTHER_FORMAT)
}

/// Returns the first lines of a text, without blank lines, headings and comments.
fn sample_lines<'a>(body: &'a str, document: &Document) -> Vec<&'a str> {
    // A plan can quote any format, so its sample ends at the first code block. Without tasks, though, the code may be
    // what the user meant to import.
    let has_tasks = document.tasks().next().is_some();

    body.lines()
        .take_while(|line| !has_tasks || !is_fence(line))
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
        .take(SAMPLE_LINES)
        .collect()
}

fn is_fence(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("```") || line.starts_with("~~~")
}

fn is_org_heading(line: &str) -> bool {
    line.starts_with(concat!("** TO", "DO ")) || line.starts_with("** DONE ")
}

/// Whether a quoted cell is still open at the end of a line above the first list item. Such a cell can contain a list.
fn has_multiline_cell(lines: &[&str]) -> bool {
    let has_quoted_cell = |row: &str| [",\"", ";\"", "\t\""].iter().any(|start| row.contains(start));

    let mut rows = lines.iter().take_while(|line| strip_list_marker(line).is_none());
    rows.any(|row| has_quoted_cell(row) && row.matches('"').count() % 2 == 1)
}

fn is_yaml(lines: &[&str], document: &Document) -> bool {
    // Markdown items can look like fields too, as in `- Login: fix it`, but YAML also has fields outside lists.
    let unlisted = lines.iter().filter(|line| strip_list_marker(line).is_none());
    let mut values = unlisted.filter_map(|line| yaml_field_value(line));
    let field_count = lines.iter().filter_map(|line| yaml_field_value(line)).count();
    let is_mostly_fields = field_count * 2 > lines.len();

    if document.has_checkboxes() || !is_mostly_fields {
        // It looks like a plan, but it may be YAML with Markdown inside a long string, which `|` or `>` introduces.
        values.any(|value| matches!(value.trim_end_matches(['+', '-']), "|" | ">"))
    } else {
        values.any(|value| !value.is_empty())
    }
}

/// Returns what follows the colon in a line such as `title: x`, `- title: x` or `tasks:`.
fn yaml_field_value(line: &str) -> Option<&str> {
    let (key, value) = line.trim_start_matches([' ', '-']).split_once(':')?;
    (!key.contains(' ') && (value.is_empty() || value.starts_with(' '))).then_some(value.trim())
}

fn starts_json(line: &str) -> bool {
    let line = line.trim_start();
    line.starts_with("{\"") || line.starts_with("[{")
}

/// Whether the lines are markup, or most of them have the same delimiter, as rows and settings do.
fn is_data(lines: &[&str]) -> bool {
    let is_markup = |line: &&str| line.starts_with('<') && !line.starts_with("<!--");
    let is_common = |delimiter: char| {
        let count = lines.iter().filter(|line| line.contains(delimiter)).count();
        count > 1 && count * 2 >= lines.len()
    };

    lines.first().is_some_and(is_markup) || [',', ';', '\t', '=', ':'].into_iter().any(is_common)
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
    fn markdown_is_never_refused() {
        let plans = [
            "- Login: reset it\n- Billing: add it",
            "Backlog:\n- Login: reset it\n- Bills",
            "1. a, b\n2. c, d",
            "# Plan\nCoverage: >90%\n\n- [ ] Fix it",
            "title: Login\nowner: Ann\n- [ ] Fix it",
            "- [ ] Parse it\n\n```org\n** DONE Login\n```",
            "1. Parse it\n\n~~~\n{\"a\": 1}\n~~~",
            "Owner: Ann\n- [ ] Parse it\n```\nrun: |\n```",
            "Read this, \"and\nthat\"\n- [ ] One, two\n- [ ] Three, four",
            "R1: fast\nR2: small\n### Task 1: a\n### Task 2: b",
            "R1: fast\nR2: small\n## Work\n- a",
            "---\nowner: Ann\nsize: small\nnotes: |\n  None\n---\n- a",
        ];
        for text in plans {
            assert_eq!(detect("file", text), None, "{text}");
        }

        assert_eq!(detect("a.MD", "R1: fast\nR2: small\n- a"), None);
        assert_eq!(detect("a.csv", "- [ ] Login"), None);
    }

    #[test]
    fn other_formats_are_refused() {
        let texts = [
            "title: Login\npriority: 1",
            "- title: Login\n  priority: 1\n- title: Bills",
            "tasks:\n  - title: Login\n    body: |\n      - [ ] Fix it",
            "#+TITLE: Plan\n- [ ] Fix it",
            "* Plan\n** DONE Login\n- [ ] Fix it",
            "Here\n```\n[{\"title\": 1}]\n```",
            "<!DOCTYPE html>\n<p>",
            "[task]\ntitle = \"a\"\ndone = false",
            "```\ntitle,priority\nLogin,1\n```",
            "Export\n\na;b\nLogin;\"Steps:\n- [ ] open \"\"it\"\"\n\n## More\"\nBills;",
        ];
        for text in texts {
            assert!(detect("file", text).is_some(), "{text}");
        }

        assert!(detect("a.CSV", "Summary\n- Login").is_some());
    }
}
