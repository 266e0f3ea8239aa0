//! The rules that let Claude Code call our MCP tools without asking.

use jsonc_parser::cst::{CstArray, CstInputValue, CstNode, CstObject};

use super::document::{KeyPath, insert_if_absent, parse_root, prepend_elements, remove_all};
use crate::install::edit::Edit;
use crate::install::error::ConfigError;

/// Some Windows editors start a file with this. Claude Code accepts it, but `parse_root` doesn't.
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

        let text = text.unwrap_or_default();
        if let Some(added) = insert_if_absent(text, ALLOW_LIST, RULES.to_vec().into())? {
            return Ok(added);
        }

        let list = ALLOW_LIST
            .find_list(&parse_root(text)?)
            .ok_or(ConfigError::NotARuleList)?;
        let missing = RULES.into_iter().filter(|rule| find_rule(&list, rule).is_none());
        let missing = missing.map(CstInputValue::from).collect();
        Ok(prepend_elements(list, missing))
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        if let Some(rest) = text.strip_prefix(BYTE_ORDER_MARK) {
            return Ok(self.remove_from(rest)?.map(|rest| format!("{BYTE_ORDER_MARK}{rest}")));
        }
        remove_all(text, find_first_rule)
    }

    fn is_present_in(&self, text: &str) -> bool {
        parse_root(text).is_ok_and(|root| find_first_rule(&root).is_some())
    }
}

fn find_rule(list: &CstArray, rule: &str) -> Option<CstNode> {
    let read_text = |element: &CstNode| element.as_string_lit()?.decoded_value().ok();
    list.elements()
        .into_iter()
        .find(|element| read_text(element).as_deref() == Some(rule))
}

fn find_first_rule(root: &CstObject) -> Option<CstNode> {
    let list = ALLOW_LIST.find_list(root)?;
    // Without this rule, the others are the user's.
    find_rule(&list, LAST_RULE)?;

    let ours = RULES.iter().filter_map(|rule| find_rule(&list, rule));
    ours.min_by_key(CstNode::child_index)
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
