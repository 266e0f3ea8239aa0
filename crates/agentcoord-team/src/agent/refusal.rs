//! Puts a call that an agent wasn't permitted to make into words.

use agentcoord::core::redact;
use agentcoord_util::escape::excerpt;
use serde_json::Value;

/// Where the coding agents put a tool's name, in a call or in the event around it.
const TOOL_POINTERS: [&str; 3] = ["/tool_name", "/data/toolName", "/part/tool"];

/// Completes the phrase "permission to …".
pub(super) fn describe_call(call: &Value, event: &Value) -> String {
    let input = call.get("tool_input").or(call.get("input")).unwrap_or(call);
    let find_field = |names: &[&str]| names.iter().find_map(|name| input[name].as_str());

    if let Some(command) = find_field(&["command"]) {
        return format!("run `{}`", show(command));
    }

    let find_tool = |value: &Value| {
        TOOL_POINTERS
            .iter()
            .find_map(|at| value.pointer(at)?.as_str().map(show))
    };
    let tool = find_tool(call).or_else(|| find_tool(event));
    let tool = tool.map_or("one of its tools".to_owned(), |name| format!("the tool {name}"));

    match find_field(&["file_path", "filePath", "notebook_path", "path", "url", "query"]) {
        Some(subject) => format!("use {tool} on `{}`", show(subject)),
        None => format!("use {tool}"),
    }
}

fn show(text: &str) -> String {
    excerpt(&redact::secrets(text))
}
