//! The script: five agents ship a release. Each line of narration follows the event that it reports.

use std::time::Duration;

use serde_json::Value;

use super::project::CheckHold;
use super::sandbox::Sandbox;
use super::teammate::Teammate;
use crate::commands::demo::team::failed;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const HASH_KEYS: &str = "def hash_key(key):\n    return sha256(key.encode()).hexdigest()";
const EXPIRE_SESSIONS: &str = "def has_expired(session, now):\n    return now - session.last_used > 3600";
const RATE_LIMIT: &str = "def is_allowed(client):\n    breakpoint()\n    return client.requests_per_minute < 60";
const PAGINATE: &str = "def page(orders, number):\n    return orders[number * 50:][:50]";
const RETRY_PAYMENTS: &str = "def charge(card):\n    return any(card.charge(settings.TIMEOUT) for _ in range(3))";
const RELEASE_NOTES: &str = "## 1.4\n\n\
                             - API keys are hashed, and sessions expire after an hour.\n\
                             - The API is rate limited.\n\
                             - The order history is paginated.\n\
                             - Failed payments are retried.";

/// The IDs of the tasks.
struct Plan {
    features: [String; 5],
    release_notes: String,
    deployment: String,
}

/// Heron and wren share the main checkout. The others have their own worktrees.
struct Team<'a> {
    heron: Teammate<'a>,
    wren: Teammate<'a>,
    finch: Teammate<'a>,
    robin: Teammate<'a>,
    tern: Teammate<'a>,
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
        let plan = self.make_plan().await?;
        let mut team = self.assemble_team(&plan).await?;

        self.start_branches(&team).await?;
        self.collide_on_a_file(&team).await?;
        self.queue_for_the_build_slot(&team).await?;
        self.land_and_fail_a_check(&team).await?;
        self.conflict_and_recover(&team).await?;

        self.write_release_notes(&mut team.heron, &plan.release_notes).await?;
        self.ask_to_deploy(&mut team.wren, &plan.deployment).await
    }

    async fn make_plan(&self) -> Result<Plan, CliError> {
        let features = [
            self.add_task("Hash the API keys", &[]).await?,
            self.add_task("Expire idle sessions", &[]).await?,
            self.add_task("Add rate limiting to the API", &[]).await?,
            self.add_task("Paginate the order history", &[]).await?,
            self.add_task("Retry failed payments", &[]).await?,
        ];
        let release_notes = self.add_task("Write the release notes for 1.4", &features).await?;
        let deployment = self
            .add_task("Deploy 1.4", std::slice::from_ref(&release_notes))
            .await?;

        self.pause(3).await;
        self.narrate(
            "plan",
            "Five features, then the release notes, then a deployment. This takes under three minutes.",
        );
        self.pause(8).await;
        Ok(Plan {
            features,
            release_notes,
            deployment,
        })
    }

    async fn add_task(&self, title: &str, dependencies: &[String]) -> Result<String, CliError> {
        let mut command = self.sandbox.agentcoord(&self.sandbox.repository());
        command.args(["-o", "id", "tasks", "add", title]);
        for id in dependencies {
            command.args(["--depends-on", id]);
        }
        self.sandbox.run(command, 0).await
    }

    async fn assemble_team(&self, plan: &Plan) -> Result<Team<'a>, CliError> {
        let [keys, sessions, rate_limit, orders, payments] = &plan.features;
        let team = Team {
            heron: Teammate::in_main_checkout(self.sandbox, "heron", keys).await?,
            wren: Teammate::in_main_checkout(self.sandbox, "wren", sessions).await?,
            finch: Teammate::in_worktree(self.sandbox, "finch", "rate-limit", rate_limit).await?,
            robin: Teammate::in_worktree(self.sandbox, "robin", "paginate-orders", orders).await?,
            tern: Teammate::in_worktree(self.sandbox, "tern", "retry-payments", payments).await?,
        };

        self.narrate(
            "claim",
            "Five agents take a task each. heron and wren share a checkout; the rest have worktrees.",
        );
        self.pause(5).await;
        Ok(team)
    }

    /// Makes the changes that will later fail the check and conflict.
    async fn start_branches(&self, Team { finch, robin, tern, .. }: &Team<'_>) -> Result<(), CliError> {
        finch.append("src/api.py", RATE_LIMIT).await?;
        self.pause(2).await;

        robin.append("src/orders.py", PAGINATE).await?;
        robin.edit("src/settings.py", |_| "TIMEOUT = 20\n".to_owned()).await?;
        self.pause(2).await;

        tern.append("src/payments.py", RETRY_PAYMENTS).await?;
        tern.edit("src/settings.py", |_| "TIMEOUT = 30\n".to_owned()).await
    }

    async fn collide_on_a_file(&self, Team { heron, wren, .. }: &Team<'_>) -> Result<(), CliError> {
        heron.append("src/auth.py", HASH_KEYS).await?;
        self.pause(4).await;

        if wren.may_edit("src/auth.py").await? {
            return Err(failed("wren's edit wasn't refused"));
        }
        self.narrate(
            "refuse",
            "wren tries to edit src/auth.py, but heron is in the middle of changing it.",
        );
        self.pause(12).await;

        heron.run(&["commit", "--done", "-m", "Hash the API keys"]).await?;
        wren.append("src/auth.py", EXPIRE_SESSIONS).await?;
        self.narrate(
            "release",
            "heron commits, which frees the file, and wren's edit goes through.",
        );
        self.pause(6).await;
        Ok(())
    }

    async fn queue_for_the_build_slot(&self, Team { wren, robin, .. }: &Team<'_>) -> Result<(), CliError> {
        let hold = CheckHold::new(self.sandbox)?;

        let first = async {
            wren.run(&["try"]).await?;
            wren.run(&["commit", "--done", "-m", "Expire idle sessions"]).await
        };
        let second = async {
            self.wait_for_build_queue(|queue| queue["running"][0].is_object())
                .await?;
            self.pause(2).await;
            robin.run(&["try"]).await
        };
        let finish_first = async {
            self.wait_for_build_queue(|queue| queue["waiting"] == 1).await?;
            self.narrate(
                "build",
                "wren's tests are using the only build slot, so robin's wait their turn.",
            );
            self.pause(10).await;
            hold.release()
        };
        tokio::try_join!(first, second, finish_first)?;

        self.pause(3).await;
        Ok(())
    }

    async fn wait_for_build_queue(&self, condition: impl Fn(&Value) -> bool) -> Result<(), CliError> {
        loop {
            let mut command = self.sandbox.agentcoord(&self.sandbox.repository());
            command.args(["status", "--json"]);
            let status: Value = serde_json::from_str(&self.sandbox.run(command, 0).await?).map_err(failed)?;

            if condition(&status["data"]["machine"][0]) {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn land_and_fail_a_check(&self, Team { finch, robin, .. }: &Team<'_>) -> Result<(), CliError> {
        let passing = async {
            robin.commit_and_land("Paginate the order history", Exit::Done).await?;
            self.narrate(
                "land",
                "robin's branch passes the check in the merge queue, and lands on main.",
            );
            Ok::<(), CliError>(())
        };
        let failing = async {
            self.pause(2).await;
            finch
                .commit_and_land("Add rate limiting to the API", Exit::CheckFailed)
                .await?;
            self.narrate(
                "check",
                "finch left a breakpoint in the code. The check fails, so main doesn't get it.",
            );
            Ok(())
        };
        tokio::try_join!(passing, failing)?;

        self.pause(6).await;
        Ok(())
    }

    async fn conflict_and_recover(&self, Team { finch, robin, tern, .. }: &Team<'_>) -> Result<(), CliError> {
        tern.commit_and_land("Retry failed payments", Exit::Conflict).await?;
        self.narrate(
            "conflict",
            "tern's branch conflicts with robin's: they both changed the timeout.",
        );
        self.pause(6).await;

        let title = "Can the timeout be 30 seconds?";
        let question = "You set `TIMEOUT` to 20, but payments need 30 to retry.";
        let thread = tern
            .run(&["-o", "id", "board", "post", title, question, "--to", "@robin"])
            .await?;
        self.pause(4).await;
        robin.run(&["board", "read"]).await?;
        robin
            .run(&["board", "reply", &thread, "Yes, anything from 20 up works for orders."])
            .await?;
        tern.run(&["board", "read"]).await?;
        self.narrate(
            "message",
            "tern asks robin about it on the board, and they agree on 30 seconds.",
        );
        self.pause(4).await;

        let fix = async {
            finch
                .edit("src/api.py", |old| old.replace("    breakpoint()\n", ""))
                .await?;
            finch.commit_and_land("Remove a breakpoint", Exit::Done).await?;
            self.narrate("fix", "finch removes the breakpoint, and lands.");
            Ok::<(), CliError>(())
        };
        let resolve = async {
            self.pause(3).await;
            tern.edit("src/settings.py", |_| "TIMEOUT = 30\n".to_owned()).await?;
            tern.land(Exit::Done).await?;
            self.narrate("resolve", "tern resolves the conflict, and lands.");
            Ok(())
        };
        tokio::try_join!(fix, resolve)?;

        self.pause(4).await;
        Ok(())
    }

    async fn write_release_notes(&self, heron: &mut Teammate<'_>, task: &str) -> Result<(), CliError> {
        heron.claim(task).await?;
        self.narrate(
            "unblock",
            "All five features are on main, so heron can start on the release notes.",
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
            self.narrate("deploy", "You approved it, so wren deploys 1.4. The plan is complete.");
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
            output::complain(&format!("{step:<9} {text}\n"));
        }
    }

    /// Gives the person time to see what has happened.
    async fn pause(&self, seconds: u64) {
        if !self.is_fast {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
        }
    }
}
