//! Runs that have landed don't slow `status` down.

use std::ops::RangeInclusive;

use crate::support::project::Project;
use crate::team::fixture::{project, run};

/// Copies the run `plan`, as if `plan-$n.md` had been run and landed too.
const COPY_RUN: &str = r#"
rename() { sed "s|team/plan|&-$n|g; s|PLAN.md|plan-$n.md|g"; }
record=$(git show refs/agentcoord/runs/plan:run.json | rename | git hash-object -w --stdin)
tree=$(printf '100644 blob %s\trun.json\n' $record | git mktree)
git update-ref refs/agentcoord/runs/plan-$n $(git commit-tree -m Copy $tree)

dir=.git/agentcoord/team/plan
mkdir $dir-$n
for file in $dir/*.json; do rename < $file > $dir-$n/${file##*/}; done
cp PLAN.md plan-$n.md
"#;

#[test]
fn status_starts_as_many_git_processes_with_fifty_landed_runs_as_with_five() {
    let project = &project(&["T1"], "touch $task");
    run(project, 0, "team; agentcoord land team/plan");

    copy_run(project, 2..=5);
    let with_five = count_git_processes(project);
    copy_run(project, 6..=50);

    run(project, 0, "agentcoord report team/plan-50").assert_mentions(&["T1"]);
    assert_eq!(count_git_processes(project), with_five);
}

fn copy_run(project: &Project, numbers: RangeInclusive<u32>) {
    let (first, last) = numbers.into_inner();
    project.sh("repo", &format!("for n in $(seq {first} {last}); do {COPY_RUN} done"));
}

fn count_git_processes(project: &Project) -> usize {
    let status = run(project, 0, ": > $TOP/trace; GIT_TRACE=$TOP/trace agentcoord status");
    assert_eq!(status.stderr, "", "every record should be readable");

    let trace = std::fs::read_to_string(project.path("trace")).unwrap();
    trace.matches("built-in: git").count()
}
