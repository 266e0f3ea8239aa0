//! Patches: those of `apply_patch`, and diffs.

/// How a patch of `apply_patch` begins.
pub(super) const BEGIN: &str = "*** Begin Patch";

/// Lines that name a file which such a patch changes.
const HEADS: [&str; 4] = [
    "*** Update File: ",
    "*** Add File: ",
    "*** Delete File: ",
    "*** Move to: ",
];

/// Lines that name a file in a diff, and the prefix that git gives its name.
const SIDES: [(&str, &str); 2] = [("--- ", "a/"), ("+++ ", "b/")];

/// Returns the files that a patch changes; none when the text is no patch.
pub(super) fn files(patch: &str) -> Vec<String> {
    if patch.contains(BEGIN) {
        let named = |line: &str| {
            HEADS
                .iter()
                .find_map(|head| line.trim().strip_prefix(head))
                .map(str::to_owned)
        };
        return patch.lines().filter_map(named).collect();
    }
    let lines: Vec<&str> = patch.lines().collect();
    // The names of both sides stand together, above the first changed lines. A changed line can look like one of them.
    let heads = lines.windows(3).filter(|lines| {
        lines[0].starts_with(SIDES[0].0) && lines[1].starts_with(SIDES[1].0) && lines[2].starts_with("@@")
    });
    let named = |(line, (head, prefix)): (&&str, (&str, &str))| {
        // A time may follow after a tab.
        let name = line.strip_prefix(head)?.split('\t').next()?.trim_end();
        (name != "/dev/null").then(|| name.strip_prefix(prefix).unwrap_or(name).to_owned())
    };
    let mut files: Vec<String> = heads
        .flat_map(|lines| lines.iter().zip(SIDES).filter_map(named))
        .collect();
    let moved = |line: &&str| {
        ["rename from ", "rename to "]
            .iter()
            .find_map(|head| Some(line.strip_prefix(head)?.to_owned()))
    };
    files.extend(lines.iter().filter_map(moved));
    files.dedup();
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_of_a_patch_is_found() {
        let patch = "*** Begin Patch\r\n*** Update File: a b.rs\r\n*** Move to: c.rs\n@@\n-*** Add File: no\n\
                     *** Delete File: d\n*** Add File: e\n+x\n*** End Patch";
        assert_eq!(files(patch), ["a b.rs", "c.rs", "d", "e"]);
        assert!(files("no patch").is_empty());
    }

    #[test]
    fn every_file_of_a_diff_is_found() {
        let diff = "diff --git a/a.rs b/a.rs\n--- a/a.rs\n+++ b/a.rs\n@@ -1 +1 @@\n--- old\n+++ new\n\
                    --- /dev/null\r\n+++ b/n e w.rs\r\n@@ -0,0 +1 @@\n+x\n--- old.c\t2026-01-01\n+++ new.c\t2026-01-02\n@@ -1 +1 @@\n\
                    diff --git a/from b/to\nrename from from\nrename to to\n";
        assert_eq!(files(diff), ["a.rs", "n e w.rs", "old.c", "new.c", "from", "to"]);
    }
}
