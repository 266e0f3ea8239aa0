//! Names a whole run, for the commit that squashes it and for its pull request.

use agentcoord_util::text::truncate;

/// The types of Conventional Commits, starting with those that matter most to a reader.
const TYPES: [&str; 11] = [
    "feat", "fix", "perf", "refactor", "revert", "docs", "test", "build", "ci", "style", "chore",
];
/// Linters of commit messages refuse longer subjects.
const MAX_SUBJECT_CHARS: usize = 100;

/// Turns a plan's title into a subject. If the tasks' own `subjects` are all Conventional Commits, so is this one.
pub(super) fn to_subject(title: &str, subjects: &[String]) -> String {
    let title = title.trim_end_matches(['.', ':']);
    let types: Option<Vec<&str>> = subjects.iter().map(|subject| parse_type(subject)).collect();
    let main_type = types.and_then(|types| TYPES.into_iter().find(|known| types.contains(known)));

    let subject = match main_type {
        Some(main_type) if parse_type(title).is_none() => {
            let (first, rest) = title.split_at(title.find(' ').unwrap_or(title.len()));
            format!("{main_type}: {}{rest}", first.to_lowercase())
        }
        _ => title.to_owned(),
    };
    truncate(&subject, MAX_SUBJECT_CHARS)
}

fn parse_type(subject: &str) -> Option<&str> {
    let (prefix, _) = subject.split_once(": ")?;
    prefix.split(['(', '!']).next().filter(|name| TYPES.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subject_follows_the_convention_of_the_tasks() {
        for (title, subjects, expected) in [
            ("Add payments", "Fix a typo|Add the checkout", "Add payments"),
            ("Add payments", "fix: a typo|Add the checkout", "Add payments"),
            ("Add payments.", "fix: a typo|feat(ui)!: add it", "feat: add payments"),
            ("API cleanup", "chore: tidy|docs: explain", "docs: api cleanup"),
            ("fix: the cart", "feat: add it", "fix: the cart"),
        ] {
            let subjects: Vec<String> = subjects.split('|').map(str::to_owned).collect();
            assert_eq!(to_subject(title, &subjects), expected);
        }
    }
}
