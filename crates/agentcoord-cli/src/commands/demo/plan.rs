//! The real `team` takes scripted agents through a plan for the shop.
//!
//! One task fails the check. Another one needs an answer, and then conflicts with the third.

use std::time::Duration;

use agentcoord_system::machine::LOGIN;
use agentcoord_team::scripted::{ScriptedAgent, Step};
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::sandbox::{Sandbox, failed};

/// The branch that `team` names after the plan.
pub(super) const BRANCH: &str = "team/plan";

const RATE_LIMIT: &str = "T1 Add rate limiting to the API";
const PAGINATE: &str = "T2 Paginate the order history";
const RETRY: &str = "T3 Retry failed payments";
const ANSWER: &str = "Yes, anything up to a minute is fine.";

/// The title, the turn, how many seconds it takes when it's being watched, and the script.
///
/// The two loops make sure of the conflict: both tasks start from the same commit, and pagination lands first.
const SCRIPTS: [(&str, Step, u64, &str); 6] = [
    (
        RATE_LIMIT,
        Step::Work,
        22,
        r"printf '\ndef is_allowed(client):\n    breakpoint()\n    return client.per_minute < 60\n' >> src/api.py
        echo 'Clients get 60 requests a minute.'",
    ),
    (
        RATE_LIMIT,
        Step::Fix,
        8,
        "grep -v breakpoint src/api.py > fixed && mv fixed src/api.py
        echo 'Clients get 60 requests a minute. I removed a leftover breakpoint.'",
    ),
    (
        PAGINATE,
        Step::Work,
        12,
        r#"until [ -e "$HOME/retrying" ]; do sleep 0.1; done
        printf '\ndef page(orders, number):\n    return orders[number * 50:][:50]\n' >> src/orders.py
        echo 'TIMEOUT = 20' > src/settings.py
        echo 'Orders come in pages of 50.'"#,
    ),
    (
        RETRY,
        Step::Work,
        16,
        r#"touch "$HOME/retrying"
        printf '\ndef charge(card):\n    return any(card.charge(settings.TIMEOUT) for _ in range(3))\n' >> src/payments.py
        echo 'TIMEOUT = 30' > src/settings.py
        echo 'QUESTION: Can the timeout be 30 seconds?'"#,
    ),
    (
        RETRY,
        Step::Answered,
        6,
        "until git grep -q 'TIMEOUT = 20' team/plan; do sleep 0.1; done
        echo 'A payment is tried three times.'",
    ),
    (
        RETRY,
        Step::Resolve,
        8,
        "echo 'TIMEOUT = 30' > src/settings.py
        echo 'A payment is tried three times. I kept the longer timeout, which suits orders too.'",
    ),
];

/// What an agent does when a person requests a change.
const REQUEST_SCRIPT: &str = r#"mkdir -p requests
    echo "$AGENTCOORD_TASK" > "requests/$AGENTCOORD_TASK_ID.txt"
    echo 'I can only follow a script, so I wrote your request down in requests/.'"#;

/// How long a person has to see the question before the demo answers it.
const TIME_TO_READ: Duration = Duration::from_secs(12);

pub(super) struct PlanRun<'a> {
    pub(super) sandbox: &'a Sandbox,
    pub(super) is_fast: bool,
}

impl PlanRun<'_> {
    /// Runs the plan to its end, and calls `tell` with the name and the text of each scene.
    pub(super) async fn play(&self, mut tell: impl FnMut(&'static str, String)) -> Result<(), CliError> {
        let plan = format!("# Release 1.4\n\n- [ ] {RATE_LIMIT}\n- [ ] {PAGINATE}\n- [ ] {RETRY}\n");
        std::fs::write(self.sandbox.repository().join("PLAN.md"), plan).map_err(failed)?;
        let text = "`agentcoord team PLAN.md` gives three scripted agents a task and a worktree each";
        tell("team", text.to_owned());

        self.finish(tell).await
    }

    /// Runs the team until it has no work left.
    pub(super) async fn finish(&self, mut tell: impl FnMut(&'static str, String)) -> Result<(), CliError> {
        let agent = self.teach_agent().map_err(failed)?;

        // Without a terminal, a run ends once it only has a question left. The next run continues from there.
        while self.follow_run(&agent, &mut tell).await? {}
        Ok(())
    }

    fn teach_agent(&self) -> std::io::Result<ScriptedAgent> {
        let agent = ScriptedAgent::create(&self.sandbox.home().join("scripts"))?;
        for (title, step, seconds, script) in SCRIPTS {
            let seconds = if self.is_fast { 0 } else { seconds };
            agent.teach(title, step, &format!("sleep {seconds}\n{script}\n"))?;
        }
        agent.teach_default(REQUEST_SCRIPT)?;
        Ok(agent)
    }

    /// Returns whether another run is needed.
    async fn follow_run(
        &self,
        agent: &ScriptedAgent,
        tell: &mut impl FnMut(&'static str, String),
    ) -> Result<bool, CliError> {
        let mut team = self.sandbox.agentcoord(&self.sandbox.repository());
        team.args(["team", "PLAN.md", "--yes", "--jobs=3", "--output=jsonl", "--"])
            .args(agent.command());
        let (stdout, ended) = self.sandbox.start(team, |child| child.stdout.take())?;

        let mut has_answered = false;
        let mut lines = BufReader::new(stdout).lines();
        while let Some(line) = lines.next_line().await.map_err(failed)? {
            let event: Value = serde_json::from_str(&line).map_err(failed)?;
            let text = |name: &str| event[name].as_str().unwrap_or_default();
            let title = event["task"]["title"].as_str().unwrap_or_default();

            match text("event") {
                "sent_back" => tell("fix", format!("\"{title}\": {}", text("reason"))),
                "landed" => tell("land", format!("\"{title}\" passes the check, and lands")),
                "asked" => {
                    tell("ask", format!("\"{title}\" waits for an answer: {}", text("question")));
                    tell("answer", self.answer(text("thread")).await?);
                    has_answered = true;
                }
                _ => {}
            }
        }

        let output = ended.await?;
        let was_waiting = has_answered && output.status.code() == Some(Exit::Nothing.code().into());
        if !output.status.success() && !was_waiting {
            let stderr = String::from_utf8_lossy(&output.stderr);
            let error = failed(format!("`team` didn't go as scripted ({})", output.status));
            return Err(error.notes(stderr.lines().map(str::to_owned).collect()));
        }
        Ok(was_waiting)
    }

    /// Answers the question unless the person does, and says what has happened.
    async fn answer(&self, thread: &str) -> Result<String, CliError> {
        if !self.is_fast {
            tokio::time::sleep(TIME_TO_READ).await;
        }

        let mut inbox = self.sandbox.agentcoord(&self.sandbox.repository());
        inbox.args(["inbox", "--output=id"]);
        if !self.sandbox.run(inbox).await?.contains(thread) {
            return Ok("you have answered it".to_owned());
        }

        let mut reply = self.sandbox.agentcoord(&self.sandbox.repository());
        reply.args(["board", "reply", thread, ANSWER]).env(LOGIN[0], "demo");
        self.sandbox.run(reply).await?;
        Ok(format!("the demo replies for you: {ANSWER}"))
    }
}
