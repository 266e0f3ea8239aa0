//! Edits JSON configuration files, which may have comments and trailing commas.
//!
//! We insert text at the start of arrays and objects, and change no other byte. Removal takes the same text out again.
//! To know whether an array or object should go too, we rely on its layout: one that we created starts with a line
//! break, while one that was already there and empty doesn't.

mod allow_rules;
mod document;
mod hook_list;
mod hooks;
mod layout;
mod server;
mod syntax;

pub(in crate::install) use self::allow_rules::AllowRules;
pub(in crate::install) use self::hooks::JsonHooks;
pub(in crate::install) use self::server::JsonServer;

/// Users' files in a variety of layouts.
#[cfg(test)]
const SAMPLE_FILES: [&str; 12] = [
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
