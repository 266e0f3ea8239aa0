//! Shell scripts as users write them, run against the current binary. `compat/` is append-only.

use crate::support::terminal::Repository;

const SCRIPTS_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat/shell");

/// Runs a script from `compat/shell` in a new repository.
fn run(script: &str) {
    let repository = Repository::init();
    let terminal = repository.terminal().with_binary_on_path();
    terminal
        .run_program("sh", &[&format!("{SCRIPTS_DIR}/{script}")])
        .expect_success();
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
            let entries = std::fs::read_dir(SCRIPTS_DIR).unwrap();
            let files = entries.map(|file| file.unwrap().file_name().into_string().unwrap());
            let mut scripts = Vec::from_iter(files.filter(|file| file.ends_with(".sh")));
            scripts.sort();
            assert_eq!(scripts, [$(concat!(stringify!($name), ".sh")),*]);
        }
    };
}

scripts!(agents approvals board locks store tasks);
