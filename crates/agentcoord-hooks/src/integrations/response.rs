//! What a hook can reply, and how each coding agent expects that to be encoded.

use agentcoord_util::escape::escape_line;
use serde_json::{Value, json};

/// What a hook wants to happen after an event, independent of the coding agent.
///
/// Each string reaches the model as exactly one line, whatever it contains. So text from another agent can't add a line
/// that looks like ours.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Carry on as usual.
    Silence,
    /// Carry on, and show these lines to the model.
    AddContext(Vec<String>),
    /// Don't run the tool, and tell the model why.
    BlockTool(String),
    /// Don't end the turn yet, and tell the model why.
    ContinueTurn(Vec<String>),
    /// A person has approved a permission prompt.
    Allow,
    /// A person has rejected a permission prompt. Tell the model why.
    Deny(String),
}

impl Reply {
    /// Shows these lines to the model, or stays silent if there are none.
    pub(crate) fn from_lines(lines: &[String]) -> Self {
        if lines.is_empty() {
            Self::Silence
        } else {
            Self::AddContext(lines.to_vec())
        }
    }

    /// Shows one line to the model.
    pub(crate) fn from_line(line: String) -> Self {
        Self::AddContext(vec![line])
    }

    fn escape(self) -> Self {
        let escape_all = |lines: Vec<String>| lines.iter().map(|line| escape_for_model(line)).collect();

        match self {
            Self::Silence | Self::Allow => self,
            Self::AddContext(lines) => Self::AddContext(escape_all(lines)),
            Self::ContinueTurn(lines) => Self::ContinueTurn(escape_all(lines)),
            Self::BlockTool(reason) => Self::BlockTool(escape_for_model(&reason)),
            Self::Deny(reason) => Self::Deny(escape_for_model(&reason)),
        }
    }
}

/// Escapes a line, so that it can't close a tag that it's delivered in, such as `<system-reminder>`. Coding agents' tags
/// have a hyphen or an underscore, so a person's HTML arrives as it is.
pub(crate) fn escape_for_model(line: &str) -> String {
    let mut escaped = String::new();
    for (index, part) in escape_line(line).split("</").enumerate() {
        let name = part
            .trim_start()
            .split(|c: char| !c.is_alphanumeric() && !"-_".contains(c))
            .next();
        escaped += match name {
            _ if index == 0 => "",
            Some(name) if name.contains(['-', '_']) => r"<\/",
            _ => "</",
        };
        escaped += part;
    }
    escaped
}

/// A [`Reply`] that's been encoded for one coding agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// Print this to stdout, and exit with code 0.
    Print(String),
    /// Print this to stderr, and exit with code 2.
    Fail(String),
}

/// Adds lines for the coding agent's user, rather than its model, if it can show any.
pub(crate) fn add_user_notes(response: Option<Response>, sender: &str, notes: &[String]) -> Option<Response> {
    if notes.is_empty() || !["claude", "codex", "gemini"].contains(&sender) {
        return response;
    }

    let mut json = match &response {
        None => json!({}),
        Some(Response::Print(text)) => match serde_json::from_str(text) {
            Ok(json @ Value::Object(_)) => json,
            _ => return response,
        },
        Some(Response::Fail(_)) => return response,
    };
    let lines: Vec<String> = notes.iter().map(|note| escape_line(note)).collect();
    json["systemMessage"] = json!(lines.join("\n"));
    Some(Response::Print(json.to_string()))
}

/// A way of encoding replies. The JSON formats are named after the coding agent that defined them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResponseFormat {
    Claude,
    Copilot,
    Gemini,
    Cursor,
    Cline,
    /// Plain text. A tool is blocked by exiting with code 2, with the reason on stderr.
    ExitCode,
}

impl ResponseFormat {
    /// Returns `None` if there's nothing to print.
    ///
    /// Only Claude's format can answer a permission prompt, because the others have no event for one.
    pub(super) fn encode(self, event_name: &str, reply: Reply) -> Option<Response> {
        let reply = reply.escape();

        let json = match self {
            Self::Claude => encode_for_claude(event_name, reply),
            Self::Copilot => encode_for_copilot(event_name, reply),
            Self::Gemini => encode_for_gemini(event_name, reply),
            Self::Cursor => encode_for_cursor(reply),
            Self::Cline => encode_for_cline(reply),
            Self::ExitCode => return encode_as_exit_code(reply),
        };
        json.map(|json| Response::Print(json.to_string()))
    }
}

