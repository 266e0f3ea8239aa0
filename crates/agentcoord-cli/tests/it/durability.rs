//! The `durability` setting reaches SQLite. A preloaded library reports each sync.

use crate::support::project::Project;

const BUILD_SPY: &str = r#"cc -shared -fPIC -o "$TOP/spy.so" -x c - <<'END'
#include <stdio.h>
int fsync(int fd) { fputs("synced\n", stderr); return 0; }
int fdatasync(int fd) { return fsync(fd); }
END"#;

#[test]
fn write_only_waits_for_the_disk_if_it_has_to_survive_a_power_failure() {
    let project = Project::new(BUILD_SPY).with_variable("AGENTCOORD_BACKEND", "sqlite");
    // Creating the database always waits for the disk.
    project.sh("repo", "agentcoord tasks add first");

    for (durability, is_synced) in [("process", false), ("power", true)] {
        let script = format!(
            r#"settings 'durability = "{durability}"'
            LD_PRELOAD="$TOP/spy.so" agentcoord tasks add next 2>&1"#
        );
        let output = project.sh("repo", &script);
        assert_eq!(output.contains("synced"), is_synced, "{durability}: {output}");
    }
}
