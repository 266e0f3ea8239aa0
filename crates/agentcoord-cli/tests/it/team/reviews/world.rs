//! A finished run in the person's clone, `repo`, with a bare `server`, a `colleague`'s clone and a stand-in for `gh`.

use crate::support::project::{Output, Project};
use crate::team::fixture::{TEAM, project, restore_state, run, save_state};

const PLAN: &str = "'# Shop' '- [ ] T1 Add cart' '- [ ] T2 Add search' '- [ ] T3 Add checkout (after T1)'";

/// Each task's work is one line. Those of `T1` and `T3` are next to each other, and the others have a file each.
const AGENT: &str = r#"case $AGENTCOORD_TASK in *'Add login'*) task=T4;; esac
if [ $task = Merge ]; then echo 'work T2' > T2; echo 'DONE: Merge'; exit; fi
test ! -e $TOP/fail-$task
case $task in T1 | T3) file=shop;; *) file=$task;; esac
echo "work $task" >> $file; echo $task >> $TOP/built; echo "DONE: Add $task""#;

/// How the first run came about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Start {
    Usual,
    /// `land.remote` is set in both clones.
    LandRemote,
    UncommittedPlan,
    /// The plan is committed, but the server doesn't have it.
    UnpushedPlan,
    /// `T2` has failed, but would succeed now.
    FailedTask,
    /// The base is the branch `feature`.
    FeatureBranch,
}

pub(super) struct World {
    pub(super) project: Project,
    pub(super) start: Start,
}

impl World {
    pub(super) fn new(start: Start) -> Self {
        let project = project(&[], AGENT);
        let path = project.sh("repo", "echo $TOP/bin:$PATH");
        let mut project = project
            .with_variable("PATH", &path)
            .with_variable("GIT_EDITOR", "true")
            .with_variable("COLUMNS", "1000");
        if start == Start::LandRemote {
            project = project.with_variable("AGENTCOORD_LAND_REMOTE", "origin");
        }

        std::fs::write(project.path("git.sh"), include_str!("git.sh")).unwrap();
        std::fs::write(project.path("gh.sh"), include_str!("gh.sh")).unwrap();
        project.sh("repo", r#"program $TOP/bin/gh 'exec sh $TOP/gh.sh "$@"'"#);
        project.sh("repo", &format!("put shop Shop; change PLAN.md {PLAN}"));
        project.sh("repo", "add_origin; git branch -q --set-upstream-to origin/main");
        project.sh(".", "git clone -q --config user.name=Colleague server colleague");

        let (prepare, exit) = match start {
            Start::Usual | Start::LandRemote => ("true", 0),
            Start::UncommittedPlan => ("git rm -q --cached PLAN.md; git commit -qm untrack; git push -q", 0),
            Start::UnpushedPlan => (
                "git rm -q --cached PLAN.md; git commit -qm untrack; git push -q; save Plan",
                0,
            ),
            Start::FailedTask => ("touch $TOP/fail-T2", 8),
            Start::FeatureBranch => ("git switch -qc feature; change draft x; git push -qu origin feature", 0),
        };
        run(&project, exit, &format!("{prepare}; team"));
        project.sh(".", "rm -f fail-T2; : > built");

        save_state(&project);
        Self { project, start }
    }

    /// Goes back to the end of the first run.
    pub(super) fn reset(&self) {
        restore_state(&self.project);
    }

    /// Runs a script as the person, with the functions of `git.sh`.
    pub(super) fn sh(&self, script: &str) -> Output {
        let script = format!("{TEAM}. $TOP/git.sh\n{script}");
        Output(self.project.start("repo", &script).finish())
    }
}
