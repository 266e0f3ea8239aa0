//! Works out what a tool is about to change from its arguments.
//!
//! Coding agents rename their tools' arguments from one version to the next. So a tool is recognised by its name, but
//! its arguments are recognised by their shape: a file, a list of files, a patch or a command.

use agentcoord::core::op::sha256;
use agentcoord_shell::{Dialect, files_destroyed_by, patched_files};
use agentcoord_system::programs::USES_POWERSHELL;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::integrations::ToolKind;

/// Words in the names of the tools that delete a file or write it from scratch.
const WHOLE_FILE_VERBS: [&str; 3] = ["write", "create", "delete"];

/// Arguments that hold a file name, or a list of them.
const FILE_ARGUMENTS: [&str; 10] = [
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

/// Arguments that may hold a patch.
const PATCH_ARGUMENTS: [&str; 5] = ["input", "patch", "patchText", "command", "diff"];

/// Arguments that hold a shell command, or a list of them.
const COMMAND_ARGUMENTS: [&str; 6] = ["command", "commands", "command_line", "CommandLine", "cmd", "script"];

/// Arguments that hold the directory a shell command runs in.
const DIRECTORY_ARGUMENTS: [&str; 7] = [
    "workdir",
    "dir_path",
    "directory",
    "cwd",
    "Cwd",
    "working_directory",
    "workingDirectory",
];

/// Arguments that are true if a shell command runs in the background. Copilot CLI has a mode instead.
const BACKGROUND_ARGUMENTS: [&str; 3] = ["run_in_background", "isBackground", "is_background"];

/// What a tool changes. It's stored in state files, so its serialized names are fixed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    /// Nothing that we know of.
    Nothing,
    /// These files.
    Files(Vec<String>),
    /// Whatever this command writes.
    Shell(ShellCommand),
    /// Some files, but the arguments don't name them in any way that we recognise.
    #[serde(rename = "Unreadable")]
    UnknownFiles,
}

/// A command that a shell tool runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShellCommand {
    pub(crate) command: String,
    #[serde(default, rename = "language")]
    pub(crate) dialect: Dialect,
    /// Where it runs, if not in the conversation's directory.
    pub(crate) directory: Option<String>,
    /// Whether the tool returns before the command has exited.
    #[serde(rename = "stays")]
    pub(crate) runs_in_background: bool,
}

impl Change {
    pub(crate) fn from_tool_input(tool: ToolKind, input: &Value) -> Self {
        match tool {
            ToolKind::Question => Self::Nothing,
            ToolKind::Edit => Self::from_edit_input(input),
            ToolKind::PowerShell => Self::from_shell_input(Dialect::PowerShell, input),
            ToolKind::SystemShell if USES_POWERSHELL => Self::from_shell_input(Dialect::PowerShell, input),
            ToolKind::SystemShell | ToolKind::PosixShell => Self::from_shell_input(Dialect::Sh, input),
        }
    }

    fn from_edit_input(input: &Value) -> Self {
        // A patch names all of its files. A `path` next to it may just be the directory that it applies to.
        let mut files = Vec::from_iter(list_patches(input).flat_map(patched_files));
        if files.is_empty() {
            collect_named_files(input, &mut files);
        }
        if files.is_empty() {
            return Self::UnknownFiles;
        }

        files.sort();
        files.dedup();
        Self::Files(files)
    }

    fn from_shell_input(dialect: Dialect, input: &Value) -> Self {
        // Some coding agents send the bare command, without an object around it.
        let arguments = COMMAND_ARGUMENTS.iter().filter_map(|name| input.get(name));
        let Some(command) = arguments.chain([input]).find_map(to_command_line) else {
            return Self::Nothing;
        };

        let directory = DIRECTORY_ARGUMENTS.iter().find_map(|name| input.get(name)?.as_str());

        Self::Shell(ShellCommand {
            command,
            dialect,
            directory: directory.map(str::to_owned),
            runs_in_background: BACKGROUND_ARGUMENTS.iter().any(|name| input[name] == true) || input["mode"] == "async",
        })
    }

