//! Reads a payload or a message that a person has typed.

use agentcoord::core::json::JsonText;
use serde::de::IgnoredAny;

/// Returns JSON as it is, and turns plain text into a JSON string.
///
/// # Errors
/// If the text starts like an object, an array or a string, but isn't valid JSON.
pub fn to_json(text: &str) -> serde_json::Result<String> {
    match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => Ok(text.to_owned()),
        Err(cause) if text.trim_start().starts_with(['{', '[', '"']) => Err(cause),
        Err(_) => Ok(JsonText::quote(text).to_string()),
    }
}
