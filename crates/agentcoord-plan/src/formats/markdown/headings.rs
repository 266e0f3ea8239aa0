//! Recognises headings that are a step of a plan, or that introduce one.

use pulldown_cmark::HeadingLevel;

const STEP_LABELS: &[&str] = &["step ", "task "];
const PLAN_WORDS: &[&str] = &[
    "plan",
    "steps",
    "tasks",
    "todo",
    "backlog",
    "milestones",
    "phase",
    "roadmap",
    "next",
];

/// Returns the title without its number, if the heading is a step such as `Step 2: Add a reader` or
/// `### 2. Add a reader`.
pub(super) fn step_title(heading: &str, level: HeadingLevel) -> Option<&str> {
    let after_label = strip_step_label(heading);
    let numbered = after_label.unwrap_or(heading);
    if !numbered.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }

    let number_length = numbered.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, rest) = numbered.split_at(number_length);
    let title = rest.trim_start_matches([':', ')', '-', '–', '—', ' ']);
    let has_separator = title.len() < rest.len();

    // Above level 3, a bare number belongs to a chapter rather than a step.
    let is_bare_step = level >= HeadingLevel::H3 && (number.contains('.') || rest.starts_with([')', ':']));
    let is_step = after_label.is_some() || is_bare_step;
    (is_step && has_separator && !title.is_empty()).then_some(title)
}

fn strip_step_label(heading: &str) -> Option<&str> {
    STEP_LABELS.iter().find_map(|label| {
        let (start, rest) = heading.split_at_checked(label.len())?;
        start.eq_ignore_ascii_case(label).then_some(rest)
    })
}

/// Whether a heading says that the plan is below it, as opposed to goals or risks.
pub(super) fn introduces_plan(heading: &str) -> bool {
    heading
        .to_lowercase()
        .split(|c: char| !c.is_alphanumeric())
        .any(|word| PLAN_WORDS.contains(&word))
}
