//! The records of all programs.

use super::{Fields, Form, Hooks, Moment, Program, Servers, Switch, Tool};

/// Events of programs that have taken their names from Claude Code.
const EVENTS: &[(&str, Moment)] = &[
    ("SessionStart", Moment::Begin),
    ("SubagentStart", Moment::SubagentBegin),
    ("UserPromptSubmit", Moment::Prompt),
    ("PreToolUse", Moment::Before),
    ("PermissionRequest", Moment::Permission),
    ("PostToolUse", Moment::After),
    ("Stop", Moment::Idle),
    ("SubagentStop", Moment::SubagentEnd),
    ("SessionEnd", Moment::End),
];

/// The same, where a tool that fails has an event of its own.
const CLAUDE_EVENTS: &[(&str, Moment)] = &[
    ("SessionStart", Moment::Begin),
    ("SubagentStart", Moment::SubagentBegin),
    ("UserPromptSubmit", Moment::Prompt),
    ("PreToolUse", Moment::Before),
    ("PermissionRequest", Moment::Permission),
    ("PostToolUse", Moment::After),
    ("PostToolUseFailure", Moment::After),
    ("Stop", Moment::Idle),
    ("SubagentStop", Moment::SubagentEnd),
    ("SessionEnd", Moment::End),
];

const CLAUDE_HEARS: &[Moment] = &[
    Moment::Begin,
    Moment::SubagentBegin,
    Moment::Prompt,
    Moment::Before,
    Moment::After,
];

/// The fields of most programs. VS Code has its own names for two of them.
const FIELDS: Fields = Fields {
    event: &["/hook_event_name", "/hookEventName"],
    session: &["/session_id", "/sessionId"],
    cwd: &["/cwd"],
    tool: &["/tool_name"],
    input: &["/tool_input"],
};

/// An entry with a list of commands.
const ENTRY: &str = r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$EITHER", "timeout": $SECONDS }] }"#;

/// The entry before a shell command. The program shows the message while the hook waits.
const TURN: &str = r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$EITHER", "timeout": $SECONDS, "statusMessage": "agentcoord: waiting for its turn" }] }"#;

/// The same for Codex, which has a field for the command on Windows.
const CODEX_ENTRY: &str = r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$CALL", "commandWindows": "$BARE", "timeout": $SECONDS }] }"#;

const CODEX_TURN: &str = r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$CALL", "commandWindows": "$BARE", "timeout": $SECONDS, "statusMessage": "agentcoord: waiting for its turn" }] }"#;

/// A server as most programs describe it. Copilot CLI offers no tool without the last field.
const SERVER: &str = r#"{ "type": "stdio", "command": "agentcoord", "args": ["mcp"], "tools": ["*"] }"#;

/// A hook that is a program of its own.
const SCRIPT: &str = "#!/bin/sh\n$CALL\n";

