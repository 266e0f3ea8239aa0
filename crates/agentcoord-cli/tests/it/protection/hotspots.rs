//! A new session is warned about the files that change most often.

use crate::support::conversation::told;
use crate::support::scene::Scene;

#[test]
fn session_learns_which_files_everybody_changes() {
    let scene = Scene::new();
    for number in 0..4 {
        std::fs::write(scene.path("a.rs"), format!("{number}\n")).unwrap();
        std::fs::write(scene.path(&format!("src/{number}.rs")), "").unwrap();
        scene.git(".", &["add", "."]);
        scene.git(".", &["commit", "--quiet", "--message", "change"]);
    }
    let begin = scene.agent("claude-code", "one", ".").fire("SessionStart");
    assert!(
        told(&begin).contains("These files change often, so edit them last: a.rs\n"),
        "{begin}"
    );
}
