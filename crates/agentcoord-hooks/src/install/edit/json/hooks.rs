//! Our hooks, in a coding agent's JSON configuration.
//!
//! Under `hooks`, each event has a list of entries. An entry is either a command, or a group with its own list of
//! commands, which is also called `hooks`.

use std::time::Duration;

use agentcoord::settings::keys::MAX_PROMPT_WAIT;
use jsonc_parser::ast::{Array, Object, Value};

use super::document::{Document, KeyPath, remove_all};
use super::legacy;
use super::syntax::{Child, Container, Splice, parse_root};
use crate::install::edit::Edit;
use crate::install::error::ConfigError;
use crate::integrations::{EventKind, HookCall, Integration, JsonHookConfig};

const HOOKS_KEY: &str = "hooks";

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

/// What has to happen to an event's existing list of entries.
enum ListUpdate {
    UpToDate,
    /// Add our entries, possibly in place of a legacy one.
    Add(Splice),
    /// Take a legacy command out of a group that also has the user's commands. Our entries still have to be added.
    RemoveLegacy(Splice),
}

/// An event's last entry, which earlier versions didn't write. Files are protected without it.
struct ExtraEntry {
    text: String,
    /// The part by which it's recognized, even if the user has edited the rest.
    marker: String,
    /// The call in the entry before it.
    follows: HookCall,
}

impl JsonHooks {
    pub(in crate::install) fn new(integration: &'static Integration, config: &'static JsonHookConfig) -> Self {
        Self { integration, config }
    }

    /// Returns the text of our entries for an event.
    fn render_entries(&self, event: &str, kind: EventKind) -> Vec<String> {
        let config = self.config;
        let changing_tools = self.match_changing_tools();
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
        entries.extend(self.render_extra_entry(kind).map(|extra| extra.text));
        entries
    }

    fn match_changing_tools(&self) -> String {
        format!("{}|{}", self.config.edit_matcher, self.config.shell_matcher)
    }

