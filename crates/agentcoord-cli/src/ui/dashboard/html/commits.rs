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
    let name = find_new_path(paths, body).unwrap_or(paths);
    // Without hunks, the header is all there is to see, as for a binary file or a rename.
    let hunks = body.find("\n@@ ").map_or(body, |start| &body[start + 1..]);

    html! {
        details.changed-file open {
            summary { code { (escape_line(name)) } }
            pre.diff tabindex="0" { (render_diff(hunks)) }
        }
    }
}

/// Finds the path that a file has after the change. `paths` is the rest of its `diff --git` line, such as
/// `a/main.rs b/main.rs`, and `body` is what follows that line.
fn find_new_path<'a>(paths: &'a str, body: &'a str) -> Option<&'a str> {
    for line in body.lines().take_while(|line| !line.starts_with("@@ ")) {
        if let Some(path) = line
            .strip_prefix("rename to ")
            .or_else(|| line.strip_prefix("copy to "))
        {
            return Some(path);
        }
    }

    // Any other file has the same path twice. The path may itself contain " b/", so we split in the middle instead.
    let (_, second_half) = paths.split_at_checked(paths.len() / 2)?;
    second_half.strip_prefix(" b/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_named_by_its_whole_new_path() {
        for (section, name) in [
            ("a/main.rs b/main.rs\nindex 1..2\n@@ -1 +1 @@\n+rename to x", "main.rs"),
            (
                "a/plan b/notes.md b/plan b/notes.md\nnew file mode 100644",
                "plan b/notes.md",
            ),
            ("a/x b/plan b/x\nrename from x\nrename to plan b/x", "plan b/x"),
            ("a/plan b/x b/y\ncopy from plan b/x\ncopy to y", "y"),
        ] {
            let html = render_file(section).into_string();
            assert!(html.contains(&format!("<code>{name}</code>")), "{html}");
        }
    }
}
