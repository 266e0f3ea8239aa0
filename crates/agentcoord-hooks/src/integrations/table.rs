//! The table of supported coding agents.

use super::config::{CompetingFile, HookConfig, JsonHookConfig, McpConfig, OffSwitch, OwnedFile};
use super::event::{EventFields, EventKind, ToolKind};
use super::response::ResponseFormat;
use super::{Guest, Integration};

/// The events of coding agents that have adopted Claude Code's names.
const STANDARD_EVENTS: &[(&str, EventKind)] = &[
    ("SessionStart", EventKind::SessionStart),
    ("SubagentStart", EventKind::SubagentStart),
    ("UserPromptSubmit", EventKind::UserPromptSubmit),
    ("PreToolUse", EventKind::PreToolUse),
    ("PermissionRequest", EventKind::PermissionRequest),
    ("PostToolUse", EventKind::PostToolUse),
    ("Stop", EventKind::Stop),
    ("Interrupt", EventKind::Interrupt),
    ("SubagentStop", EventKind::SubagentStop),
    ("SessionEnd", EventKind::SessionEnd),
];

/// The standard events, plus separate ones for a tool or a turn that failed.
const CLAUDE_EVENTS: &[(&str, EventKind)] = &[
    ("SessionStart", EventKind::SessionStart),
    ("SubagentStart", EventKind::SubagentStart),
    ("UserPromptSubmit", EventKind::UserPromptSubmit),
    ("PreToolUse", EventKind::PreToolUse),
    ("PermissionRequest", EventKind::PermissionRequest),
    ("PostToolUse", EventKind::PostToolUse),
    ("PostToolUseFailure", EventKind::PostToolUse),
    ("Stop", EventKind::Stop),
    ("StopFailure", EventKind::Interrupt),
    ("Interrupt", EventKind::Interrupt),
    ("SubagentStop", EventKind::SubagentStop),
    ("SessionEnd", EventKind::SessionEnd),
];

const CLAUDE_CONTEXT_EVENTS: &[EventKind] = &[
    EventKind::SessionStart,
    EventKind::SubagentStart,
    EventKind::UserPromptSubmit,
    EventKind::PreToolUse,
    EventKind::PostToolUse,
];

/// The fields that most coding agents use. VS Code spells two of them differently.
const STANDARD_FIELDS: EventFields = EventFields {
    event: &["/hook_event_name", "/hookEventName"],
    session: &["/session_id", "/sessionId"],
    cwd: &["/cwd"],
    tool: &["/tool_name"],
    input: &["/tool_input"],
};

/// A hook entry that holds a list of commands.
const CLAUDE_ENTRY: &str = r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$SHORT", "timeout": $SECONDS }] }"#;

/// The entry for shell commands. The status message is shown while the hook waits for a build slot.
const CLAUDE_SHELL_ENTRY: &str = r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$SHORT", "timeout": $SECONDS, "statusMessage": "agentcoord: waiting for a build slot" }] }"#;

/// The entry that waits for news. If it exits with 2, Claude Code starts a turn and shows the model its stderr.
const CLAUDE_WAKE_ENTRY: &str =
    r#"{ "hooks": [{ "type": "command", "command": "$SHORT", "timeout": $SECONDS, "asyncRewake": true }] }"#;

/// Codex has a separate field for the command to run on Windows.
const CODEX_ENTRY: &str = r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$CALL", "commandWindows": "$BARE", "timeout": $SECONDS }] }"#;

const CODEX_SHELL_ENTRY: &str = r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$CALL", "commandWindows": "$BARE", "timeout": $SECONDS, "statusMessage": "agentcoord: waiting for a build slot" }] }"#;

/// Our MCP server, as most coding agents define one. Copilot CLI won't offer any tools without the last field.
const STDIO_SERVER: &str = r#"{ "type": "stdio", "command": "agentcoord", "args": ["mcp"], "tools": ["*"] }"#;

/// A hook that's an executable file.
const HOOK_SCRIPT: &str = "#!/bin/sh\n$CALL\n";

