//! Generates the list of conformance cases from the files in `src/cases`: every `pub async fn` in them is a case.

use std::fmt::Write;
use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=src/cases");

    let mut files: Vec<_> = fs::read_dir("src/cases")?
        .map(|entry| Ok(entry?.path()))
        .collect::<io::Result<_>>()?;
    files.sort();

    let mut modules = String::new();
    let mut tests = String::new();
    for file in files.iter().filter(|file| !file.ends_with("mod.rs")) {
        let module = file.file_stem().unwrap_or_default().display();
        let source = fs::read_to_string(file)?;
        let cases = source
            .lines()
            .filter_map(|line| line.strip_prefix("pub async fn ")?.split('(').next());
        let cases = cases.collect::<Vec<_>>().join(", ");

        let _infallible = writeln!(modules, "boxed_cases!({module}, {cases},);");
        let _infallible = writeln!(tests, "$crate::cases_of!($harness, {module}, {cases},);");
    }

    let list = format!(
        "{modules}\n\
         /// Expands to one test per case for a [`Harness`](crate::harness::Harness), in one module per file.\n\
         #[macro_export]\nmacro_rules! conformance {{ ($harness:ty) => {{\n{tests}}}; }}\n"
    );

    let out_dir = env::var_os("OUT_DIR").unwrap_or_default();
    fs::write(Path::new(&out_dir).join("conformance.rs"), list)
}
