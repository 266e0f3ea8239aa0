//! Applies a repository's ignore rules without starting git, for the files that an edit names.
//!
//! The user's global rules aren't read. A file that only those match is dropped by the next `git status`.

use std::path::Path;

use agentcoord_git::{RepoPath, common_dir_of};
use glob::{MatchOptions, Pattern};

const MATCH_OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

pub(crate) fn is_ignored(root: &Path, file: &RepoPath) -> bool {
    // A missing file has no rules.
    let read = |path: &Path| String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned();
    let mut rule_files = vec![(RepoPath::default(), read(&common_dir_of(root).join("info/exclude")))];

    // Nothing inside an ignored directory can be included again, so work from the top down.
    for path in file.parents().chain([file.clone()]) {
        if path.file_name() == ".git" {
            return true;
        }
        let dir = path.parent().unwrap_or_default();
        let rules = read(&dir.under(root).join(".gitignore"));
        rule_files.push((dir, rules));

        let verdict = rule_files.iter().rev().find_map(|(dir, rules)| {
            let relative = path.strip_prefix(dir)?.to_string();
            apply_rules(rules, &relative, path != *file)
        });
        if verdict == Some(true) {
            return true;
        }
    }
    false
}

/// Returns whether the last rule that matches a path ignores it.
fn apply_rules(rules: &str, path: &str, is_dir: bool) -> Option<bool> {
    let mut lines = rules.lines().rev().map(str::trim_end);

    lines.find_map(|line| match line.strip_prefix('!') {
        _ if line.is_empty() || line.starts_with('#') => None,
        Some(pattern) => matches(pattern, path, is_dir).then_some(false),
        None => matches(line, path, is_dir).then_some(true),
    })
}

fn matches(pattern: &str, path: &str, is_dir: bool) -> bool {
    if pattern.ends_with('/') && !is_dir {
        return false;
    }
    let pattern = pattern.trim_end_matches('/').trim_start_matches('\\');

    // Without a slash, a pattern applies at any depth.
    let subject = if pattern.contains('/') {
        path
    } else {
        path.rsplit('/').next().unwrap_or(path)
    };
    let pattern = pattern.trim_start_matches('/');

    // Compiling a pattern is slow, and most are ruled out by how they begin or end.
    let is_special = |c: char| matches!(c, '*' | '?' | '[' | ']');
    let start = pattern.split(is_special).next().unwrap_or_default();
    let end = pattern.rsplit(is_special).next().unwrap_or_default();
    subject.starts_with(start)
        && subject.ends_with(end.trim_start_matches('/'))
        && Pattern::new(pattern).is_ok_and(|pattern| pattern.matches_with(subject, MATCH_OPTIONS))
}

#[cfg(test)]
mod tests {
    use agentcoord_git::Git;

    use super::*;

    #[test]
    fn rules_agree_with_git() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let root = dir.path();
        let git = Git::at(root).with_config(&["core.excludesFile="]);
        git.command(["init", "--quiet"]).run().expect("a new repository");

        std::fs::create_dir_all(root.join("src")).expect("a writable directory");
        std::fs::create_dir_all(root.join(".git/info")).expect("a writable directory");
        for (file, rules) in [
            (
                ".gitignore",
                "# a.rs\n.env*\r\n!.env.example\n/target\nbuild/\n*.py[co]\ndocs/**/out\n**/gen/x\nlogs/*\n!logs/keep\n",
            ),
            ("src/.gitignore", "!*.pyc\n/local.rs\n"),
            (".git/info/exclude", "mine.txt\n"),
        ] {
            std::fs::write(root.join(file), rules).expect("a writable file");
        }

        for path in "a.rs .env src/.env.local .env.example target/a src/target/a build src/build/a a.pyc src/a.pyc \
                     docs/out docs/a/b/out gen/x src/gen/x logs/a logs/keep src/local.rs src/a/local.rs src/mine.txt"
            .split(' ')
        {
            let answer = git.command(["check-ignore", path]).run_optional().expect("an answer");
            assert_eq!(is_ignored(root, &RepoPath::new(path)), answer.is_some(), "{path}");
        }
    }
}