    fn render_extra_entry(&self, kind: EventKind) -> Option<ExtraEntry> {
        match kind {
            EventKind::PreToolUse => self.config.mcp_matcher.map(|matcher| ExtraEntry {
                text: self.render_entry(self.config.entry, matcher, HOOK_TIMEOUT, HookCall::Standard),
                marker: matcher.to_owned(),
                follows: HookCall::BeforeShell,
            }),
            EventKind::SessionStart | EventKind::Stop => self.config.wake_entry.map(|template| ExtraEntry {
                text: self.render_entry(template, "", WAITING_HOOK_TIMEOUT, HookCall::Wake),
                marker: self.integration.bare_command(HookCall::Wake),
                follows: HookCall::Standard,
            }),
            _ => None,
        }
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

    /// Brings the entries that earlier versions wrote up to date.
    fn upgrade(&self, text: &str) -> Result<String, ConfigError> {
        self.add_extras(self.shorten_brief_timeouts(self.replace_earlier_commands(text))?)
    }

    /// Adds the extra entries next to our others, and makes the hook follow every tool.
    pub(in crate::install) fn add_extras(&self, mut text: String) -> Result<String, ConfigError> {
        if !self.is_present_in(&text) {
            return Ok(text);
        }

        for &(event, kind) in self.integration.events {
            let splice = find_entry_list(&parse_root(&text)?, event).and_then(|list| match kind {
                EventKind::PostToolUse => self.plan_wider_matcher(&text, list),
                _ => self.plan_extra_entry(&text, list, kind),
            });
            if let Some(splice) = splice {
                splice.apply_to(&mut text);
            }
        }
        Ok(text)
    }

    fn plan_wider_matcher(&self, text: &str, list: &Array<'_>) -> Option<Splice> {
        let ours = self.find_unedited(list, HookCall::Standard)?;
        // A shared group's matcher applies to the user's commands too.
        if !self.config.follows_every_tool || ours.in_shared_group.is_some() {
            return None;
        }

        let quote = |matcher: &str| format!("\"{matcher}\"");
        Some(Splice {
            range: ours.entry.range(),
            text: text[ours.own_range()].replace(&quote(&self.match_changing_tools()), &quote(EVERY_TOOL)),
        })
    }

    fn plan_extra_entry(&self, text: &str, list: &Array<'_>, kind: EventKind) -> Option<Splice> {
        let extra = self.render_extra_entry(kind)?;
        if text[list.range.start..list.range.end].contains(&extra.marker) {
            return None;
        }

        let addition = if Container::from_array(list).starts_with_line_break(text) {
            let document = Document::new(Some(text));
            format!(",{}{}", document.line_break(3), document.lay_out(&extra.text, 3))
        } else {
            format!(", {}", extra.text)
        };
        let mut range = self.find_unedited(list, extra.follows)?.entry.range();
        range.start = range.end;
        Some(Splice { range, text: addition })
    }

    fn find_unedited(&self, list: &Array<'_>, call: HookCall) -> Option<FoundCommand> {
        let line = self.integration.installed_command(call);
        find_command(list, |command| command == line)
    }

    fn replace_earlier_commands(&self, text: &str) -> String {
        let mut text = text.to_owned();
        let quote = |command: &str| format!("\"{}\"", escape(command));

        for call in [HookCall::Standard, HookCall::BeforeShell] {
            for earlier in self.integration.earlier_commands(call) {
                text = text.replace(&quote(&earlier), &quote(&self.integration.installed_command(call)));
            }
        }
        text
    }

    /// Lowers the timeout of our hooks for brief events, to which earlier versions gave the usual one.
    fn shorten_brief_timeouts(&self, mut text: String) -> Result<String, ConfigError> {
        for event in self.config.brief_events {
            if !text.contains(*event) {
                continue;
            }

            let root = parse_root(&text)?;
            let ours = find_entry_list(&root, event).and_then(|list| self.find_unedited(list, HookCall::Standard));
            let Some(range) = ours.map(|found| found.own_range()) else {
                continue;
            };

            // Include the character after the number, so that a timeout of 100 isn't mistaken for 10.
            let mut entry = text[range.clone()].to_owned();
            for end in [' ', '\r', '\n'] {
                let timeout = |limit: Duration| format!(r#""timeout": {}{end}"#, limit.as_secs());
                entry = entry.replace(&timeout(HOOK_TIMEOUT), &timeout(BRIEF_HOOK_TIMEOUT));
            }
            text.replace_range(range, &entry);
        }
        Ok(text)
    }

    fn add_entries(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let mut document = Document::new(text);

        // Each event is inserted at the start, so going backwards leaves them in order.
        for &(event, kind) in self.integration.events.iter().rev() {
            let entries = self.render_entries(event, kind);
            let new_list = format!("[{}]", entries.join(", "));
            if document.insert_if_absent(event_path(event), &new_list)? {
                continue;
            }

            match self.plan_list_update(&document, event, &entries)? {
                ListUpdate::UpToDate => {}
                ListUpdate::Add(splice) => splice.apply_to(&mut document.text),
                ListUpdate::RemoveLegacy(splice) => {
                    // Start over, to add our entries to the list as it is now. Finished events don't change.
                    splice.apply_to(&mut document.text);
                    return self.add_entries(Some(&document.text));
                }
            }
        }
        Ok(document.text)
    }

    /// Works out how to get our `entries` into the list that an event already has.
    fn plan_list_update(
        &self,
        document: &Document,
        event: &'static str,
        entries: &[String],
    ) -> Result<ListUpdate, ConfigError> {
        let text = &document.text;
        let root = parse_root(text)?;
        let list = find_entry_list(&root, event).ok_or(ConfigError::NotAHookList { event })?;
        let container = Container::from_array(list);

        let entry_break = document.line_break(3);
        let on_separate_lines = {
            let entries: Vec<String> = entries.iter().map(|entry| document.lay_out(entry, 3)).collect();
            entries.join(&format!(",{entry_break}"))
        };
        // Don't add a line break to a list that has none. Removal would take it as a sign that we created the list, and
        // delete it along with its last entry.
        let in_list_layout = if container.starts_with_line_break(text) {
            on_separate_lines.clone()
        } else {
            entries.join(", ")
        };

        let legacy_command = self.integration.legacy_command();
        if let Some(legacy) = find_command(list, |command| command == legacy_command)
            && legacy::is_unedited(&text[legacy.own_range()])
        {
            if let Some(command) = &legacy.in_shared_group
                && let Some(splice) = command.plan_removal(text)
            {
                return Ok(ListUpdate::RemoveLegacy(splice));
            }
            return Ok(ListUpdate::Add(Splice {
                range: legacy.entry.range(),
                text: in_list_layout,
            }));
        }

        Ok(if self.find_our_command(list).is_some() {
            ListUpdate::UpToDate
        } else if list.elements.is_empty() {
            ListUpdate::Add(container.prepend_text(in_list_layout))
        } else {
            ListUpdate::Add(container.prepend_child(&on_separate_lines, &entry_break))
        })
    }

    fn find_our_command(&self, list: &Array<'_>) -> Option<FoundCommand> {
        let our_command = self.command();
        find_command(list, |command| command.contains(&our_command))
    }

    /// Locates our first command for an event, followed by its ancestors from the inside out. A command that the user has
    /// edited is no longer ours to remove.
    fn locate_hook(&self, root: &Object<'_>, event: &'static str) -> Option<Vec<Child>> {
        let list = find_entry_list(root, event)?;
        let found = find_command(list, |command| self.integration.is_generated_command(command))?;

        let mut ancestry = Vec::from_iter(found.in_shared_group);
        ancestry.push(found.entry);
        ancestry.extend(event_path(event).locate(root)?);
        Some(ancestry)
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
        match text {
            Some(text) => self.add_entries(Some(&self.upgrade(text)?)),
            None => self.add_entries(self.config.skeleton),
        }
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        let events = self.integration.events;
        let rest = remove_all(text, |_, root| {
            events.iter().find_map(|(event, _)| self.locate_hook(root, event))
        })?;

        // If only the skeleton is left, we created the file, so it goes too.
        Ok(rest.filter(|rest| Some(rest.as_str()) != self.config.skeleton))
    }

    fn is_present_in(&self, text: &str) -> bool {
        text.contains(&self.command())
    }
}

/// The position of a command in an event's list of entries.
struct FoundCommand {
    entry: Child,
    /// The command within the entry, if that's a group with other commands in it.
    in_shared_group: Option<Child>,
}

impl FoundCommand {
    /// Returns the part of the file that exists only for this command.
    fn own_range(&self) -> std::ops::Range<usize> {
        let range = self.in_shared_group.as_ref().unwrap_or(&self.entry).range();
        range.start..range.end
    }
}

/// Finds the first command whose command line matches.
fn find_command(list: &Array<'_>, matches: impl Fn(&str) -> bool) -> Option<FoundCommand> {
    let is_match = |value: &Value<'_>| {
        let command = value.as_object().and_then(|object| object.get_string("command"));
        command.is_some_and(|command| matches(&command.value))
    };

    list.elements.iter().enumerate().find_map(|(index, entry)| {
        let in_shared_group = if is_match(entry) {
            None
        } else {
            let group = entry.as_object()?.get_array(HOOKS_KEY)?;
            let position = group.elements.iter().position(is_match)?;
            (group.elements.len() > 1).then(|| Child::element(group, position))
        };

        Some(FoundCommand {
            entry: Child::element(list, index),
            in_shared_group,
        })
    })
}

fn find_entry_list<'a>(root: &'a Object<'a>, event: &str) -> Option<&'a Array<'a>> {
    root.get_object(HOOKS_KEY)?.get_array(event)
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

