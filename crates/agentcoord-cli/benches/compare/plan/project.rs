//! The repository that a team works in: its files, its check, and the commands that agents run there.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use agentcoord_team::scripted::{ScriptedAgent, Step};
use serde_json::{Value, json};

use super::tasks::{BUG_SUFFIX, TURNS, Task};
use crate::Outcome;
use crate::git::git;

const PLAN_FILE: &str = "../plan.json";

/// A repository and its plan.
pub(super) struct Project {
    main: Worktree,
}

impl Project {
    pub(super) fn create(root: &Path, program: &Path, plan: &[Task], check: Duration) -> Outcome<Self> {
        let scripts = ScriptedAgent::create(&root.join("scripts"))?;
        for task in plan {
            for (step, script) in task.scripts() {
                scripts.teach(&task.name(), step, &script)?;
            }
        }

        let main = Worktree {
            agent: "lead".to_owned(),
            dir: root.join("main"),
            program: program.to_owned(),
            scripts,
            check,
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
        main.git(&["add", "--all"])?;
        main.git(&["commit", "--quiet", "--allow-empty", "--message", "Start"])?;

        let to_json = |task: &Task| {
            let depends_on = Vec::from_iter(task.depends_on.map(|number| plan[number].name()));
            json!({"key": task.name(), "title": task.name(), "depends_on": depends_on})
        };
        let text = Value::from_iter(plan.iter().map(to_json)).to_string();
        fs::write(main.dir.join(PLAN_FILE), text)?;

        Ok(Self { main })
    }

    /// Returns the root of the checkout that has main.
    pub(super) fn dir(&self) -> &Path {
        &self.main.dir
    }

    pub(super) fn import_plan(&self) -> Outcome<()> {
        self.main.agentcoord(&["tasks", "import", PLAN_FILE], &[0]).map(drop)
    }

    /// Prepares to have `team` land the plan on main.
    pub(super) fn team(&self, agents: usize) -> Command {
        let mut team = self.main.command();
        team.args(["team", PLAN_FILE, "--yes", "--onto=main", "--output=jsonl"])
            .args([&format!("--jobs={agents}"), "--"])
            .args(self.main.scripts.command())
            .env_remove("AGENTCOORD_AGENT");
        team
    }

    /// Adds up the turns of each task, in seconds.
    pub(super) fn read_time_spent(&self, plan: &[Task]) -> Outcome<Vec<f64>> {
        let mut spent = vec![0.0; plan.len()];
        for line in fs::read_to_string(self.main.dir.with_file_name(TURNS))?.lines() {
            let (number, seconds) = line.split_once(' ').ok_or("expected a task and a time")?;
            spent[number.parse::<usize>()?] += seconds.parse::<f64>()?;
        }
        Ok(spent)
    }

    pub(super) fn add_worktree(&self, agent: &str) -> Outcome<Worktree> {
        let dir = self.main.dir.with_file_name(agent);
        self.main
            .git(&["worktree", "add", "--quiet", "--detach", &dir.to_string_lossy(), "main"])?;
        Ok(Worktree {
            agent: agent.to_owned(),
            dir,
            ..self.main.clone()
        })
    }

    /// Fails unless every task is completed, and its change is on main exactly once with its bug fixed.
    pub(super) fn verify(&self, plan: &[Task]) -> Outcome<()> {
        let limit = plan.len().to_string();
        let list = self
            .main
            .agentcoord(&["tasks", "list", "--status", "completed", "--limit", &limit], &[0])?;
        let completed = list.data["items"].as_array().ok_or("expected a list of tasks")?;
        let additions = self
            .main
            .git(&["log", "--format=", "--diff-filter=A", "--name-only", "main"])?;
        let files = self.main.git(&["ls-tree", "--name-only", "main"])?;

        for task in plan {
            let name = task.name();
            let count_in = |text: &str| text.split_whitespace().filter(|word| *word == name).count();

            let mut counts = vec![
                (
                    "completed tasks",
                    completed.iter().filter(|task| task["title"] == name).count(),
                ),
                ("commits on main", count_in(&additions)),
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
#[derive(Clone)]
pub(super) struct Worktree {
    agent: String,
    dir: PathBuf,
    program: PathBuf,
    scripts: ScriptedAgent,
    /// How long the check takes.
    check: Duration,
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

    fn command(&self) -> Command {
        let check = format!("sleep {}; ! ls *{BUG_SUFFIX}", self.check.as_secs());
        let mut command = Command::new(&self.program);
        command
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .env("AGENTCOORD_AGENT", &self.agent)
            .env("AGENTCOORD_BACKEND", "sqlite")
            .env("AGENTCOORD_CHECK", check)
            // Projects run side by side, and mustn't compete for one machine's build slots.
            .env("XDG_STATE_HOME", self.dir.with_file_name("machine"));
        command
    }

    /// Commits a new file on a branch of its own, and prepares to land that.
    pub(super) fn prepare_landing(&self) -> Outcome<Command> {
        self.git(&["switch", "--quiet", "-C", &self.agent])?;
        fs::write(self.dir.join(&self.agent), "")?;
        self.commit("Add a file")?;

        let mut land = self.command();
        land.arg("land");
        Ok(land)
    }

    /// Runs `agentcoord`, and fails unless it exits with one of the `expected` codes.
    pub(super) fn agentcoord(&self, arguments: &[&str], expected: &[i32]) -> Outcome<Reply> {
        let output = self.command().args(arguments).arg("--json").output()?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();

        let Some(exit_code) = output.status.code().filter(|code| expected.contains(code)) else {
            let dir = self.dir.display();
            let command = arguments.join(" ");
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

    /// Takes the same turn as the agents of `team` do, and commits unless it has resolved a conflict.
    pub(super) fn take_turn(&self, task: &Task, step: Step) -> Outcome<()> {
        let name = task.name();
        let mut script = Command::new("sh");
        script.arg("-e").arg(self.scripts.script(&name, step));
        if !script.current_dir(&self.dir).status()?.success() {
            return Err(format!("{name} wasn't ready for its turn: {step:?}").into());
        }

        match step {
            Step::Work => self.commit(&name),
            Step::Fix | Step::Answered => self.commit(&format!("Fix {name}")),
            Step::Resolve => Ok(()),
        }
    }

    fn commit(&self, subject: &str) -> Outcome<()> {
        self.git(&["add", "--all"])?;
        self.git(&["commit", "--quiet", "--no-verify", "--message", subject])?;
        Ok(())
    }
}
