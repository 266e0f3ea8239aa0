//! The lines in git's pre-commit hook that refuse to commit files held by other agents.

use super::Edit;
use crate::install::error::ConfigError;
use crate::install::formats::LEGACY_PRE_COMMIT_LINE;
use crate::integrations::find_agentcoord_script;

const CHECK_COMMAND: &str = "agentcoord commit --check";

const COMMENT: &str = "# AgentCoord refuses files that another agent is editing.\n";

/// The first line of a hook that we created.
const OUR_SHEBANG: &str = "#!/usr/bin/env sh\n";

/// The shells that understand our lines.
const POSIX_SHELLS: [&str; 7] = ["sh", "bash", "dash", "ash", "ksh", "mksh", "zsh"];

/// Our lines, at the top of a pre-commit hook.
pub(in crate::install) struct PreCommitLines;

impl Edit for PreCommitLines {
    fn command(&self) -> String {
        CHECK_COMMAND.to_owned()
    }

    fn line(&self) -> Option<String> {
        Some(current_lines().trim_start_matches(COMMENT).trim_end().to_owned())
    }

    fn add_to(&self, text: Option<&str>) -> Result<String, ConfigError> {
        let lines = current_lines();
        let Some(text) = text else {
            return Ok(format!("{OUR_SHEBANG}{lines}"));
        };
        if runs_commit_check(text) {
            return Ok(text.replacen(&legacy_lines(), &lines, 1));
        }
        let Some(script) = text.strip_prefix("#!") else {
            return Ok(format!("{lines}{text}"));
        };

        let (shebang, body) = script.split_once('\n').unwrap_or((script, ""));
        let interpreter = parse_interpreter(shebang);
        if !POSIX_SHELLS.contains(&interpreter) {
            return Err(ConfigError::NotAShellScript {
                interpreter: interpreter.to_owned(),
                command: CHECK_COMMAND,
            });
        }
        Ok(format!("#!{shebang}\n{lines}{body}"))
    }

    fn remove_from(&self, text: &str) -> Result<Option<String>, ConfigError> {
        Ok(if is_our_git_hook(text) {
            None
        } else {
            Some(strip_our_lines(text))
        })
    }

    fn is_present_in(&self, text: &str) -> bool {
        runs_commit_check(text)
    }
}

/// Returns whether a git hook was created by us, and does nothing but run our check.
pub fn is_our_git_hook(text: &str) -> bool {
    text != OUR_SHEBANG && strip_our_lines(text) == OUR_SHEBANG
}

/// Returns whether a script or configuration file runs our check, whatever language it's in. A line that's
/// commented out doesn't count.
pub(in crate::install) fn runs_commit_check(text: &str) -> bool {
    let command: Vec<&str> = CHECK_COMMAND.split(' ').collect();
    let is_comment = |line: &str| line.starts_with('#') || line.starts_with("//");
    let words: Vec<&str> = text
        .lines()
        .filter(|line| !is_comment(line.trim_start()))
        .flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '-'))
        .filter(|word| !word.is_empty())
        .collect();

    words.windows(command.len()).any(|window| window == command)
}

/// Returns our lines. They work whatever options the surrounding script sets, and don't change its variables.
fn current_lines() -> String {
    let find = find_agentcoord_script();
    format!("{COMMENT}({find} && {CHECK_COMMAND} || [ $? -ne 4 ]) || exit 1\n")
}

fn legacy_lines() -> String {
    format!("{COMMENT}{LEGACY_PRE_COMMIT_LINE}")
}

fn strip_our_lines(text: &str) -> String {
    text.replacen(&current_lines(), "", 1).replacen(&legacy_lines(), "", 1)
}

/// Returns the name of the interpreter in a shebang line, looking past `env` and its arguments.
fn parse_interpreter(shebang: &str) -> &str {
    shebang
        .split_whitespace()
        .map(|word| word.rsplit('/').next().unwrap_or_default())
        .find(|word| *word != "env" && !word.starts_with('-') && !word.contains('='))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::install::edit::assert_round_trip;

    const SHELL_HOOKS: [&str; 8] = [
        "#!/bin/sh\n",
        "#!/bin/sh -e\n",
        "#!/bin/bash -eu\nset -o pipefail\n",
        "#!/usr/bin/env -S zsh -f\n",
        "#!/usr/bin/env bash\nset -e\nnpm test\n",
        "npm test",
        "",
        "#!/bin/sh\nexit 0",
    ];

    #[test]
    fn adding_and_removing_restores_the_hook() {
        assert_round_trip(&PreCommitLines, None);
        for text in SHELL_HOOKS {
            assert_round_trip(&PreCommitLines, Some(text));
        }
    }

    #[test]
    fn check_that_is_commented_out_does_not_count() {
        assert!(!runs_commit_check("#!/bin/sh\n  # agentcoord commit --check\n"));
        assert!(!runs_commit_check("// run('agentcoord commit --check')\n"));
        assert!(runs_commit_check("agentcoord commit --check # locks\n"));
    }

    #[test]
    fn legacy_lines_are_upgraded_in_place_or_removed() {
        for text in SHELL_HOOKS {
            let current = PreCommitLines.add_to(Some(text)).expect("a shell script");
            let legacy = current.replace(&current_lines(), &legacy_lines());

            assert!(runs_commit_check(&current), "{current}");
            assert_eq!(PreCommitLines.add_to(Some(&legacy)), Ok(current));
            assert_eq!(PreCommitLines.remove_from(&legacy), Ok(Some(text.to_owned())));
        }
    }

    #[test]
    fn hooks_in_other_languages_have_to_run_the_check_themselves() {
        for shebang in [
            "#!/usr/bin/env python3",
            "#!/usr/bin/fish",
            "#!/usr/bin/env ruby",
            "#!/usr/bin/env -S node --x",
        ] {
            let result = PreCommitLines.add_to(Some(&format!("{shebang}\nmain()\n")));
            assert!(matches!(result, Err(ConfigError::NotAShellScript { .. })), "{shebang}");

            let with_check = format!("{shebang}\nrun([\"agentcoord\", 'commit', \"--check\"])\n");
            assert_eq!(PreCommitLines.add_to(Some(&with_check)), Ok(with_check));
        }
    }
}
