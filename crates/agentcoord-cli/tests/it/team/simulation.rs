//! Runs random plans with unreliable agents, sends them messages, kills the runner, and checks the promises of `team` against git.

use std::fmt::Write;

use agentcoord_testkit::random::Random;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{size, wait};

use super::fixture::{PERSON, TEAM, project, tasks};
use crate::support::project::Project;

/// Each turn, this does what the next line of `$TOP/script-TASK` says. It first adds a line to the task's own file, and
/// notes that outside the worktree. An outage lasts for as many turns as `$TOP/offline` has files.
const AGENT: &str = r#"
echo $PPID > $TOP/runner
if [ -n "$product" ]; then
    for ticket in $TOP/offline/*; do ! rm $ticket 2> /dev/null || { echo $((turn - 1)) | xargs seq > $TOP/turns-$task; exit 1; }; done
    # A trivial prompt that worked just after an outage would rightly be held against the task.
    [ -n "$task" ] || { say OK; test ! -d $TOP/offline; exit; }
fi
# A message only counts as heard if its turn finishes. The runner may still be killed, but then it's sent again.
hear() { grep -o 'message-[0-9a-z]*' $prompt >> $TOP/heard || true; }
if [ $task = Follow ]; then echo more > follow-up-$AGENTCOORD_TASK_ID; hear; say 'DONE: follow up'; exit; fi
if grep -qs '^<<<' shared; then hear; grep -v '^[<=>|]' shared > merged; mv merged shared; say 'DONE: merge'; exit; fi

step=$(sed -n ${turn}p $TOP/script-$task)
[ "$step" != needless ] || { hear; say "NOTHING NEEDED: it exists"; exit; }
awaited=$(sed -n '/^# Finished tasks/,/^# The other/s/^\(T[0-9]*\).*/\1/p' $prompt)
for other in $(cat $TOP/after-$task) $awaited; do [ -e $other -o -e $TOP/needless-$other ] || echo "$task, turn $turn: $other" >> $TOP/too-early; done
echo "turn $turn" >> $task; echo "turn $turn" >> $TOP/wrote-$task; rm -f bad half needs-local

case $step in
conflict) echo $task >> shared;;
break) touch bad;;
ignore) touch needs-local file.local;;
halfway) touch half; hear; say 'Next, I will'; test -n "$product"; exit;;
ask) hear; say "QUESTION: is $task needed?"; exit;;
wait*) hear; say "WAIT FOR: ${step#wait }"; exit;;
limit) [ -n "$product" ] || exit 75; echo '{"type":"result","is_error":true,"api_error_status":429}'; exit 1;;
offline) [ -z "$product" ] || { mkdir -p $TOP/offline; (cd $TOP/offline; touch 1 2 3 4 5); exit 1; };;
crash) exit 1;;
hang) sleep 600;;
commit) git add -A; git commit -qm "part of $task"; echo more > $task-more;;
switch) git switch -qc own-$task-$turn; git add -A; git commit -qm "$task elsewhere";;
tell-self) send $task;;
tell-other) send T$((1 + $$ % 30));;
tell-run) send team/plan;;
tell-in-check) echo $task > $TOP/tell-in-check;;
tell-and-kill) send $task; kill -9 $PPID; sleep 600;;
kill) kill -9 $PPID; sleep 600;;
interrupt) kill -TERM $PPID; sleep 600;;
kill-later) touch $TOP/kill-in-check;;
failover) kill -9 $(cat $TOP/redis) || true;;
esac
hear; say "DONE: $task""#;

/// Defines `send TARGET`, which tells it something new as the person, and notes that if it's accepted. The message may
/// well stop the agent that sends it, so it's sent from a session of its own. That also has to leave the task and its
/// worktree behind, or the runner would kill it as a leftover of the turn.
const SEND: &str = r#"send() (
    cd $TOP; unset AGENTCOORD_TASK_ID
    message=message-$(od -An -N6 -tx1 /dev/urandom | tr -d ' ')
    perl -MPOSIX -e 'if (fork) { wait; exit } setsid; exec @ARGV' sh $TOP/send $1 $message > /dev/null 2>&1 < /dev/null
)
"#;
/// It marks the message as on its way itself, since an agent that's stopped first would leave the mark forever.
const SENDER: &str = "touch $TOP/sending/$2
    person tell $1 $2 >> $TOP/told 2>&1 && echo $2 >> $TOP/accepted; rm $TOP/sending/$2";

const CHECK: &str = "if mv $TOP/tell-in-check $TOP/told-in-check 2> /dev/null; then send $(cat $TOP/told-in-check); fi
    if rm $TOP/kill-in-check 2> /dev/null; then kill -9 $(cat $TOP/runner); fi
    test ! -e bad && { test ! -e needs-local || test -e file.local; }";

/// What an agent can do without using up an attempt or a round.
const HARMLESS: [&str; 10] = [
    "",
    "conflict",
    "conflict",
    "ask",
    "limit",
    "offline",
    "commit",
    "switch",
    "kill-later",
    "failover",
];
const MESSAGES: [&str; 5] = ["tell-self", "tell-other", "tell-run", "tell-in-check", "tell-and-kill"];
/// A wait only costs a try if it's refused, as in a cycle.
const FAULTS: [&str; 7] = ["break", "crash", "hang", "ignore", "halfway", "wait", "wait"];

