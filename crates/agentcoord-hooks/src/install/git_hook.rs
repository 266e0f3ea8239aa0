//! Git's pre-commit hook, which refuses files of other agents. It works beside the user's own hook and beside hook managers.

use std::path::{Path, PathBuf};

use agentcoord::Workspace;
use agentcoord_git::Git;
use agentcoord_system::files::is_executable;
use agentcoord_system::quote::shell_quote;

use crate::programs::finding;

/// The command of the hook.
pub(super) const CALL: &str = "agentcoord commit --check";

/// The same for a hook that the user writes: a commit passes when the command fails for another reason than a held file.
const LINE: &str = "agentcoord commit --check || [ $? -ne 4 ] || exit 1";

/// What explains the lines in the hook.
const ABOUT: &str = "# AgentCoord refuses files that another agent is editing.\n";

/// The line of an earlier version, which is replaced.
const EARLIER: &str =
    "if command -v agentcoord >/dev/null 2>&1; then agentcoord commit --check || [ $? -ne 4 ] || exit 1; fi\n";

/// The first line of a file that was created for the hook.
const OWN: &str = "#!/usr/bin/env sh\n";

/// The shells that understand the lines.
const SHELLS: [&str; 7] = ["sh", "bash", "dash", "ash", "ksh", "mksh", "zsh"];

/// The configuration of hook managers, which can call the command too.
const MANAGERS: [&str; 7] = [
    "lefthook.yml",
    "lefthook.yaml",
    ".lefthook.yml",
    ".lefthook.yaml",
    ".pre-commit-config.yaml",
    ".overcommit.yml",
    "package.json",
];

/// The hook of a repository.
pub(super) struct GitHook {
    /// The file that git runs.
    run: PathBuf,
    /// The file for the lines.
    pub(super) script: PathBuf,
    /// Whether the file is a part of the repository, and not of a directory that several ones share.
    is_inside: bool,
    /// Whether a hook manager has the command in its configuration.
    is_managed: bool,
}

impl GitHook {
    /// Returns the hook that git runs before a commit, as `core.hooksPath` says; none where git does not work.
    pub(super) fn of(workspace: &Workspace) -> Option<Self> {
        let dir = Git::at(&workspace.root)
            .command(["rev-parse", "--git-path", "hooks"])
            .run()
            .ok()?;
        let dir = workspace.root.join(Path::new(String::from_utf8(dir).ok()?.trim_end()));
        // Husky creates this directory anew, and calls the user's script beside it.
        let scripts = if dir.ends_with(".husky/_") { dir.parent()? } else { &dir };
        let places = [Some(&workspace.root), workspace.git_dir.as_ref()];
        let run = dir.join("pre-commit");
        Some(Self {
            script: scripts.join("pre-commit"),
            is_inside: places.into_iter().flatten().any(|place| scripts.starts_with(place)),
            is_managed: run.exists() && MANAGERS.iter().any(|file| calls_in(&workspace.root.join(file))),
            run,
        })
    }

    /// Returns the file to which the program pre-commit moves an older hook. Its own hook calls it.
    fn moved(&self) -> PathBuf {
        self.script.with_extension("legacy")
    }

    /// Returns the files of the repository to change: those that call the command, else the one for the lines.
    pub(super) fn files(&self, removes: bool) -> Vec<PathBuf> {
        let mut files = [self.script.clone(), self.moved()]
            .into_iter()
            .filter(|file| calls_in(file))
            .collect::<Vec<_>>();
        if !removes && !self.is_set_up() {
            files.push(self.script.clone());
        }
        // A directory of hooks that several repositories share is not changed for one of them.
        files.retain(|_| self.is_inside);
        files
    }

    pub(super) fn is_set_up(&self) -> bool {
        self.is_managed || calls_in(&self.script) || calls_in(&self.moved())
    }

    /// Returns why the lines cannot be added or have no effect, and what a person can do.
    pub(super) fn obstacle(&self) -> Option<String> {
        if !self.is_set_up() && !self.is_inside {
            return Some(format!(
                "`core.hooksPath` leads out of this repository; add this line to the file: {LINE}"
            ));
        }
        let is_ignored = self.run.metadata().is_ok_and(|meta| !is_executable(&meta));
        is_ignored.then(|| {
            let file = shell_quote(&self.run.to_string_lossy());
            format!("git ignores the file, because it is not executable; run: chmod +x {file}")
        })
    }
}

