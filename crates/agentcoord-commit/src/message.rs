//! Adds to a commit message: the issue that it closes, and the agent that made it.

/// Adds a line such as `Closes #42`, which makes the issue tracker close the issue once the commit reaches the main
/// branch. The line goes above any trailers, because git only looks for those in the last paragraph.
pub fn with_closed_issue(message: &str, number: u32) -> String {
    let message = message.trim_end();
    let closes = format!("Closes #{number}");
    if message.lines().any(|line| line.trim().eq_ignore_ascii_case(&closes)) {
        return message.to_owned();
    }

    match split_trailers(message) {
        Some((text, trailers)) => format!("{text}\n\n{closes}\n\n{trailers}"),
        None => format!("{message}\n\n{closes}"),
    }
}

/// Adds a trailer, after any that the message already has.
pub fn with_trailer(message: &str, name: &str, value: &str) -> String {
    let message = message.trim_end();
    let separator = if split_trailers(message).is_some() {
        "\n"
    } else {
        "\n\n"
    };

    format!("{message}{separator}{name}: {value}")
}

/// Splits off the last paragraph, if it consists of trailers.
fn split_trailers(message: &str) -> Option<(&str, &str)> {
    message
        .rsplit_once("\n\n")
        .filter(|(_, last_paragraph)| last_paragraph.lines().all(is_trailer))
}

fn is_trailer(line: &str) -> bool {
    line.split_once(": ")
        .is_some_and(|(name, _)| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn issue_is_closed_once_and_trailers_stay_last() {
        for (message, expected) in [
            ("Parse times", "Parse times\n\nCloses #42"),
            (
                "Parse times\n\nWhy: it failed, as\nall saw\n",
                "Parse times\n\nWhy: it failed, as\nall saw\n\nCloses #42",
            ),
            ("Parse times\n\ncloses #42", "Parse times\n\ncloses #42"),
            (
                "Parse\n\nCo-authored-by: Ann <a@b>",
                "Parse\n\nCloses #42\n\nCo-authored-by: Ann <a@b>",
            ),
        ] {
            assert_eq!(with_closed_issue(message, 42), expected);
        }
    }

    #[test]
    fn agent_is_named_beside_other_trailers() {
        let named = |message| with_trailer(message, "Agent", "finch");

        assert_eq!(named("Parse times\n"), "Parse times\n\nAgent: finch");
        assert_eq!(named("Parse\n\nCloses #42"), "Parse\n\nCloses #42\n\nAgent: finch");
        assert_eq!(named("Parse\n\nFixes: 3f2a"), "Parse\n\nFixes: 3f2a\nAgent: finch");
    }
}