    /// Lists the files that an editing tool deletes or writes from scratch.
    pub(crate) fn list_destroyed_files(&self, tool: &str, input: &Value) -> Vec<String> {
        match self {
            Self::Files(files) if WHOLE_FILE_VERBS.iter().any(|verb| tool.to_lowercase().contains(verb)) => {
                files.clone()
            }
            Self::Files(_) => list_patches(input).flat_map(files_destroyed_by).collect(),
            _ => Vec::new(),
        }
    }

    /// Whether the tool edits files directly, rather than through a shell.
    pub(crate) fn is_edit(&self) -> bool {
        matches!(self, Self::Files(_) | Self::UnknownFiles)
    }

    /// The form for state files, in which a command is replaced by its fingerprint.
    pub(crate) fn to_stored(&self) -> Self {
        match self {
            Self::Shell(shell) => Self::Shell(ShellCommand {
                command: shell.fingerprint(),
                ..shell.clone()
            }),
            other => other.clone(),
        }
    }

    pub(crate) fn as_shell(&self) -> Option<&ShellCommand> {
        match self {
            Self::Shell(shell) => Some(shell),
            _ => None,
        }
    }
}

impl ShellCommand {
    /// Identifies the command in a state file, without revealing it.
    pub(crate) fn fingerprint(&self) -> String {
        sha256(format!("{:?} {}", self.directory, self.command).as_bytes())
    }
}

/// Lists what may be a patch: some of the arguments, or the whole input.
fn list_patches(input: &Value) -> impl Iterator<Item = &str> {
    PATCH_ARGUMENTS
        .into_iter()
        .filter_map(move |name| input.get(name)?.as_str())
        .chain(input.as_str())
}

/// Collects the files that the arguments name, including those in lists of edits.
fn collect_named_files(input: &Value, files: &mut Vec<String>) {
    match input {
        Value::Object(arguments) => {
            for (name, value) in arguments {
                if FILE_ARGUMENTS.contains(&name.as_str()) {
                    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
                    let names = values.iter().filter_map(Value::as_str).filter(|name| !name.is_empty());
                    files.extend(names.map(str::to_owned));
                }

                // Each edit in a list names a file. Anything else is content, where a file name means nothing.
                if value.is_array() {
                    collect_named_files(value, files);
                }
            }
        }
        Value::Array(edits) => {
            for edit in edits.iter().filter(|edit| edit.is_object()) {
                collect_named_files(edit, files);
            }
        }
        _ => {}
    }
}

/// Accepts a string, a call of a shell such as `["bash", "-lc", "make"]`, or a list of commands.
fn to_command_line(value: &Value) -> Option<String> {
    let line = match value {
        Value::String(line) => line.clone(),
        Value::Array(items) => {
            let items: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
            match items.as_slice() {
                [shell, option, script] if option.starts_with('-') && shell.ends_with("sh") => (*script).to_owned(),
                commands => commands.join("\n"),
            }
        }
        _ => return None,
    };

    (!line.is_empty()).then_some(line)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PATCH: &str = "*** Begin Patch\n*** Update File: src/a.rs\n@@\n-a\n+b\n*** Add File: b.rs\n+x\n*** End Patch";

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
                Change::from_tool_input(ToolKind::Edit, &input),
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
            assert_eq!(
                Change::from_tool_input(ToolKind::Edit, &input),
                Change::UnknownFiles,
                "{input}"
            );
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
            let Change::Shell(shell) = Change::from_tool_input(ToolKind::SystemShell, &input) else {
                panic!("{input}")
            };
            assert_eq!(
                (shell.command.as_str(), shell.directory.as_deref()),
                (command, directory),
                "{input}"
            );
        }

        assert_eq!(
            Change::from_tool_input(ToolKind::SystemShell, &json!({"pid": 7})),
            Change::Nothing
        );
    }

    #[test]
    fn stored_forms_match_those_of_released_versions() {
        let change = Change::from_tool_input(ToolKind::PosixShell, &json!({"command": "make", "cwd": "src"}));

        assert_eq!(
            json!(change),
            json!({"Shell": {"command": "make", "language": "Sh", "directory": "src", "stays": false}})
        );
        assert_eq!(json!(Change::UnknownFiles), json!("Unreadable"));
    }
}
