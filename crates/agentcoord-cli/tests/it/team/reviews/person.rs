//! Takes the steps of a review, looks at every view after each one, and notes what's wrong.

use super::files::Files;
use super::oracle::{judge_landing, judge_report};
use super::report::{Advice, Delivery, Fate, Report};
use super::run::Run;
use super::step::{Method, Step, Task};
use super::views::Views;
use super::world::{Start, World};
use crate::support::http::Server;
use crate::support::project::Output;
use crate::support::terminal::Terminal;

const FIRST_TASKS: [Task; 3] = [Task::T1, Task::T2, Task::T3];

/// The error is a fault after which the review can't continue.
type Result<T = ()> = std::result::Result<T, String>;

pub(super) struct Person<'a> {
    world: &'a World,
    terminal: Terminal,
    /// It runs throughout, so that an outdated cache would show.
    dashboard: Server,
    page_views: usize,
    run: Run,
    /// The first run, while the steps are about a second plan.
    first_run: Option<Run>,
    current_step: String,
    faults: Vec<(String, String)>,
}

impl<'a> Person<'a> {
    pub(super) fn new(world: &'a World) -> Self {
        let mut run = Run::new("PLAN.md", "team/plan", "main", &FIRST_TASKS);
        match world.start {
            Start::FailedTask => _ = run.unfinished.insert(Task::T2),
            Start::FeatureBranch => run.base = "feature".to_owned(),
            _ => {}
        }

        let terminal = world.project.person("repo");
        Self {
            world,
            dashboard: Server::start(&terminal, &[]),
            terminal,
            page_views: 0,
            run,
            first_run: None,
            current_step: String::new(),
            faults: Vec::new(),
        }
    }

    /// Returns each fault, after the step at which it first appeared.
    pub(super) fn review(mut self, steps: &[Step]) -> Vec<(String, String)> {
        let fault = self.take_all(steps).err();
        self.note(fault);
        self.faults
    }

    fn take_all(&mut self, steps: &[Step]) -> Result {
        for (index, &step) in steps.iter().enumerate() {
            self.current_step = format!("step {}, {step:?}", index + 1);
            self.take(step)?;
            if !step.is_remote() {
                self.look()?;
            }
        }
        self.follow_advice()?;
        self.repeat_team()
    }

    fn take(&mut self, step: Step) -> Result {
        let script = step.script();
        self.run.remember(step);

        match step {
            Step::Land | Step::LandSquashed | Step::LandByPullRequest => self.land(&script),
            Step::LandInVain => self.land_nothing(&script).map(drop),
            Step::OpenPullRequest => self.open_pull_request(&script),
            Step::LandAsAdvised => self.land_as_advised(&script),
            Step::TellOneOfTwo => self.tell_one_of_two(&script),
            Step::TellFromBranch => self.tell_from_branch(&script),
            Step::AbandonPlan => self.build_on_run(&script, ""),
            Step::JoinPullRequest => {
                let refusal = self.replace_plan_in_vain(&script)?;
                self.build_on_run("", refusal.find_command("--onto"))
            }
            Step::KeepPlansApart => {
                let refusal = self.replace_plan_in_vain(&script)?;
                refusal.assert_mentions(&["  PLAN-2.md"]);
                self.first_run = Some(self.run.clone());
                self.start_run(refusal.find_command("mv "), "PLAN-2.md", "", &[Task::T4])
            }
            Step::Continue => self.continue_run(&team_command(self.run.plan, "")),
            Step::Retry => self.start_run(&script, "PLAN.md", "--retry", &[Task::T2]),
            Step::StartOver => self.start_run(&script, "PLAN.md", "--fresh", &FIRST_TASKS),
            Step::AddItem | Step::NextPlan => self.start_run(&script, "PLAN.md", "", &[Task::T4]),
            Step::SecondPlan => {
                self.first_run = Some(self.run.clone());
                self.start_run(&script, "SECOND.md", "", &[Task::T4])
            }
            Step::BackToFirstPlan => {
                self.run = self.first_run.take().unwrap();
                Ok(())
            }
            Step::FollowAdvice => self.follow_advice(),
            _ => self.sh(&script).map(drop),
        }
    }

    fn look(&mut self) -> Result {
        let files = self.read_files();
        let report = self.read_report()?;
        self.note(judge_report(&report, &self.run, &files));

        // Each query is a view of its own, which is rendered afresh.
        self.page_views += 1;
        let path = format!("/runs/{}?open={}", self.run.branch, self.page_views);
        let views = Views {
            terminal: &self.terminal,
            run: &self.run,
            report: &report,
        };
        let faults = views.compare(&files, &self.dashboard.get(&path).body);
        self.note(faults);
        Ok(())
    }

    fn land(&mut self, command: &str) -> Result {
        let report = self.read_report()?;
        let before = self.read_files();

        let output = self.sh(command)?;

        self.run.is_landed = true;
        self.note(judge_landing(&report, &before, &self.read_files(), &output.text()));
        Ok(())
    }

