//! The script: five agents ship a release. Each line of narration follows the event that it reports.

use std::time::Duration;

use serde_json::Value;

use super::teammate::Teammate;
use crate::commands::demo::plan::PlanRun;
use crate::commands::demo::project::CheckHold;
use crate::commands::demo::sandbox::Sandbox;
use crate::commands::demo::team::failed;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const HASH_KEYS: &str = "def hash_key(key):\n    return sha256(key.encode()).hexdigest()";
const EXPIRE_SESSIONS: &str = "def has_expired(session, now):\n    return now - session.last_used > 3600";
const END_SESSION: &str = "def log_out(session):\n    session.last_used = 0";
const RELEASE_NOTES: &str = "## 1.4\n\n\
                             - API keys are hashed, and sessions expire after an hour.\n\
                             - The API is rate limited.\n\
                             - The order history is paginated.\n\
                             - Failed payments are retried.";

/// The IDs of the tasks that come after the features.
struct Release {
    notes: String,
    deployment: String,
}

pub(super) struct Story<'a> {
    sandbox: &'a Sandbox,
    is_fast: bool,
    is_quiet: bool,
}

impl<'a> Story<'a> {
    pub(super) fn new(sandbox: &'a Sandbox, is_fast: bool, is_quiet: bool) -> Self {
        Self {
            sandbox,
            is_fast,
            is_quiet,
        }
    }

    pub(super) async fn play(&self) -> Result<(), CliError> {
        let keys = self.add_task("Hash the API keys", &[]).await?;
        let sessions = self.add_task("Expire idle sessions", &[]).await?;
        let mut heron = Teammate::register(self.sandbox, "heron", &keys).await?;
        let mut wren = Teammate::register(self.sandbox, "wren", &sessions).await?;
        self.narrate("claim", "heron and wren take a task each, and share the main checkout");

        let plan = PlanRun {
            sandbox: self.sandbox,
            target: "main",
            is_fast: self.is_fast,
        };
        let by_hand = async {
            let release = self.plan_release().await?;
            self.collide_on_a_file(&heron, &wren).await?;
            self.queue_for_the_build_slot(&heron, &wren).await?;
            self.commit_in_turn(&heron, &wren).await?;
            Ok(release)
        };
        let ((), release) = tokio::try_join!(plan.play(|step, text| self.narrate(step, &text)), by_hand)?;

        self.write_release_notes(&mut heron, &release.notes).await?;
        self.ask_to_deploy(&mut wren, &release.deployment).await
    }

    /// Adds the last two tasks, once `team` has added its own.
    async fn plan_release(&self) -> Result<Release, CliError> {
        let tasks = self.wait_for(&["tasks"], |tasks| tasks["items"][4].is_object()).await?;
        let features = tasks["items"].as_array().into_iter().flatten();
        let features: Vec<&str> = features.filter_map(|task| task["id"].as_str()).collect();

        let notes = self.add_task("Write the release notes for 1.4", &features).await?;
        let deployment = self.add_task("Deploy 1.4", &[&notes]).await?;
        self.narrate(
            "plan",
            "five features, then the release notes, then a deployment, in about two minutes",
        );
        Ok(Release { notes, deployment })
    }

    async fn add_task(&self, title: &str, dependencies: &[&str]) -> Result<String, CliError> {
        let mut command = self.sandbox.agentcoord(&self.sandbox.repository());
        command.args(["-o", "id", "tasks", "add", title]);
        for id in dependencies {
            command.args(["--depends-on", id]);
        }
        self.sandbox.run(command, 0).await
    }

    async fn collide_on_a_file(&self, heron: &Teammate<'_>, wren: &Teammate<'_>) -> Result<(), CliError> {
        heron.append("src/auth.py", HASH_KEYS).await?;
        wren.append("src/sessions.py", EXPIRE_SESSIONS).await?;
        self.pause(6).await;

        if wren.may_edit("src/auth.py").await? {
            return Err(failed("wren's edit wasn't refused"));
        }
        self.narrate(
            "refuse",
            "wren tries to edit src/auth.py, but heron is in the middle of changing it",
        );
        self.pause(12).await;
        Ok(())
    }

