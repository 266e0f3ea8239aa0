//! Our MCP server, in a coding agent's JSON configuration.

use jsonc_parser::cst::CstNode;

use super::document::{KeyPath, has_comment, insert_if_absent, parse_root, parse_value, remove_all, to_input};
use crate::install::edit::{Edit, MCP_SERVER_COMMAND, MCP_SERVER_NAME};
use crate::install::error::ConfigError;

/// Our server's property. If the user has defined a different server under our name, it's left alone.
pub(in crate::install) struct JsonServer {
    path: KeyPath,
    definition: &'static str,
}

impl JsonServer {
    pub(in crate::install) fn new(section: &'static str, definition: &'static str) -> Self {
        let path = KeyPath {
            section,
            key: MCP_SERVER_NAME,
        };
        Self { path, definition }
    }

    /// Returns whether a definition only differs from ours in its layout, or in the order of its keys.
    fn is_our_definition(&self, definition: &CstNode) -> bool {
        !has_comment(definition) && parse_value(&definition.to_string()) == parse_value(self.definition)
    }
}

impl Edit for JsonServer {
    fn command(&self) -> String {
        MCP_SERVER_COMMAND.to_owned()
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let text = text.unwrap_or_default();
        let definition = to_input(&parse_root(self.definition)?.into());
        Ok(insert_if_absent(text, self.path, definition)?.unwrap_or_else(|| text.to_owned()))
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        remove_all(text, |root| {
            let server = self.path.find_property(root)?;
            self.is_our_definition(&server.value()?).then(|| server.into())
        })
    }

    fn is_present_in(&self, text: &str) -> bool {
        parse_root(text).is_ok_and(|root| self.path.find_property(&root).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::install::edit::assert_round_trip;
    use crate::install::edit::json::SAMPLE_FILES;

    #[test]
    fn adding_and_removing_restores_the_file() {
        let server = JsonServer::new("mcpServers", "{ }");

        assert_round_trip(&server, None);
        for text in SAMPLE_FILES {
            assert_round_trip(&server, Some(text));
            assert_eq!(server.remove_from(text), Ok(Some(text.to_owned())));
        }
    }

    #[test]
    fn comments_around_our_entry_survive_its_removal() -> Result<(), ConfigError> {
        let server = JsonServer::new("s", "{ }");
        let layouts = [
            r#"@{@"s": {@"agentcoord": { }@}@}@"#,
            r#"{"s": {"a": 1@,@"agentcoord": { }@,@"b": 2}}"#,
            r#"{"s": {@"agentcoord": { }@,@"b": 2}}"#,
            r#"{"s": {@"agentcoord": { },@}}"#,
        ];

        for (layout, comment) in layouts
            .iter()
            .flat_map(|layout| [(layout, "// a, b\n"), (layout, "/*/ a, b */")])
        {
            // Put the comment at each `@` in turn.
            for (at, _) in layout.match_indices('@') {
                let text = format!("{}\n{comment}{}", &layout[..at], &layout[at..]).replace('@', "\n");

                let rest = server.remove_from(&text)?.unwrap_or_default();
                assert!(
                    rest.contains(comment) && !rest.contains("agentcoord"),
                    "{text}\nbecame\n{rest}"
                );
                parse_root(&rest)?;
            }
        }
        Ok(())
    }

    #[test]
    fn reformatted_entry_is_removed_unless_it_has_a_comment() {
        let server = JsonServer::new("s", r#"{ "command": "agentcoord", "args": ["mcp"] }"#);
        let text = "{\n\t\"s\": {\n\t\t\"agentcoord\": {\"args\": [\n\"mcp\",\n], \"command\":\"agentcoord\"}\n\t}\n}";
        let commented = text.replace("[\n", "[ // mine\n");

        assert_eq!(server.remove_from(text), Ok(None));
        assert_eq!(server.remove_from(&commented), Ok(Some(commented)));
    }

    #[test]
    fn users_server_with_our_name_is_left_alone() {
        let server = JsonServer::new("mcpServers", "{ }");
        let text = r#"{"mcpServers":{"agentcoord":{"url":"http://127.0.0.1:7700/amber"}}}"#;

        assert_eq!(server.add_to(Some(text)).as_deref(), Ok(text));
        assert_eq!(server.remove_from(text), Ok(Some(text.to_owned())));
    }
}
