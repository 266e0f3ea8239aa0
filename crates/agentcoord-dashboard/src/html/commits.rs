//! Renders what a landing or a run has changed. On a run's page, the script turns a click on a line into a change request.

use agentcoord::core::redact;
use agentcoord::monitoring::outcome::LandingResult;
use agentcoord_git::LogEntry;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::digest::short_digest;
use agentcoord_util::escape::{escape_block, escape_line, excerpt};
use agentcoord_util::text::summarize_paths;
use agentcoord_views::output::text::count;
use maud::{Html, html};

use super::prose::render_prose;
use crate::diff::{Diff, FileDiff, Line};
use crate::passed_check::{ChangedSince, PassedCheck};
use crate::timeline::caption_landing_result;
use crate::view::View;

/// `command` shows the whole diff.
pub(crate) fn render_commits(commits: &[LogEntry], check: &Html, diff: &Diff, command: &str) -> Html {
    html! {
        (check)
        details #commits .folded open[commits.len() == 1] {
            summary { "Commits" }
            ul.list.commits {
                @for commit in commits {
                    li { span { (escape_line(&commit.subject)) } span.faint { (escape_line(&commit.author)) } code { (commit.short_id) } }
                }
            }
        }
        @if diff.omitted > 0 {
            p.warn {
                "With " (count((diff.files.len() + diff.omitted) as u64, "file")) " changed, the diff is too long to show "
                "in full. For the rest, run " code.inline { (command) }
            }
        }
        div #diff {
            aside {
                ul aria-label="Changed files" {
                    @for file in &diff.files {
                        li { a href={ "#" (name_anchor(file)) } {
                            span { @for part in escape_line(&file.path).split_inclusive('/') { (part) wbr; } }
                            (render_counts(file))
                        } }
                    }
                }
                p.faint.invitation { "To request a change, click a line, or choose it with the arrow keys and press Enter." }
            }
            div { @for file in &diff.files { (render_file(file, command)) } }
        }
    }
}

pub(crate) fn render_failed_landing(result: &LandingResult, log: Option<String>) -> Html {
    html! {
        div #check .failed {
            strong { "The last landing failed." } " " (render_prose(&caption_landing_result(result)))
            @if let Some(log) = log { " " a.link href=(View::Output(log).url()) { "View the output" } }
        }
    }
}

pub(crate) fn render_check(PassedCheck { commit, run, since }: &PassedCheck) -> Html {
    html! {
        div #check .outdated[matches!(since, ChangedSince::Files(_))] {
            @match since {
                ChangedSince::Nothing => { strong { "The check passed" } " on " (commit.short()) "." }
                ChangedSince::Ticks(plan) => {
                    strong { "The check passed" } " on " (commit.short()) ". Since then, only the checkboxes in "
                    (escape_line(&plan.to_string())) " have changed."
                }
                ChangedSince::Files(paths) => {
                    strong { "No check is recorded for the latest changes" } " to " (escape_line(&summarize_paths(paths)))
                    ". It passed before them, on " (commit.short()) "."
                }
            }
            code { "$ " (excerpt(&redact::secrets(&run.command))) }
            @if let Some(line) = &run.last_line { code { (excerpt(&redact::secrets(line))) } }
        }
    }
}

fn render_file(file: &FileDiff, command: &str) -> Html {
    html! {
        details.changed-file id=(name_anchor(file)) open[!file.is_cut] {
            summary {
                (render_counts(file))
                code { (escape_line(&file.path)) }
                @for note in &file.notes { " " small { (escape_line(note)) } }
                @if file.is_cut { " " small { "too long to show in full" } }
            }
            pre tabindex="0" { @for block in file.lines.chunk_by(|a, b| a.is_change() == b.is_change()) { (render_block(block)) } }
            @if file.is_cut {
                p.more { "For the rest, run " code.inline { (command) " -- " (escape_line(&shell_quote(&file.path))) } }
            }
        }
    }
}

/// Renders lines that are either all changed or all unchanged. If as many were added as removed, they're compared in pairs.
fn render_block(lines: &[Line]) -> Html {
    let removed = lines
        .iter()
        .filter(|line| line.is_change() && line.new.is_none())
        .count();
    let has_pairs = removed * 2 == lines.len();

    html! {
        @for (index, line) in lines.iter().enumerate() {
            @let (sign, code) = line.split_sign();
            @let other = if has_pairs { lines[(index + removed) % lines.len()].split_sign().1 } else { code };
            @let [start, changed, end] = split_at_change(code, other);
            span data-old=[line.old] data-new=[line.new] {
                i { (sign) } (escape_block(start))
                @if !changed.is_empty() { mark { (escape_block(changed)) } }
                (escape_block(&format!("{end}\n")))
            }
        }
    }
}

/// Splits a line into the start that it shares with the `other`, the words that differ, and the end that it shares.
fn split_at_change<'a>(line: &'a str, other: &str) -> [&'a str; 3] {
    let ends_word = |letter: char| !letter.is_alphanumeric();
    let measure_shared = |(ours, theirs): (&str, &str)| (ours == theirs).then_some(ours.len());

    let words = line.split_inclusive(ends_word).zip(other.split_inclusive(ends_word));
    let (start, rest) = line.split_at(words.map_while(measure_shared).sum());
    let words = rest
        .split_inclusive(ends_word)
        .rev()
        .zip(other[start.len()..].split_inclusive(ends_word).rev());
    let (changed, end) = rest.split_at(rest.len() - words.map_while(measure_shared).sum::<usize>());
    [start, changed, end]
}

fn render_counts(file: &FileDiff) -> Html {
    html! {
        span.counts {
            @if file.added > 0 { ins { "+" (file.added) } }
            @if file.removed > 0 { " " del { "−" (file.removed) } }
        }
    }
}

/// The notes are part of it, because git lists a file that has become a symlink as both deleted and new.
fn name_anchor(file: &FileDiff) -> String {
    format!("file-{}", short_digest(file.notes.iter().chain([&file.path])))
}
