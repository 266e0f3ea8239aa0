//! Our hooks, in a coding agent's JSON configuration.
//!
//! Under `hooks`, each event has a list of entries. If a list isn't up to date, the unedited entries that any release
//! wrote make way for today's. An entry that the user has edited stays, and takes the place of ours.

use std::time::Duration;

use agentcoord::settings::keys::MAX_PROMPT_WAIT;
use jsonc_parser::cst::{CstInputValue, CstNode, CstObject};

use super::document::{KeyPath, has_comment, insert_if_absent, parse_root, prepend_elements, remove_all, to_input};
use super::hook_list::{HOOKS_KEY, Hook, list_hooks};
use crate::install::edit::Edit;
use crate::install::error::ConfigError;
use crate::install::formats;
use crate::integrations::{EventKind, HookCall, Integration, JsonHookConfig};

const EVERY_TOOL: &str = ".*";

/// How long a coding agent lets a hook run before killing it.
const HOOK_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest timeout that Codex accepts at the end of a session or an interrupted turn.
const BRIEF_HOOK_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout for a hook that may wait for a person, a build slot or news. The hook itself gives up sooner.
const WAITING_HOOK_TIMEOUT: Duration = Duration::from_secs(MAX_PROMPT_WAIT.as_secs() + 100);

/// Our entries for all of a coding agent's events.
pub(in crate::install) struct JsonHooks {
    integration: &'static Integration,
    config: &'static JsonHookConfig,
}

/// Tells our entries for one event apart, even if the user has edited them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Standard,
    Shell,
    Mcp,
    Wake,
}

impl JsonHooks {
    pub(in crate::install) fn new(integration: &'static Integration, config: &'static JsonHookConfig) -> Self {
        Self { integration, config }
    }

    /// Returns the text of our entries for an event.
    fn render_entries(&self, event: &str, kind: EventKind) -> Vec<String> {
        let config = self.config;
        let changing_tools = config.match_changing_tools();
        let render = |matcher, timeout| self.render_entry(config.entry, matcher, timeout, HookCall::Standard);

        let mut entries = match (kind, config.shell_entry) {
            (EventKind::PreToolUse, Some(template)) => vec![
                render(config.edit_matcher, HOOK_TIMEOUT),
                self.render_entry(
                    template,
                    config.shell_matcher,
                    WAITING_HOOK_TIMEOUT,
                    HookCall::BeforeShell,
                ),
            ],
            (EventKind::PostToolUse, _) if config.follows_every_tool => vec![render(EVERY_TOOL, HOOK_TIMEOUT)],
            (EventKind::PreToolUse | EventKind::PostToolUse, _) => vec![render(&changing_tools, HOOK_TIMEOUT)],
            (EventKind::PermissionRequest, _) => vec![render("", WAITING_HOOK_TIMEOUT)],
            _ if config.brief_events.contains(&event) => vec![render("", BRIEF_HOOK_TIMEOUT)],
            _ => vec![render("", HOOK_TIMEOUT)],
        };
        entries.extend(match kind {
            EventKind::PreToolUse => config.mcp_matcher.map(|matcher| render(matcher, HOOK_TIMEOUT)),
            EventKind::SessionStart | EventKind::Stop => config
                .wake_entry
                .map(|template| self.render_entry(template, "", WAITING_HOOK_TIMEOUT, HookCall::Wake)),
            _ => None,
        });
        entries
    }

