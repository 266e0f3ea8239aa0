//! Our MCP server, in Codex's TOML configuration.

use toml::de::DeTable;

use super::parse;
use crate::install::edit::{Edit, MCP_SERVER_COMMAND, MCP_SERVER_NAME};
use crate::install::error::ConfigError;

const SERVERS_KEY: &str = "mcp_servers";

/// Our server. Codex only passes on the environment variables that are listed.
const SERVER_TABLE: &str = r#"
[mcp_servers.agentcoord]
command = "agentcoord"
args = ["mcp"]
env_vars = ["AGENTCOORD_AGENT", "AGENTCOORD_BACKEND", "AGENTCOORD_NAMESPACE", "AGENTCOORD_REDIS_URL", "AGENTCOORD_STATE_DIR"]
"#;

/// Our server's table. It goes at the end of the file, unless the servers are in an inline table.
pub(in crate::install) struct TomlServer;

impl Edit for TomlServer {
    fn command(&self) -> String {
        MCP_SERVER_COMMAND.to_owned()
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let Some(text) = text else {
            return Ok(SERVER_TABLE.trim_start().to_owned());
        };
        let servers = parse(text)?.remove(SERVERS_KEY);
        if servers.is_some_and(|servers| servers.get(MCP_SERVER_NAME).is_some()) {
            return Ok(text.to_owned());
        }

        let added = match find_inline_servers(text).map(|start| text.split_at(start)) {
            Some((before, after)) if after.trim_start().starts_with('}') => [before, &inline_entry(), after].concat(),
            Some((before, after)) => [before, &inline_entry(), ",", after].concat(),
            None => format!("{text}{SERVER_TABLE}"),
        };

        // `mcp_servers` might not be a table, and the file has to stay valid.
        parse(&added)?;
        Ok(added)
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        parse(text)?;
        if text == SERVER_TABLE.trim_start() {
            return Ok(None);
        }

        let forms = [SERVER_TABLE.to_owned(), inline_entry() + ",", inline_entry()];
        let rest = forms
            .iter()
            .fold(text.to_owned(), |text, form| text.replacen(form, "", 1));
        Ok(Some(rest))
    }
}

/// Returns the offset just after the opening brace, if the servers are in an inline table.
fn find_inline_servers(text: &str) -> Option<usize> {
    let start = DeTable::parse(text).ok()?.get_ref().get(SERVERS_KEY)?.span().start;
    text[start..].starts_with('{').then_some(start + 1)
}

fn inline_entry() -> String {
    let fields: Vec<&str> = SERVER_TABLE.trim().lines().skip(1).collect();
    format!(" {MCP_SERVER_NAME} = {{ {} }}", fields.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::install::edit::assert_round_trip;

    #[test]
    fn adding_and_removing_restores_the_file() {
        assert_round_trip(&TomlServer, None);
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
            assert_round_trip(&TomlServer, Some(text));
        }
    }

    #[test]
    fn files_that_cannot_hold_the_server_are_refused() {
        for text in ["a = ", "mcp_servers = 1"] {
            assert!(TomlServer.add_to(Some(text)).is_err(), "{text}");
        }
    }
}
