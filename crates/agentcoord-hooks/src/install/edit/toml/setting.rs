//! The `check` and `setup` commands and `setup_inputs`, in the repository's AgentCoord settings.

use std::ops::Range;

use agentcoord::settings::Key;
use agentcoord::settings::keys::{SETUP, SETUP_INPUTS};
use toml_edit::Table;

use super::syntax::{content_start, delete_ranges, has_comment, key_value_span, line_start, parse, whole_lines};
use crate::install::edit::Edit;
use crate::install::error::ConfigError;

const CHECK_COMMENT: &str = "# `agentcoord try` runs this on the changes of one agent alone.";
const SETUP_COMMENT: &str = "# Installs the dependencies in the scratch worktree, before the check runs there.";
const INPUTS_COMMENT: &str =
    "# `setup` only reruns when these change. Remove this if you add install scripts or local packages.";

/// A setting that holds a command or a list of file names, below a comment that explains it. An existing value is never replaced.
///
/// The comment is also how we know that the setting is ours, since the user could have chosen the same command.
pub(in crate::install) struct CommandSetting<'a> {
    key: Key,
    command: &'a str,
}

impl<'a> CommandSetting<'a> {
    pub(in crate::install) fn new(key: Key, command: &'a str) -> Self {
        Self { key, command }
    }

    fn comment(&self) -> &'static str {
        match self.key {
            SETUP => SETUP_COMMENT,
            SETUP_INPUTS => INPUTS_COMMENT,
            _ => CHECK_COMMENT,
        }
    }

    /// Reads a setting, with the names in a list separated by spaces.
    pub(in crate::install) fn read(root: &Table, key: Key) -> Option<String> {
        let value = root.get(key.name)?;
        let Some(list) = value.as_array() else {
            return value.as_str().map(str::to_owned);
        };

        let names: Option<Vec<&str>> = list.iter().map(toml_edit::Value::as_str).collect();
        Some(names?.join(" "))
    }

    fn to_toml(&self) -> String {
        match self.key {
            SETUP_INPUTS => format!("{:?}", self.command.split(' ').collect::<Vec<_>>()),
            // TOML accepts JSON's escapes, but not all of Rust's.
            _ => serde_json::Value::from(self.command).to_string(),
        }
    }

    /// Finds our comment and the setting below it, unless the user has changed the value or commented on it.
    fn find_our_lines(&self, text: &str, root: &Table) -> Option<Range<usize>> {
        if Self::read(root, self.key)? != self.command {
            return None;
        }
        let setting = whole_lines(text, key_value_span(root, self.key.name)?);
        if has_comment(&text[setting.clone()]) {
            return None;
        }

        let above = text[..setting.start].trim_end();
        let comment_start = line_start(above, above.len());
        let is_our_comment = above[comment_start..].trim_start() == self.comment();
        is_our_comment.then_some(comment_start..setting.end)
    }
}

impl Edit for CommandSetting<'_> {
    fn command(&self) -> String {
        match self.key {
            SETUP_INPUTS => format!("{} = {}", self.key, self.to_toml()),
            _ => self.command.to_owned(),
        }
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let text = text.unwrap_or_default();
        if parse(text)?.contains_key(self.key.name) {
            return Ok(text.to_owned());
        }

        // It goes first, because a key below a table header would belong to that table.
        let (byte_order_mark, rest) = text.split_at(content_start(text));
        let lines = format!("{}\n{} = {}\n", self.comment(), self.key, self.to_toml());
        Ok([byte_order_mark, &lines, rest].concat())
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        let document = parse(text)?;
        let Some(lines) = self.find_our_lines(text, &document) else {
            return Ok(Some(text.to_owned()));
        };

        let rest = delete_ranges(text, vec![lines]);
        Ok(if rest.is_empty() { None } else { Some(rest) })
    }

    fn is_present_in(&self, text: &str) -> bool {
        text.contains(self.comment()) && parse(text).is_ok_and(|document| document.contains_key(self.key.name))
    }
}

#[cfg(test)]
mod tests {
    use agentcoord::settings::keys::CHECK;

    use super::*;
    use crate::install::edit::assert_round_trip;
    use crate::install::edit::toml::SAMPLE_FILES;

    const MAKE_TEST: CommandSetting<'_> = CommandSetting {
        key: CHECK,
        command: "make test",
    };

    #[test]
    fn adding_and_removing_restores_the_file() {
        assert_round_trip(&MAKE_TEST, None);
        for text in SAMPLE_FILES {
            assert_round_trip(&MAKE_TEST, Some(text));
            assert_round_trip(&CommandSetting::new(SETUP, "npm ci"), Some(text));
            assert_round_trip(&CommandSetting::new(CHECK, "grep \"it's\" a\\ b\u{7}"), Some(text));
            assert_round_trip(&CommandSetting::new(SETUP_INPUTS, "package.json .npmrc"), Some(text));
        }
    }

    #[test]
    fn existing_value_is_not_replaced() {
        let text = "check = \"cargo test\"\n";

        assert_eq!(MAKE_TEST.add_to(Some(text)).as_deref(), Ok(text));
    }

    #[test]
    fn reformatted_setting_is_removed() {
        for (text, expected) in [
            ("$COMMENT\r\ncheck = \"make test\"\r\na = 1\r\n", Some("a = 1\r\n")),
            ("$COMMENT\ncheck='make test'", None),
            ("  $COMMENT \n\n  \"check\"   = \"\"\"make test\"\"\" \n", None),
            ("\u{feff}$COMMENT\ncheck = \"make test\"\na = 1", Some("\u{feff}a = 1")),
            (
                "a = 1\n# mine\n$COMMENT\ncheck = 'make test'\n# too\n",
                Some("a = 1\n# mine\n# too\n"),
            ),
        ] {
            let text = text.replace("$COMMENT", CHECK_COMMENT);

            assert_eq!(MAKE_TEST.remove_from(&text), Ok(expected.map(str::to_owned)), "{text}");
        }
    }

    #[test]
    fn setting_that_the_user_wrote_or_changed_is_kept() {
        for text in [
            "check = \"make test\"\n",
            "\u{feff}check = \"make test\"\n",
            "$COMMENT\ncheck = \"make test -j4\"\n",
            "$COMMENT\ncheck = \"make test\" # mine\n",
            "$COMMENT Mine.\ncheck = \"make test\"\n",
            "$COMMENT\n# mine\ncheck = \"make test\"\n",
            "a = 1 $COMMENT\ncheck = \"make test\"\n",
            "[other]\n$COMMENT\ncheck = \"make test\"\n",
            "notes = '''\n$COMMENT\ncheck = \"make test\"\n'''\n",
        ] {
            let text = text.replace("$COMMENT", CHECK_COMMENT);

            assert_eq!(MAKE_TEST.remove_from(&text), Ok(Some(text)));
        }
    }
}
