//! The rules that let Claude Code call our MCP tools without asking.

use jsonc_parser::ast::{Array, Object};

use super::document::{Document, KeyPath, remove_all};
use super::syntax::{Child, Container, parse_root};
use crate::install::edit::Edit;
use crate::install::error::ConfigError;

/// Some Windows editors start a file with this. Claude Code accepts it, but our parser doesn't.
const BYTE_ORDER_MARK: char = '\u{feff}';

const ALLOW_LIST: KeyPath = KeyPath {
    section: "permissions",
    key: "allow",
};

/// These tools only read or change AgentCoord's records. Never add one that can get a command run: `land` runs the
/// project's check, and `task_create` gives a worker its input.
const RULES: [&str; 13] = [
    "mcp__agentcoord__agent_update",
    "mcp__agentcoord__approval_request",
    "mcp__agentcoord__approval_wait",
    "mcp__agentcoord__board_post",
    "mcp__agentcoord__board_read",
    "mcp__agentcoord__decision_log",
    "mcp__agentcoord__lock_acquire",
    "mcp__agentcoord__lock_release",
    "mcp__agentcoord__status",
    "mcp__agentcoord__task_claim",
    "mcp__agentcoord__task_list",
    "mcp__agentcoord__task_update",
    LAST_RULE,
];

/// We insert our rules at the start of the list, so any that come after this one are the user's.
const LAST_RULE: &str = "mcp__agentcoord__task_wait";

/// Our entries in `permissions.allow`.
pub(in crate::install) struct AllowRules;

impl Edit for AllowRules {
    fn command(&self) -> String {
        "allow AgentCoord's tools, except land and task_create".to_owned()
    }

    fn line(&self) -> Option<String> {
        Some(RULES.join("\n"))
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        if let Some(rest) = text.and_then(|text| text.strip_prefix(BYTE_ORDER_MARK)) {
            return Ok(format!("{BYTE_ORDER_MARK}{}", self.add_to(Some(rest))?));
        }

        let mut document = Document::new(text);
        let line_break = document.line_break(3);
        let separator = format!(",{line_break}");

        let rules = join_rules(&RULES, &separator);
        if document.insert_if_absent(ALLOW_LIST, &format!("[{line_break}{rules}{}]", document.line_break(2)))? {
            return Ok(document.text);
        }

        let root = parse_root(&document.text)?;
        let list = find_list(&root).ok_or(ConfigError::NotARuleList)?;
        let missing = Vec::from_iter(RULES.into_iter().filter(|rule| find_rule(list, rule).is_none()));
        if !missing.is_empty() {
            // Removal would take a line break in an empty list as a sign that we created it.
            let separator = if list.elements.is_empty() { ", " } else { &separator };
            let splice = Container::from_array(list).prepend_child(&join_rules(&missing, separator), &line_break);
            splice.apply_to(&mut document.text);
        }
        Ok(document.text)
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        if let Some(rest) = text.strip_prefix(BYTE_ORDER_MARK) {
            return Ok(self.remove_from(rest)?.map(|rest| format!("{BYTE_ORDER_MARK}{rest}")));
        }
        remove_all(text, |_, root| locate_first_rule(root))
    }

    fn is_present_in(&self, text: &str) -> bool {
        parse_root(text).is_ok_and(|root| locate_first_rule(&root).is_some())
    }
}

fn join_rules(rules: &[&str], separator: &str) -> String {
    Vec::from_iter(rules.iter().map(|rule| format!("\"{rule}\""))).join(separator)
}

fn find_list<'a>(root: &'a Object<'a>) -> Option<&'a Array<'a>> {
    root.get_object(ALLOW_LIST.section)?.get_array(ALLOW_LIST.key)
}

fn find_rule(list: &Array<'_>, rule: &str) -> Option<usize> {
    let mut elements = list.elements.iter();
    elements.position(|element| element.as_string_lit().is_some_and(|text| text.value == rule))
}

/// Locates the first of our rules, followed by its ancestors from the inside out.
fn locate_first_rule(root: &Object<'_>) -> Option<Vec<Child>> {
    let list = find_list(root)?;
    // Without this rule, the others are the user's.
    find_rule(list, LAST_RULE)?;
    let first = RULES.iter().filter_map(|rule| find_rule(list, rule)).min()?;

    let mut ancestry = vec![Child::element(list, first)];
    ancestry.extend(ALLOW_LIST.locate(root)?);
    Some(ancestry)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::install::edit::assert_round_trip;
    use crate::install::edit::json::SAMPLE_FILES;

    #[test]
    fn adding_and_removing_restores_the_file() {
        let with_permissions = [
            r#"{"permissions":{}}"#,
            r#"{"permissions":{"allow":[],"deny":["mcp__agentcoord__board_post"]}}"#,
            r#"{"permissions":{"allow":["mcp__agentcoord__status","mcp__agentcoord__land",7]}}"#,
            "{\n  \"permissions\": {\n    \"allow\": [\n    ]\n  }\n}",
            "{\r\n\t\"permissions\": {\r\n\t\t\"allow\": [ // mine\r\n\t\t\t\"Bash(ls ü)\",\r\n\t\t]\r\n\t}\r\n}",
        ];

        assert_round_trip(&AllowRules, None);
        for text in SAMPLE_FILES.into_iter().chain(with_permissions) {
            assert_round_trip(&AllowRules, Some(text));
            assert_eq!(AllowRules.remove_from(text), Ok(Some(text.to_owned())));
        }
    }

    #[test]
    fn users_rules_survive_after_claude_code_has_rewritten_the_file() {
        let own = json!({"permissions": {"allow": ["mcp__agentcoord__status"]}}).to_string();
        let mut settings: Value = serde_json::from_str(&AllowRules.add_to(Some(&own)).expect("valid")).expect("JSON");
        let list = settings["permissions"]["allow"].as_array_mut().expect("a list");
        assert_eq!(list.len(), RULES.len());
        list[1] = json!("Read");
        list.push(json!("Bash(ls)"));

        for text in [format!("{settings}"), format!("{settings:#}")] {
            let rest = AllowRules.remove_from(&text).expect("valid").expect("a file");

            let expected = json!({"permissions": {"allow": ["Read", "mcp__agentcoord__status", "Bash(ls)"]}});
            assert_eq!(serde_json::from_str::<Value>(&rest).expect("JSON"), expected);
        }
    }
}
