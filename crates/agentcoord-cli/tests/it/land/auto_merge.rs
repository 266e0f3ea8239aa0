//! Additions at the same place are merged only if that can't change what either one means.

use serde_json::json;

use crate::support::project::Project;

/// A file's name, its original text with `@` where both sides add something, main's addition, and ann's.
type Case = (&'static str, &'static str, &'static str, &'static str);

/// Runs `script`, then commits the original files, main's additions on main, and ann's on her branch.
fn create_additions(script: &str, cases: &[Case]) -> Project {
    let project = Project::new(script);
    let commit = |dir: &str, pick: fn(&Case) -> &str| {
        for case in cases {
            std::fs::write(project.path(dir).join(case.0), case.1.replace('@', pick(case))).unwrap();
        }
        project.sh(dir, &format!("save {dir}"));
    };

    commit("repo", |_| "");
    project.sh("repo", "branch ann");
    commit("repo", |case| case.2);
    commit("ann", |case| case.3);
    project
}

#[track_caller]
fn assert_all_conflict(script: &str, cases: &[Case]) {
    let project = create_additions(script, cases);
    let mut files: Vec<_> = cases.iter().map(|case| case.0).collect();
    files.sort_unstable();

    assert_eq!(project.expect("ann", 12, "land --json").conflicts(), files);
}

#[test]
fn independent_additions_are_both_kept() {
    let cases = [
        (
            "list.md",
            "- Start\n@",
            "- Remove the old API\n  - Breaking\n",
            "- Rotate keys daily\n  - Breaking\n",
        ),
        (
            "table.md",
            "| Key | Use |\n|---|---|\n| a | first |\n@",
            "| b | port |\n",
            "| c | timeout |\n",
        ),
        (
            "README.md",
            "# App\n\nIntro.\n@",
            "\n## Install\n\nRun make.\n",
            "\n## License\n\nIt's MIT.\n",
        ),
        ("imports.py", "import abc\n@", "import json\n", "import sys\n"),
        ("list.py", "NAMES = [\n    \"a\",\n@]\n", "    \"b\",\n", "    \"c\",\n"),
        (
            "keys.json",
            "{\n  \"a\": 1,\n@  \"z\": 1\n}\n",
            "  \"b\": 2,\n",
            "  \"c\": 3,\n",
        ),
        (
            "keys.toml",
            "[dependencies]\nlog = \"1\"\n@",
            "rand = \"2\"\n",
            "serde = \"3\"\n",
        ),
        ("keys.yaml", "a: 1\n@", "b: 2\n", "c: 3\n"),
        (
            "app.py",
            "def a():\n    pass\n@",
            "\n\ndef load():\n    return 1\n",
            "\n\ndef store(x):\n    print(x)\n",
        ),
    ];
    let project = create_additions("", &cases);

    let landed = project.expect("ann", 0, "land --json").data();

    for (file, original, main, ann) in cases {
        let merged = project.show(file) + "\n";
        let either_order = [[main, ann], [ann, main]].map(|both| original.replace('@', &both.concat()));
        assert!(either_order.contains(&merged), "{merged}");
        assert!(landed["kept"].as_array().unwrap().contains(&json!(file)), "{landed}");
    }
}

#[test]
fn key_stays_in_its_table_when_main_adds_another_table() {
    let case = (
        "Cargo.toml",
        "[dependencies]\n@",
        "\n[dev-dependencies]\nx = \"3\"\n",
        "serde = \"1\"\n",
    );
    let project = create_additions("", &[case]);

    project.land("ann", 0);

    assert_eq!(
        project.show("Cargo.toml"),
        "[dependencies]\nserde = \"1\"\n\n[dev-dependencies]\nx = \"3\""
    );
}

#[test]
fn nothing_is_sorted_and_the_merged_lines_are_shown() {
    let project = create_additions(
        "",
        &[(
            "list.md",
            "- apple\n- banana\n- cherry\n@- zucchini\n",
            "- pear\n",
            "- fig\n",
        )],
    );

    project.land("ann", 0).assert_mentions(&["list.md", "- fig", "- pear"]);

    assert_eq!(
        project.show("list.md"),
        "- apple\n- banana\n- cherry\n- pear\n- fig\n- zucchini"
    );
}

#[test]
fn entry_goes_at_the_top_if_the_latest_entries_went_there() {
    let project = create_additions(
        "change NEWS.md '- Start'; change NEWS.md '- Write docs' '- Start'",
        &[(
            "NEWS.md",
            "@- Add login\n- Write docs\n- Start\n",
            "- Fix a crash\n",
            "- Rotate keys\n",
        )],
    );

    project.land("ann", 0);

    assert_eq!(
        project.show("NEWS.md"),
        "- Rotate keys\n- Fix a crash\n- Add login\n- Write docs\n- Start"
    );
}

