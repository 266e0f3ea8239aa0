//! The guide to `team` works as written.

use crate::support::manual::code_blocks;
use crate::support::project::Project;

const GUIDE: &str = "docs/guides/team.md";

#[test]
fn plan_from_the_guide_ends_up_on_main() {
    let [settings, plan] = ["toml", "markdown"].map(|language| code_blocks(GUIDE, language).concat());
    let [
        trust,
        _with_real_agents,
        land,
        _feedback,
        with_stand_in,
        _several_machines,
    ] = &code_blocks(GUIDE, "sh")[..]
    else {
        panic!("{GUIDE} has a shell block that this test doesn't know");
    };
    let (trust, try_check) = trust.split_once('\n').unwrap();
    assert!(trust.starts_with("agentcoord trust "), "{trust}");

    let project = Project::without_check("mkdir .agentcoord; program $TOP/bin/npm true");
    std::fs::write(project.path("repo/.agentcoord/config.toml"), settings).unwrap();
    std::fs::write(project.path("repo/PLAN.md"), plan).unwrap();
    project.sh("repo", "save plan");
    project.trust("repo");

    let team = with_stand_in.replace("PLAN.md", "PLAN.md --yes");
    let script = ["unset AGENTCOORD_AGENT; PATH=$TOP/bin:$PATH", try_check, &team, land];
    project.sh("repo", &script.join("\n"));

    let results = project.sh("repo", "git grep --files-with-matches title main -- 'task-*.json'");
    assert_eq!(results.lines().count(), 3, "{results}");
}
