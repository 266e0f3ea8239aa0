//! The coding agents with hooks that AgentCoord answers: one record for each program, in [`all`].
//!
//! A record says how the program names its events, tools and fields, how it reads an answer, and which files configure its
//! hooks and its MCP servers. The commands `hook` and `init` contain nothing about a single program.

#[path = "table.rs"]
mod all;

use agentcoord_system::programs::USES_POWERSHELL;
use serde_json::{Value, json};

pub(crate) use self::all::PROGRAMS;

/// The folders in which installers put `agentcoord`. A program that was started from the desktop does not have them in its
/// `PATH`.
pub(crate) const FOLDERS: [&str; 4] = ["~/.cargo/bin", "~/.local/bin", "/opt/homebrew/bin", "/usr/local/bin"];

/// The word with which the entry for shell commands calls the hook. Its time-out is long, so a command may wait for its turn.
pub(crate) const SHELL: &str = "shell";

/// Returns the beginning of a command for `sh`, which succeeds where `agentcoord` is installed.
///
/// Gemini CLI replaces `$PATH` in its settings by a value that can have spaces. It does not know `${PATH-}`, which means the
/// same to `sh`.
pub(crate) fn finding() -> String {
    format!(
        "PATH=${{PATH-}}:{}; command -v agentcoord >/dev/null",
        FOLDERS.join(":")
    )
}

#[derive(Debug)]
pub(crate) struct Program {
    /// Its name on the command line.
    pub(crate) name: &'static str,
    /// Its name for people.
    pub(crate) title: &'static str,
    /// Its word in generated names of agents.
    pub(crate) word: &'static str,
    /// Other programs that run the hooks of this one's configuration file: the field by which their events differ, and
    /// their word; none when their answers are not known.
    pub(crate) guests: &'static [(&'static str, Option<&'static str>)],
    /// Where its events have what a hook needs.
    pub(crate) fields: Fields,
    pub(crate) events: &'static [(&'static str, Moment)],
    /// The moments at which its model reads what a hook says.
    pub(crate) hears: &'static [Moment],
    /// Its tools that change files.
    pub(crate) tools: &'static [(&'static str, Tool)],
    /// How it reads an answer.
    pub(crate) form: Form,
    pub(crate) binary: &'static str,
    /// The folder with its configuration, in a home directory or a repository.
    pub(crate) folder: &'static str,
    /// The configuration of its hooks.
    pub(crate) hooks: Hooks,
    /// What a person must do before the program runs the hooks, or should know.
    pub(crate) advice: Option<&'static str>,
    /// The configuration of its MCP servers, if it has one in a repository.
    pub(crate) servers: Option<Servers>,
}

/// JSON pointers into an event. The first one that leads to a value counts.
#[derive(Debug)]
pub(crate) struct Fields {
    pub(crate) event: &'static [&'static str],
    /// The session. Without one, all events of a process belong to one session.
    pub(crate) session: &'static [&'static str],
    /// The working directory; without one, that of the hook.
    pub(crate) cwd: &'static [&'static str],
    /// The tool that runs.
    pub(crate) tool: &'static [&'static str],
    pub(crate) input: &'static [&'static str],
}

/// The moments of a conversation at which a hook acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    /// A session starts or continues.
    Begin,
    /// A subagent starts.
    SubagentBegin,
    /// A person has written a prompt.
    Prompt,
    /// A tool is about to run.
    Before,
    /// The program asks its user whether a tool may run.
    Permission,
    /// A tool has run.
    After,
    /// The agent's turn ends.
    Idle,
    /// A subagent ends.
    SubagentEnd,
    /// The session ends.
    End,
}

/// What a tool does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tool {
    /// It changes files that its arguments name.
    Edit,
    /// It runs a command in the usual shell of the system.
    Shell,
    /// It runs a command in a shell that understands `sh`, also on Windows.
    Sh,
    /// It runs a command in PowerShell.
    PowerShell,
    /// It asks the user at the terminal, and no hook can answer for them.
    Question,
}

/// The fields of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Those of Claude Code.
    Claude,
    /// Those of Gemini CLI.
    Gemini,
    /// Those of Cursor.
    Cursor,
    /// Those of Cline.
    Cline,
    /// No fields. A refusal is the exit code 2, with the reason on stderr.
    ExitCode,
}

