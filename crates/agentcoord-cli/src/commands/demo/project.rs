//! The project that the team works on: a tiny web shop in a git repository.

use std::path::{Path, PathBuf};

use super::sandbox::Sandbox;
use super::team::failed;
use crate::error::CliError;

/// What has to be installed.
pub(super) const PROGRAMS: [&str; 2] = ["git", "sh"];

/// How long the project's check takes, unless the demo runs at full speed.
const CHECK_SECONDS: u32 = 5;
/// While this file exists in the home directory, checks don't finish.
const HOLD_FILE: &str = "hold-checks";

const FILES: [(&str, &str); 8] = [
    (".gitignore", "PLAN.md\n"),
    ("CHANGELOG.md", "# Changelog\n"),
    ("src/api.py", "from . import settings\n"),
    ("src/auth.py", "from hashlib import sha256\n"),
    ("src/orders.py", "from . import settings\n"),
    ("src/payments.py", "from . import settings\n"),
    ("src/sessions.py", "from . import settings\n"),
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

/// With a single build slot, there's a queue on any machine.
const SETTINGS: &str = "\
check = \"sh check.sh\"

[machine]
build = 1
";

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

    let line = "git init --initial-branch main && git add . && git commit -m 'Release 1.3' && git tag v1.3";
    sandbox.run(sandbox.shell(&repository, line), 0).await?;
    Ok(())
}

/// The check is a real lint, padded to take about as long as a small test suite.
fn check_script(is_fast: bool) -> String {
    let seconds = if is_fast { 0 } else { CHECK_SECONDS };

    format!(
        r#"sleep {seconds}
while [ -e "$HOME/{HOLD_FILE}" ]; do sleep 0.1; done

if grep -n 'breakpoint()' src/*.py; then
    echo 'error: a breakpoint was left in the code'
    exit 1
fi
"#
    )
}

/// Keeps checks running until it's released, so that another one is certain to find the build slot taken.
pub(super) struct CheckHold(PathBuf);

impl CheckHold {
    pub(super) fn new(sandbox: &Sandbox) -> Result<Self, CliError> {
        let file = sandbox.home().join(HOLD_FILE);
        write(&file, "")?;
        Ok(Self(file))
    }

    pub(super) fn release(self) -> Result<(), CliError> {
        std::fs::remove_file(self.0).map_err(failed)
    }
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).map_err(failed)?;
    }
    std::fs::write(path, text).map_err(failed)
}
