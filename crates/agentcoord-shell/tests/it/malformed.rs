//! Text that no shell would accept must not cause a panic or a hang.

use agentcoord_shell::Dialect;

use crate::project::Project;

const FRAGMENTS: &[&str] = &[
    "'", "\"", "\\", "$(", "${", "`", "{a,", "}", "[", "*", "<<E", "\n", ">", "&", "|", "(", ")", "é", " rm ", " @",
    "<#", ";$a=",
];

#[test]
fn any_text_is_accepted() {
    for dialect in [Dialect::Sh, Dialect::PowerShell] {
        let project = Project::new(dialect);

        for first in FRAGMENTS {
            for second in FRAGMENTS {
                project.effects(&format!("rm {first}{second}a{first}"));
            }
        }

        project.effects(&"$(".repeat(10_000));
        project.effects(&format!("rm {}", "{a,b}".repeat(10_000)));
        project.effects(&"{".repeat(100_000));
    }
}