    /// Fills in a template. An empty `matcher` leaves that field out.
    fn render_entry(&self, template: &str, matcher: &str, timeout: Duration, call: HookCall) -> String {
        let matcher_field = if matcher.is_empty() {
            String::new()
        } else {
            format!(r#""matcher": "{matcher}", "#)
        };
        let command = escape(&self.integration.installed_command(call));

        template
            .replace("$MATCHER", &matcher_field)
            .replace("$SECONDS", &timeout.as_secs().to_string())
            .replace("$EITHER", &command)
            .replace("$SHORT", &command)
            .replace("$CALL", &command)
            .replace("$BARE", &self.integration.bare_command(call))
    }

    /// Returns `None` for a hook that doesn't call us.
    fn find_purpose(&self, hook: &Hook) -> Option<Purpose> {
        let makes = |call| hook.get("command").contains(&self.integration.bare_command(call));
        let matches = |tools| hook.get("matcher").contains(tools);

        if !makes(HookCall::Standard) {
            None
        } else if makes(HookCall::Wake) {
            Some(Purpose::Wake)
        } else if makes(HookCall::BeforeShell) {
            Some(Purpose::Shell)
        } else if self.config.mcp_matcher.is_some_and(matches) {
            Some(Purpose::Mcp)
        } else {
            Some(Purpose::Standard)
        }
    }

    /// Returns whether a hook is `current`, or its counterpart from an earlier release.
    fn is_version_of(&self, hook: &Hook, current: &Hook) -> bool {
        !has_comment(&hook.node)
            && self.find_purpose(hook) == self.find_purpose(current)
            && formats::is_unedited(self.integration, self.config, &hook.settings, &current.settings)
    }

    /// Returns whether one of today's hooks belongs in a list, given those that are there.
    fn is_wanted(&self, current: &Hook, all_current: &[Hook], stored: &[Hook]) -> bool {
        let purpose = self.find_purpose(current);
        if stored.iter().any(|hook| self.find_purpose(hook) == purpose) {
            return stored.iter().any(|hook| self.is_version_of(hook, current));
        }
        // An edited entry for tools may cover shell commands too, which mustn't call the hook twice.
        purpose != Some(Purpose::Shell) || self.is_wanted(&all_current[0], all_current, stored)
    }

    /// Brings the list that an event already has up to date, and returns the file's text.
    fn update_list(&self, text: String, event: &'static str, entries: &[CstNode]) -> Result<String, ConfigError> {
        let current = list_hooks(entries);
        let is_unedited = |hook: &Hook| current.iter().any(|current| self.is_version_of(hook, current));

        let list = event_path(event).find_list(&parse_root(&text)?);
        let list = list.ok_or(ConfigError::NotAHookList { event })?;
        let stored = list_hooks(&list.elements());
        let unedited: Vec<&Hook> = stored.iter().filter(|hook| is_unedited(hook)).collect();
        let wanted: Vec<&Hook> = current
            .iter()
            .filter(|hook| self.is_wanted(hook, &current, &stored))
            .collect();

        let is_among = |hook: &Hook, hooks: &[&Hook]| hooks.iter().any(|other| other.settings == hook.settings);
        if wanted.iter().all(|hook| is_among(hook, &unedited)) && unedited.iter().all(|hook| is_among(hook, &wanted)) {
            return Ok(text);
        }

        // The new entries go in first, because removing a list's last entry would remove the list too.
        let text = prepend_elements(list, wanted.iter().map(|hook| to_input(&hook.node)).collect());
        let rest = remove_all(&text, |root| {
            let mut earlier = list_event_hooks(root, event).into_iter().skip(wanted.len());
            earlier.find(is_unedited).map(|hook| hook.node)
        })?;
        Ok(rest.unwrap_or_default())
    }
}

impl Edit for JsonHooks {
    fn command(&self) -> String {
        self.integration.bare_command(HookCall::Standard)
    }

    fn line(&self) -> Option<String> {
        Some(self.integration.installed_command(HookCall::Standard))
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let mut text = text.or(self.config.skeleton).unwrap_or_default().to_owned();

        // Each event is inserted at the start, so going backwards leaves them in order.
        for &(event, kind) in self.integration.events.iter().rev() {
            let mut entries = Vec::new();
            for entry in self.render_entries(event, kind) {
                entries.push(parse_root(&entry)?.into());
            }

            let list = CstInputValue::Array(entries.iter().map(to_input).collect());
            text = match insert_if_absent(&text, event_path(event), list)? {
                Some(added) => added,
                None => self.update_list(text, event, &entries)?,
            };
        }
        Ok(text)
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        // A command that the user has edited is no longer ours to remove.
        let is_ours = |hook: &Hook| formats::is_generated_command(self.integration, hook.get("command"));
        let rest = remove_all(text, |root| {
            let events = self.integration.events.iter();
            let mut hooks = events.flat_map(|(event, _)| list_event_hooks(root, event));
            hooks.find(is_ours).map(|hook| hook.node)
        })?;

        // If only the skeleton is left, we created the file, so it goes too.
        Ok(rest.filter(|rest| Some(rest.as_str()) != self.config.skeleton))
    }

