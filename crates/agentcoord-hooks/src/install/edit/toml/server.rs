//! Our MCP server, in Codex's TOML configuration.

use std::ops::Range;

use toml_edit::{Item, Table, TableLike, Value};

use super::syntax::{
    BLANKS, content_start, delete_ranges, has_comment, key_value_span, line_start, parse, whole_lines,
};
use crate::install::edit::{Edit, MCP_SERVER_COMMAND, MCP_SERVER_NAME};
use crate::install::error::ConfigError;

const SERVERS_KEY: &str = "mcp_servers";

const COMMAND: &str = "agentcoord";
const ARGS: [&str; 1] = ["mcp"];

/// Codex only passes on the environment variables that are listed.
const ENV_VARS: [&str; 5] = [
    "AGENTCOORD_AGENT",
    "AGENTCOORD_BACKEND",
    "AGENTCOORD_NAMESPACE",
    "AGENTCOORD_REDIS_URL",
    "AGENTCOORD_STATE_DIR",
];

/// Our server's table. It goes at the end of the file, unless the servers are in an inline table.
///
/// It's removed in whatever layout it has by then. But once the user has changed a value, or added a key or a comment, it
/// belongs to them and stays.
pub(in crate::install) struct TomlServer;

impl Edit for TomlServer {
    fn command(&self) -> String {
        MCP_SERVER_COMMAND.to_owned()
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let Some(text) = text else {
            return Ok(render_table());
        };
        let document = parse(text)?;
        let servers = document.get(SERVERS_KEY);
        if servers.is_some_and(|servers| servers.get(MCP_SERVER_NAME).is_some()) {
            return Ok(text.to_owned());
        }

        let added = match servers.and_then(|servers| servers.as_inline_table()?.span()) {
            Some(span) => insert_inline_entry(text, span.start + 1),
            None => format!("{text}\n{}", render_table()),
        };

        // `mcp_servers` might not be a table, and the file has to stay valid.
        parse(&added)?;
        Ok(added)
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        let document = parse(text)?;
        let ranges = document
            .get(SERVERS_KEY)
            .and_then(|servers| find_ranges_to_delete(text, servers))
            .filter(|ranges| !ranges.iter().any(|range| has_comment(&text[range.clone()])));
        let Some(ranges) = ranges else {
            return Ok(Some(text.to_owned()));
        };
        let rest = delete_ranges(text, ranges);

        // Better to leave the server than to break the file, as an exotic layout of commas could.
        if parse(&rest).is_err() {
            return Ok(Some(text.to_owned()));
        }

        // In a file that already existed, even an empty one, we put a line break before the table.
        let start = content_start(text);
        let is_our_file = text[start..].starts_with('[') && rest[start..].trim().is_empty();
        Ok(if is_our_file { None } else { Some(rest) })
    }

    fn is_present_in(&self, text: &str) -> bool {
        parse(text).is_ok_and(|document| {
            let servers = document.get(SERVERS_KEY);
            servers.is_some_and(|servers| servers.get(MCP_SERVER_NAME).is_some())
        })
    }
}

fn render_fields() -> [String; 3] {
    let render_array = |strings: &[&str]| format!("[\"{}\"]", strings.join("\", \""));
    [
        format!("command = \"{COMMAND}\""),
        format!("args = {}", render_array(&ARGS)),
        format!("env_vars = {}", render_array(&ENV_VARS)),
    ]
}

fn render_table() -> String {
    format!("[{SERVERS_KEY}.{MCP_SERVER_NAME}]\n{}\n", render_fields().join("\n"))
}

/// Inserts our server at `offset`, which is just inside the opening brace of an inline table.
fn insert_inline_entry(text: &str, offset: usize) -> String {
    let (before, after) = text.split_at(offset);
    let fields = render_fields().join(", ");
    let comma = if after.trim_start().starts_with('}') { "" } else { "," };

    format!("{before} {MCP_SERVER_NAME} = {{ {fields} }}{comma}{after}")
}

/// Returns whether a server has exactly the keys and values that we write.
fn is_our_definition(server: &dyn TableLike) -> bool {
    let has_array = |key: &str, expected: &[&str]| {
        let array = server.get(key).and_then(Item::as_array);
        array.is_some_and(|array| array.iter().map(Value::as_str).eq(expected.iter().copied().map(Some)))
    };

    server.len() == render_fields().len()
        && server.get("command").and_then(Item::as_str) == Some(COMMAND)
        && has_array("args", &ARGS)
        && has_array("env_vars", &ENV_VARS)
}