#[test]
fn additions_that_could_change_meaning_are_conflicts() {
    assert_all_conflict(
        "",
        &[
            (
                "block.py",
                "def delete(u):\n    db.delete(u)\n@",
                "\n\ndef show(u):\n    print(u)\n",
                "    wipe(u)\n",
            ),
            (
                "key.json",
                "{\n  \"a\": 1,\n@  \"z\": 1\n}\n",
                "  \"tls\": true,\n",
                "  \"tls\": false,\n",
            ),
            (
                "name.py",
                "def a():\n    pass\n@",
                "\n\ndef login():\n    deny()\n",
                "\n\ndef login():\n    get(\"/\")\n",
            ),
            ("run.sh", "echo start\n@", "rm -f cache\n", "exec server\n"),
            (
                "setup.sql",
                "CREATE TABLE a (n int);\n@",
                "DELETE FROM a;\n",
                "UPDATE a SET n = n * 100;\n",
            ),
            (
                "CHANGES.md",
                "## 1.0\n\n- Start\n@",
                "\n## 2.0\n\nBig.\n\n- Engine\n",
                "\n## 2.0\n\n- Rotate keys\n",
            ),
            (
                "issue.md",
                "- Start\n@",
                "- Fix the crash (#12)\n",
                "- Handle empty input (#12)\n",
            ),
            (
                "similar.md",
                "- Start\n@",
                "- Rotate the signing keys daily\n",
                "- Rotate the signing keys daily.\n",
            ),
        ],
    );
}

#[test]
fn setting_limits_auto_merging_to_prose_or_turns_it_off() {
    let cases = [
        ("a.md", "- a\n@", "- main\n", "- branch\n"),
        ("a.toml", "a = 1\n@", "b = 2\n", "c = 3\n"),
    ];

    for (scope, conflicts) in [("prose", &["a.toml"][..]), ("off", &["a.md", "a.toml"])] {
        let script = format!("put .agentcoord/config.toml '[land]' 'auto_merge = \"{scope}\"'");
        let project = create_additions(&script, &cases);

        assert_eq!(project.expect("ann", 12, "land --json").conflicts(), conflicts);
    }
}

#[test]
fn lockfiles_and_files_with_merge_attributes_are_conflicts() {
    let list = |file| (file, "- a\n@", "- main\n", "- branch\n");
    let keys = |file| {
        (
            file,
            "{\n  \"a\": 1,\n@  \"z\": 1\n}\n",
            "  \"b\": 2,\n",
            "  \"c\": 3,\n",
        )
    };

    assert_all_conflict(
        "put .gitattributes 'unset.md -merge' 'binary.md binary' 'driver.md merge=own'
        git config merge.own.driver false",
        &[
            list("unset.md"),
            list("binary.md"),
            list("driver.md"),
            keys("package-lock.json"),
            keys("npm-shrinkwrap.json"),
            keys("Package.resolved"),
            ("go.sum", "a v1 h1:a=\n@", "b v1 h1:b=\n", "c v1 h1:c=\n"),
        ],
    );
}

#[test]
fn file_mode_and_line_endings_are_preserved() {
    let project = create_additions(
        "",
        &[
            ("NEWS.md", "- a\r\n\r\n- b\r\n\r\n@", "- main\r\n", "- the branch\r\n"),
            ("run.py", "import abc\n@", "import json\n", "import sys\n"),
        ],
    );

    project.sh("ann", "chmod +x run.py; git commit -qa --amend --no-edit; land");

    assert!(project.sh("repo", "git ls-tree main run.py").starts_with("100755"));
    let news = project.show("NEWS.md");
    assert!(news.contains("- main\r") && news.contains("- the branch\r"), "{news:?}");
    assert!(news.split('\n').all(|line| line.ends_with('\r')), "{news:?}");
}

#[test]
fn files_merged_during_a_conflict_go_through_filters_and_are_reported() {
    // The filter stands in for git-crypt or autocrlf: the stored text differs from the text in a checkout.
    let project = Project::new(
        "git config filter.case.clean 'tr A-Z a-z'; git config filter.case.smudge 'tr a-z A-Z'
        put .gitattributes 'list.md filter=case'; change list.md '- A'; branch ann
        put f main; change list.md '- A' '- MAIN'
        cd ../ann; change f ann; put f again; change list.md '- A' '- THE BRANCH'",
    );
    project.land("ann", 12);

    assert_eq!(project.expect("ann", 12, "put f both; land --json").conflicts(), ["f"]);
    assert_eq!(project.sh("ann", "cat list.md"), "- A\n- MAIN\n- THE BRANCH");

    let landed = project.expect("ann", 0, "put f resolved; land --json").data();
    assert_eq!(landed["kept"], json!(["list.md"]));
    assert_eq!(landed["auto_merged"][0]["path"], "list.md");
    assert!(
        landed["auto_merged"][0]["lines"].to_string().contains("- the branch"),
        "{landed}"
    );
    assert_eq!(project.show("list.md"), "- a\n- main\n- the branch");
}