#[test]
fn promises_hold_whatever_agents_and_runners_do() {
    for seed in size::seeds(1, 3) {
        let random = &mut Random::new(seed);
        let size = 30;
        let redis = random.one_in(2).then(RedisServer::start);
        let project = &write_plan(random, size, redis.as_ref());
        let before = project.sh(
            "repo",
            "change .gitignore '*.local'; put draft x; git status --short --branch; git rev-parse main",
        );

        let mut journal = format!("AGENTCOORD_TEST_SEED={seed}\n");
        for _ in 0..4 * size {
            let script = format!(
                "{TEAM} PATH=$TOP/bin:$PATH; team --split literal --with claude:2 --idle-timeout 2s --deadline 2m 2>&1 || echo exit $?"
            );
            let said = project.sh("repo", &script);
            // What's still on its way was sent before the end, but it's only accepted after that.
            let accepted = read(project, "accepted");
            wait::until("all messages to be sent", || {
                project.sh("repo", "ls $TOP/sending").is_empty()
            });
            writeln!(journal, "{said}").unwrap();
            check_git(project, &journal);

            match said.lines().next_back().unwrap().strip_prefix("exit ") {
                None if read(project, "accepted") != accepted => {}
                None => break,
                Some("137" | "143") => {}
                Some("6") if !said.contains("deadline") => answer_questions(project),
                Some(exit) => panic!("the run ended with {exit}:\n{journal}"),
            }
        }

        let mut open = tasks(project);
        open.retain(|task| task["status"] != "completed");
        assert!(open.is_empty(), "these tasks aren't completed: {open:#?}\n{journal}");
        let heard = read(project, "heard");
        assert!(!heard.is_empty(), "{}\n{journal}", read(project, "told"));
        for message in read(project, "accepted").lines() {
            assert!(
                heard.contains(message),
                "no agent has had {message}:\n{}\n{journal}",
                read(project, "told")
            );
        }
        assert_eq!(
            std::fs::read_to_string(project.path("too-early")).ok(),
            None,
            "a task began without its dependencies:\n{journal}"
        );
        assert_eq!(
            project.sh("repo", "git status --short --branch; git rev-parse main"),
            before
        );
        assert_eq!(
            project.sh("repo", "git worktree list | wc -l | xargs"),
            "1",
            "{journal}"
        );
    }
}

/// No task has more than two faults, so every one is bound to land unless an outage is held against it.
fn write_plan(random: &mut Random, size: usize, redis: Option<&RedisServer>) -> Project {
    let mut items = Vec::new();
    let mut files = Vec::new();

    for number in 1..=size {
        let earlier = (number > 1 && random.one_in(3)).then(|| format!("T{}", 1 + random.below(number - 1)));
        items.push(match &earlier {
            Some(earlier) => format!("T{number} (depends on {earlier})"),
            None => format!("T{number}"),
        });

        let mut steps = Vec::new();
        if random.one_in(10) {
            steps = vec!["needless"; 9];
            files.push((format!("needless-T{number}"), String::new()));
        }
        for choices in [
            &HARMLESS[..],
            &FAULTS,
            &MESSAGES,
            &["limit", "kill", "interrupt"],
            &FAULTS,
            &HARMLESS,
        ] {
            if random.one_in(3) || choices.len() == HARMLESS.len() && random.one_in(2) {
                steps.push(choices[random.below(choices.len())]);
            }
        }
        let script = steps
            .join("\n")
            .replace("wait", &format!("wait T{}", 1 + random.below(size)));
        files.push((format!("script-T{number}"), script + "\n"));
        files.push((format!("after-T{number}"), earlier.unwrap_or_default()));
    }

    let mut project = project(
        &items.iter().map(String::as_str).collect::<Vec<_>>(),
        &format!("{SEND}{AGENT}"),
    )
    .with_check(&format!("{SEND}{CHECK}"));
    std::fs::create_dir(project.path("sending")).unwrap();
    files.push(("send".to_owned(), format!("{PERSON}{SENDER}")));
    project = project.with_variable("AGENTCOORD_LAND_AUTO_MERGE", "off");
    if let Some(redis) = redis {
        files.push(("redis".to_owned(), redis.pid().to_string()));
        project = project.with_variable("AGENTCOORD_REDIS_URL", &redis.url());
        project = project.with_variable("AGENTCOORD_BACKEND", "fallback");
    }
    for (name, text) in files {
        std::fs::write(project.path(&name), text).unwrap();
    }
    project
}

fn read(project: &Project, name: &str) -> String {
    std::fs::read_to_string(project.path(name)).unwrap_or_default()
}

fn answer_questions(project: &Project) {
    let script = "for id in $(agentcoord board --tag team-question -o id); do agentcoord board reply $id yes; done";
    project.sh("repo", &format!("{TEAM}{script}"));
}

/// Checks that a completed task is on the target, that the target has no broken or unfinished work, and that nothing written is lost.
fn check_git(project: &Project, journal: &str) {
    assert_eq!(
        project.sh("repo", "git ls-tree team/plan bad half needs-local"),
        "",
        "{journal}"
    );

    for task in tasks(project) {
        let name = task["title"].as_str().unwrap().split(' ').next().unwrap();
        let Ok(written) = std::fs::read_to_string(project.path(&format!("wrote-{name}"))) else {
            continue;
        };

        let on_target = format!("git show team/plan:{name} 2> /dev/null || true");
        let elsewhere = format!(
            "for branch in $(git branch --format='%(refname)' --list 'team/*'); do git show $branch:{name} || true; done
            git worktree list --porcelain | sed -n 's/^worktree //p' | while read root; do cat $root/{name} || true; done"
        );
        let found = project.sh(
            "repo",
            if task["status"] == "completed" {
                &on_target
            } else {
                &elsewhere
            },
        );
        for line in written.lines() {
            assert!(
                found.lines().any(|kept| kept == line),
                "{name} has lost `{line}`:\n{journal}"
            );
        }
    }
}