    fn land_nothing(&self, command: &str) -> Result<Output> {
        let before = self.read_files();
        let output = self.try_sh(command);
        if output.exit == 0 || self.read_files().base != before.base {
            return Err(format!("false success: `land` should have stopped:\n{}", output.text()));
        }
        Ok(output)
    }

    /// Opens or updates the pull request, whose description has to be today's report.
    fn open_pull_request(&self, command: &str) -> Result {
        let output = self.land_nothing(command)?;
        if output.exit != 5 || output.text().contains("error") || !output.text().contains("waiting for a review") {
            return Err(describe_exit(command, &output));
        }

        let description = self.sh("cat $TOP/description")?.text();
        let rows = description.lines().filter_map(|line| line.strip_prefix("| "));
        let rows = rows.filter(|row| row.contains("| done")).count();
        if rows != self.read_report()?.list_tasks(Fate::OnBranch).len() {
            return Err(format!("the description is out of date:\n{description}"));
        }
        Ok(())
    }

    /// Runs the printed commands up to the first alternative. The base must then be the same as the server's.
    fn land_as_advised(&mut self, command: &str) -> Result {
        let printed = self.try_sh(command).text();
        for line in printed.lines().take_while(|line| !line.starts_with("  or ")) {
            if let Some(start) = line.find("  git ").or(line.find("  agentcoord ")) {
                self.sh(&line[start..])?;
            }
        }
        self.run.is_landed = true;
        let compared = self.sh("git diff --exit-code origin/main; git grep -q 'work T1' main");
        compared
            .map(drop)
            .map_err(|fault| format!("{fault}\nafter following:\n{printed}"))
    }

    fn tell_one_of_two(&self, command: &str) -> Result {
        self.expect_exit("agentcoord tasks cancel T1 --revert", 2)?;
        self.sh("agentcoord tasks show T1 | grep 'Add login'")?;
        let refusal = self.expect_exit(command, 2)?;
        refusal.assert_mentions(&["(T1 Add cart) on team/plan", "(T1 Add login) on team/"]);

        let line = refusal.stderr.lines().find(|line| line.contains("Add cart")).unwrap();
        self.sh(&command.replace("T1", line.split_whitespace().next().unwrap()))
            .map(drop)
    }

    fn tell_from_branch(&mut self, command: &str) -> Result {
        let agent = self.world.project.path("agent");
        let serve = [
            "team",
            "PLAN.md",
            "--yes",
            "--serve",
            "--",
            "sh",
            agent.to_str().unwrap(),
        ];
        let (_team, mut screen) = self.terminal.on_screen((200, 200), &serve);
        screen.shows("waits for your feedback");

        let told = self.sh(&format!("git switch -q $branch; {command}"))?;
        let advice = told.find_command("git ");
        for view in ["agentcoord report $branch", "agentcoord status"] {
            self.sh(view)?.assert_mentions(&[advice]);
        }
        self.sh(advice)?;

        screen.until(|text| text.matches("waits for your feedback").count() == 2);
        self.run.unfinished.clear();
        self.expect_built(&[Task::Follow])
    }

    /// Returns the refusal, which has to come before any agent runs, even to split the plan.
    fn replace_plan_in_vain(&self, edit_plan: &str) -> Result<Output> {
        self.sh(edit_plan)?;
        for flags in ["--fresh", "--fresh --onto $branch", "--dry-run --split agent"] {
            self.expect_exit(&format!("team {flags}"), 5)?;
        }
        self.sh("test ! -e $TOP/turns-")?;
        self.expect_exit("team", 5)
    }

    /// Runs the next plan on top of this one. If that has only been pushed with git, there has to be a warning.
    fn build_on_run(&mut self, edit_plan: &str, flag: &str) -> Result {
        let needs_warning = self.read_files().pushed.is_some() && !self.run.has_pull_request;
        let output = self.sh(&format!("{edit_plan}\nteam {flag}"))?;
        if output.text().contains("another file name") != needs_warning {
            return Err(format!("`team` is wrong about a pull request:\n{}", output.text()));
        }
        self.run.tasks = [Task::T4].into();
        self.expect_built(&[Task::T4])
    }

    fn continue_run(&mut self, command: &str) -> Result {
        self.sh(command)?;
        let unfinished = Vec::from_iter(std::mem::take(&mut self.run.unfinished));
        self.expect_built(&unfinished)
    }