fn encode_for_claude(event_name: &str, reply: Reply) -> Option<Value> {
    let output = match reply {
        Reply::Silence => return None,
        Reply::ContinueTurn(lines) => return Some(json!({"decision": "block", "reason": lines.join("\n")})),
        Reply::AddContext(lines) => json!({"hookEventName": event_name, "additionalContext": lines.join("\n")}),
        Reply::BlockTool(reason) => {
            json!({"hookEventName": event_name, "permissionDecision": "deny", "permissionDecisionReason": reason})
        }
        Reply::Allow => json!({"hookEventName": event_name, "decision": {"behavior": "allow"}}),
        Reply::Deny(reason) => {
            json!({"hookEventName": event_name, "decision": {"behavior": "deny", "message": reason}})
        }
    };
    Some(json!({"hookSpecificOutput": output}))
}

/// Copilot CLI understands Claude Code's decisions, but after most events it only looks for text at the top level.
fn encode_for_copilot(event_name: &str, reply: Reply) -> Option<Value> {
    let mut json = encode_for_claude(event_name, reply)?;

    if let Some(text) = json.pointer("/hookSpecificOutput/additionalContext").cloned() {
        json["additionalContext"] = text;
    }
    Some(json)
}

fn encode_for_gemini(event_name: &str, reply: Reply) -> Option<Value> {
    match reply {
        Reply::AddContext(_) | Reply::ContinueTurn(_) => encode_for_claude(event_name, reply),
        Reply::BlockTool(reason) => Some(json!({"decision": "deny", "reason": reason})),
        Reply::Silence | Reply::Allow | Reply::Deny(_) => None,
    }
}

fn encode_for_cursor(reply: Reply) -> Option<Value> {
    match reply {
        Reply::AddContext(lines) => Some(json!({"additional_context": lines.join("\n")})),
        Reply::ContinueTurn(lines) => Some(json!({"followup_message": lines.join("\n")})),
        Reply::BlockTool(reason) => {
            Some(json!({"permission": "deny", "user_message": reason, "agent_message": reason}))
        }
        Reply::Silence | Reply::Allow | Reply::Deny(_) => None,
    }
}

fn encode_for_cline(reply: Reply) -> Option<Value> {
    match reply {
        Reply::AddContext(lines) | Reply::ContinueTurn(lines) => {
            Some(json!({"cancel": false, "contextModification": lines.join("\n")}))
        }
        Reply::BlockTool(reason) => Some(json!({"cancel": true, "errorMessage": reason})),
        Reply::Silence | Reply::Allow | Reply::Deny(_) => None,
    }
}

fn encode_as_exit_code(reply: Reply) -> Option<Response> {
    match reply {
        Reply::AddContext(lines) | Reply::ContinueTurn(lines) => Some(Response::Print(lines.join("\n"))),
        Reply::BlockTool(reason) => Some(Response::Fail(reason)),
        Reply::Silence | Reply::Allow | Reply::Deny(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::ResponseFormat::{Claude, Cline, Cursor, ExitCode, Gemini};
    use super::*;

    #[test]
    fn every_format_can_block_a_tool() {
        let block = |format: ResponseFormat| format.encode("PreToolUse", Reply::BlockTool("held".into()));

        for (format, pointer) in [
            (Claude, "/hookSpecificOutput/permissionDecisionReason"),
            (Gemini, "/reason"),
            (Cursor, "/agent_message"),
            (Cline, "/errorMessage"),
        ] {
            let Some(Response::Print(text)) = block(format) else {
                panic!("{format:?} printed nothing");
            };
            let response: Value = serde_json::from_str(&text).expect("JSON");
            assert_eq!(response.pointer(pointer), Some(&json!("held")), "{text}");
        }
        assert_eq!(block(ExitCode), Some(Response::Fail("held".into())));
    }

    #[test]
    fn text_never_becomes_more_lines_or_hides_characters() {
        let text = || "a\nb\u{202e}".to_owned();

        for reply in [
            Reply::AddContext(vec![text()]),
            Reply::ContinueTurn(vec![text()]),
            Reply::BlockTool(text()),
            Reply::Deny(text()),
        ] {
            let Some(Response::Print(json)) = Claude.encode("Stop", reply) else {
                panic!("nothing was printed");
            };
            assert!(json.contains(r#""a\\nb\\u{202e}""#), "{json}");
        }
    }

    #[test]
    fn only_claudes_format_answers_permission_prompts() {
        for format in [Claude, Gemini, Cursor, Cline, ExitCode] {
            assert_eq!(format.encode("Stop", Reply::Silence), None);
            assert_eq!(
                format.encode("PermissionRequest", Reply::Allow).is_some(),
                format == Claude
            );
        }
    }
}