/// All supported coding agents.
pub static INTEGRATIONS: [Integration; 10] = [
    Integration {
        name: "claude-code",
        title: "Claude Code",
        short_name: "claude",
        // Cursor gets hooks of its own, so the events that it sends to these are ignored. Copilot CLI and VS Code rely
        // on these.
        guests: &[
            Guest {
                marker_field: "cursor_version",
                short_name: None,
            },
            Guest {
                marker_field: "hookEventName",
                short_name: Some("vscode"),
            },
            Guest {
                marker_field: "timestamp",
                short_name: Some("copilot"),
            },
        ],
        fields: STANDARD_FIELDS,
        events: CLAUDE_EVENTS,
        context_events: CLAUDE_CONTEXT_EVENTS,
        tools: &[
            ("Edit", ToolKind::Edit),
            ("Write", ToolKind::Edit),
            ("MultiEdit", ToolKind::Edit),
            ("NotebookEdit", ToolKind::Edit),
            ("Bash", ToolKind::PosixShell),
            ("Monitor", ToolKind::PosixShell),
            ("PowerShell", ToolKind::PowerShell),
            ("AskUserQuestion", ToolKind::Question),
            ("ExitPlanMode", ToolKind::Question),
            // These are VS Code's tools.
            ("replace_string_in_file", ToolKind::Edit),
            ("create_file", ToolKind::Edit),
            ("editFiles", ToolKind::Edit),
            ("apply_patch", ToolKind::Edit),
            ("edit_notebook_file", ToolKind::Edit),
            ("insert_edit_into_file", ToolKind::Edit),
            ("multi_replace_string_in_file", ToolKind::Edit),
            ("run_in_terminal", ToolKind::SystemShell),
        ],
        response_format: ResponseFormat::Claude,
        has_sandbox: false,
        binary: "claude",
        config_dir: ".claude",
        hooks: HookConfig::Json(JsonHookConfig {
            file: ".claude/settings.json",
            skeleton: None,
            entry: CLAUDE_ENTRY,
            edit_matcher: "Edit|Write|MultiEdit|NotebookEdit",
            shell_matcher: "Bash|Monitor|PowerShell",
            shell_entry: Some(CLAUDE_SHELL_ENTRY),
            mcp_matcher: Some("mcp__.*agentcoord__.*"),
            follows_every_tool: true,
            wake_entry: Some(CLAUDE_WAKE_ENTRY),
            brief_events: &[],
            competing_file: None,
            off_switch: Some(OffSwitch {
                files: &[
                    ".claude/settings.local.json",
                    ".claude/settings.json",
                    "~/.claude/settings.json",
                ],
                pointer: "/disableAllHooks",
                off_value: true,
            }),
        }),
        advice: None,
        mcp: Some(McpConfig::Json {
            files: &[".mcp.json"],
            key: "mcpServers",
            server: STDIO_SERVER,
        }),
    },
    Integration {
        name: "codex",
        title: "Codex",
        short_name: "codex",
        guests: &[],
        fields: STANDARD_FIELDS,
        events: STANDARD_EVENTS,
        context_events: CLAUDE_CONTEXT_EVENTS,
        tools: &[("apply_patch", ToolKind::Edit), ("Bash", ToolKind::SystemShell)],
        response_format: ResponseFormat::Claude,
        has_sandbox: true,
        binary: "codex",
        config_dir: ".codex",
        hooks: HookConfig::Json(JsonHookConfig {
            file: ".codex/hooks.json",
            skeleton: None,
            entry: CODEX_ENTRY,
            edit_matcher: "apply_patch",
            shell_matcher: "Bash",
            shell_entry: Some(CODEX_SHELL_ENTRY),
            mcp_matcher: None,
            follows_every_tool: false,
            wake_entry: None,
            brief_events: &["Interrupt", "SessionEnd"],
            competing_file: Some(CompetingFile {
                path: ".codex/config.toml",
                key: "hooks",
            }),
            off_switch: Some(OffSwitch {
                files: &[".codex/config.toml", "~/.codex/config.toml"],
                pointer: "/features/hooks",
                off_value: false,
            }),
        }),
        advice: Some("run `codex` here and type /hooks to trust the new hooks, or Codex will silently skip them"),
        mcp: Some(McpConfig::Toml {
            file: ".codex/config.toml",
        }),
    },
    Integration {
        name: "cursor",
        title: "Cursor",
        short_name: "cursor",
        guests: &[],
        fields: STANDARD_FIELDS,
        events: &[
            ("sessionStart", EventKind::SessionStart),
            ("beforeSubmitPrompt", EventKind::UserPromptSubmit),
            ("preToolUse", EventKind::PreToolUse),
            ("postToolUse", EventKind::PostToolUse),
            ("postToolUseFailure", EventKind::PostToolUse),
            ("subagentStart", EventKind::SubagentStart),
            ("subagentStop", EventKind::SubagentStop),
            ("stop", EventKind::Stop),
            ("sessionEnd", EventKind::SessionEnd),
        ],
        context_events: &[EventKind::SessionStart, EventKind::PostToolUse],
        tools: &[
            ("Write", ToolKind::Edit),
            ("Delete", ToolKind::Edit),
            ("Shell", ToolKind::SystemShell),
        ],
        response_format: ResponseFormat::Cursor,
        has_sandbox: false,
        binary: "cursor",
        config_dir: ".cursor",
        hooks: HookConfig::Json(JsonHookConfig {
            file: ".cursor/hooks.json",
            skeleton: Some("{\n  \"version\": 1\n}\n"),
            entry: r#"{ $MATCHER"command": "$CALL", "timeout": 10 }"#,
            edit_matcher: "Write|Delete",
            shell_matcher: "Shell",
            shell_entry: None,
            mcp_matcher: None,
            follows_every_tool: false,
            wake_entry: None,
            brief_events: &[],
            competing_file: None,
            off_switch: None,
        }),
        advice: None,
        mcp: Some(McpConfig::Json {
            files: &[".cursor/mcp.json"],
            key: "mcpServers",
            server: STDIO_SERVER,
        }),
    },
    Integration {
        name: "gemini",
        title: "Gemini CLI",
        short_name: "gemini",
        guests: &[],
        fields: STANDARD_FIELDS,
        events: &[
            ("SessionStart", EventKind::SessionStart),
            ("BeforeAgent", EventKind::UserPromptSubmit),
            ("BeforeTool", EventKind::PreToolUse),
            ("AfterTool", EventKind::PostToolUse),
            ("AfterAgent", EventKind::Stop),
            ("SessionEnd", EventKind::SessionEnd),
        ],
        context_events: &[
            EventKind::SessionStart,
            EventKind::UserPromptSubmit,
            EventKind::PostToolUse,
        ],
        tools: &[
            ("write_file", ToolKind::Edit),
            ("replace", ToolKind::Edit),
            ("run_shell_command", ToolKind::SystemShell),
        ],
        response_format: ResponseFormat::Gemini,
        has_sandbox: false,
        binary: "gemini",
        config_dir: ".gemini",
        hooks: HookConfig::Json(JsonHookConfig {
            file: ".gemini/settings.json",
            skeleton: None,
            // Its timeouts are in milliseconds.
            entry: r#"{ $MATCHER"hooks": [{ "type": "command", "command": "$EITHER", "timeout": $SECONDS000 }] }"#,
            edit_matcher: "^(write_file|replace)$",
            shell_matcher: "^run_shell_command$",
            shell_entry: Some(
                r#"{ $MATCHER"hooks": [{ "name": "agentcoord: waiting for a build slot", "type": "command", "command": "$EITHER", "timeout": $SECONDS000 }] }"#,
            ),
            mcp_matcher: None,
            follows_every_tool: false,
            wake_entry: None,
            brief_events: &[],
            competing_file: None,
            off_switch: None,
        }),
        advice: Some("run `gemini` here and trust the folder: Gemini CLI only runs hooks in trusted folders"),
        mcp: Some(McpConfig::Json {
            files: &[".gemini/settings.json"],
            key: "mcpServers",
            server: r#"{ "command": "agentcoord", "args": ["mcp"] }"#,
        }),
    },
    Integration {
        name: "opencode",
        title: "opencode",
        short_name: "opencode",
        guests: &[],
        // Our plugin translates its events into the standard ones.
        fields: STANDARD_FIELDS,
        events: STANDARD_EVENTS,
        context_events: &[EventKind::PostToolUse],
        tools: &[
            ("edit", ToolKind::Edit),
            ("write", ToolKind::Edit),
            ("apply_patch", ToolKind::Edit),
            ("bash", ToolKind::SystemShell),
        ],
        response_format: ResponseFormat::Claude,
        has_sandbox: false,
        binary: "opencode",
        config_dir: ".opencode",
        hooks: HookConfig::Files(&[OwnedFile::new(
            ".opencode/plugins/agentcoord.js",
            include_str!("templates/opencode.js"),
        )]),
        advice: Some(
            "with a plugin installed, starting offline takes about a minute while it waits for npm; to avoid that, \
             set `offline=true` in ~/.npmrc",
        ),
        mcp: Some(McpConfig::Json {
            files: &["opencode.json", "opencode.jsonc"],
            key: "mcp",
            server: r#"{ "type": "local", "command": ["agentcoord", "mcp"] }"#,
        }),
    },
    Integration {
        name: "goose",
        title: "Goose",
        short_name: "goose",
        guests: &[],
        fields: EventFields {
            event: &["/event"],
            cwd: &["/working_dir"],
            ..STANDARD_FIELDS
        },
        events: CLAUDE_EVENTS,
        context_events: &[],
        tools: &[
            ("write", ToolKind::Edit),
            ("edit", ToolKind::Edit),
            ("shell", ToolKind::SystemShell),
        ],
        response_format: ResponseFormat::ExitCode,
        has_sandbox: false,
        binary: "goose",
        config_dir: ".config/goose",
        hooks: HookConfig::Files(&[
            OwnedFile::new(
                ".agents/plugins/agentcoord/plugin.json",
                include_str!("templates/goose-plugin.json"),
            ),
            OwnedFile::new(
                ".agents/plugins/agentcoord/hooks/hooks.json",
                include_str!("templates/goose.json"),
            ),
        ]),
        advice: None,
        mcp: None,
    },
    Integration {
        name: "cline",
        title: "Cline",
        short_name: "cline",
        guests: &[],
        fields: EventFields {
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
            ("TaskStart", EventKind::SessionStart),
            ("TaskResume", EventKind::SessionStart),
            ("agent_start", EventKind::SessionStart),
            ("agent_resume", EventKind::SessionStart),
            ("prompt_submit", EventKind::UserPromptSubmit),
            ("PreToolUse", EventKind::PreToolUse),
            ("tool_call", EventKind::PreToolUse),
            ("PostToolUse", EventKind::PostToolUse),
            ("tool_result", EventKind::PostToolUse),
            ("agent_end", EventKind::Stop),
            ("agent_abort", EventKind::Stop),
            ("agent_error", EventKind::Stop),
            ("session_shutdown", EventKind::SessionEnd),
            ("TaskComplete", EventKind::SessionEnd),
            ("TaskCancel", EventKind::SessionEnd),
        ],
        context_events: &[EventKind::SessionStart, EventKind::PreToolUse, EventKind::PostToolUse],
        tools: &[
            ("write_to_file", ToolKind::Edit),
            ("replace_in_file", ToolKind::Edit),
            ("editor", ToolKind::Edit),
            ("apply_patch", ToolKind::Edit),
            ("execute_command", ToolKind::SystemShell),
            ("run_commands", ToolKind::SystemShell),
        ],
        response_format: ResponseFormat::Cline,
        has_sandbox: false,
        binary: "cline",
        config_dir: ".clinerules",
        hooks: HookConfig::Files(&[
            OwnedFile::new(".clinerules/hooks/PreToolUse", HOOK_SCRIPT),
            OwnedFile::new(".clinerules/hooks/PostToolUse", HOOK_SCRIPT),
            OwnedFile::new(".clinerules/hooks/TaskStart", HOOK_SCRIPT),
            OwnedFile::new(".clinerules/hooks/TaskResume", HOOK_SCRIPT),
            OwnedFile::new(".clinerules/hooks/UserPromptSubmit", HOOK_SCRIPT),
            OwnedFile::new(".clinerules/hooks/TaskError", HOOK_SCRIPT),
            OwnedFile::new(".clinerules/hooks/TaskComplete", HOOK_SCRIPT),
            OwnedFile::new(".clinerules/hooks/TaskCancel", HOOK_SCRIPT),
            OwnedFile::new(".clinerules/hooks/SessionShutdown", HOOK_SCRIPT),
        ]),
        advice: Some("enable hooks in its settings"),
        mcp: None,
    },
    Integration {
        name: "windsurf",
        title: "Windsurf",
        short_name: "windsurf",
        guests: &[],
        // The event's name also identifies the tool.
        fields: EventFields {
            event: &["/agent_action_name"],
            session: &["/trajectory_id"],
            cwd: &["/tool_info/cwd"],
            tool: &["/agent_action_name"],
            input: &["/tool_info"],
        },
        events: &[
            ("pre_write_code", EventKind::PreToolUse),
            ("post_write_code", EventKind::PostToolUse),
            ("pre_run_command", EventKind::PreToolUse),
            ("post_run_command", EventKind::PostToolUse),
        ],
        context_events: &[],
        tools: &[
            ("pre_write_code", ToolKind::Edit),
            ("post_write_code", ToolKind::Edit),
            ("pre_run_command", ToolKind::SystemShell),
            ("post_run_command", ToolKind::SystemShell),
        ],
        response_format: ResponseFormat::ExitCode,
        has_sandbox: false,
        binary: "windsurf",
        config_dir: ".windsurf",
        hooks: HookConfig::Json(JsonHookConfig {
            file: ".windsurf/hooks.json",
            skeleton: None,
            entry: r#"{ "command": "$CALL", "show_output": false }"#,
            edit_matcher: "",
            shell_matcher: "",
            shell_entry: None,
            mcp_matcher: None,
            follows_every_tool: false,
            wake_entry: None,
            brief_events: &[],
            competing_file: None,
            off_switch: None,
        }),
        advice: None,
        mcp: None,
    },
    Integration {
        name: "kiro",
        title: "Kiro",
        short_name: "kiro",
        guests: &[],
        fields: STANDARD_FIELDS,
        events: &[
            ("agentSpawn", EventKind::SessionStart),
            ("userPromptSubmit", EventKind::UserPromptSubmit),
            ("preToolUse", EventKind::PreToolUse),
            ("postToolUse", EventKind::PostToolUse),
            ("PreToolUse", EventKind::PreToolUse),
            ("PostToolUse", EventKind::PostToolUse),
        ],
        context_events: &[EventKind::SessionStart, EventKind::UserPromptSubmit],
        tools: &[
            ("fs_write", ToolKind::Edit),
            ("str_replace", ToolKind::Edit),
            ("fs_append", ToolKind::Edit),
            ("delete_file", ToolKind::Edit),
            ("execute_bash", ToolKind::SystemShell),
        ],
        response_format: ResponseFormat::ExitCode,
        has_sandbox: false,
        binary: "kiro-cli",
        config_dir: ".kiro",
        hooks: HookConfig::Files(&[OwnedFile::new(
            ".kiro/hooks/agentcoord.json",
            include_str!("templates/kiro.json"),
        )]),
        advice: None,
        mcp: Some(McpConfig::Json {
            files: &[".kiro/settings/mcp.json"],
            key: "mcpServers",
            server: STDIO_SERVER,
        }),
    },
    Integration {
        name: "amp",
        title: "Amp",
        short_name: "amp",
        guests: &[],
        // Our plugin translates its events into the standard ones.
        fields: STANDARD_FIELDS,
        events: STANDARD_EVENTS,
        context_events: &[],
        tools: &[("edit", ToolKind::Edit), ("shell", ToolKind::SystemShell)],
        response_format: ResponseFormat::Claude,
        has_sandbox: false,
        binary: "amp",
        config_dir: ".amp",
        hooks: HookConfig::Files(&[OwnedFile::new(
            ".amp/plugins/agentcoord.ts",
            include_str!("templates/amp.ts"),
        )]),
        advice: None,
        mcp: None,
    },
];
