//! What a tool is about to change, read from its arguments.
//!
//! Programs change the names of their tools' arguments from version to version. So a tool is known by its name, and its
//! arguments by what they are: a file, a list of them, a patch, a command.

use agentcoord_hooks::integrations::ToolKind;
use agentcoord_shell::{Dialect, patched_files};
use agentcoord_system::programs::USES_POWERSHELL;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Arguments with the name of a file, or a list of names.
const FILES: [&str; 10] = [
    "file_path",
    "filePath",
    "path",
    "notebook_path",
    "notebookPath",
    "file",
    "files",
    "filename",
    "target_file",
    "TargetFile",
];
/// Arguments that can have a patch.
const PATCHES: [&str; 5] = ["input", "patch", "patchText", "command", "diff"];
/// Arguments with a shell command, or a list of commands.
const COMMANDS: [&str; 6] = ["command", "commands", "command_line", "CommandLine", "cmd", "script"];
/// Arguments with the directory in which a shell command runs.
const DIRECTORIES: [&str; 7] = [
    "workdir",
    "dir_path",
    "directory",
    "cwd",
    "Cwd",
    "working_directory",
    "workingDirectory",
];

/// What a tool changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Change {
    /// Nothing that is known.
    Nothing,
    /// These files.
    Files(Vec<String>),
    /// What this shell command writes.
    Shell(Shell),
    /// Files, and the arguments name none in a known form.
    Unreadable,
}

/// A shell command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Shell {
    pub(super) command: String,
    #[serde(default)]
    pub(super) language: Dialect,
    /// Its directory, if it is not that of the conversation.
    pub(super) directory: Option<String>,
    /// Whether the tool answers before the command has ended.
    pub(super) stays: bool,
}

impl Change {
    pub(super) fn of(tool: ToolKind, input: &Value) -> Self {
        match tool {
            ToolKind::Question => Self::Nothing,
            ToolKind::Edit => {
                // A patch names all of its files. A `path` beside it can be the directory in which it applies.
                let mut files = patches(input);
                if files.is_empty() {
                    named(input, &mut files);
                }
                files.sort();
                files.dedup();
                if files.is_empty() {
                    Self::Unreadable
                } else {
                    Self::Files(files)
                }
            }
            ToolKind::SystemShell | ToolKind::PosixShell | ToolKind::PowerShell => {
                let is_powershell = tool == ToolKind::PowerShell || tool == ToolKind::SystemShell && USES_POWERSHELL;
                let language = if is_powershell {
                    Dialect::PowerShell
                } else {
                    Dialect::Sh
                };
                // Some programs send the command alone, without an object around it.
                let command = COMMANDS
                    .iter()
                    .find_map(|field| command(input.get(field)?))
                    .or_else(|| command(input));
                let directory = DIRECTORIES
                    .iter()
                    .find_map(|field| input.get(field)?.as_str())
                    .map(str::to_owned);
                let stays = input.get("run_in_background").or_else(|| input.get("isBackground")) == Some(&true.into());
                command.map_or(Self::Nothing, |command| {
                    Self::Shell(Shell {
                        command,
                        language,
                        directory,
                        stays,
                    })
                })
            }
        }
    }

    pub(super) fn is_edit(&self) -> bool {
        matches!(self, Self::Files(_) | Self::Unreadable)
    }
}

/// Returns the files of a patch, which is an argument or all of them.
fn patches(input: &Value) -> Vec<String> {
    let texts = PATCHES
        .iter()
        .filter_map(|field| input.get(field)?.as_str())
        .chain(input.as_str());
    texts.flat_map(patched_files).collect()
}

/// Adds the files that arguments name, also in lists of changes.
fn named(input: &Value, found: &mut Vec<String>) {
    match input {
        Value::Object(fields) => {
            for (name, value) in fields {
                if FILES.contains(&name.as_str()) {
                    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
                    let texts = values.iter().filter_map(Value::as_str).filter(|text| !text.is_empty());
                    found.extend(texts.map(str::to_owned));
                }
                // Lists of changes have a file in each element. Other fields are content, in which a file name means
                // nothing.
                if value.is_array() {
                    named(value, found);
                }
            }
        }
        Value::Array(parts) => parts
            .iter()
            .filter(|part| part.is_object())
            .for_each(|part| named(part, found)),
        _ => {}
    }
}