/// Finds the text that defines our server, in any of the ways that TOML can write a table.
fn find_ranges_to_delete(text: &str, servers: &Item) -> Option<Vec<Range<usize>>> {
    let server = match servers.as_array_of_tables() {
        // If the user wrote `[[mcp_servers]]`, the table that we appended became part of one of its elements.
        Some(array) => array.iter().find_map(|table| table.get(MCP_SERVER_NAME))?,
        None => servers.get(MCP_SERVER_NAME)?,
    };
    if !is_our_definition(server.as_table_like()?) {
        tracing::debug!("keeping the MCP server, because it has been changed");
        return None;
    }

    match server {
        // mcp_servers.agentcoord.command = …
        Item::Table(table) if table.is_dotted() => table
            .iter()
            .map(|(key, _)| Some(whole_lines(text, key_value_span(table, key)?)))
            .collect(),

        // [mcp_servers.agentcoord]
        Item::Table(table) => Some(vec![section_range(text, table)?]),

        // agentcoord = { … }
        Item::Value(Value::InlineTable(table)) if !table.is_dotted() => {
            let span = key_value_span(servers.as_table_like()?, MCP_SERVER_NAME)?;
            if servers.is_inline_table() {
                Some(vec![inline_entry_range(text, span)])
            } else {
                Some(vec![whole_lines(text, span)])
            }
        }

        _ => None,
    }
}

/// Returns the lines from a table's header to its last value, plus the line break that we put before it.
fn section_range(text: &str, table: &Table) -> Option<Range<usize>> {
    let last_value_end = table.iter().filter_map(|(_, value)| Some(value.span()?.end)).max()?;
    let lines = whole_lines(text, table.span()?.start..last_value_end);

    let Some(before) = text[..lines.start].strip_suffix('\n') else {
        return Some(lines);
    };
    let line_break = before.strip_suffix('\r').unwrap_or(before).len();

    // If the file had no final newline, that line break ends the user's last line. It has to stay if more follows.
    let is_blank_line = line_start(text, line_break) == line_break;
    if is_blank_line || lines.end == text.len() {
        Some(line_break..lines.end)
    } else {
        Some(lines)
    }
}

