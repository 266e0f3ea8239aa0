//! Recognises headings that are a step of a plan, or that introduce one.

use pulldown_cmark::HeadingLevel;

use super::blocks::{Block, BlockKind};

/// The words that can come before the number of a step.
const STEP_LABELS: &[(&str, StepKind)] = &[
    ("step ", StepKind::Task),
    ("task ", StepKind::Task),
    ("story ", StepKind::Story),
];
/// A heading that contains one of these words introduces the plan.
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
/// These headings sound like the plan, but say how to check the work, undo it or see the problem, not how to do it.
const SIDE_PLAN_HEADINGS: &[&str] = &[
    "test plan",
    "testing plan",
    "rollback plan",
    "rollback steps",
    "steps to reproduce",
    "reproduction steps",
    "repro steps",
];
/// What's listed under these headings explains the work, and isn't work itself.
const CONTEXT_HEADINGS: &[&str] = &["background", "context", "environment", "goals", "notes", "risks"];

/// What can come between the number of a step and its title.
const TITLE_SEPARATORS: &[char] = &[':', ')', '-', '–', '—', ' '];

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
    let (number, rest) = split_number(numbered)?;

    let title = rest.trim_start_matches(TITLE_SEPARATORS);
    if !rest.starts_with(TITLE_SEPARATORS) || title.is_empty() {
        return None;
    }

    let is_step = match kind {
        StepKind::Task | StepKind::Story => true,
        // `## 2. Design` is a chapter rather than a step.
        StepKind::Number if level < HeadingLevel::H3 => false,
        // Punctuation tells `### 2. Add a reader` from `### 3 bugs to fix`.
        StepKind::Number => number.contains('.') || rest.starts_with([')', ':']),
    };
    is_step.then_some((kind, title))
}

/// Splits `2.1: Add a reader` into `2.1` and `: Add a reader`. Returns `None` unless the text starts with a number and
/// something follows it.
fn split_number(text: &str) -> Option<(&str, &str)> {
    if !text.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }

    let length = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    Some(text.split_at(length))
}

/// Removes a word such as `Step` from the start of a heading, and returns the kind of step that it names.
fn strip_step_label(heading: &str) -> Option<(StepKind, &str)> {
    STEP_LABELS.iter().find_map(|&(label, kind)| {
        let (start, rest) = heading.split_at_checked(label.len())?;
        start.eq_ignore_ascii_case(label).then_some((kind, rest))
    })
}

/// Whether a heading says that the plan is below it, as opposed to goals or risks. A top-level heading never does,
/// because it's the title of the whole document.
pub(super) fn is_plan_heading(block: &Block) -> bool {
    let is_subheading = matches!(block.kind, BlockKind::Heading(level) if level > HeadingLevel::H1);
    // `Step 1: Plan the release` is a step, although it contains the word `plan`.
    if !is_subheading || parse_step(block).is_some() {
        return false;
    }

    let mut words = block.title.split(|c: char| !c.is_alphanumeric());
    words.any(|word| PLAN_WORDS.contains(&word.to_lowercase().as_str()))
}

/// Whether a heading is one of [`SIDE_PLAN_HEADINGS`], apart from any number or decoration.
pub(super) fn is_side_plan_heading(block: &Block) -> bool {
    is_heading_among(block, SIDE_PLAN_HEADINGS)
}

/// Whether a heading is one of [`CONTEXT_HEADINGS`], in the same way.
pub(super) fn is_context_heading(block: &Block) -> bool {
    is_heading_among(block, CONTEXT_HEADINGS)
}

fn is_heading_among(block: &Block, headings: &[&str]) -> bool {
    if !block.is_heading() {
        return false;
    }

    let words = block.title.trim_matches(|c: char| !c.is_alphabetic());
    headings.iter().any(|heading| words.eq_ignore_ascii_case(heading))
}
