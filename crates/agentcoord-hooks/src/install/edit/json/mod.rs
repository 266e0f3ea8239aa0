//! Edits JSON configuration files, which may have comments and trailing commas.
//!
//! We insert text at the start of arrays and objects, and change no other byte. Removal takes the same text out again.
//! To know whether an array or object should go too, we rely on its layout: one that we created starts with a line
//! break, while one that was already there and empty doesn't.

mod allow_rules;
mod document;
mod hook_list;
mod hooks;
mod server;

pub(in crate::install) use self::allow_rules::AllowRules;
pub(in crate::install) use self::hooks::JsonHooks;
pub(in crate::install) use self::server::JsonServer;

/// Users' files in a variety of layouts.
#[cfg(test)]
const SAMPLE_FILES: [&str; 16] = [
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
    "{\n}\n",
    "{ // nothing yet\n}\n",
    "{\n\n    \"hooks\": { /* none */\n\n        \"Stop\": [\n        ],\n\n    },\n\n}\n",
    "{\r\n  \"a\": 1\n, \"hooks\": { \"Stop\": [ 1 , ] } }",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::install::edit::assert_round_trip;

    #[test]
    fn whitespace_and_comments_survive_wherever_they_are() {
        let layouts = [
            "@{@}@",
            r#"{@"a": 1@,@}"#,
            r#"{"permissions": {@}@}"#,
            r#"{"permissions": {@"allow": [@]@}}"#,
            r#"{"permissions": {"allow": [@"Read"@,@"Edit"@]}}"#,
        ];
        let gaps = [" ", "\n", "\r\n\r\n\t", " // mine\n", "\n/* a,\nb */ "];
        let server = JsonServer::new("permissions", r#"{ "command": "agentcoord" }"#);

        for layout in layouts {
            for gap in gaps {
                // Put the gap at each `@` in turn, and then at all of them.
                let single = layout
                    .match_indices('@')
                    .map(|(at, _)| [&layout[..at], gap, &layout[at..]].concat());
                for text in single.chain([layout.replace('@', gap)]) {
                    assert_round_trip(&AllowRules, Some(&text.replace('@', "")));
                    assert_round_trip(&server, Some(&text.replace('@', "")));
                }
            }
        }
    }
}