/// Widens an entry of an inline table to include the blanks before it, and one comma next to it.
fn inline_entry_range(text: &str, entry: Range<usize>) -> Range<usize> {
    let before = text[..entry.start].trim_end_matches(BLANKS);
    let after = text[entry.end..].trim_start_matches(BLANKS);

    let range = match (before.strip_suffix(','), after.strip_prefix(',')) {
        (_, Some(after_comma)) => before.len()..text.len() - after_comma.len(),
        (Some(before_comma), None) => before_comma.len()..entry.end,
        (None, None) => before.len()..entry.end,
    };

    // If it has lines to itself, don't leave a blank one behind.
    let lines = whole_lines(text, range.clone());
    if text[lines.clone()].trim() == text[range.clone()].trim() {
        lines
    } else {
        range
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::install::edit::assert_round_trip;
    use crate::install::edit::toml::SAMPLE_FILES;

    const OTHER: &str = "[mcp_servers.other]\ncommand = \"x\"\n";

    /// Fills in our table, its fields on one line, or a single field.
    fn expand(template: &str) -> String {
        let [command, args, env_vars] = render_fields();
        template
            .replace("$TABLE", &render_table())
            .replace("$OTHER", OTHER)
            .replace("$INLINE", "{ $COMMAND, $ARGS, $ENV }")
            .replace("$COMMAND", &command)
            .replace("$ARGS", &args)
            .replace("$ENV", &env_vars)
    }

    #[test]
    fn new_file_matches_what_released_versions_wrote() {
        let released = r#"[mcp_servers.agentcoord]
command = "agentcoord"
args = ["mcp"]
env_vars = ["AGENTCOORD_AGENT", "AGENTCOORD_BACKEND", "AGENTCOORD_NAMESPACE", "AGENTCOORD_REDIS_URL", "AGENTCOORD_STATE_DIR"]
"#;

        assert_eq!(TomlServer.add_to(None).as_deref(), Ok(released));
        assert_eq!(TomlServer.remove_from(released), Ok(None));
    }

    #[test]
    fn adding_and_removing_restores_the_file() {
        let with_servers = [
            "",
            OTHER,
            "[mcp_servers]\n",
            "mcp_servers.other = { command = \"x\" }\n",
            "mcp_servers = {}\n",
            "\u{feff}mcp_servers = { }",
            "mcp_servers = { other = { command = \"x\" } } # mine\n[b]\nc = 2\n",
            "mcp_servers = {\r\n  other = {}, # mine\r\n}\r\n",
            "mcp_servers = { # none yet\n}\n",
        ];

        for text in SAMPLE_FILES.into_iter().chain(with_servers) {
            assert_round_trip(&TomlServer, Some(text));
            assert_eq!(TomlServer.remove_from(text), Ok(Some(text.to_owned())));
        }
    }

    #[test]
    fn reformatted_table_is_removed() {
        let reformats: [fn(&str) -> String; 7] = [
            |text| text.replace('\n', "\r\n"),
            |text| text.replace('"', "'"),
            |text| text.replace(" = ", "="),
            |text| {
                text.replace("[\"", "[\n  \"")
                    .replace(", ", ",\n  ")
                    .replace("\"]", "\",\n]")
            },
            |text| text.replace("mcp_servers.agentcoord", " \"mcp_servers\" . 'agentcoord' "),
            |text| {
                text.replace("\ncommand", "\n\n\tcommand")
                    .replace("\nargs", "  \n\targs")
            },
            |text| format!("\u{feff}{text}"),
        ];

        for reformat in reformats {
            assert_eq!(TomlServer.remove_from(&reformat(&render_table())), Ok(None));

            let text = reformat(&expand("a = 1\n\n$TABLE\n# mine\n[b]\n"));
            let expected = reformat("a = 1\n\n# mine\n[b]\n");
            assert_eq!(TomlServer.remove_from(&text), Ok(Some(expected)), "{text}");
        }
    }

    #[test]
    fn server_is_removed_wherever_and_however_it_is_defined() {
        for (text, expected) in [
            ("$TABLE$OTHER", "$OTHER"),
            ("[[mcp_servers]]\n\n$TABLE", "[[mcp_servers]]\n"),
            ("a = 1\n$TABLE$OTHER", "a = 1\n$OTHER"),
            ("a = 1\n\n$TABLE# mine\n", "a = 1\n# mine\n"),
            ("a = 1\n\n# mine\n$TABLE\n$OTHER", "a = 1\n\n# mine\n\n$OTHER"),
            ("a = 1\n\n[mcp_servers.agentcoord]\n$ARGS\n$ENV\n$COMMAND", "a = 1\n"),
            ("[mcp_servers]\n  $TABLE$OTHER", "[mcp_servers]\n$OTHER"),
            (
                "[mcp_servers]\nagentcoord = $INLINE\nb = {}\n",
                "[mcp_servers]\nb = {}\n",
            ),
            ("mcp_servers.agentcoord = $INLINE\na = 1\n", "a = 1\n"),
            (
                "[mcp_servers]\nagentcoord.$COMMAND\nb.c = 1\nagentcoord.$ARGS\nagentcoord.$ENV\n",
                "[mcp_servers]\nb.c = 1\n",
            ),
            (
                "mcp_servers = { a = {}, agentcoord = $INLINE } # mine",
                "mcp_servers = { a = {} } # mine",
            ),
            (
                "mcp_servers = {a={},agentcoord=$INLINE,b={}}",
                "mcp_servers = {a={},b={}}",
            ),
            (
                "mcp_servers = {\n  agentcoord = $INLINE,\n  b = {},\n}",
                "mcp_servers = {\n  b = {},\n}",
            ),
        ] {
            assert_eq!(
                TomlServer.remove_from(&expand(text)),
                Ok(Some(expand(expected))),
                "{text}"
            );
        }
    }

    #[test]
    fn server_that_the_user_has_changed_is_kept() {
        for text in [
            "\n$TABLE startup_timeout_sec = 30\n",
            "\n$TABLE\n[mcp_servers.agentcoord.env]\nA = \"1\"\n",
            "[mcp_servers.agentcoord]\n$COMMAND\n$ARGS\n",
            "[mcp_servers.agentcoord]\n$COMMAND\n$ARGS\nenv_vars = [\"MINE\"]\n",
            "[mcp_servers.agentcoord]\n$COMMAND\nargs = [\"mcp\", \"-v\"]\n$ENV\n",
            "[mcp_servers.agentcoord]\ncommand = \"/opt/agentcoord\"\n$ARGS\n$ENV\n",
            "[mcp_servers.agentcoord] # mine\n$COMMAND\n$ARGS\n$ENV\n",
            "[mcp_servers.agentcoord]\n$COMMAND\n# mine\n$ARGS\n$ENV\n",
            "[mcp_servers.agentcoord]\n$COMMAND\n$ARGS\n$ENV # mine\n",
            "[mcp_servers]\nagentcoord = $INLINE # mine\n",
            "[mcp_servers.renamed]\n$COMMAND\n$ARGS\n$ENV\n",
            "[profiles.a]\nmcp_servers = { agentcoord = $INLINE }\n",
            "mcp_servers = { agentcoord = $INLINE\n, b = {} }",
            "notes = '''\n$TABLE'''\n",
        ] {
            let text = expand(text);

            assert_eq!(TomlServer.remove_from(&text), Ok(Some(text)));
        }
    }

    #[test]
    fn files_that_cannot_hold_the_server_are_refused() {
        for text in ["a = ", "mcp_servers = 1"] {
            assert!(TomlServer.add_to(Some(text)).is_err(), "{text}");
        }
    }
}
