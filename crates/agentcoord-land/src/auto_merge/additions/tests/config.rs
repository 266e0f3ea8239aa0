//! JSON, TOML and YAML.

use super::fixture::{assert_appends, assert_conflicts, assert_merges};

#[test]
fn json_needs_different_keys() {
    let object = "{\n  \"name\": \"app\",\n§  \"zone\": \"eu\"\n}\n";
    assert_appends("a.json", object, "  \"tls\": true,\n", "  \"port\": 1,\n");
    assert_conflicts("a.json", object, "  \"tls\": true,\n", "  \"tls\": false,\n");
    assert_conflicts("a.json", object, "  \"tls\": true,\n", "  \"name\": \"other\",\n");

    let [main, branch] = ["m", "b"].map(|id| format!("  {{\n    \"id\": \"{id}\"\n  }},\n"));
    let list = "[\n§  {\n    \"id\": \"z\"\n  }\n]\n";
    assert_appends("a.json", list, &main, &branch);
}

#[test]
fn toml_keys_stay_in_their_table() {
    let base = "[dependencies]\nlog = \"1\"\n§";
    let table = "\n[dev-dependencies]\nserde = \"3\"\n";
    assert_appends(
        "Cargo.toml",
        base,
        "serde = { version = \"1\" }\n",
        "# Why.\nurl.workspace = true\n",
    );
    assert_merges(
        "Cargo.toml",
        base,
        table,
        "serde = \"1\"\n",
        &format!("serde = \"1\"\n{table}"),
    );
    assert_appends("Cargo.toml", base, table, "\n[features]\nserde = [\n  \"a\",\n]\n");
    assert_appends(
        "Cargo.toml",
        base,
        "\n[[bin]]\nname = \"m\"\n",
        "\n[[bin]]\nname = \"b\"\n",
    );
    assert_appends(
        "Cargo.toml",
        "a = 1\n\n§[[bin]]\nname = 'z'\n",
        "[[bin]]\nname = 'm'\n\n",
        "[[bin]]\nname = 'b'\n\n",
    );
    assert_appends(
        "a.toml",
        "deps = [\n  \"a\",\n§]\n",
        "  \"rich>=1\",\n",
        "  \"attrs>=1\",\n",
    );

    assert_conflicts("Cargo.toml", base, "serde = \"1\"\n", "\"serde\".workspace = true\n");
    assert_conflicts(
        "Cargo.toml",
        base,
        "serde = \"1\"\n",
        "\n[dependencies.serde]\nversion = \"2\"\n",
    );
    assert_conflicts("Cargo.toml", base, table, "\n[dev-dependencies]\nurl = \"2\"\n");
    assert_conflicts("a.toml", "[a]\n§key = 1\n", "[m]\n", "[b]\n");
    assert_conflicts("a.toml", "[[a]]\n§", "[[a]]\nname = 'm'\n", "[a.b]\nx = 1\n");
    assert_conflicts("a.toml", "a = '''\n§'''\n", "m = 1\n", "b = 1\n");
    assert_conflicts("a.toml", "deps = [\n§]\n", "  \"rich>=1\",\n", "  \"Rich==2\",\n");
}

#[test]
fn yaml_entries_need_the_same_parent_and_different_names() {
    let jobs = "jobs:\n  a:\n    run: |\n      make\n§";
    assert_appends(
        "ci.yml",
        jobs,
        "\n  m:\n    steps:\n    - x\n",
        "\n  b:\n    steps:\n    - x\n",
    );
    assert_appends("a.yaml", "list:\n  - a\n§next: 1\n", "  - m\n", "  - b\n");
    assert_appends("a.yaml", "- name: a\n  env:\n    A: 1\n§", "    M: 1\n", "    B: 1\n");

    assert_conflicts("ci.yml", jobs, "      m: 1\n", "      b: 1\n");
    assert_conflicts("ci.yml", jobs, "    env: 1\n", "  b:\n    run: x\n");
    assert_conflicts("ci.yml", jobs, "  m: 1\n", "  'm': 2\n");
    assert_conflicts("ci.yml", jobs, "  m: 1\n", "  a: 2\n");
    assert_conflicts("a.yml", "- run: |\n    a:\n§", "      m: 1\n", "      b: 1\n");
    assert_conflicts("a.yml", "- a\n§", "- run: m\n  name: x\n", "- name: x\n  run: b\n");
    assert_conflicts("a.yml", "env:\n§", "  - MODE=1\n", "  - MODE=2\n");
    assert_conflicts("a.yml", "a:\n§  x: 1\n", "m:\n", "b:\n");
    assert_conflicts("a.yml", "a: 1\n§", "---\nm: 1\n", "b: 1\n");
}

#[test]
fn generated_and_unknown_files_conflict() {
    for path in [
        "Cargo.lock",
        "pnpm-lock.yaml",
        "go.sum",
        "a.snap",
        "Package.resolved",
        "CMakeLists.txt",
        "requirements.txt",
        ".gitignore",
        "a.xyz",
        "run",
    ] {
        assert_conflicts(path, "- a\n§", "- main\n", "- branch\n");
    }
    for path in ["web/package-lock.json", "npm-shrinkwrap.json", "packages.lock.json"] {
        assert_conflicts(path, "{\n§}\n", "  \"m\": 1,\n", "  \"b\": 1,\n");
    }
}

#[test]
fn yaml_sequence_items_are_never_dropped_or_separated() {
    let base = "args:\n  - --all\n  - --debug\n  - --force\n§";
    assert_conflicts("a.yml", base, "  - --retries\n  - 3\n", "  - --workers\n  - 3\n");
    assert_appends("a.yml", base, "  - --input\n  - src\n", "  - --output\n  - out\n");
    assert_merges("a.yml", base, "  - x\n", "  - x\n", "  - x\n");
    assert_merges("a.yml", "a: 1\n§", "x: 1\nm: 1\n", "x: 1\nb: 1\n", "x: 1\nm: 1\nb: 1\n");
}