    fn is_present_in(&self, text: &str) -> bool {
        text.contains(&self.command())
    }
}

fn list_event_hooks(root: &CstObject, event: &'static str) -> Vec<Hook> {
    let list = event_path(event).find_list(root);
    list.map_or_else(Vec::new, |list| list_hooks(&list.elements()))
}

fn event_path(event: &'static str) -> KeyPath {
    KeyPath {
        section: HOOKS_KEY,
        key: event,
    }
}

/// Escapes text for use inside a JSON string.
fn escape(text: &str) -> String {
    text.replace('\\', r"\\").replace('"', r#"\""#)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::install::edit::assert_round_trip;
    use crate::install::edit::json::SAMPLE_FILES;
    use crate::install::edit::json::document::parse_value;
    use crate::integrations::{HookConfig, INTEGRATIONS};

    fn json_hooks(integration: &'static Integration) -> Option<JsonHooks> {
        match &integration.hooks {
            HookConfig::Json(config) => Some(JsonHooks::new(integration, config)),
            HookConfig::Files(_) => None,
        }
    }

    fn hooks_for(name: &str) -> JsonHooks {
        Integration::find(name).and_then(json_hooks).expect("JSON hooks")
    }

    fn with_stop_entries(entries: &str) -> String {
        format!(r#"{{"hooks":{{"Stop":[{entries}]}}}}"#)
    }

    #[test]
    fn adding_and_removing_restores_the_file() {
        for hooks in INTEGRATIONS.iter().filter_map(json_hooks) {
            assert_round_trip(&hooks, None);
            for text in SAMPLE_FILES {
                assert_round_trip(&hooks, Some(text));
                assert_eq!(hooks.remove_from(text), Ok(Some(text.to_owned())));
            }
        }
    }

    #[test]
    fn users_hooks_next_to_ours_are_kept() {
        let claude = hooks_for("claude-code");
        let ours = claude.render_entries("Stop", EventKind::Stop).remove(0);
        let shared_group = ours.replace("[{", r#"[{"command":"beep"}, {"#);

        for (entries, rest) in [
            (shared_group, r#"{ "hooks": [{"command":"beep"}] }"#),
            (format!("{ours}, 1"), " 1"),
            (format!("1, {ours}"), "1"),
        ] {
            let text = with_stop_entries(&entries);

            assert_eq!(claude.remove_from(&text), Ok(Some(with_stop_entries(rest))));
            assert_eq!(hooks_for("codex").remove_from(&text), Ok(Some(text)));
        }
    }

    const LEGACY_COMMAND: &str =
        "command -v agentcoord >/dev/null 2>&1 || exit 0; agentcoord hook claude-code || exit 0";

    fn list_entries(text: &str, event: &str) -> Vec<serde_json::Value> {
        let file = parse_value(text).expect("JSON");
        file["hooks"][event].as_array().expect("a list").clone()
    }

    #[test]
    fn unedited_entries_make_way_and_the_users_bytes_stay() -> Result<(), ConfigError> {
        let claude = hooks_for("claude-code");
        let current = list_entries(&claude.add_to(None)?, "Stop");
        let old = format!(r#"{{"type":"command","command":"{LEGACY_COMMAND}","timeout":10}}"#);

        for (entries, rest) in [
            (r#"{"hooks":[$OLD]}"#, ""),
            (r#"{"hooks":[1,$OLD]}"#, r#"{"hooks":[1]}"#),
            (r#"1 /* mine */,{"hooks":[$OLD]},2"#, "1 /* mine */,2"),
        ] {
            let upgraded = claude.add_to(Some(&with_stop_entries(&entries.replace("$OLD", &old))))?;

            assert!(list_entries(&upgraded, "Stop").starts_with(&current), "{upgraded}");
            assert_eq!(claude.add_to(Some(&upgraded))?, upgraded);
            assert_eq!(claude.remove_from(&upgraded)?, Some(with_stop_entries(rest)));
        }
        Ok(())
    }

    #[test]
    fn files_of_earlier_releases_are_brought_up_to_date() -> Result<(), ConfigError> {
        for hooks in INTEGRATIONS.iter().filter_map(json_hooks) {
            let current = hooks.add_to(None)?;
            let mut earlier = current
                .replace("\"timeout\": 3\n", "\"timeout\": 10\n")
                .replace("waiting for a build slot", "waiting for its turn")
                .replace("\".*\"", &format!("\"{}\"", hooks.config.match_changing_tools()));
            if hooks.integration.name == "claude-code" {
                for call in [HookCall::Standard, HookCall::BeforeShell] {
                    let polyglot = hooks.integration.polyglot_command(call);
                    earlier = earlier.replace(&escape(&hooks.integration.installed_command(call)), &escape(&polyglot));
                }
                assert!(earlier.contains("Out-Null") && !current.contains("Out-Null"));
            }

            assert_eq!(hooks.add_to(Some(&earlier))?, current);
            assert_eq!(hooks.remove_from(&earlier)?, None);
        }
        Ok(())
    }

    #[test]
    fn edited_entry_stays_in_place_of_ours_and_only_the_others_are_added() -> Result<(), ConfigError> {
        let claude = hooks_for("claude-code");

        for entry in [
            r#"{"hooks":[{$OLD,"timeout":60}]}"#,
            r#"{"matcher":"Edit|Bash","hooks":[{$OLD,"timeout":10}]}"#,
            r#"{"hooks":[1,{$OLD,"timeout":10,"async":true}]}"#,
            r#"{"hooks":[{$OLD,"timeout":10 /* mine */}]}"#,
        ] {
            let entry = entry.replace("$OLD", &format!(r#""type":"command","command":"{LEGACY_COMMAND}""#));

            for (event, added) in [("Stop", "asyncRewake"), ("PreToolUse", "mcp__")] {
                let upgraded = claude.add_to(Some(&with_stop_entries(&entry).replace("Stop", event)))?;
                let entries = list_entries(&upgraded, event);

                assert!(upgraded.contains(&format!(",{entry}]")), "{upgraded}");
                assert!(
                    entries.len() == 2 && entries[0].to_string().contains(added),
                    "{upgraded}"
                );
                assert_eq!(claude.add_to(Some(&upgraded))?, upgraded);
            }
        }
        Ok(())
    }

    #[test]
    fn file_that_is_up_to_date_is_untouched_whatever_the_user_has_done_to_it() -> Result<(), ConfigError> {
        for hooks in INTEGRATIONS.iter().filter_map(json_hooks) {
            let current = hooks.add_to(None)?;
            let command = hooks.command();
            let installed = escape(&hooks.integration.installed_command(HookCall::Standard));

            for edited in [
                parse_value(&current).expect("JSON").to_string(),
                current.replace("\"timeout\": 10", "\"timeout\": 3"),
                current.replace("\".*\"", "\"Edit\""),
                current.replace("\"hooks\": [", "\"hooks\": [{\"command\": \"beep\"}, "),
                current.replace("\"command\":", "/* ours */ \"command\":"),
                current.replace(&command, &format!("make lint; {command}")),
                current.replace(&installed, &command),
            ] {
                assert_eq!(hooks.add_to(Some(&edited))?, edited);
            }
        }
        Ok(())
    }

    #[test]
    fn files_that_cannot_hold_hooks_are_refused() {
        for text in [
            "[]",
            "{",
            "{a: 1}",
            "{\"hooks\": []}",
            "{\"hooks\": {\"Stop\": {}}}",
            "{\"a\": 1 \"b\": 2}",
        ] {
            assert!(hooks_for("claude-code").add_to(Some(text)).is_err(), "{text}");
        }

        let with_mark = hooks_for("claude-code").add_to(Some("\u{feff}{}"));
        assert!(matches!(with_mark, Err(ConfigError::ByteOrderMark)));
    }

    #[test]
    fn command_that_the_user_extended_is_not_removed() -> Result<(), ConfigError> {
        for hooks in INTEGRATIONS.iter().filter_map(json_hooks) {
            let command = hooks.command();
            let edited = hooks.add_to(None)?.replace(&command, &format!("make lint; {command}"));

            assert_eq!(hooks.remove_from(&edited)?, Some(edited));
        }
        Ok(())
    }
}