    #[test]
    fn legacy_commands_are_replaced() {
        let claude = hooks_for("claude-code");
        let legacy_command = claude.integration.legacy_command();
        let legacy = format!(r#"{{"command":"{legacy_command}"}}"#);
        let install_over = |entries: &str| -> serde_json::Value {
            let text = claude.add_to(Some(&with_stop_entries(entries))).expect("a valid file");
            serde_json::from_str(&text).expect("JSON")
        };

        for (entries, rest) in [
            (format!(r#"{{"hooks":[{legacy}]}}"#), ""),
            (format!(r#"{{"hooks":[1,{legacy}]}}"#), r#"{"hooks":[1]}"#),
        ] {
            assert_eq!(install_over(&entries), install_over(rest));
        }
    }

    #[test]
    fn files_of_earlier_releases_are_brought_up_to_date() -> Result<(), ConfigError> {
        for hooks in INTEGRATIONS.iter().filter_map(json_hooks) {
            let current = hooks.add_to(None)?;
            let mut earlier = current.replace("\"timeout\": 3\n", "\"timeout\": 10\n");
            if hooks.integration.name == "claude-code" {
                for call in [HookCall::Standard, HookCall::BeforeShell] {
                    let [_, polyglot] = hooks.integration.earlier_commands(call);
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
    fn legacy_entry_with_the_users_own_settings_is_kept() -> Result<(), ConfigError> {
        let claude = hooks_for("claude-code");

        for entry in [
            r#"{"hooks":[{"command":"$LEGACY","timeout":60}]}"#,
            r#"{"matcher":"Edit","hooks":[{"command":"$LEGACY"}]}"#,
            r#"{"hooks":[1,{"command":"$LEGACY","async":true}]}"#,
        ] {
            let entry = entry.replace("$LEGACY", &claude.integration.legacy_command());

            assert!(
                claude
                    .add_to(Some(&with_stop_entries(&entry)))?
                    .contains(&format!("[{entry}]"))
            );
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