/// Where a program looks for hooks, relative to the worktree root.
#[derive(Debug)]
pub(crate) enum Hooks {
    /// A file of JSON, with a list of entries for each event.
    Json {
        file: &'static str,
        /// What a new file contains beside the hooks.
        start: Option<&'static str>,
        /// An entry. `$CALL` stands for the command of `sh`, `$BARE` for that of Windows, and `$EITHER` for one that is both.
        /// `$MATCHER` stands for the tools, where the event has one, and `$SECONDS` for the time that the hook may take.
        entry: &'static str,
        /// The tools that edit files, as a pattern.
        edits: &'static str,
        /// The tools that run shell commands, as a pattern.
        shells: &'static str,
        /// The entry before a shell command, which may wait for its turn; none: `entry`.
        turn: Option<&'static str>,
        /// A file of the same program in which hooks may stand too, and the key; the program reads only one of the two.
        rival: Option<(&'static str, &'static str)>,
        /// The setting that switches all hooks off.
        switch: Option<Switch>,
    },
    /// Files that belong to the hook alone, and their texts. `$CALL` and `$BARE` stand for the commands as above, and
    /// `$TURN` for the one before a shell command.
    Files(&'static [(&'static str, &'static str)]),
}

/// A setting that switches all hooks of a program off.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Switch {
    /// The files that can have it, below the worktree root or the home directory. The first one that has it counts.
    pub(crate) files: &'static [&'static str],
    /// The JSON pointer of the setting.
    pub(crate) key: &'static str,
    /// The value that means off.
    pub(crate) off: bool,
}

/// The file in which a program looks for MCP servers, relative to the worktree root.
#[derive(Debug)]
pub(crate) enum Servers {
    /// A file of JSON: its possible names, the key of the object with the servers, and the value for a server.
    Json {
        files: &'static [&'static str],
        key: &'static str,
        server: &'static str,
    },
    /// A file of TOML, with a table for each server.
    Toml { file: &'static str },
}

/// How a hook answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// It prints this, and succeeds.
    Print(String),
    /// It prints this to stderr, and fails with exit code 2.
    Fail(String),
}

/// The answer to an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// The program goes on.
    Silence,
    /// The program goes on, and its model reads this.
    Tell(String),
    /// The tool does not run, and the model reads why.
    Refuse(String),
    /// The turn goes on, and the model reads why.
    Continue(String),
    /// A person has answered a permission prompt with yes.
    Allow,
    /// A person has answered a permission prompt with no, and the model reads why.
    Deny(String),
}

