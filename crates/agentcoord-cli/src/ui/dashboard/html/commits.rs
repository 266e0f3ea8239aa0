//! Renders what a landing has changed.

use agentcoord_git::LogEntry;
use agentcoord_util::escape::{escape_block, escape_line};
use maud::{Markup, html};

use super::output::render_diff;

const FILE_HEADER: &str = "diff --git ";

/// `diff` starts with a list of the files. `rest` is the command that shows all of it, if it has been cut short.
pub(in crate::ui::dashboard) fn render_commits(commits: &[LogEntry], diff: &str, rest: Option<&str>) -> Markup {
    let separator = format!("\n{FILE_HEADER}");
    let mut sections = diff.split(&separator);
    let file_list = sections.next().unwrap_or_default();

    html! {
        ul.list.commits {
            @for commit in commits {
                li { span { (escape_line(&commit.subject)) } span.faint { (escape_line(&commit.author)) } code { (commit.short_id) } }
            }
        }
        pre.stat tabindex="0" { (escape_block(file_list.trim_end())) }
        @for section in sections { (render_file(section)) }
        @if let Some(command) = rest { p.note { "The diff is too long to show in full. For the rest, run " code { (command) } } }
    }
}

fn render_file(section: &str) -> Markup {
    let (paths, body) = section.split_once('\n').unwrap_or((section, ""));
    let name = paths.rsplit_once(" b/").map_or(paths, |(_, name)| name);
    // Without hunks, the header is all there is to see, as for a binary file or a rename.
    let hunks = body.find("\n@@ ").map_or(body, |start| &body[start + 1..]);

    html! {
        details.changed-file open {
            summary { code { (escape_line(name)) } }
            pre.diff tabindex="0" { (render_diff(hunks)) }
        }
    }
}
