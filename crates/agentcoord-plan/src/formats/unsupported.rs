//! Formats that an import does not read. The error names them, because a list of wrong lines would not.

use crate::error::CliError;

/// The first bytes of files that are no text.
const MAGIC: &[(&[u8], &str)] = &[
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

pub(super) fn refusal(name: &str, format: &str) -> CliError {
    let reads = "an import reads Markdown, JSON lines, a JSON array, `gh issue list --json`, and the tasks of Task Master and Beads";
    CliError::invalid(format!("{name} is {format}; nothing was written"))
        .notes(vec![reads.to_owned()])
        .next("see the forms", "agentcoord tasks import --help")
}

/// Returns whether text begins as that of some editors on Windows, in 16 bits a character.
pub(super) fn utf_16(begin: &[u8]) -> bool {
    begin.starts_with(&[0xff, 0xfe]) || begin.starts_with(&[0xfe, 0xff])
}

/// Returns such text.
pub(super) fn from_utf_16(bytes: &[u8]) -> String {
    let unit = if bytes.starts_with(&[0xff, 0xfe]) {
        u16::from_le_bytes
    } else {
        u16::from_be_bytes
    };
    let units = bytes[2..].chunks_exact(2).map(|pair| unit([pair[0], pair[1]]));
    char::decode_utf16(units)
        .map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER))
        .collect()
}

/// Returns the name of a format that is no text.
pub(super) fn binary(begin: &[u8]) -> Option<&'static str> {
    let known = MAGIC
        .iter()
        .find(|(magic, _)| begin.starts_with(magic))
        .map(|(_, name)| *name);
    // Text with 16 bits a character also has such bytes, and was converted before.
    known.or_else(|| begin.contains(&0).then_some("a binary file"))
}

/// Returns whether a text is one of Org mode. Its headings look like items of Markdown.
pub(super) fn is_org(text: &str) -> bool {
    text.starts_with("#+")
        || [concat!("\n** TO", "DO "), "\n** DONE "]
            .iter()
            .any(|heading| text.contains(heading))
}

/// Returns the name of a format of text that is not Markdown, although it may have lines that look like items of a list.
pub(super) fn text(text: &str, has_items: bool) -> Option<&'static str> {
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim().is_empty() && !line.starts_with('#'))
        .take(50)
        .collect();
    let first = lines.first()?.trim();
    let begins = |word: &str| {
        first
            .get(..word.len())
            .is_some_and(|begin| begin.eq_ignore_ascii_case(word))
    };
    if ["<!doctype html", "<html", "<head", "<body"].into_iter().any(begins) {
        return Some("an HTML page");
    }
    if begins("<?xml") || begins("<svg") {
        return Some("XML");
    }
    let begin = |line: &str, kinds: &[&str]| kinds.iter().any(|kind| line.starts_with(kind));
    if lines.iter().any(|line| begin(line.trim(), &["{\"", "[{"])) {
        return Some("JSON with other text around it");
    }
    // A field has a word before a colon, as in `title: x` and `- title: x`. Items can begin so, but YAML has other lines, too.
    let field = |line: &str| {
        let (key, value) = line.trim_start_matches([' ', '-']).split_once(':')?;
        (!key.contains(' ') && (value.is_empty() || value.starts_with(' '))).then_some(!value.is_empty())
    };
    let fields = lines.iter().filter(|line| field(line).is_some()).count();
    let is_map = lines
        .iter()
        .any(|line| !line.trim_start().starts_with('-') && field(line) == Some(true));
    if fields * 2 > lines.len() && is_map {
        return Some("YAML");
    }
    if begin(first, &["["]) && first.ends_with(']') && lines.iter().any(|line| line.contains(" = ")) {
        return Some("TOML");
    }
    let is_table = |delimiter: char| {
        let columns = |line: &&str| line.matches(delimiter).count();
        let of_first = lines.first().map_or(0, columns);
        let fits = lines.iter().filter(|line| columns(line) >= of_first).count();
        lines.len() > 1 && of_first > 0 && fits * 10 >= lines.len() * 8
    };
    let is_csv = !has_items && [',', ';', '\t'].into_iter().any(is_table);
    is_csv.then_some("a table, such as CSV")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_with_colons_and_commas_are_no_other_format() {
        for plan in [
            "- Login: reset it\n- Billing: add it",
            "Backlog:\n- Login: reset it\n- Bills",
            "1. a, b\n2. c, d",
        ] {
            assert_eq!(text(plan, true), None, "{plan}");
        }
        for yaml in [
            "title: Login\npriority: 1",
            "- title: Login\n  priority: 1\n- title: Bills",
        ] {
            assert_eq!(text(yaml, true), Some("YAML"), "{yaml}");
        }
    }
}
