//! Additions that take the same number, and lists whose order matters.

use super::super::{Placement, keep_both};
use super::fixture::{MARKER_SIZE, assert_appends, assert_conflicts, write_conflict};

/// A file, what comes before and after its entries, and an entry in which `NAME` and `NUMBER` are filled in.
const NUMBERED: [(&str, &str, &str, &str); 15] = [
    ("a.py", "STEPS = [\n", "]\n", "    (NUMBER, \"add NAME\"),\n"),
    ("a.py", "STEPS = [\n", "]\n", "    Step(\"NAME\", version=NUMBER),\n"),
    ("a.py", "STEPS = [\n", "]\n", "    \"000NUMBER_add_NAME\",\n"),
    ("a.py", "", "", "IS_NAME = NUMBER\n"),
    ("a.py", "", "", "def migrate_NUMBER_NAME():\n    pass\n"),
    ("a.py", "", "", "@step(NUMBER)\ndef NAME():\n    pass\n"),
    ("a.rs", "", "", "const NAME: u8 = 1 << NUMBER;\n"),
    ("a.h", "", "", "#define NAME 0x0NUMBER\n"),
    ("a.ts", "const keys = {\n", "};\n", "  NAME: 'keyNUMBER',\n"),
    ("a.json", "{\n", "  \"z\": null\n}\n", "  \"NAME\": NUMBER,\n"),
    ("a.toml", "", "", "[[step]]\nname = 'NAME'\nid = NUMBER\n"),
    ("a.yml", "", "", "- name: NAME\n  port: 800NUMBER\n"),
    ("a.md", "| Code | Use |\n|---|---|\n", "", "| E00NUMBER | NAME |\n"),
    ("a.md", "# Decisions\n", "", "\n## ADR NUMBER: NAME\n\nText.\n"),
    ("a.md", "", "", "- NUMBER: NAME\n"),
];

#[test]
fn additions_that_take_the_same_number_conflict() {
    for (path, before, after, template) in NUMBERED {
        let entry = |name, number| template.replace("NAME", name).replace("NUMBER", number);
        let base = format!("{before}{}{}§{after}", entry("users", "1"), entry("title", "2"));

        assert_conflicts(path, &base, &entry("phone", "3"), &entry("email", "3"));
        assert_appends(path, &base, &entry("phone", "3"), &entry("email", "4"));
    }
}

#[test]
fn numbers_that_identify_nothing_can_be_shared() {
    for (path, base, template) in [
        ("Cargo.toml", "[dependencies]\nlog = \"2\"\n§", "NAME = \"1\"\n"),
        ("a.md", "- 2026-03-01: Start\n§", "- 2026-03-02: NAME\n"),
        ("a.md", "- Start up in 1 s\n§", "- NAME takes 2 s\n"),
        ("a.rs", "struct A {\n    a: u8,\n§}\n", "    NAME: u32,\n"),
        ("a.py", "def a():\n    return 1\n§", "def NAME():\n    return 2\n"),
        ("a.yml", "- name: a\n  port: 80\n§", "- name: NAME\n  replicas: 2\n"),
        ("a.toml", "a = 1\nb = 1\n§", "NAME = 2\n"),
        ("a.ts", "import a from 'a';\n§", "import { NAME } from 'lib';\n"),
    ] {
        let [main, branch] = ["unbelievably", "quick"].map(|name| template.replace("NAME", name));
        assert_appends(path, base, &main, &branch);
    }
}

#[test]
fn parallel_lists_get_their_additions_in_the_same_order() {
    let lists = [
        "a = [\n  'age',\n  'city',\n  'email',\n§]\n",
        "b = [\n  'years',\n  'town',\n  'mail',\n§]\n",
        "c = [\n§  'last',\n]\n",
    ];
    let diff3 = lists
        .map(|list| write_conflict(list, "  'phone',\n", "  'name',\n"))
        .concat();

    for usual in [None, Some(Placement::Top), Some(Placement::End)] {
        let joined = keep_both("a.py", &diff3, MARKER_SIZE, &|| usual).expect("a merge");
        assert_eq!(joined.added, ["  'phone',", "  'name',"].repeat(3));
    }
}
