//! The repository that a team works in: its files, its check, and the commands that agents run there.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::tasks::{CHECK, Task};
use crate::Outcome;
use crate::git::git;

/// The check fails if a file's name ends with this.
const BUG_SUFFIX: &str = ".bug";

/// A repository with a plan in its task queue.
pub(super) struct Project {
    main: Worktree,
}

impl Project {
    pub(super) fn create(root: &Path, program: &Path, plan: &[Task]) -> Outcome<Self> {
        let main = Worktree {
            agent: "lead".to_owned(),
            dir: root.join("main"),
            program: program.to_owned(),
        };

        git(root, &["init", "--quiet", "--initial-branch=main", "main"])?;
        for (key, value) in [
            ("user.name", "Bench"),
            ("user.email", "bench@localhost"),
            ("commit.gpgsign", "false"),
            ("merge.conflictStyle", "merge"),
            ("gc.auto", "0"),
        ] {
            main.git(&["config", key, value])?;
        }
        for file in plan.iter().filter_map(|task| task.shared_file.as_ref()) {
            fs::write(main.dir.join(file), "tasks:\n")?;
        }
        main.commit("Start")?;

        let to_json = |task: &Task| {
            let depends_on = Vec::from_iter(task.depends_on.map(|number| plan[number].name()));
            json!({"key": task.name(), "title": task.name(), "depends_on": depends_on})
        };
        let plan_file = root.join("plan.json");
        fs::write(&plan_file, Value::from_iter(plan.iter().map(to_json)).to_string())?;
        main.agentcoord(&["tasks", "import", &plan_file.to_string_lossy()], &[0])?;

        Ok(Self { main })
    }

    pub(super) fn add_worktree(&self, agent: &str) -> Outcome<Worktree> {
        let dir = self.main.dir.with_file_name(agent);
        self.main
            .git(&["worktree", "add", "--quiet", "--detach", &dir.to_string_lossy(), "main"])?;
        Ok(Worktree {
            agent: agent.to_owned(),
            dir,
            program: self.main.program.clone(),
        })
    }

    /// Fails unless every task is completed, and its change is on main exactly once with its bug fixed.
    pub(super) fn verify(&self, plan: &[Task]) -> Outcome<()> {
        let limit = plan.len().to_string();
        let list = self
            .main
            .agentcoord(&["tasks", "list", "--status", "completed", "--limit", &limit], &[0])?;
        let completed = list.data["items"].as_array().ok_or("expected a list of tasks")?;
        let subjects = self.main.git(&["log", "--format=%s", "main"])?;
        let files = self.main.git(&["ls-tree", "--name-only", "main"])?;

        for task in plan {
            let name = task.name();
            let count_in = |text: &str| text.split_whitespace().filter(|word| *word == name).count();

            let mut counts = vec![
                (
                    "completed tasks",
                    completed.iter().filter(|task| task["title"] == name).count(),
                ),
                (
                    "commits on main",
                    subjects.lines().filter(|subject| *subject == name).count(),
                ),
                ("files on main", count_in(&files)),
            ];
            if let Some(file) = &task.shared_file {
                counts.push((
                    "shared file",
                    count_in(&self.main.git(&["show", &format!("main:{file}")])?),
                ));
            }

            if let Some((place, count)) = counts.iter().find(|(_, count)| *count != 1) {
                return Err(format!("expected {name} once in the {place}, but found it {count} times").into());
            }
        }

        if files.contains(BUG_SUFFIX) {
            return Err("a change that fails the check is on main".into());
        }
        Ok(())
    }
}

/// One agent's checkout.
pub(super) struct Worktree {
    agent: String,
    dir: PathBuf,
    program: PathBuf,
}

/// The result of an `agentcoord` command.
pub(super) struct Reply {
    pub(super) exit_code: i32,
    pub(super) data: Value,
    pub(super) stderr: String,
}

impl Worktree {
    pub(super) fn git(&self, arguments: &[&str]) -> Outcome<String> {
        git(&self.dir, arguments)
    }

    /// Runs `agentcoord`, and fails unless it exits with one of the `expected` codes.
    pub(super) fn agentcoord(&self, arguments: &[&str], expected: &[i32]) -> Outcome<Reply> {
        let output = Command::new(&self.program)
            .args(arguments)
            .arg("--json")
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .env("AGENTCOORD_AGENT", &self.agent)
            .env("AGENTCOORD_BACKEND", "files")
            .env(
                "AGENTCOORD_CHECK",
                format!("sleep {}; ! ls *{BUG_SUFFIX}", CHECK.as_secs()),
            )
            // Projects run side by side, and mustn't compete for one machine's build slots.
            .env("XDG_STATE_HOME", self.dir.with_file_name("machine"))
            .output()?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();

        let Some(exit_code) = output.status.code().filter(|code| expected.contains(code)) else {
            let (dir, command) = (self.dir.display(), arguments.join(" "));
            return Err(format!(
                "`agentcoord {command}` failed in {dir} ({}): {stdout}{stderr}",
                output.status
            )
            .into());
        };
        let data = serde_json::from_str::<Value>(&stdout)?["data"].take();
        Ok(Reply {
            exit_code,
            data,
            stderr,
        })
    }

    pub(super) fn has_change(&self, task: &Task) -> bool {
        self.dir.join(task.name()).exists()
    }

    pub(super) fn commit_change(&self, task: &Task) -> Outcome<()> {
        let name = task.name();
        fs::write(self.dir.join(&name), &name)?;

        if let Some(file) = &task.shared_file {
            let line = fs::read_to_string(self.dir.join(file))?;
            fs::write(self.dir.join(file), format!("{} {name}\n", line.trim_end()))?;
        }
        if task.has_bug {
            fs::write(self.bug_file(task), "")?;
        }
        self.commit(&name)
    }

    pub(super) fn commit_fix(&self, task: &Task) -> Outcome<()> {
        fs::remove_file(self.bug_file(task))
            .map_err(|error| format!("{} failed its check, but has no bug to fix: {error}", task.name()))?;
        self.commit(&format!("Fix {}", task.name()))
    }

    /// Rewrites the conflicted line so that it has both sides' changes.
    pub(super) fn resolve_conflict(&self, task: &Task) -> Outcome<()> {
        let file = task.shared_file.as_ref();
        let path = self
            .dir
            .join(file.ok_or_else(|| format!("{} has an unplanned conflict", task.name()))?);

        let text = fs::read_to_string(&path)?;
        let sides = text.lines().filter_map(|line| line.strip_prefix("tasks:"));
        let names: BTreeSet<&str> = sides.flat_map(str::split_whitespace).collect();
        Ok(fs::write(
            path,
            format!("tasks: {}\n", Vec::from_iter(names).join(" ")),
        )?)
    }

    fn bug_file(&self, task: &Task) -> PathBuf {
        self.dir.join(task.name() + BUG_SUFFIX)
    }

    fn commit(&self, subject: &str) -> Outcome<()> {
        self.git(&["add", "--all"])?;
        self.git(&["commit", "--quiet", "--no-verify", "--message", subject])?;
        Ok(())
    }
}
