//! The environment variables through which a command learns about the slots that it runs inside.
//!
//! A slot is identified by the fencing token of its permit. Tokens are passed down in the environment, so a command
//! inside a slot can use that slot rather than wait for itself.

use agentcoord::core::ids::Token;

/// The number of the command's slot, from which it can derive a port or a database name.
pub const SLOT: &str = "AGENTCOORD_SLOT";

/// The tokens of all the slots that a command runs inside, separated by commas.
pub const SLOT_TOKENS: &str = "AGENTCOORD_SLOT_TOKENS";

/// Formats the value of [`SLOT_TOKENS`].
pub fn format_tokens(tokens: &[Token]) -> String {
    tokens.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Parses the value of [`SLOT_TOKENS`], skipping anything that isn't a token.
pub(crate) fn parse_tokens(value: &str) -> Vec<Token> {
    value
        .split(',')
        .filter_map(|token| token.parse().ok())
        .map(Token)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_survive_the_environment() {
        let tokens = [Token(7), Token(12)];

        assert_eq!(parse_tokens(&format_tokens(&tokens)), tokens);
        assert_eq!(parse_tokens("7,,x,12"), tokens);
        assert_eq!(parse_tokens(""), []);
    }
}
