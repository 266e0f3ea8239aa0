//! What holds for every kind of file.

use std::cell::Cell;

use super::super::{Placement, find_moved_entry, keep_both};
use super::fixture::{HOLE, MARKER_SIZE, merge, write_conflict};

/// Pieces to build files from, both well-formed and broken. Each `N` becomes a random number.
const PIECES: [(&str, &[&str]); 7] = [
    (
        "a.md",
        &[
            "- N\n",
            "- é N\n  - sub\n",
            "\n",
            "## T N\n",
            "### Fix\n\n- N\n",
            "N\n",
            "```\n",
            "| N |\n",
            "---\n",
        ],
    ),
    (
        "a.rst",
        &[
            "- N\n",
            "\n",
            "\nT N\n====\n",
            "\nFixed\n----\n",
            "Text N::\n",
            "  - N\n",
            "====\n",
        ],
    ),
    (
        "a.py",
        &[
            "import mN\n",
            "\n",
            "def fN():\n    pass\n",
            "@d\n",
            "# N\n",
            "    x\n",
            "a = [\n",
            "  'N',\n",
            "]\n",
        ],
    ),
    (
        "a.rs",
        &[
            "use mN;\n",
            "\n",
            "#[test]\nfn fN() {\n}\n",
            "/// é\n",
            "enum EN {\n",
            "    VN,\n",
            "}\n",
            "'é\n",
        ],
    ),
    (
        "a.toml",
        &["kN = 1\n", "\n", "[tN]\n", "[[bin]]\nname = 'N'\n", "# N\n", "'''\n"],
    ),
    (
        "a.yml",
        &["kN: 1\n", "\n", "kN:\n", "  - N\n", "  kN: |\n", "- é: N\n", "# N\n"],
    ),
    (
        "Makefile",
        &["tN:\n\tcc\n", "\n", ".PHONY: tN\n", "define x\n", "endef\n", "a \\\n"],
    ),
];

struct Random(u64);

impl Random {
    fn pick_below(&mut self, limit: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }

    fn write_text(&mut self, pieces: &[&str], min_pieces: usize) -> String {
        let count = min_pieces + self.pick_below(3);
        (0..count)
            .map(|_| pieces[self.pick_below(pieces.len())].replace('N', &self.pick_below(30).to_string()))
            .collect()
    }
}

fn contains_in_order(text: &str, part: &str) -> bool {
    let mut lines = text.lines();
    part.lines().all(|wanted| lines.any(|line| line == wanted))
}

#[test]
fn a_merge_neither_loses_nor_invents_lines() {
    let mut random = Random(46);
    for (path, pieces) in PIECES {
        let mut merges = 0;
        for _ in 0..1500 {
            let [before, main, branch, after] = [0, 1, 1, 0].map(|min_pieces| random.write_text(pieces, min_pieces));
            let usual = [None, Some(Placement::Top), Some(Placement::End)][random.pick_below(3)];
            let Some(joined) = merge(path, &format!("{before}{HOLE}{after}"), &main, &branch, usual) else {
                continue;
            };
            merges += 1;

            let base = format!("{before}{after}");
            let case = format!(
                "{path}: {before:?} + {main:?} or {branch:?} + {after:?} gave {:?}",
                joined.text
            );
            assert!(contains_in_order(&joined.text, &base), "{case}");
            for line in joined
                .text
                .lines()
                .chain(main.lines())
                .chain(branch.lines())
                .filter(|line| !line.is_empty())
            {
                let count = |text: &str| text.lines().filter(|other| *other == line).count();
                let allowed = count(&main).max(count(&branch))..=count(&main) + count(&branch);
                assert!(
                    allowed.contains(&(count(&joined.text) - count(&base))),
                    "{line:?} in {case}"
                );
            }
        }
        assert!(merges >= 10, "only {merges} cases merged in {path}");
    }
}

#[test]
fn arbitrary_text_is_kept_or_conflicts() {
    let pieces = [
        "\n", "\n", " ", "é", "\u{a0}", "\u{feff}", "'", "\"", "\\", "(", ")", "{", "}", "[", "]", "<<", "/", "*", "#",
        "- ", "1.", ":", ",", ";", "=", "@", "|", "a", "pub ", "func ", "import ", "impl ", "const ", "create ",
    ];
    let mut random = Random(5);
    for extension in "md rst adoc org py rs ts go kt cs c rb php sh mk sql json toml yml".split(' ') {
        for _ in 0..500 {
            let [before, main, branch] = [0, 2, 2].map(|min_pieces| random.write_text(&pieces, min_pieces) + "\n");
            let joined = merge(
                &format!("a.{extension}"),
                &format!("{before}{HOLE}"),
                &main,
                &branch,
                None,
            );

            assert!(joined.is_none_or(|joined| contains_in_order(&joined.text, &before)));
            assert_eq!(find_moved_entry(&before, &main, &main), None);
        }
    }
}

#[test]
fn every_hunk_must_be_an_addition() {
    let conflict = write_conflict("- a\n§", "- m\n", "- b\n");
    let separator = "=".repeat(MARKER_SIZE);
    let changed = conflict.replace(&separator, &format!("- old\n{separator}"));
    let unfinished = conflict.replace('>', "");

    for diff3 in [&format!("{conflict}{changed}"), &unfinished, "- no conflict\n", ""] {
        assert!(keep_both("a.md", diff3, MARKER_SIZE, &|| panic!("a conflict needs no placement")).is_none());
    }
}

#[test]
fn several_hunks_share_their_names_and_one_lookup() {
    let imports = write_conflict("import a\n§", "import m\n", "import b\n");
    let functions = write_conflict("run()\n§", "def f(): 1\n", "def g(): 2\n");
    let calls = Cell::new(0);
    let usual = || {
        calls.set(calls.get() + 1);
        Some(Placement::Top)
    };

    let joined = keep_both("a.py", &format!("{imports}{functions}"), MARKER_SIZE, &usual).expect("a merge");
    assert_eq!(joined.added, ["import b", "import m", "def g(): 2", "def f(): 1"]);
    assert_eq!(calls.get(), 1);

    let clash = write_conflict("run()\n§", "def b(): 1\n", "def g(): 2\n");
    assert!(keep_both("a.py", &format!("{imports}{clash}"), MARKER_SIZE, &|| None).is_none());
}

#[test]
fn huge_additions_merge() {
    for (path, template) in [
        ("a.py", "def fN():\n    pass\n"),
        ("a.md", "\n## About fN\n\nText.\n"),
        ("a.toml", "kN = 1\n"),
    ] {
        let [main, branch] = [0..5000, 5000..10_000]
            .map(|range| range.map(|n| template.replace('N', &n.to_string())).collect::<String>());
        let joined = merge(path, HOLE, &main, &branch, None).expect("a merge");
        assert!(joined.text == main + &branch, "{path}");
    }
}