/// Returns a command: a text, the words of one command, or several commands.
fn command(value: &Value) -> Option<String> {
    let text = match value {
        Value::String(text) => text.clone(),
        Value::Array(parts) => {
            let parts: Vec<&str> = parts.iter().filter_map(Value::as_str).collect();
            match parts.as_slice() {
                // `["bash", "-lc", "make"]`
                [shell, option, script] if option.starts_with('-') && shell.ends_with("sh") => (*script).to_owned(),
                commands => commands.join("\n"),
            }
        }
        _ => return None,
    };
    Some(text).filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PATCH: &str = "*** Begin Patch\n*** Update File: src/a.rs\n@@\n-a\n+b\n*** Add File: b.rs\n+x\n*** End Patch";

    /// Arguments as programs send them, or could, and the files that they name.
    #[test]
    fn files_of_an_edit_are_found_in_every_form() {
        for (input, files) in [
            (
                json!({"file_path": "/w/a.rs", "old_string": "a", "new_string": "b"}),
                &["/w/a.rs"][..],
            ),
            (json!({"path": "a.rs", "content": format!("docs: {PATCH}")}), &["a.rs"]),
            (json!({"notebook_path": "a.ipynb"}), &["a.ipynb"]),
            (json!({"files": ["a.rs", "b.rs"]}), &["a.rs", "b.rs"]),
            (
                json!({"replacements": [{"filePath": "b.rs"}, {"filePath": "a.rs"}, {"filePath": "b.rs"}]}),
                &["a.rs", "b.rs"],
            ),
            (
                json!({"edits": [{"path": "a.rs", "changes": [{"file": "b.rs"}]}]}),
                &["a.rs", "b.rs"],
            ),
            (json!(PATCH), &["b.rs", "src/a.rs"]),
            (json!({"input": PATCH}), &["b.rs", "src/a.rs"]),
            (
                json!({"command": PATCH, "path": "/ignored/root"}),
                &["b.rs", "src/a.rs"],
            ),
            (json!({"patchText": PATCH.replace('\n', "\r\n")}), &["b.rs", "src/a.rs"]),
            (json!({"diff": "--- a/c.rs\n+++ b/c.rs\n@@ -1 +1 @@\n"}), &["c.rs"]),
        ] {
            assert_eq!(
                Change::of(ToolKind::Edit, &input),
                Change::Files(files.iter().map(ToString::to_string).collect()),
                "{input}"
            );
        }
        for input in [
            json!({}),
            json!(null),
            json!("text"),
            json!({"file_path": 7}),
            json!({"file_path": ""}),
            json!([[]]),
        ] {
            assert_eq!(Change::of(ToolKind::Edit, &input), Change::Unreadable, "{input}");
        }
    }

    #[test]
    fn command_and_its_directory_are_found_in_every_form() {
        for (input, command, directory) in [
            (json!({"command": "make"}), "make", None),
            (json!({"command": "make", "dir_path": "src"}), "make", Some("src")),
            (json!({"command": "make", "workdir": "/w"}), "make", Some("/w")),
            (json!({"commands": ["cd a", "rm b"]}), "cd a\nrm b", None),
            (json!({"command": ["bash", "-lc", "rm a"]}), "rm a", None),
            (json!({"command_line": "make", "cwd": "src"}), "make", Some("src")),
            (json!("make"), "make", None),
        ] {
            let Change::Shell(shell) = Change::of(ToolKind::SystemShell, &input) else {
                panic!("{input}")
            };
            assert_eq!(
                (shell.command.as_str(), shell.directory.as_deref()),
                (command, directory),
                "{input}"
            );
        }
        assert_eq!(Change::of(ToolKind::SystemShell, &json!({"pid": 7})), Change::Nothing);
    }
}
