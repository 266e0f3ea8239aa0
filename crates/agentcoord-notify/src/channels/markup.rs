//! Keeps services from interpreting an agent's text as markup.

/// Escapes the characters that Slack and `notify-send` treat as tags and entities.
pub(super) fn escape_tags(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Wraps text in a Markdown code block.
pub(super) fn to_code_block(text: &str) -> String {
    // Backticks in the text could end the block, so separate them with a zero-width space.
    format!("```\n{}\n```", text.replace("``", "`\u{200b}`"))
}
