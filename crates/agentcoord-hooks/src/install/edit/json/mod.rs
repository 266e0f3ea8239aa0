//! Parts of a program's configuration file of JSON.
//!
//! Adding them inserts text at a few places, at the beginning of lists and objects, and changes no other byte. Removing
//! them takes the same text away. A list that was created for a part begins with a line break. One that was empty before
//! does not, and stays.

use agentcoord::settings::keys::MAX_PROMPT_WAIT;
use jsonc_parser::ast::{Array, Object, ObjectProp, Value};
use jsonc_parser::common::{Range, Ranged};
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};

use crate::programs::{Hooks, Moment, Program, SHELL};

/// The key with the hooks, in the file and in each entry of an event.
const HOOKS: &str = "hooks";

/// Seconds after which a program ends a hook.
const USUAL: u64 = 10;

/// The same for a hook that waits for a person, or for the turn of a shell command. The hook gives up before that.
const WAITING: u64 = MAX_PROMPT_WAIT.as_secs() + 100;

/// The name of the MCP server.
const SERVER: &str = "agentcoord";

/// What calls `agentcoord`, below two keys.
#[derive(Clone, Debug)]
pub(super) struct Part {
    keys: [&'static str; 2],
    /// The entries of an event, or one MCP server.
    texts: Vec<String>,
    /// The program, by whose command the entries of a hook are found in the list of an event; none for an MCP server.
    hook: Option<&'static Program>,
}

impl Part {
    /// Returns the hooks of a program that has them in a file of JSON.
    pub(super) fn hooks(program: &'static Program) -> Vec<Self> {
        let Hooks::Json {
            entry,
            edits,
            shells,
            turn,
            ..
        } = program.hooks
        else {
            return Vec::new();
        };
        let fill = |entry: &str, tools: &str, seconds: u64, word: &str| {
            let matcher = if tools.is_empty() {
                String::new()
            } else {
                format!(r#""matcher": "{tools}", "#)
            };
            let entry = entry
                .replace("$MATCHER", &matcher)
                .replace("$SECONDS", &seconds.to_string());
            let entry = entry.replace("$EITHER", &program.line_for_either(word));
            entry
                .replace("$CALL", &program.command_line(word))
                .replace("$BARE", &program.bare_call(word))
        };
        let part = |(event, moment): &(&'static str, Moment)| {
            let texts = match (moment, turn) {
                (Moment::Before, Some(turn)) => {
                    vec![fill(entry, edits, USUAL, ""), fill(turn, shells, WAITING, SHELL)]
                }
                (Moment::Before | Moment::After, _) => vec![fill(entry, &format!("{edits}|{shells}"), USUAL, "")],
                (Moment::Permission, _) => vec![fill(entry, "", WAITING, "")],
                _ => vec![fill(entry, "", USUAL, "")],
            };
            Self {
                keys: [HOOKS, event],
                texts,
                hook: Some(program),
            }
        };
        program.events.iter().map(part).collect()
    }

    /// Returns an MCP server, in the object `key`.
    pub(super) fn server(key: &'static str, server: &str) -> Vec<Self> {
        vec![Self {
            keys: [key, SERVER],
            texts: vec![server.to_owned()],
            hook: None,
        }]
    }
}

/// Returns the text of a configuration file in which the commands that only `sh` understands also run in PowerShell.
pub(super) fn for_either(text: &str, program: &Program) -> String {
    let is_wanted = matches!(program.hooks, Hooks::Json { entry, .. } if entry.contains("$EITHER"));
    ["", SHELL]
        .into_iter()
        .filter(|_| is_wanted)
        .fold(text.to_owned(), |text, word| {
            text.replace(
                &format!("\"{}\"", program.command_line(word)),
                &format!("\"{}\"", program.line_for_either(word)),
            )
        })
}

/// Returns the text of a configuration file with these parts. Without `text` the file is new.
///
/// # Errors
/// What is wrong with the file.
pub(super) fn add(text: Option<&str>, parts: &[Part]) -> Result<String, String> {
    let given = text.filter(|text| !text.trim().is_empty());
    let mut text = given.unwrap_or("{\n}\n").to_owned();
    let line = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let first = text.lines().find(|line| line.starts_with([' ', '\t'])).unwrap_or("  ");
    let unit: String = first.chars().take_while(|c| c.is_whitespace()).collect();
    let indent = |depth: usize| format!("{line}{}", unit.repeat(depth));
    // Each one is inserted before the last one.
    for Part {
        keys: [outer, inner],
        texts,
        hook,
    } in parts.iter().rev()
    {
        let new = texts.join(&format!(",{}", indent(3)));
        let (place, new) = {
            let root = parse(&text)?;
            let property = match hook {
                Some(_) => format!(r#""{inner}": [{}{new}{}]"#, indent(3), indent(2)),
                None => format!(r#""{inner}": {new}"#),
            };
            match (
                root.get(outer),
                root.get(outer).and_then(|outer| outer.value.as_object()),
            ) {
                (None, _) => {
                    let all = format!(r#""{outer}": {{{}{property}{}}}"#, indent(2), indent(1));
                    match given {
                        Some(_) => child(&root, &properties(&root), &indent(1), &all),
                        None => (Range::new(1, 1), indent(1) + &all),
                    }
                }
                (Some(_), None) => return Err(format!("`{outer}` is not an object")),
                (_, Some(object)) => match (object.get(inner), object.get_array(inner), hook) {
                    (None, ..) => child(object, &properties(object), &indent(2), &property),
                    // A server of this name is the user's choice.
                    (Some(_), _, None) => continue,
                    (Some(_), None, Some(_)) => return Err(format!("`{outer}.{inner}` is not a list")),
                    (_, Some(entries), Some(hook)) => match entry(&text, entries, texts, hook, &indent(3)) {
                        Some(change) => change,
                        None => continue,
                    },
                },
            }
        };
        text.replace_range(place.start..place.end, &new);
        if new.is_empty() {
            // A command of an earlier version is gone, and its successor is still missing.
            return add(Some(&text), parts);
        }
    }
    Ok(text)
}

/// Returns the change of an event's list that has entries already; none when the hook is one of them.
fn entry(text: &str, list: &Array<'_>, texts: &[String], hook: &Program, indent: &str) -> Option<(Range, String)> {
    // `remove` deletes a list that begins with a line break together with its last entry.
    let has_lines = text[list.range.start + 1..].starts_with(['\n', '\r']);
    let lines = texts.join(&format!(",{indent}"));
    let new = if has_lines { lines.clone() } else { texts.join(", ") };
    // The command line of an earlier version is replaced.
    match hook_in(list, |command| command == hook.earlier_command_line()).as_deref() {
        Some([entry]) => Some((entry.children[entry.at], new)),
        // The entry has commands of the user too. Without this one, the new entries are missing.
        Some([command, ..]) => Some((command.cut(text)?, String::new())),
        _ if hook_in(list, |command| command.contains(&hook.call())).is_some() => None,
        _ if list.elements.is_empty() => Some(child(list, &[], "", &new)),
        _ => Some(child(list, &elements(list), indent, &lines)),
    }
}

/// Returns where a new first child of a list or an object is inserted, and the text.
fn child(parent: &impl Ranged, children: &[Range], indent: &str, new: &str) -> (Range, String) {
    let new = if children.is_empty() {
        new.to_owned()
    } else {
        format!("{indent}{new},")
    };
    let start = parent.range().start + 1;
    (Range::new(start, start), new)
}

/// Returns the text of a configuration file without these parts; none when nothing is left of the file.
///
/// # Errors
/// What is wrong with the file.
pub(super) fn remove(text: &str, parts: &[Part]) -> Result<Option<String>, String> {
    let mut text = text.to_owned();
    loop {
        let cut = {
            let root = parse(&text)?;
            let Some(nest) = parts.iter().find_map(|part| find(&text, &root, part)) else {
                return Ok(Some(text));
            };
            nest.iter().find_map(|level| level.cut(&text))
        };
        match cut {
            Some(cut) => text.replace_range(cut.start..cut.end, ""),
            // All that the file contains was created for the parts.
            None => return Ok(None),
        }
    }
}

/// A list or an object, its children, and the child to remove.
struct Level {
    parent: Range,
    children: Vec<Range>,
    at: usize,
}

impl Level {
    /// Returns the text to remove with the child; none when the parent was created for it.
    fn cut(&self, text: &str) -> Option<Range> {
        let (own, first) = (self.children[self.at], self.parent.start + 1);
        if let Some(before) = self.at.checked_sub(1) {
            return Some(Range::new(self.children[before].end, own.end));
        }
        match self.children.get(1) {
            Some(_) if text[own.end..].starts_with(',') => Some(Range::new(first, own.end + 1)),
            Some(next) => Some(Range::new(own.start, next.start)),
            None if text[first..].starts_with(['\n', '\r']) => None,
            None => Some(Range::new(first, own.end)),
        }
    }
}

/// Returns a part, with the lists and objects around it, from the inside.
fn find(text: &str, root: &Object<'_>, part: &Part) -> Option<Vec<Level>> {
    let Part {
        keys: [outer, inner],
        hook,
        ..
    } = part;
    let object = root.get_object(outer)?;
    let place = |object: &Object<'_>, key: &str| object.properties.iter().position(|one| one.name.as_str() == key);
    let mut levels = match hook {
        Some(hook) => hook_in(object.get_array(inner)?, |command| command.contains(&hook.call()))?,
        None => {
            // Another server of this name is the user's.
            let server = object.get(inner)?.value.range();
            (text[server.start..server.end] == part.texts[0]).then(Vec::new)?
        }
    };
    levels.push(Level {
        parent: object.range,
        children: properties(object),
        at: place(object, inner)?,
    });
    levels.push(Level {
        parent: root.range,
        children: properties(root),
        at: place(root, outer)?,
    });
    Some(levels)
}

/// Returns the first command of an event for which `is_hook` is true, with the lists around it: that of the event, and that
/// of an entry, unless the entry has no other command.
fn hook_in(entries: &Array<'_>, is_hook: impl Fn(&str) -> bool) -> Option<Vec<Level>> {
    let is_call = |command: &Value<'_>| {
        let command = command.as_object().and_then(|command| command.get_string("command"));
        command.is_some_and(|command| is_hook(&command.value))
    };
    entries.elements.iter().enumerate().find_map(|(at, entry)| {
        let entry_level = Level {
            parent: entries.range,
            children: elements(entries),
            at,
        };
        if is_call(entry) {
            return Some(vec![entry_level]);
        }
        let commands = entry.as_object()?.get_array(HOOKS)?;
        let at = commands.elements.iter().position(is_call)?;
        let command_level = Level {
            parent: commands.range,
            children: elements(commands),
            at,
        };
        Some(if commands.elements.len() > 1 {
            vec![command_level, entry_level]
        } else {
            vec![entry_level]
        })
    })
}

fn properties(object: &Object<'_>) -> Vec<Range> {
    object
        .properties
        .iter()
        .map(|property: &ObjectProp<'_>| property.range)
        .collect()
}

fn elements(array: &Array<'_>) -> Vec<Range> {
    array.elements.iter().map(Ranged::range).collect()
}

/// Parses a configuration file. It may have comments and trailing commas.
fn parse(text: &str) -> Result<Object<'_>, String> {
    let options = ParseOptions {
        allow_loose_object_property_names: false,
        allow_missing_commas: false,
        allow_single_quoted_strings: false,
        ..ParseOptions::default()
    };
    let parsed = parse_to_ast(text, &CollectOptions::default(), &options);
    let parsed = parsed.map_err(|error| format!("it is not valid JSON: {error}"))?;
    match parsed.value {
        Some(Value::Object(object)) => Ok(object),
        _ => Err("it does not contain an object".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::PROGRAMS;

    fn all() -> Vec<Vec<Part>> {
        let hooks = PROGRAMS.iter().map(Part::hooks).filter(|parts| !parts.is_empty());
        hooks.chain([Part::server("mcpServers", "{ }")]).collect()
    }

    const FILES: [&str; 12] = [
        "{}",
        "{}\n",
        "{ }\n",
        "{\n  \"model\": \"opus\"\n}\n",
        "{\n    // mine\n    \"model\": \"öpus\", /* why */\n    \"hooks\": {}\n}",
        "{\"hooks\":{\"PreToolUse\":[]}}",
        "{\n  \"hooks\": {\n    \"Stop\": [{\"hooks\": [{\"type\": \"command\", \"command\": \"beep\"}]}]\n  }\n}\n",
        "{\n\t\"hooks\": {\n\t\t\"PreToolUse\": [{\"matcher\": \"Bash\", \"hooks\": [{\"type\": \"command\"}]}],\n\t},\n}\n",
        "// first\r\n{\r\n  \"b\": [1, 2],\r\n  \"a\": {\"c\": null}\r\n}\r\n// last\r\n",
        "{\n  \"hooks\": {\n    \"SessionEnd\": []\n  },\n  \"z\": 1\n}\n",
        "{ \"a\": 1 }",
        "{\n  \"a\": 1,\n\n  \"b\": 2 // two\n\n}\n",
    ];

    #[test]
    fn files_are_the_same_after_parts_were_added_and_removed() {
        for parts in all() {
            for text in FILES {
                let added = add(Some(text), &parts).expect("a good file");
                assert!(
                    parse(&added).is_ok_and(|root| find(&added, &root, &parts[0]).is_some()),
                    "{added}"
                );
                assert_eq!(
                    add(Some(&added), &parts).expect("a good file"),
                    added,
                    "twice changes nothing"
                );
                assert_eq!(
                    remove(&added, &parts).expect("a good file").as_deref(),
                    Some(text),
                    "{added}"
                );
                assert_eq!(
                    remove(text, &parts).expect("a good file").as_deref(),
                    Some(text),
                    "nothing to remove"
                );
            }
            let new = add(None, &parts).expect("a new file");
            assert_eq!(remove(&new, &parts).expect("a good file"), None);
        }
    }

    #[test]
    fn handlers_of_the_user_beside_the_hook_stay() {
        let parts = all();
        let hook = parts[0]
            .iter()
            .find(|part| part.keys[1] == "Stop")
            .expect("a hook")
            .texts[0]
            .clone();
        let both = hook.replace("[{", r#"[{"command":"beep"}, {"#);
        for (entries, left) in [
            (both.clone(), r#"{ "hooks": [{"command":"beep"}] }"#),
            (format!("{hook}, 1"), " 1"),
            (format!("1, {hook}"), "1"),
        ] {
            let text = format!(r#"{{"hooks":{{"Stop":[{entries}]}}}}"#);
            let removed = remove(&text, &parts[0]).expect("a good file").expect("the user's hook");
            assert_eq!(removed, format!(r#"{{"hooks":{{"Stop":[{left}]}}}}"#));
            assert_eq!(
                remove(&text, &parts[1]).expect("a good file"),
                Some(text),
                "another program's hooks"
            );
        }
    }

    #[test]
    fn another_server_of_the_same_name_stays() {
        let own = r#"{"mcpServers":{"agentcoord":{"url":"http://127.0.0.1:7700/amber"}}}"#;
        let parts = Part::server("mcpServers", "{ }");
        assert_eq!(add(Some(own), &parts).as_deref(), Ok(own));
        assert_eq!(remove(own, &parts).expect("a good file").as_deref(), Some(own));
    }

    #[test]
    fn files_that_are_no_configuration_are_refused() {
        for text in [
            "[]",
            "{",
            "{a: 1}",
            "{\"hooks\": []}",
            "{\"hooks\": {\"Stop\": {}}}",
            "{\"a\": 1 \"b\": 2}",
        ] {
            assert!(add(Some(text), &all()[0]).is_err(), "{text}");
        }
    }
}
