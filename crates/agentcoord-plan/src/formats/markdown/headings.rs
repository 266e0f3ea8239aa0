//! Recognises headings that are a step of a plan, or that introduce one.

use pulldown_cmark::HeadingLevel;

use super::blocks::{Block, BlockKind};

const STEP_LABELS: &[(&str, StepKind)] = &[
    ("step ", StepKind::Task),
    ("task ", StepKind::Task),
    ("story ", StepKind::Story),
];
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

/// What a heading calls its step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepKind {
    /// `Task 2: Add a reader` or `Step 2: Add a reader`
    Task,
    /// `Story 1.2: Add a reader`
    Story,
    /// `### 2. Add a reader`
    Number,
}

/// Returns the kind of step that a heading is, and its title without its number.
pub(super) fn parse_step(block: &Block) -> Option<(StepKind, &str)> {
    let BlockKind::Heading(level) = block.kind else {
        return None;
    };

    let (kind, numbered) = strip_step_label(&block.title).unwrap_or((StepKind::Number, &block.title));
    if !numbered.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }

    let number_length = numbered.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, rest) = numbered.split_at(number_length);
    let title = rest.trim_start_matches([':', ')', '-', '–', '—', ' ']);
    let has_separator = title.len() < rest.len();

    // Above level 3, a bare number belongs to a chapter rather than a step.
    let is_bare_step = level >= HeadingLevel::H3 && (number.contains('.') || rest.starts_with([')', ':']));
    let is_step = kind != StepKind::Number || is_bare_step;
    (is_step && has_separator && !title.is_empty()).then_some((kind, title))
}

fn strip_step_label(heading: &str) -> Option<(StepKind, &str)> {
    STEP_LABELS.iter().find_map(|&(label, kind)| {
        let (start, rest) = heading.split_at_checked(label.len())?;
        start.eq_ignore_ascii_case(label).then_some((kind, rest))
    })
}

/// Whether a heading says that the plan is below it, as opposed to goals or risks. A top-level heading never does,
/// because it's the title of the whole document.
pub(super) fn is_plan_heading(block: &Block) -> bool {
    let is_plan_word = |word: &str| PLAN_WORDS.contains(&word.to_lowercase().as_str());

    matches!(block.kind, BlockKind::Heading(level) if level > HeadingLevel::H1)
        && block.title.split(|c: char| !c.is_alphanumeric()).any(is_plan_word)
        && parse_step(block).is_none()
}
