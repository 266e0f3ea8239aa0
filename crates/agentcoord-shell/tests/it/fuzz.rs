//! No text may make a parser panic, overflow its stack, or work out of proportion to its length.
//!
//! Work is measured in allocated bytes, which doesn't depend on how busy the machine is.

use agentcoord_shell::{Dialect, Doubt, find_heavy_command, patched_files};
use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use crate::project::Project;

#[rustfmt::skip]
const FRAGMENTS: &[&str] = &[
    "'", "\"", "\\", "$(", "${", "$((", "))", "`", "{a,", "{1..9}", "{", "}", "[", "]", "*", "**/", "?", "<<E", "<<-'E'",
    "\nE\n", "\n", "\r\n", ">", "<", "&", "|", "&&", "||", ";", ";;", "(", ")", "()", "é", "\0", " ", "a", "/", "~", "#", "=",
    ",", "-", "$a", "$'", "a=$a$a;", "a=(", "a+=", " rm ", " cp -t ", " sed -i", "cd a;", "pushd .;", "eval ", "sh -c ", "sudo ",
    "xargs -I", "find -exec ", "cat ", "echo ", "make ", "yarn ", "if a;then ", "fi;", "for a in * b;do ", "while a;do ",
    "done;", "case a in ", "esac;", "[[ ", " ]]", "function ", "a(){ a;a;};", "trap ",
    " @", "@'\n", "\n'@", "<#", ";$a=", "foreach($a in 1,2)",
    "Rename-Item ", "Join-Path ", ".Path", "--- a\n", "+++ b\n", "@@\n", "*** Begin Patch\n", "*** Add File: ", "apply_patch ",
];

const DIALECTS: [Dialect; 2] = [Dialect::Sh, Dialect::PowerShell];

/// What a prediction may allocate for each byte of a command, and in addition to that for its expansions.
const MAX_BYTES_PER_BYTE: u64 = 4_000;
const MAX_EXPANSION_BYTES: u64 = 400 << 20;

fn random_text(random: &mut Random, max_fragments: usize) -> String {
    let count = 1 + random.below(max_fragments);
    (0..count).map(|_| FRAGMENTS[random.below(FRAGMENTS.len())]).collect()
}

fn allocated_bytes<T>(work: impl FnOnce() -> T) -> u64 {
    allocation_counter::measure(|| drop(work())).bytes_total
}

#[test]
fn any_text_is_accepted() {
    let projects = DIALECTS.map(Project::new);

    for seed in size::seeds(3_000, 20_000) {
        let text = random_text(&mut Random::new(seed), 24);

        patched_files(&text);
        for (project, dialect) in projects.iter().zip(DIALECTS) {
            project.effects(&text);
            find_heavy_command(&text, dialect, &[]);
        }
    }
}

#[test]
fn parsing_takes_linear_work() {
    let random_motifs = size::seeds(50, 500).map(|seed| random_text(&mut Random::new(seed), 4));

    for motif in FRAGMENTS.iter().map(ToString::to_string).chain(random_motifs) {
        let work = |repeats: usize| {
            let text = motif.repeat(repeats);
            allocated_bytes(|| {
                (
                    patched_files(&text),
                    DIALECTS.map(|dialect| find_heavy_command(&text, dialect, &[])),
                )
            })
        };

        // Quadratic work would grow 16 times.
        let small = work(128);
        let large = work(512);
        assert!(large <= 7 * small, "{motif:?}: {small} bytes, then {large}");
    }
}

#[test]
fn predicting_takes_bounded_work() {
    let projects = DIALECTS.map(Project::new);

    for seed in size::seeds(10, 60) {
        let motif = random_text(&mut Random::new(seed), 4);
        let text = motif.repeat(2_000);

        for project in &projects {
            let allocated = allocated_bytes(|| project.effects(&text));
            let limit = MAX_BYTES_PER_BYTE * text.len() as u64 + MAX_EXPANSION_BYTES;
            assert!(allocated <= limit, "{motif:?}: {allocated} bytes");
        }
    }
}

#[test]
fn giving_up_is_reported_and_the_rest_is_still_predicted() {
    let project = Project::new(Dialect::Sh);

    for excess in [
        format!("x=ab; {}", "x=$x$x; ".repeat(40)),
        format!("x=(a b); {}", "x+=($x); ".repeat(40)),
        format!("touch {}", "{a,b}".repeat(40)),
        "touch {a,b,c,d,e,f}/{1..500}".to_owned(),
        format!("{}{}", "for i in 1 2 3; do ".repeat(20), "done; ".repeat(20)),
        format!("{}{}", "$(".repeat(10_000), ")".repeat(10_000)),
        "(".repeat(10_000),
        "f() ".repeat(10_000),
        format!("{} true", "eval ".repeat(10)),
    ] {
        let command = format!("{excess}\nrm a.rs; git reset --hard");
        let mut effects = None;
        let allocated = allocated_bytes(|| effects = Some(project.effects(&command)));
        let effects = effects.expect("a prediction");

        assert!(allocated <= MAX_EXPANSION_BYTES, "{excess:.40}: {allocated} bytes");
        assert_eq!(effects.doubt, Some(Doubt::TooComplex), "{excess:.40}");
        let file = project.root().join("a.rs");
        assert!(effects.files.iter().any(|path| file.starts_with(path)), "{excess:.40}");
        assert_eq!(effects.tree_wide.len(), 1, "{excess:.40}");
    }
}
