//! Shell scripts as users write them, run with the present program. `compat/` is only added to.

use std::path::Path;
use std::process::Command;

use tempfile::tempdir;

/// Runs a script of `compat/shell` in a new repository.
fn run(script: &str) {
    let (dir, binary) = (tempdir().unwrap(), Path::new(env!("CARGO_BIN_EXE_agentcoord")));
    let (home, repository) = (dir.path().join("home"), dir.path().join("repository"));
    std::fs::create_dir(&home).unwrap();
    let path = format!(
        "{}:{}",
        binary.parent().unwrap().display(),
        std::env::var("PATH").unwrap()
    );
    let here = |mut command: Command| {
        command
            .env_clear()
            .env("HOME", &home)
            .env("PATH", &path)
            .env("AGENTCOORD_BACKEND", "files");
        command.envs([("GIT_AUTHOR_NAME", "Ann"), ("GIT_AUTHOR_EMAIL", "ann@example.com")]);
        command.envs([
            ("GIT_COMMITTER_NAME", "Ann"),
            ("GIT_COMMITTER_EMAIL", "ann@example.com"),
        ]);
        let output = command.output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        assert!(
            output.status.success(),
            "{script}: {}{}",
            text(&output.stdout),
            text(&output.stderr)
        );
    };
    let mut init = Command::new("git");
    init.args(["init", "--quiet"]).arg(&repository);
    here(init);
    let mut shell = Command::new("sh");
    shell
        .arg(
            Path::new(env!("CARGO_MANIFEST_DIR"))
                .join("../../compat/shell")
                .join(script),
        )
        .current_dir(&repository);
    here(shell);
}

macro_rules! scripts {
    ($($name:ident)*) => {
        $(
            #[test]
            fn $name() {
                run(concat!(stringify!($name), ".sh"));
            }
        )*

        #[test]
        fn every_script_runs() {
            let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/shell");
            let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
            let mut scripts = Vec::from_iter(files.filter(|file| file.ends_with(".sh")));
            scripts.sort();
            assert_eq!(scripts, [$(concat!(stringify!($name), ".sh")),*]);
        }
    };
}

scripts!(agents approvals board locks store tasks);
