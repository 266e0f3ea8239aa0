//! The references in the documentation are what the program prints.

use crate::terminal::Repository;

#[test]
fn references_in_the_documentation_are_current() {
    for (topic, page) in [("reference", "cli.md"), ("settings", "settings.md")] {
        let said = Repository::new().terminal().run(&["help", topic]);
        assert_eq!(said.exit, 0, "{}", said.stderr);
        let path = format!("{}/../../docs/reference/{page}", env!("CARGO_MANIFEST_DIR"));
        let stored = std::fs::read_to_string(path).unwrap_or_default();
        assert!(
            stored == said.stdout,
            "docs/reference/{page} is not current: agentcoord help {topic} > docs/reference/{page}"
        );
    }
}
