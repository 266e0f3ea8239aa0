//! The project that the team works on: a tiny web shop in a git repository.

use std::path::Path;

use agentcoord_views::error::CliError;
use agentcoord_views::operations::programs::is_installed;

use super::sandbox::{Sandbox, failed};

/// How long the project's check takes, unless the demo runs at full speed.
const CHECK_SECONDS: u32 = 5;

const FILES: [(&str, &str); 5] = [
    (".gitignore", "PLAN.md\n"),
    ("src/api.py", "from . import settings\n"),
    ("src/orders.py", "from . import settings\n"),
    ("src/payments.py", "from . import settings\n"),
    ("src/settings.py", "TIMEOUT = 10\n"),
];

/// Background maintenance is off, because it could outlive the demo.
const GIT_CONFIG: &str = "\
[user]
name = AgentCoord demo
email = demo@example.com
[maintenance]
auto = false
";

const SETTINGS: &str = "check = \"sh check.sh\"\n";

/// Names a program that the project needs, if one isn't installed.
pub(super) fn find_missing_program() -> Option<&'static str> {
    ["git", "sh"].into_iter().find(|program| !is_installed(program))
}

/// Writes the project and the settings, and makes the first commit.
pub(super) async fn create(sandbox: &Sandbox, is_fast: bool) -> Result<(), CliError> {
    let home = sandbox.home();
    write(&home.join(".gitconfig"), GIT_CONFIG)?;
    write(&home.join(".config/agentcoord/config.toml"), SETTINGS)?;

    let repository = sandbox.repository();
    for (file, text) in FILES {
        write(&repository.join(file), text)?;
    }
    write(&repository.join("check.sh"), &check_script(is_fast))?;

    let line = "git init --initial-branch main && git add . && git commit -m 'Release 1.3'";
    sandbox.run(sandbox.shell(&repository, line)).await?;
    Ok(())
}

/// The check is a real lint, padded to take about as long as a small test suite.
fn check_script(is_fast: bool) -> String {
    let seconds = if is_fast { 0 } else { CHECK_SECONDS };

    format!(
        r#"sleep {seconds}

if grep -n 'breakpoint()' src/*.py; then
    echo 'error: a breakpoint was left in the code'
    exit 1
fi
"#
    )
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).map_err(failed)?;
    }
    std::fs::write(path, text).map_err(failed)
}
