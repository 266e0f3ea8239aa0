//! The reference pages in the docs match the output of `agentcoord help`.

use crate::support::terminal::Repository;

#[test]
fn reference_pages_are_up_to_date() {
    for (topic, page) in [("reference", "cli.md"), ("settings", "settings.md")] {
        let output = Repository::new().terminal().run(&["help", topic]);
        assert_eq!(output.exit, 0, "{}", output.stderr);

        let path = format!("{}/../../docs/reference/{page}", env!("CARGO_MANIFEST_DIR"));
        let stored = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            stored == output.stdout,
            "docs/reference/{page} is out of date; run: agentcoord help {topic} > docs/reference/{page}"
        );
    }
}
