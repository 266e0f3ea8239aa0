//! A stand-in for a coding agent, which runs a shell script for each task. The demos and the benchmark use it.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// Like a model, it finds out from the prompt what its task is, and what has happened since its last turn.
const AGENT: &str = r##"prompt=$(cat)
title=$(printf '%s\n' "$prompt" | sed -n '/^# Your task$/ { n; n; p; q; }')

case $prompt in
    *"# What's left to do"*) if [ -n "$(git ls-files --unmerged)" ]; then step=resolve; else step=fix; fi ;;
    *"# An answer"*) step=answered ;;
    *) step=work ;;
esac
script="$(dirname "$0")/$title.$step"
[ -e "$script" ] || script="$(dirname "$0")/other"
exec sh -e "$script"
"##;

/// A kind of turn.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// The first one.
    Work,
    /// After a question has been answered.
    Answered,
    /// After a failed check.
    Fix,
    /// After a conflict.
    Resolve,
}

/// A directory with the agent and its scripts.
#[derive(Clone, Debug)]
pub struct ScriptedAgent(PathBuf);

impl ScriptedAgent {
    /// Creates an agent that has no scripts yet.
    pub fn create(directory: &Path) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        fs::write(directory.join("agent"), AGENT)?;
        Ok(Self(directory.to_owned()))
    }

    /// Sets what it does in one turn on a task. The script runs in the worktree, and prints the final message.
    pub fn teach(&self, title: &str, step: Step, script: &str) -> io::Result<()> {
        fs::write(self.script(title, step), script)
    }

    /// Sets what it does in any turn that it hasn't been taught.
    pub fn teach_default(&self, script: &str) -> io::Result<()> {
        fs::write(self.0.join("other"), script)
    }

    /// Returns the file that has a script.
    pub fn script(&self, title: &str, step: Step) -> PathBuf {
        let step = format!("{step:?}").to_lowercase();
        self.0.join(format!("{title}.{step}"))
    }

    /// Returns the command to give to `team`.
    pub fn command(&self) -> [PathBuf; 2] {
        ["sh".into(), self.0.join("agent")]
    }
}