    /// Starts a new run, whose branch must contain only the base's work and these `tasks`.
    fn start_run(&mut self, edit_plan: &str, plan: &'static str, flag: &str, tasks: &[Task]) -> Result {
        let earlier = self.read_report()?;
        self.sh(edit_plan)?;

        let command = team_command(plan, flag);
        let mut output = self.try_sh(&command);
        if output.exit != 0 {
            // It may only ask about what the report has left in doubt.
            let answer = match earlier.command() {
                Some(settle) if earlier.delivery == Delivery::Unclear => settle,
                _ if !earlier.list_tasks(Fate::ChangedByHand).is_empty() => "agentcoord tasks tick",
                _ => return Err(describe_exit("team", &output)),
            };
            if !output.text().contains(answer) {
                return Err(format!("`team` doesn't advise `{answer}`:\n{}", output.text()));
            }
            output = self.sh(&format!("({answer}) >&2; {command}"))?;
        }
        self.expect_built(tasks)?;

        let base = self.read_files().checked_out;
        self.run = Run::new(plan, output.data()["target"].as_str().unwrap(), &base, tasks);

        let files = self.read_files();
        let mut wanted = files.base;
        wanted.extend(tasks.iter().map(|task| (*task, task.name())));
        if files.branch.as_ref() != Some(&wanted) {
            return Err(format!("the new run has {:?}, instead of {wanted:?}", files.branch));
        }
        Ok(())
    }

    fn follow_advice(&mut self) -> Result {
        let checked_out = self.read_files().checked_out;
        let mut followed = Vec::new();
        self.sh("rm -f $TOP/needs-review")?;

        while let Some(next) = self.read_report()?.next {
            self.current_step = format!("the advice to {:?}", next.step);
            if followed.contains(&next) {
                return Err(format!("the advice goes round in a circle: {followed:?}"));
            }

            match (next.step, &next.command) {
                (Advice::AwaitPullRequest, _) => {
                    self.take(Step::Server(Method::Squash))?;
                    self.take(Step::Fetch)?;
                }
                (_, None) => return Err("there's no command to run".to_owned()),
                (Advice::Land, Some(command)) => self.land(command)?,
                (Advice::Continue, Some(command)) => self.continue_run(command)?,
                (Advice::Pull, Some(command)) => drop(self.sh(command)?),
                (_, Some(command)) => {
                    let before = self.read_files();
                    self.sh(command)?;
                    if self.read_files().base != before.base {
                        return Err(format!("`{command}` changed the work on the base"));
                    }
                }
            }

            if self.read_files().checked_out != checked_out {
                return Err(format!("{next:?} left the person on another branch"));
            }
            self.look()?;
            followed.push(next);
        }
        Ok(())
    }

    /// Runs `team` once more. It mustn't redo anything unasked, and its exit code has to agree with the report.
    fn repeat_team(&mut self) -> Result {
        self.current_step = "the last `team`".to_owned();
        let report = self.read_report()?;
        let open_items = self.read_files().open_items;
        let has_open = |fate| report.list_tasks(fate).iter().any(|task| open_items.contains(task));

        let output = self.try_sh(&team_command(self.run.plan, ""));

        self.expect_built(&[])?;
        let is_right = match output.exit {
            0 => !has_open(Fate::Removed),
            3 => open_items.is_empty(),
            5 => has_open(Fate::Removed) || has_open(Fate::ChangedByHand),
            _ => false,
        };
        if is_right {
            Ok(())
        } else {
            Err(describe_exit("team", &output))
        }
    }

    /// Checks which tasks the agents have done since the last call.
    fn expect_built(&self, wanted: &[Task]) -> Result {
        let names = self.sh("sort $TOP/built; : > $TOP/built")?;
        let built: Vec<Task> = names.stdout.lines().map(Task::parse).collect();
        if built != wanted {
            return Err(format!("`team` built {built:?}, instead of {wanted:?}"));
        }
        Ok(())
    }

    fn note(&mut self, faults: impl IntoIterator<Item = String>) {
        for fault in faults {
            if !self.faults.iter().any(|(_, known)| *known == fault) {
                self.faults.push((self.current_step.clone(), fault));
            }
        }
    }

    fn read_files(&self) -> Files {
        Files::read(&self.terminal, &self.run)
    }

    fn read_report(&self) -> Result<Report> {
        Report::read(&self.terminal, &self.run.branch)
    }

    fn sh(&self, script: &str) -> Result<Output> {
        self.expect_exit(script, 0)
    }

    fn expect_exit(&self, script: &str, exit: i32) -> Result<Output> {
        let output = self.try_sh(script);
        if output.exit != exit {
            return Err(describe_exit(script, &output));
        }
        Ok(output)
    }

    fn try_sh(&self, script: &str) -> Output {
        let Run { branch, base, .. } = &self.run;
        self.world.sh(&format!("branch={branch} base={base}\n{script}"))
    }
}

fn team_command(plan: &str, flag: &str) -> String {
    format!("agentcoord team {plan} --yes --json {flag} -- sh $TOP/agent")
}

fn describe_exit(command: &str, output: &Output) -> String {
    format!("`{command}` exited with {}:\n{}", output.exit, output.text())
}
