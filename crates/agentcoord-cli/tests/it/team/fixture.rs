//! A project with a plan, and an agent that's a shell script.

use agentcoord::core::task::TaskStatus;
use serde_json::Value;

use crate::support::project::{Output, Project};

/// Defines `team FLAG...`, which runs the plan as a person would, and `crew NAME FLAG...`, in which the script stands in for
/// that coding agent.
pub(super) const TEAM: &str = r#"unset AGENTCOORD_AGENT
export -p > "$TOP/persons-environment"
team() { agentcoord team PLAN.md --yes --limit-pause 1ms "$@" -- sh "$TOP/agent"; }
crew() { PATH=$TOP/bin:$PATH agentcoord team PLAN.md --yes --limit-pause 1ms --split literal --with "$@"; }
"#;

/// Defines `person ARGUMENT...`, which runs `agentcoord` as the person would, even from an agent or a check.
pub(super) const PERSON: &str = r#"person() {
    env -i sh -c '. "$0/persons-environment"; cd "$0/repo"; exec agentcoord "$@"' "$TOP" "$@"
}
"#;

/// Sets `$task` to the first word of the task's title, `$prompt` to the file with the prompt, and `$turn` to how often
/// an agent has been started on the task, including this time. While it splits the plan, `$task` is empty.
///
/// `say TEXT` prints a final message in the format of `$product`, the coding agent that the script stands in for.
const AGENT: &str = r#"set -e
task=$(printf %s "$AGENTCOORD_TASK" | grep -o '"title":"[A-Za-z0-9]*' | cut -d '"' -f 4)
echo >> "$TOP/turns-$task"; turn=$(wc -l < "$TOP/turns-$task" | tr -d ' ')
prompt=$TOP/prompt-$task; cat > "$prompt"
say() { case $product in
    claude) printf '{"type":"system","session_id":"%s"}\n{"type":"result","result":"%s"}\n' "$task" "$1";;
    codex) printf '{"item":{"type":"agent_message","text":"%s"}}\n{"type":"turn.completed"}\n' "$1";;
    gemini) printf '{"type":"message","role":"assistant","content":"%s"}\n{"type":"result"}\n' "$1";;
    copilot) printf '{"type":"assistant.message","data":{"content":"%s"}}\n{"type":"result"}\n' "$1";;
    opencode) printf '{"type":"text","part":{"text":"%s"}}\n{"type":"step_finish","part":{"reason":"stop"}}\n' "$1";;
    *) echo "$1";;
esac; }
"#;

const INSTALL_PRODUCTS: &str = r#"for name in claude codex gemini copilot opencode; do
    program $TOP/bin/$name "product=$name exec sh \$TOP/agent \"\$@\""
done"#;

/// Goes before an agent's script. Asked to split a plan, it makes a task of each open checkbox that isn't settled.
pub(super) const SPLITTER: &str = r#"if [ -z "$task" ]; then
    awk 'BEGIN { FS = "[|] "; printf "{\"tasks\": [" }
        /^- K[0-9]+, lines/ { split($0, numbers, /[^0-9]+/); settled[numbers[3]] = 1 }
        /^[0-9]+[|] - \[ \]/ && !settled[$1] {
            printf "%s{\"id\": %d, \"title\": \"%s\", \"lines\": [[%d, %d]]}", comma, $1, substr($2, 7), $1, $1; comma = ","
        }
        END { print "]}" }' "$prompt"
    exit
fi
"#;

/// Creates a project whose check refuses a file called `bad`.
pub(crate) fn project(items: &[&str], agent: &str) -> Project {
    let project = Project::new("").with_check("test ! -e bad");
    let plan: Vec<String> = items.iter().map(|item| format!("- [ ] {item}\n")).collect();

    std::fs::write(project.path("repo/PLAN.md"), plan.concat()).unwrap();
    std::fs::write(project.path("agent"), format!("{PERSON}{AGENT}{agent}")).unwrap();
    project.sh("repo", &format!("{INSTALL_PRODUCTS}; save plan"));
    project
}

#[track_caller]
pub(crate) fn run(project: &Project, exit: i32, script: &str) -> Output {
    project.expect("repo", exit, &format!("{TEAM}{script}"))
}

/// Returns the first git command that an error suggests.
pub(super) fn advice(output: &Output) -> &str {
    output.find_command("git ")
}

/// Lists the state of each task in a JSON summary.
pub(super) fn states(output: &Output) -> String {
    let summary = output.data();
    let tasks = summary["tasks"].as_array().unwrap().iter();
    Vec::from_iter(tasks.map(|task| task["state"].as_str().unwrap())).join(" ")
}

/// Lists the files that the plan's branch has changed, apart from the plan.
pub(super) fn landed(project: &Project) -> String {
    project.sh("repo", "git diff --name-only main team/plan -- ':!PLAN.md' | xargs")
}

/// Lists the checkbox and the label of each item in the plan.
pub(super) fn read_plan(project: &Project, branch: &str) -> String {
    project.sh("repo", &format!("git show {branch}:PLAN.md | cut -c 3-8 | xargs"))
}

pub(super) fn tasks(project: &Project) -> Vec<Value> {
    let statuses = TaskStatus::ALL.map(|status| ["--status", status.word()]).concat();
    let listed = project
        .person("repo")
        .data(&[&["tasks", "list"], &statuses[..]].concat());
    listed["items"].as_array().unwrap().clone()
}

pub(super) fn prompt(project: &Project, task: &str) -> String {
    std::fs::read_to_string(project.path(&format!("prompt-{task}"))).unwrap()
}

/// Copies everything in `$TOP`, so that several cases can start from one run. Nothing may be running there.
pub(super) fn save_state(project: &Project) {
    project.sh(".", "mkdir .saved; cp -a ./* .saved");
}

/// Goes back to what [`save_state`] has copied. The paths stay the same, so it counts as the same workspace.
pub(super) fn restore_state(project: &Project) {
    let script = r#"rm -rf "${TOP:?}"/*; cp -a .saved/* .; git -C repo update-index -q --refresh"#;
    project.sh(".", script);
}
