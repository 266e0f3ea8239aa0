//! Every format means the same however an editor, a shell or a chat app has saved it.

use super::workspace::Workspace;

/// One plan in each format.
pub(super) const SAMPLES: &[&str] = &[
    "# Shop\n\n## Phase 1\n\n- [x] Plan\n- [ ] Größe\n\n## Phase 2\n\n- [ ] Ship\n",
    "[ ] Ship\n    Depends on: Größe\n[ ] Größe\n",
    "## Step 1: Größe\n\nText.\n\n## Step 2: Ship\n\nMore.\n",
    "1. [ ] Ship\n2. [ ] Größe\n\n```json\n{\"waves\": [[2], [1]]}\n```\n",
    "---\nname: Shop\ntodos:\n  - id: a\n    content: Größe\n  - id: b\n    content: Ship\n    dependencies:\n      - a\n\
     ---\n\n- src/a.rs\n",
    "{\n  \"tasks\": [\n    {\"id\": 1, \"title\": \"Größe\"},\n    {\"id\": 2, \"title\": \"Ship\", \"dependencies\": [1]}\n  \
     ]\n}\n",
    "{\"id\": \"a\", \"title\": \"Größe\"}\n{\"id\": \"b\", \"title\": \"Ship\", \"dependencies\": [{\"depends_on_id\": \"a\"}]}\n",
    "[\n  {\"number\": 1, \"title\": \"Größe\"},\n  {\"number\": 2, \"title\": \"Ship\", \"body\": \"Depends on #1\"}\n]\n",
    "{\"title\": \"Größe\", \"key\": \"Größe\"}\n{\"title\": \"Ship\", \"depends_on\": [\"Größe\"]}\n",
];

fn spellings(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let utf16 = || format!("\u{feff}{text}").encode_utf16().collect::<Vec<_>>().into_iter();
    // JSON doesn't allow them between its tokens.
    let with_no_break_spaces = if text.contains("\"title\"") {
        text.to_owned()
    } else {
        text.replace(": ", ":\u{a0}").replace(" on", "\u{a0}on")
    };

    vec![
        ("as it is", text.into()),
        ("byte order mark", format!("\u{feff}{text}").into()),
        ("CRLF", text.replace('\n', "\r\n").into()),
        ("CR", text.replace('\n', "\r").into()),
        ("UTF-16LE", utf16().flat_map(u16::to_le_bytes).collect()),
        ("UTF-16BE", utf16().flat_map(u16::to_be_bytes).collect()),
        ("no final newline", text.trim_end().into()),
        ("blank lines around", format!("\n\n{text}\n\n").into()),
        ("trailing spaces", text.replace('\n', " \n").into()),
        ("no-break spaces", with_no_break_spaces.into()),
    ]
}

#[tokio::test]
async fn every_spelling_of_every_format_yields_the_same_tasks() {
    let workspace = Workspace::new().await;

    for sample in SAMPLES {
        for (name, content) in spellings(sample) {
            let tasks = workspace.preview(content).await.map_err(|error| error.to_string());
            assert_eq!(tasks.as_deref(), Ok("Größe; Ship < Größe"), "{name}:\n{sample}");
        }
    }
}

#[tokio::test]
async fn every_spelling_of_a_table_is_refused() {
    let workspace = Workspace::new().await;
    let table = "Summary,Status,Description\nLogin,Done,\"Steps:\n * open it\n- [ ] type\n\nIt fails\"\nExport,Open,\n";

    for table in [
        table.to_owned(),
        table.replace(',', ";"),
        table.replace(',', "\t"),
        format!("Issues\n\n{table}"),
    ] {
        for (name, content) in spellings(&table) {
            let error = workspace.preview(content).await.expect_err(name).to_string();
            assert!(error.contains("CSV"), "{name}: {error}");
        }
    }
}

#[tokio::test]
async fn a_priority_means_the_same_with_or_without_quotes() {
    let beads = r#"{"id": "bd-1", "title": "Ship", "status": "open", "issue_type": "task", "priority": N}"#;
    let ralph = r#"{"userStories": [{"id": "US-1", "title": "Ship", "passes": false, "priority": N}]}"#;
    let backlog = "---\nid: task-1\ntitle: Ship\nstatus: To Do\npriority: N\ndependencies: []\n---\n";
    let own = r#"{"title": "Ship", "priority": N}"#;
    let cases = [
        (beads, "1", 4),
        (beads, "0", 5),
        (beads, "3.0", 2),
        (ralph, "5", 1),
        (ralph, "12", 1),
        (backlog, "1", 4),
        (own, "1", 1),
    ];

    for (format, number, expected) in cases {
        for spelling in [number.to_owned(), format!("\"{number}\"")] {
            let text = format.replace('N', &spelling);
            let workspace = Workspace::new().await;
            workspace.import(&text).await;
            assert_eq!(workspace.task("Ship").await.priority, expected, "{text}");
        }
    }
}

#[tokio::test]
async fn every_format_is_refused_in_any_other_encoding() {
    let workspace = Workspace::new().await;

    for sample in SAMPLES.iter().chain(&["```json\n[{\"title\": \"Größe\"}]\n```\n"]) {
        let ascii = sample.replace("öß", "oess");
        let utf16 = || ascii.encode_utf16();
        let utf32 = "\u{feff}".chars().chain(ascii.chars()).map(u32::from);
        let encodings: [(&str, Vec<u8>); 4] = [
            ("Windows-1252", sample.chars().map(|c| c as u8).collect()),
            ("UTF-16LE without a mark", utf16().flat_map(u16::to_le_bytes).collect()),
            ("UTF-16BE without a mark", utf16().flat_map(u16::to_be_bytes).collect()),
            ("UTF-32", utf32.flat_map(u32::to_le_bytes).collect()),
        ];

        for (name, content) in encodings {
            let error = workspace.preview(content).await.expect_err(name);
            assert!(
                format!("{error} {error:?}").contains("save it as UTF-8"),
                "{name}: {error}"
            );
        }
    }
}