    async fn queue_for_the_build_slot(&self, heron: &Teammate<'_>, wren: &Teammate<'_>) -> Result<(), CliError> {
        let hold = CheckHold::new(self.sandbox)?;

        let release = async {
            let has_queue = |status: &Value| status["machine"][0]["waiting"].as_u64() > Some(0);
            self.wait_for(&["status"], has_queue).await?;
            self.narrate("build", "there's only one build slot, so test runs take turns");
            self.pause(4).await;
            hold.release()
        };
        tokio::try_join!(heron.run(&["try"]), wren.run(&["try"]), release)?;
        Ok(())
    }

    async fn commit_in_turn(&self, heron: &Teammate<'_>, wren: &Teammate<'_>) -> Result<(), CliError> {
        heron.run(&["commit", "--done", "-m", "Hash the API keys"]).await?;
        wren.append("src/auth.py", END_SESSION).await?;
        self.narrate(
            "release",
            "heron commits, which frees the file, and wren's edit goes through",
        );
        self.pause(10).await;

        wren.run(&["commit", "--done", "-m", "Expire idle sessions"]).await?;
        Ok(())
    }

    /// Runs a command until its JSON data meets a condition, and returns that data.
    async fn wait_for(&self, args: &[&str], condition: impl Fn(&Value) -> bool) -> Result<Value, CliError> {
        loop {
            let mut command = self.sandbox.agentcoord(&self.sandbox.repository());
            command.args(args).arg("--json");
            let mut reply: Value = serde_json::from_str(&self.sandbox.run(command, 0).await?).map_err(failed)?;

            if condition(&reply["data"]) {
                return Ok(reply["data"].take());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn write_release_notes(&self, heron: &mut Teammate<'_>, task: &str) -> Result<(), CliError> {
        heron.claim(task).await?;
        self.narrate(
            "unblock",
            "all five features are on main, so heron can start on the release notes",
        );

        heron.append("CHANGELOG.md", RELEASE_NOTES).await?;
        self.pause(8).await;
        heron
            .run(&["commit", "--done", "-m", "Write the release notes for 1.4"])
            .await?;
        Ok(())
    }

    async fn ask_to_deploy(&self, wren: &mut Teammate<'_>, task: &str) -> Result<(), CliError> {
        wren.claim(task).await?;
        let diff = wren.shell("git diff v1.3 main").await?;
        let action = "Deploy shop 1.4 to production";
        let request = [
            "-o",
            "id",
            "approvals",
            "request",
            "deploy",
            action,
            "--diff",
            &diff,
            "--ttl",
            "7d",
        ];
        let id = wren.run_expecting(Exit::Nothing, &request).await?;
        self.narrate(
            "approval",
            "wren wants to deploy, and is waiting for you. Approve or reject it in the dashboard.",
        );

        let approval = wren.query(&["approvals", "wait", &id]).await?["approval"].take();
        // The claim may have expired during a long wait.
        if wren.query(&["tasks", "show", task]).await?["task"]["status"] == "pending" {
            wren.claim(task).await?;
        }

        if approval["status"] == "approved" {
            self.pause(3).await;
            wren.shell("git tag v1.4").await?;
            wren.run(&["tasks", "done", task]).await?;
            wren.run(&["board", "post", "1.4 is live", "Deployed, and tagged as `v1.4`."])
                .await?;
            self.narrate("deploy", "you approved it, so wren deploys 1.4");
        } else {
            let reason = approval["note"].as_str().unwrap_or("no decision was made");
            let explanation = format!("The deployment wasn't approved: {reason}");
            wren.run(&["tasks", "cancel", task, "-m", "The deployment wasn't approved"])
                .await?;
            wren.run(&["board", "post", "1.4 is on hold", &explanation]).await?;
            self.narrate(
                "hold",
                &format!("wren calls off the deployment, and tells the team why: {reason}"),
            );
        }
        Ok(())
    }

    fn narrate(&self, step: &str, text: &str) {
        if !self.is_quiet {
            output::write_stderr(&format!("{step:<9} {text}\n"));
        }
    }

    /// Gives the person time to see what has happened.
    async fn pause(&self, seconds: u64) {
        if !self.is_fast {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
        }
    }
}