/// Returns whether a file runs the command, in any language.
fn calls_in(file: &Path) -> bool {
    std::fs::read_to_string(file).is_ok_and(|text| calls(&text))
}

fn calls(text: &str) -> bool {
    let words: Vec<&str> = text
        .split(|c: char| !c.is_alphanumeric() && c != '-')
        .filter(|word| !word.is_empty())
        .collect();
    let call: Vec<&str> = CALL.split(' ').collect();
    words.windows(call.len()).any(|words| words == call)
}

/// Returns the lines. They do not depend on the options of the script around them, and do not change its variables.
fn lines() -> String {
    format!("{ABOUT}({} && {CALL} || [ $? -ne 4 ]) || exit 1\n", finding())
}

/// Returns the hook with the lines. Without `text` the file is new.
///
/// # Errors
/// When it is written in another language.
pub(super) fn add(text: Option<&str>) -> Result<String, String> {
    let Some(text) = text else {
        return Ok(OWN.to_owned() + &lines());
    };
    if calls(text) {
        return Ok(text.replacen(&[ABOUT, EARLIER].concat(), &lines(), 1));
    }
    let Some(interpreter) = text.strip_prefix("#!") else {
        return Ok(lines() + text);
    };
    let (first, rest) = interpreter.split_once('\n').unwrap_or((interpreter, ""));
    let mut words = first
        .split_whitespace()
        .map(|word| word.rsplit('/').next().unwrap_or_default());
    let name = words
        .find(|word| *word != "env" && !word.starts_with('-') && !word.contains('='))
        .unwrap_or_default();
    if !SHELLS.contains(&name) {
        return Err(format!(
            "it is written for `{name}`; let it run `{CALL}`, and fail when the exit code is 4"
        ));
    }
    Ok(format!("#!{first}\n{}{rest}", lines()))
}

/// Returns the hook without the lines; none when it was created for them.
///
/// # Errors
/// None.
pub(super) fn remove(text: &str) -> Result<Option<String>, String> {
    let forms = [lines(), [ABOUT, EARLIER].concat()];
    let left = forms
        .iter()
        .fold(text.to_owned(), |text, form| text.replacen(form, "", 1));
    Ok(Some(left).filter(|left| left != OWN || text == OWN))
}

/// Returns whether a hook does nothing but refuse files of other agents.
pub(in crate::commands) fn is_ours(text: &str) -> bool {
    remove(text) == Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hook_is_the_same_after_the_lines_were_added_and_removed() {
        for text in [
            "#!/bin/sh\n",
            "#!/bin/sh -e\n",
            "#!/bin/bash -eu\nset -o pipefail\n",
            "#!/usr/bin/env -S zsh -f\n",
            "#!/usr/bin/env bash\nset -e\nnpm test\n",
            "npm test",
            "",
            "#!/bin/sh\nexit 0",
        ] {
            let added = add(Some(text)).expect("a shell script");
            assert!(calls(&added) && add(Some(&added)).as_ref() == Ok(&added), "{added}");
            assert_eq!(remove(&added).expect("a good file").as_deref(), Some(text), "{added}");
            let earlier = added.replace(&lines(), &[ABOUT, EARLIER].concat());
            assert_eq!(
                add(Some(&earlier)).as_ref(),
                Ok(&added),
                "the earlier line is replaced in its place"
            );
            assert_eq!(
                remove(&earlier).expect("a good file").as_deref(),
                Some(text),
                "{earlier}"
            );
        }
        assert_eq!(remove(&add(None).expect("a new file")).expect("a good file"), None);
    }

    #[test]
    fn hooks_in_other_languages_stay_and_can_call_the_command() {
        for first in [
            "#!/usr/bin/env python3",
            "#!/usr/bin/fish",
            "#!/usr/bin/env ruby",
            "#!/usr/bin/env -S node --x",
        ] {
            assert!(
                add(Some(&format!("{first}\nmain()\n"))).is_err_and(|why| why.contains("exit code is 4")),
                "{first}"
            );
            let own = format!("{first}\nrun([\"agentcoord\", 'commit', \"--check\"])\n");
            assert_eq!(add(Some(&own)), Ok(own));
        }
    }
}