impl Program {
    /// Returns the program with this name, or the one that shares its configuration with a program of this name.
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        let is_guest = |program: &&Self| program.guests.iter().any(|(_, word)| *word == Some(name));
        PROGRAMS
            .iter()
            .find(|program| program.name == name)
            .or_else(|| PROGRAMS.iter().find(is_guest))
    }

    pub(crate) fn names() -> String {
        PROGRAMS
            .iter()
            .map(|program| program.name)
            .collect::<Vec<_>>()
            .join(", ")
    }

    pub(crate) fn call(&self) -> String {
        format!("agentcoord hook {}", self.name)
    }

    /// Returns the command line in its configuration. With `word`, the hook does more than usual.
    ///
    /// It never fails by accident, because some programs refuse an edit when a hook fails. Where `agentcoord` is missing,
    /// `cat` reads the event, because a program that cannot write it reports an error. `cat` runs in the background, as some
    /// programs never end the event. `sh` is named because some programs start hooks in the shell of the user, such as
    /// fish.
    ///
    /// Users commit this text, and Codex skips a hook with another text until each user trusts it again. So it never changes.
    pub(crate) fn command_line(&self, word: &str) -> String {
        // These programs read a refusal from the exit code. All others must see no failure.
        let refusal = match self.form {
            Form::ExitCode => "[ $? -eq 2 ] && exit 2; ",
            _ => "",
        };
        let call = self.bare_call(word);
        format!(
            "sh -c '{} && {call} || {{ {refusal}cat <&3 >/dev/null 2>&1 & }} 3<&0'",
            finding()
        )
    }

    /// Returns the same for every shell of Windows, which need not have `sh`.
    pub(crate) fn bare_call(&self, word: &str) -> String {
        [&self.call(), word].join(" ").trim_end().to_owned()
    }

    /// Returns a line for a program that runs one text in `sh` or in PowerShell, as a string of JSON without its quotes.
    /// Claude Code and Copilot CLI refuse every edit when PowerShell fails on it.
    ///
    /// The two read `\''` differently. For `sh` it opens a quote, which hides the part for PowerShell. PowerShell runs that
    /// part, and takes the rest for a comment.
    pub(crate) fn line_for_either(&self, word: &str) -> String {
        let powershell = format!(
            "if (Get-Command agentcoord -ErrorAction Ignore) {{ {} }}",
            self.bare_call(word)
        );
        format!(
            r"echo \\'' | Out-Null; {powershell}; exit 0 #' >/dev/null; {}",
            self.command_line(word)
        )
    }

    /// Returns whether its hooks run through `sh` on this system.
    pub(crate) fn needs_sh(&self) -> bool {
        let text = match self.hooks {
            Hooks::Json { entry, .. } => entry,
            Hooks::Files(files) => files[0].1,
        };
        !(USES_POWERSHELL && (text.contains("$BARE") || text.contains("$EITHER")))
    }

    /// Returns the command line that an earlier version has written.
    pub(crate) fn earlier_command_line(&self) -> String {
        let otherwise = match self.form {
            Form::ExitCode => "[ $? -ne 2 ] || exit 2",
            _ => "exit 0",
        };
        format!(
            "command -v agentcoord >/dev/null 2>&1 || exit 0; {} || {otherwise}",
            self.call()
        )
    }

    /// Returns an event in the program's form, for a check of its hooks.
    pub(crate) fn sample(&self, cwd: &str) -> Value {
        let Fields {
            event,
            session,
            cwd: place,
            ..
        } = &self.fields;
        let mut sample = json!({});
        for (pointers, text) in [(event, self.events[0].0), (session, "check"), (place, cwd)] {
            // An index makes an object of a null, so the objects on the way are created.
            *pointers[0]
                .split('/')
                .skip(1)
                .fold(&mut sample, |value, part| &mut value[part]) = json!(text);
        }
        sample
    }

    /// Returns the word of the program that has sent an event; none when its answers are not known.
    pub(crate) fn sender(&self, event: &Value) -> Option<&'static str> {
        // A guest has a field that this program does not send.
        let guest = self.guests.iter().find(|(field, _)| event.get(field).is_some());
        guest.map_or(Some(self.word), |(_, word)| *word)
    }

    pub(crate) fn moment(&self, event: &str) -> Option<Moment> {
        self.events
            .iter()
            .find(|(name, _)| *name == event)
            .map(|(_, moment)| *moment)
    }

    /// Returns what a tool of this program or of a guest does. Copilot CLI calls its shell `Bash`, whichever it is.
    pub(crate) fn tool(&self, sender: &str, tool: &str) -> Option<Tool> {
        let (_, tool) = self.tools.iter().find(|(name, _)| *name == tool)?;
        Some(if *tool == Tool::Sh && sender != self.word {
            Tool::Shell
        } else {
            *tool
        })
    }

    /// Returns whether a tool asks the user something that no hook can answer.
    pub(crate) fn asks(&self, tool: &str) -> bool {
        self.tool(self.word, tool) == Some(Tool::Question)
    }

    /// Returns the answer in the program's form; none: it prints nothing.
    pub(crate) fn answer(&self, event: &str, reply: Reply) -> Option<Answer> {
        let fields = match (self.form, reply) {
            (_, Reply::Silence) => return None,
            (Form::ExitCode, Reply::Tell(text) | Reply::Continue(text)) => return Some(Answer::Print(text)),
            (Form::ExitCode, Reply::Refuse(reason)) => return Some(Answer::Fail(reason)),
            (Form::Claude | Form::Gemini, Reply::Continue(reason)) => json!({"decision": "block", "reason": reason}),
            (Form::Claude | Form::Gemini, Reply::Tell(text)) => {
                json!({"hookSpecificOutput": {"hookEventName": event, "additionalContext": text}})
            }
            (Form::Claude, Reply::Refuse(reason)) => json!({"hookSpecificOutput": {
                "hookEventName": event,
                "permissionDecision": "deny",
                "permissionDecisionReason": reason,
            }}),
            (Form::Claude, Reply::Allow) => {
                json!({"hookSpecificOutput": {"hookEventName": event, "decision": {"behavior": "allow"}}})
            }
            (Form::Claude, Reply::Deny(reason)) => json!({"hookSpecificOutput": {
                "hookEventName": event,
                "decision": {"behavior": "deny", "message": reason},
            }}),
            // These programs have no event for their prompts.
            (_, Reply::Allow | Reply::Deny(_)) => return None,
            (Form::Gemini, Reply::Refuse(reason)) => json!({"decision": "deny", "reason": reason}),
            (Form::Cursor, Reply::Continue(reason)) => json!({"followup_message": reason}),
            (Form::Cursor, Reply::Tell(text)) => json!({"additional_context": text}),
            (Form::Cursor, Reply::Refuse(reason)) => {
                json!({"permission": "deny", "user_message": reason, "agent_message": reason})
            }
            (Form::Cline, Reply::Tell(text) | Reply::Continue(text)) => {
                json!({"cancel": false, "contextModification": text})
            }
            (Form::Cline, Reply::Refuse(reason)) => json!({"cancel": true, "errorMessage": reason}),
        };
        Some(Answer::Print(fields.to_string()))
    }
}