/// All programs.
pub(crate) static PROGRAMS: [Program; 10] = [
    Program {
        name: "claude-code",
        title: "Claude Code",
        word: "claude",
        // `init` also writes hooks for Cursor itself, so its events to these mean nothing. Copilot CLI and VS Code have no
        // others.
        guests: &[
            ("cursor_version", None),
            ("hookEventName", Some("vscode")),
            ("timestamp", Some("copilot")),
        ],
        fields: FIELDS,
        events: CLAUDE_EVENTS,
        hears: CLAUDE_HEARS,
        tools: &[
            ("Edit", Tool::Edit),
            ("Write", Tool::Edit),
            ("MultiEdit", Tool::Edit),
            ("NotebookEdit", Tool::Edit),
            ("Bash", Tool::Sh),
            ("Monitor", Tool::Sh),
            ("PowerShell", Tool::PowerShell),
            ("AskUserQuestion", Tool::Question),
            ("ExitPlanMode", Tool::Question),
            // VS Code runs the hooks of this file for its own tools.
            ("replace_string_in_file", Tool::Edit),
            ("create_file", Tool::Edit),
            ("editFiles", Tool::Edit),
            ("apply_patch", Tool::Edit),
            ("edit_notebook_file", Tool::Edit),
            ("insert_edit_into_file", Tool::Edit),
            ("multi_replace_string_in_file", Tool::Edit),
            ("run_in_terminal", Tool::Shell),
        ],
        form: Form::Claude,
        binary: "claude",
        folder: ".claude",
        hooks: Hooks::Json {
            file: ".claude/settings.json",
            start: None,
            entry: ENTRY,
            edits: "Edit|Write|MultiEdit|NotebookEdit",
            shells: "Bash|Monitor|PowerShell",
            turn: Some(TURN),
            rival: None,
            switch: Some(Switch {
                files: &[
                    ".claude/settings.local.json",
                    ".claude/settings.json",
                    "~/.claude/settings.json",
                ],
                key: "/disableAllHooks",
                off: true,
            }),
        },
        advice: None,
        servers: Some(Servers::Json {
            files: &[".mcp.json"],
            key: "mcpServers",
            server: SERVER,
        }),
    },
    Program {
        name: "codex",
        title: "Codex",
        word: "codex",
        guests: &[],
        fields: FIELDS,
        events: EVENTS,
        hears: CLAUDE_HEARS,
        tools: &[("apply_patch", Tool::Edit), ("Bash", Tool::Shell)],
        form: Form::Claude,
        binary: "codex",
        folder: ".codex",
        hooks: Hooks::Json {
            file: ".codex/hooks.json",
            start: None,
            entry: CODEX_ENTRY,
            edits: "apply_patch",
            shells: "Bash",
            turn: Some(CODEX_TURN),
            rival: Some((".codex/config.toml", "hooks")),
            switch: Some(Switch {
                files: &[".codex/config.toml", "~/.codex/config.toml"],
                key: "/features/hooks",
                off: false,
            }),
        },
        advice: Some("run `codex` here and type /hooks: it skips new hooks silently until you trust them"),
        servers: Some(Servers::Toml {
            file: ".codex/config.toml",
        }),
    },
    Program {
        name: "cursor",
        title: "Cursor",
        word: "cursor",
        guests: &[],
        fields: FIELDS,
        events: &[
            ("sessionStart", Moment::Begin),
            ("beforeSubmitPrompt", Moment::Prompt),
            ("preToolUse", Moment::Before),
            ("postToolUse", Moment::After),
            ("postToolUseFailure", Moment::After),
            ("subagentStart", Moment::SubagentBegin),
            ("subagentStop", Moment::SubagentEnd),
            ("stop", Moment::Idle),
            ("sessionEnd", Moment::End),
        ],
        hears: &[Moment::Begin, Moment::After],
        tools: &[("Write", Tool::Edit), ("Delete", Tool::Edit), ("Shell", Tool::Shell)],
        form: Form::Cursor,
        binary: "cursor",
        folder: ".cursor",
        hooks: Hooks::Json {
            file: ".cursor/hooks.json",
            start: Some("{\n  \"version\": 1\n}\n"),
            entry: r#"{ $MATCHER"command": "$CALL", "timeout": 10 }"#,
            edits: "Write|Delete",
            shells: "Shell",
            turn: None,
            rival: None,
            switch: None,
        },
        advice: None,
        servers: Some(Servers::Json {
            files: &[".cursor/mcp.json"],
            key: "mcpServers",
            server: SERVER,
        }),
    },
    Program {
        name: "gemini",
        title: "Gemini CLI",
        word: "gemini",
        guests: &[],
        fields: FIELDS,
        events: &[
            ("SessionStart", Moment::Begin),
            ("BeforeAgent", Moment::Prompt),
            ("BeforeTool", Moment::Before),
            ("AfterTool", Moment::After),
            ("AfterAgent", Moment::Idle),
            ("SessionEnd", Moment::End),
        ],
        hears: &[Moment::Begin, Moment::Prompt, Moment::After],
        tools: &[
            ("write_file", Tool::Edit),
            ("replace", Tool::Edit),
            ("run_shell_command", Tool::Shell),
        ],
        form: Form::Gemini,
        binary: "gemini",
        folder: ".gemini",
        hooks: Hooks::Json {
            file: ".gemini/settings.json",
            start: None,
            // The time is in milliseconds.
            entry: r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$EITHER", "timeout": $SECONDS000 }] }"#,
            edits: "^(write_file|replace)$",
            shells: "^run_shell_command$",
            turn: Some(
                r#"{ $MATCHER"hooks": [{ "name": "agentcoord: waiting for its turn", "type": "command", "command": "$EITHER", "timeout": $SECONDS000 }] }"#,
            ),
            rival: None,
            switch: None,
        },
        advice: Some("run `gemini` here and trust the folder: it runs no hooks of other folders"),
        servers: Some(Servers::Json {
            files: &[".gemini/settings.json"],
            key: "mcpServers",
            server: r#"{ "command": "agentcoord", "args": ["mcp"] }"#,
        }),
    },
    Program {
        name: "opencode",
        title: "opencode",
        word: "opencode",
        guests: &[],
        // The plugin gives the events this form.
        fields: FIELDS,
        events: EVENTS,
        hears: &[Moment::After],
        tools: &[
            ("edit", Tool::Edit),
            ("write", Tool::Edit),
            ("apply_patch", Tool::Edit),
            ("bash", Tool::Shell),
        ],
        form: Form::Claude,
        binary: "opencode",
        folder: ".opencode",
        hooks: Hooks::Files(&[(".opencode/plugins/agentcoord.js", include_str!("templates/opencode.js"))]),
        advice: Some(
            "with a plugin, it waits about a minute for npm when it starts without a network; `offline=true` in ~/.npmrc \
             prevents that",
        ),
        servers: Some(Servers::Json {
            files: &["opencode.json", "opencode.jsonc"],
            key: "mcp",
            server: r#"{ "type": "local", "command": ["agentcoord", "mcp"] }"#,
        }),
    },
    Program {
        name: "goose",
        title: "Goose",
        word: "goose",
        guests: &[],
        fields: Fields {
            event: &["/event"],
            cwd: &["/working_dir"],
            ..FIELDS
        },
        events: CLAUDE_EVENTS,
        hears: &[],
        tools: &[("write", Tool::Edit), ("edit", Tool::Edit), ("shell", Tool::Shell)],
        form: Form::ExitCode,
        binary: "goose",
        folder: ".config/goose",
        hooks: Hooks::Files(&[
            (
                ".agents/plugins/agentcoord/plugin.json",
                "{ \"name\": \"agentcoord\", \"version\": \"1.0.0\", \"description\": \"Locks files before an edit.\" }\n",
            ),
            (
                ".agents/plugins/agentcoord/hooks/hooks.json",
                include_str!("templates/goose.json"),
            ),
        ]),
        advice: None,
        servers: None,
    },
    Program {
        name: "cline",
        title: "Cline",
        word: "cline",
        guests: &[],
        fields: Fields {
            event: &["/hookName"],
            session: &["/taskId"],
            cwd: &["/workspaceRoots/0"],
            tool: &[
                "/preToolUse/toolName",
                "/postToolUse/toolName",
                "/tool_call/name",
                "/tool_result/name",
            ],
            input: &[
                "/preToolUse/parameters",
                "/postToolUse/parameters",
                "/tool_call/input",
                "/tool_result/input",
            ],
        },
        events: &[
            ("TaskStart", Moment::Begin),
            ("TaskResume", Moment::Begin),
            ("agent_start", Moment::Begin),
            ("agent_resume", Moment::Begin),
            ("prompt_submit", Moment::Prompt),
            ("PreToolUse", Moment::Before),
            ("tool_call", Moment::Before),
            ("PostToolUse", Moment::After),
            ("tool_result", Moment::After),
            ("agent_end", Moment::Idle),
            ("agent_abort", Moment::Idle),
            ("agent_error", Moment::Idle),
            ("session_shutdown", Moment::End),
            ("TaskComplete", Moment::End),
            ("TaskCancel", Moment::End),
        ],
        hears: &[Moment::Begin, Moment::Before, Moment::After],
        tools: &[
            ("write_to_file", Tool::Edit),
            ("replace_in_file", Tool::Edit),
            ("editor", Tool::Edit),
            ("apply_patch", Tool::Edit),
            ("execute_command", Tool::Shell),
            ("run_commands", Tool::Shell),
        ],
        form: Form::Cline,
        binary: "cline",
        folder: ".clinerules",
        hooks: Hooks::Files(&[
            (".clinerules/hooks/PreToolUse", SCRIPT),
            (".clinerules/hooks/PostToolUse", SCRIPT),
            (".clinerules/hooks/TaskStart", SCRIPT),
            (".clinerules/hooks/TaskResume", SCRIPT),
            (".clinerules/hooks/UserPromptSubmit", SCRIPT),
            (".clinerules/hooks/TaskError", SCRIPT),
            (".clinerules/hooks/TaskComplete", SCRIPT),
            (".clinerules/hooks/TaskCancel", SCRIPT),
            (".clinerules/hooks/SessionShutdown", SCRIPT),
        ]),
        advice: Some("switch hooks on in its settings"),
        servers: None,
    },
    Program {
        name: "windsurf",
        title: "Windsurf",
        word: "windsurf",
        guests: &[],
        // The event says which tool runs.
        fields: Fields {
            event: &["/agent_action_name"],
            session: &["/trajectory_id"],
            cwd: &["/tool_info/cwd"],
            tool: &["/agent_action_name"],
            input: &["/tool_info"],
        },
        events: &[
            ("pre_write_code", Moment::Before),
            ("post_write_code", Moment::After),
            ("pre_run_command", Moment::Before),
            ("post_run_command", Moment::After),
        ],
        hears: &[],
        tools: &[
            ("pre_write_code", Tool::Edit),
            ("post_write_code", Tool::Edit),
            ("pre_run_command", Tool::Shell),
            ("post_run_command", Tool::Shell),
        ],
        form: Form::ExitCode,
        binary: "windsurf",
        folder: ".windsurf",
        hooks: Hooks::Json {
            file: ".windsurf/hooks.json",
            start: None,
            entry: r#"{ "command": "$CALL", "show_output": false }"#,
            edits: "",
            shells: "",
            turn: None,
            rival: None,
            switch: None,
        },
        advice: None,
        servers: None,
    },
    Program {
        name: "kiro",
        title: "Kiro",
        word: "kiro",
        guests: &[],
        fields: FIELDS,
        events: &[
            ("agentSpawn", Moment::Begin),
            ("userPromptSubmit", Moment::Prompt),
            ("preToolUse", Moment::Before),
            ("postToolUse", Moment::After),
            ("PreToolUse", Moment::Before),
            ("PostToolUse", Moment::After),
        ],
        hears: &[Moment::Begin, Moment::Prompt],
        tools: &[
            ("fs_write", Tool::Edit),
            ("str_replace", Tool::Edit),
            ("fs_append", Tool::Edit),
            ("delete_file", Tool::Edit),
            ("execute_bash", Tool::Shell),
        ],
        form: Form::ExitCode,
        binary: "kiro-cli",
        folder: ".kiro",
        hooks: Hooks::Files(&[(".kiro/hooks/agentcoord.json", include_str!("templates/kiro.json"))]),
        advice: None,
        servers: Some(Servers::Json {
            files: &[".kiro/settings/mcp.json"],
            key: "mcpServers",
            server: SERVER,
        }),
    },
    Program {
        name: "amp",
        title: "Amp",
        word: "amp",
        guests: &[],
        // The plugin gives the events this form.
        fields: FIELDS,
        events: EVENTS,
        hears: &[],
        tools: &[("edit", Tool::Edit), ("shell", Tool::Shell)],
        form: Form::Claude,
        binary: "amp",
        folder: ".amp",
        hooks: Hooks::Files(&[(".amp/plugins/agentcoord.ts", include_str!("templates/amp.ts"))]),
        advice: None,
        servers: None,
    },
];
