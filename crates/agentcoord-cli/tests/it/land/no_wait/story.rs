//! How `status`, `log` and `report` show a landing in the background: as the agent's work, and only once.

use super::scene::Scene;

const PLAN: &str = "agentcoord tasks add one; agentcoord tasks claim";

/// Returns the entries of `log` as `WHO WHAT`, one per line.
fn read_log(scene: &Scene, options: &[&str]) -> String {
    let log = scene.person("repo").data(&[&["log"], options].concat());
    let entries = log["items"].as_array().unwrap().iter();

    let lines = entries.map(|entry| ["by", "what"].map(|field| entry[field].as_str().unwrap()).join(" "));
    lines.collect::<Vec<_>>().join("\n")
}

#[test]
fn merge_queue_is_not_shown_as_an_agent() {
    let scene = Scene::with_plan(PLAN, "change f new");
    let agents = scene.person("repo").data(&["status"])["agents"].to_string();
    assert!(
        agents.contains("\"ann\"") && !agents.contains("merge-queue"),
        "{agents}"
    );

    scene.finish();

    let log = read_log(&scene, &[]);
    assert!(
        log.contains(&format!("agent:ann completed {} one", scene.id("one"))),
        "{log}"
    );
    assert!(!log.contains("merge-queue") && !log.contains("handed over"), "{log}");
    assert!(read_log(&scene, &["--all"]).contains("agent:merge-queue completed"));
}

#[test]
fn landing_that_fails_after_its_agent_has_left_is_one_failure() {
    let scene = Scene::with_plan(PLAN, "change bad x");
    scene.sh("ann", "agentcoord agents deregister");
    scene.finish();

    let failures = scene.person("repo").data(&["report"])["failures"].take();
    assert_eq!(failures.as_array().unwrap().len(), 1, "{failures}");
    assert_eq!(failures[0]["kind"], "check_failed");

    for options in [&[][..], &["--agent", "ann"]] {
        let log = read_log(&scene, options);
        assert!(
            log.contains(&format!("agent:ann failed {} one", scene.id("one"))),
            "{log}"
        );
        assert!(!log.contains("merge-queue") && !log.contains("Failed landing"), "{log}");
    }
}
