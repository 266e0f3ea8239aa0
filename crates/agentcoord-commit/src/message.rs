//! What is added to the message of a commit: the issue that it closes, and the agent that made it.

/// Adds `Closes #42`. The tracker closes the issue when the commit reaches its main branch. Git finds trailers only in
/// the last paragraph, so they stay there.
pub(super) fn closing(message: &str, number: u32) -> String {
    let (message, line) = (message.trim_end(), format!("Closes #{number}"));
    if message.lines().any(|other| other.trim().eq_ignore_ascii_case(&line)) {
        return message.to_owned();
    }
    match message.rsplit_once("\n\n") {
        Some((text, last)) if last.lines().all(is_trailer) => format!("{text}\n\n{line}\n\n{last}"),
        _ => format!("{message}\n\n{line}"),
    }
}

/// Adds a trailer to a message, beside those that it has.
pub(super) fn with_trailer(message: &str, name: &str, value: &str) -> String {
    let (message, line) = (message.trim_end(), format!("{name}: {value}"));
    match message.rsplit_once("\n\n") {
        Some((_, last)) if last.lines().all(is_trailer) => format!("{message}\n{line}"),
        _ => format!("{message}\n\n{line}"),
    }
}

fn is_trailer(line: &str) -> bool {
    let name = line.split_once(": ").map(|(name, _)| name);
    name.is_some_and(|name| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'))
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
            assert_eq!(closing(message, 42), expected);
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
