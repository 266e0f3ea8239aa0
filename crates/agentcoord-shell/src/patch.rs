//! Finds the files that a patch changes, in the `apply_patch` format or as a unified diff.

/// The first line of a patch in the `apply_patch` format.
pub const APPLY_PATCH_HEADER: &str = "*** Begin Patch";

/// The starts of the lines that name a file in the `apply_patch` format. Only the first keeps its content.
const FILE_DIRECTIVES: &[&str] = &[
    "*** Update File: ",
    "*** Add File: ",
    "*** Delete File: ",
    "*** Move to: ",
];

/// The starts of the lines that name a renamed file in a git diff.
const RENAME_HEADERS: &[&str] = &["rename from ", "rename to "];

/// Lists the files that a patch changes. The list is empty if the text isn't a patch.
pub fn patched_files(patch: &str) -> Vec<String> {
    if patch.contains(APPLY_PATCH_HEADER) {
        files_in_apply_patch(patch, FILE_DIRECTIVES)
    } else {
        files_in_diff(patch)
    }
}

/// Lists the files that a patch in the `apply_patch` format deletes or writes from scratch.
pub fn files_destroyed_by(patch: &str) -> Vec<String> {
    files_in_apply_patch(patch, &FILE_DIRECTIVES[1..])
}

fn files_in_apply_patch(patch: &str, directives: &[&str]) -> Vec<String> {
    patch
        .lines()
        .filter_map(|line| strip_any_prefix(line.trim(), directives))
        .map(str::to_owned)
        .collect()
}

fn files_in_diff(diff: &str) -> Vec<String> {
    let lines: Vec<&str> = diff.lines().collect();
    let mut files = Vec::new();

    // A changed line can look like a file header, so only accept a pair of headers directly above a hunk.
    for window in lines.windows(3) {
        if let Some(old) = window[0].strip_prefix("--- ")
            && let Some(new) = window[1].strip_prefix("+++ ")
            && window[2].starts_with("@@")
        {
            files.extend(parse_file_header(old, "a/"));
            files.extend(parse_file_header(new, "b/"));
        }
    }

    files.extend(lines.iter().filter_map(|line| strip_any_prefix(line, RENAME_HEADERS)));
    files.dedup();
    files.into_iter().map(str::to_owned).collect()
}

/// Extracts the path from the text after `---` or `+++`. Returns `None` if the file doesn't exist on that side.
fn parse_file_header<'a>(header: &'a str, git_prefix: &str) -> Option<&'a str> {
    // A timestamp may follow after a tab.
    let path = header.split('\t').next()?.trim_end();
    if path == "/dev/null" {
        return None;
    }
    Some(path.strip_prefix(git_prefix).unwrap_or(path))
}

fn strip_any_prefix<'a>(line: &'a str, prefixes: &[&str]) -> Option<&'a str> {
    prefixes.iter().find_map(|prefix| line.strip_prefix(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_of_a_patch_is_found() {
        let patch = "*** Begin Patch\r\n*** Update File: a b.rs\r\n*** Move to: c.rs\n@@\n-*** Add File: no\n\
                     *** Delete File: d\n*** Add File: e\n+x\n*** End Patch";
        assert_eq!(patched_files(patch), ["a b.rs", "c.rs", "d", "e"]);
        assert!(patched_files("no patch").is_empty());
    }

    #[test]
    fn every_file_of_a_diff_is_found() {
        let diff = "diff --git a/a.rs b/a.rs\n--- a/a.rs\n+++ b/a.rs\n@@ -1 +1 @@\n--- old\n+++ new\n\
                    --- /dev/null\r\n+++ b/n e w.rs\r\n@@ -0,0 +1 @@\n+x\n--- old.c\t2026-01-01\n+++ new.c\t2026-01-02\n@@ -1 +1 @@\n\
                    diff --git a/from b/to\nrename from from\nrename to to\n";
        assert_eq!(
            patched_files(diff),
            ["a.rs", "n e w.rs", "old.c", "new.c", "from", "to"]
        );
    }
}
