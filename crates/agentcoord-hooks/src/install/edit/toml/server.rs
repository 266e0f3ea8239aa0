//! The MCP server in a program's configuration file of TOML: a table at the end of the file, or in the line that has all
//! servers.

use toml::Table;
use toml::de::DeTable;

/// The table. Codex passes no variable of the user on unless it is listed.
const TABLE: &str = r#"
[mcp_servers.agentcoord]
command = "agentcoord"
args = ["mcp"]
env_vars = ["AGENTCOORD_AGENT", "AGENTCOORD_BACKEND", "AGENTCOORD_NAMESPACE", "AGENTCOORD_REDIS_URL", "AGENTCOORD_STATE_DIR"]
"#;

/// Returns the text of a configuration file with the server. Without `text` the file is new.
///
/// # Errors
/// What is wrong with the file.
pub(super) fn add(text: Option<&str>) -> Result<String, String> {
    let Some(text) = text else {
        return Ok(TABLE.trim_start().to_owned());
    };
    let servers = parse(text)?.remove("mcp_servers");
    if servers.is_some_and(|servers| servers.get("agentcoord").is_some()) {
        return Ok(text.to_owned());
    }
    let new = match list(text) {
        Some(at) if text[at..].trim_start().starts_with('}') => [&text[..at], &in_line(), &text[at..]].concat(),
        Some(at) => [&text[..at], &in_line(), ",", &text[at..]].concat(),
        None => format!("{text}{TABLE}"),
    };
    // `mcp_servers` may be no table, and the file must stay valid.
    parse(&new).map(|_| new)
}

/// Returns where the first server stands, if one line has all of them.
fn list(text: &str) -> Option<usize> {
    let start = DeTable::parse(text).ok()?.get_ref().get("mcp_servers")?.span().start;
    text[start..].starts_with('{').then_some(start + 1)
}

fn in_line() -> String {
    let fields: Vec<&str> = TABLE.trim().lines().skip(1).collect();
    format!(" agentcoord = {{ {} }}", fields.join(", "))
}

/// Returns the text without the server; none when nothing is left of the file.
///
/// # Errors
/// What is wrong with the file.
pub(super) fn remove(text: &str) -> Result<Option<String>, String> {
    parse(text)?;
    if text == TABLE.trim_start() {
        return Ok(None);
    }
    let forms = [TABLE.to_owned(), in_line() + ",", in_line()];
    Ok(Some(
        forms
            .iter()
            .fold(text.to_owned(), |text, form| text.replacen(form, "", 1)),
    ))
}

/// Parses a file of TOML.
///
/// # Errors
/// What is wrong with it, and where.
pub(super) fn parse(text: &str) -> Result<Table, String> {
    text.parse().map_err(|error: toml::de::Error| {
        let line = error.span().map_or(1, |span| text[..span.start].split('\n').count());
        format!("it is not valid TOML: {} on line {line}", error.message())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_the_same_after_the_server_was_added_and_removed() {
        for text in [
            "",
            "a = 1",
            "a = 1\n",
            "[mcp_servers.other]\ncommand = \"x\"\n\n# last\n",
            "\r\n[b]\r\nc = 2\r\n",
            "mcp_servers = {}\n",
            "mcp_servers = { other = { command = \"x\" } } # mine\n[b]\nc = 2\n",
            "mcp_servers.other = { command = \"x\" }\n",
        ] {
            let added = add(Some(text)).expect("a good file");
            assert_eq!(add(Some(&added)).expect("a good file"), added, "twice changes nothing");
            assert_eq!(remove(&added).expect("a good file").as_deref(), Some(text), "{added}");
        }
        assert_eq!(remove(&add(None).expect("a new file")).expect("a good file"), None);
    }

    #[test]
    fn files_that_cannot_have_the_server_are_refused() {
        for text in ["a = ", "mcp_servers = 1"] {
            assert!(add(Some(text)).is_err(), "{text}");
        }
    }
}
