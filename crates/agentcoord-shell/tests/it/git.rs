//! What git commands do to a checkout, its history and the stash.

use agentcoord_git::Git;
use agentcoord_shell::{Dialect, StashEntries};
use agentcoord_testkit::git::git;

use crate::project::Project;

#[test]
fn tree_wide_commands_are_found() {
    let project = Project::new(Dialect::Sh);

    for command in [
        "git checkout main",
        "git checkout -b new",
        "git switch -c new",
        "git switch main",
        "git -C . stash",
        "git -c a.b=c --no-pager stash",
        "git checkout --detach",
        "git checkout -f",
        "git checkout -qbnew",
        "git switch -cnew",
        "git checkout $UNSET",
        "git stash -m list",
        "git stash push -m a.rs",
        "git stash -um message",
        "git restore -SW .",
        "git clean -fen",
        "git symbolic-ref HEAD refs/heads/x",
        "git commit -nqam x",
        "git reset --hard HEAD~1",
        "git clean -fd",
        "git checkout .",
        "git checkout -- .",
        "git checkout HEAD -- .",
        "git restore .",
        "git pull --rebase --autostash",
        "git rebase --autostash main",
        "git rebase -i --autostash main",
        "git commit -a --amend --no-verify",
        "timeout 60 git reset --hard",
        "nice git stash",
        "env -u X git stash",
        "sh -c 'git stash'",
        "gh pr checkout 7",
        "git bisect start",
        "git bisect run ls -h",
        "git stash -m --help",
        "git clean -fd .",
        "git clean -f '*.rs'",
        "git clean -fd src $UNSET",
        "git clean -fd -e src",
    ] {
        assert_eq!(project.effects(command).tree_wide.len(), 1, "{command}");
    }

    let elsewhere = project.effects("cd src && git checkout main").tree_wide;
    assert_eq!(elsewhere[0].dir, project.root().join("src/."));
}

#[test]
fn other_commands_are_not_tree_wide() {
    let project = Project::new(Dialect::Sh);

    for command in [
        "git stash list",
        "git stash drop",
        "git stash pop",
        "git stash -- a.rs",
        "git stash -m message -- a.rs",
        "git commit -mnothing",
        "git commit -m -n",
        "git restore -S .",
        "git reset a.rs",
        "git clean -nd",
        "git checkout -- a.rs",
        "git restore --staged .",
        "git commit -m 'git stash'",
        "git rebase main",
        "git merge --no-autostash x",
        "echo git stash",
        "git",
        "git switch",
        "git stash --help",
        "git --help stash",
        "git clean -h",
        "git reset --hard -h",
        "git bisect --help",
        "git clean -fd src",
    ] {
        assert_eq!(project.effects(command).tree_wide, [], "{command}");
    }
}

#[test]
fn stash_entries_are_identified() {
    let project = Project::new(Dialect::Sh);

    for (command, expected) in [
        ("git stash pop", Some(StashEntries::One(0))),
        ("git stash drop stash@{2}", Some(StashEntries::One(2))),
        ("git stash apply 'stash@{1}'", Some(StashEntries::One(1))),
        ("git stash apply 3", Some(StashEntries::One(3))),
        ("git stash clear", Some(StashEntries::All)),
        ("git stash", None),
        ("git stash -m drop", None),
    ] {
        let stash_uses = project.effects(command).stash_uses;
        assert_eq!(stash_uses.first().map(|used| used.entries), expected, "{command}");
    }
}

#[test]
fn history_rewrites_name_the_commit_that_is_kept() {
    let project = Project::new(Dialect::Sh);

    for (command, expected) in [
        ("git reset --soft HEAD~2", Some("HEAD~2")),
        ("git commit --amend", Some("HEAD^")),
        ("git rebase -i main", Some("main")),
        ("git rebase --interactive", Some("@{upstream}")),
        ("git rebase main", None),
        ("git reset a.rs", None),
    ] {
        let rewrites = project.effects(command).rewrites;
        assert_eq!(
            rewrites.first().map(|rewrite| rewrite.base.as_str()),
            expected,
            "{command}"
        );
    }
}

#[test]
fn pathspecs_and_stashed_files_are_looked_up_in_the_repository() {
    let project = Project::new(Dialect::Sh);
    let root = project.root();
    git(root, &["init"]);
    git(root, &["add", "."]);
    git(root, &["commit", "-m", "first"]);
    project.write("src/a.rs", "changed");
    git(root, &["stash"]);

    assert_eq!(project.written_files("git restore '*/c.rs'"), "src/deep/c.rs");

    let popped = project.effects("cd src/deep && git stash pop").files;
    assert_eq!(popped, [Git::at(root).toplevel().expect("a checkout").join("src/a.rs")]);

    let entry = Git::at(root).resolve("stash@{0}").expect("an entry");
    git(root, &["stash", "drop"]);
    let applied = project.effects(&format!("git stash apply {}", entry.as_str()));
    assert_eq!((applied.files, applied.stash_uses), (popped, Vec::new()));
}
