//! Watching an agent from a terminal.

use std::io::{BufRead, BufReader, Read};

use super::fixture::{project, run};
use crate::land::fixture::Gate;

const AGENT: &str = r#"
event() { printf '{"type":"assistant","message":{"content":[%s]}}\n' "$1"; }
printf '{"type":"system","session_id":"T1"}\n'
event '{"type":"text","text":"The key is API_KEY=hunter2222.\u001b]0;title\u0007\nclaude-1 continues"}'
event '{"type":"tool_use","id":"1","name":"Edit","input":{"file_path":"'$PWD'/paint","new_string":"teal"}}'
event '{"type":"tool_use","id":"2","name":"Bash","input":{"command":"make dry"}}'
sh "$TOP/gate"
echo teal > paint; echo 'not JSON'; say 'DONE: Paint'
"#;

#[test]
fn live_row_and_tasks_show_say_what_an_agent_is_doing() {
    let project = project(&["T1 Paint the shed"], AGENT);
    let gate = Gate::new(&project);
    let path = project.sh("repo", "echo $TOP/bin:$PATH");
    let person = project.person("repo").variable("PATH", &path).variable("TERM", "xterm");
    let (team, mut screen) =
        person.start_on_screen(&["team", "PLAN.md", "--yes", "--split", "literal", "--with", "claude"]);

    let mut drawn = Vec::new();
    while !String::from_utf8_lossy(&drawn).contains("ran make dry") {
        let mut chunk = [0; 1024];
        let length = screen.read(&mut chunk).unwrap();
        drawn.extend(&chunk[..length]);
    }
    // Reading ends with an error when the team exits.
    std::thread::spawn(move || drop(screen.read_to_end(&mut drawn)));

    let steps = "  claude-1 starts
    said      The key is API_KEY=***
              claude-1 continues
    edited    paint
    ran       make dry
";
    let shown = run(&project, 0, "agentcoord tasks show T1");
    shown.assert_mentions(&[steps, "--follow", "/1 && claude --resume T1 --fork-session"]);

    let mut follower = person.start(&["tasks", "show", "T1", "--follow"]);
    let mut lines = BufReader::new(follower.child().stdout.take().unwrap()).lines();
    let first: String = lines
        .by_ref()
        .skip(1)
        .take(5)
        .map(|line| line.unwrap() + "\n")
        .collect();
    assert_eq!(first, steps);

    gate.open();
    let rest: String = lines.map(|line| line.unwrap() + "\n").collect();
    assert!(
        rest.starts_with("    | not JSON\n    said      DONE: Paint\n"),
        "{rest}"
    );
    assert!(rest.ends_with("\n  claude --resume T1 --fork-session\n"), "{rest}");
    follower.finish().expect_success();
    team.finish().expect_success();

    let transcript = person.data(&["tasks", "show", "T1"])["transcript"].take();
    assert_eq!(transcript["session_command"], "claude --resume T1 --fork-session");
    run(&project, 0, "agentcoord tasks show T1 -f -o jsonl")
        .assert_mentions(&[r#""kind":"diff""#, r#""text":"+teal""#]);
}
