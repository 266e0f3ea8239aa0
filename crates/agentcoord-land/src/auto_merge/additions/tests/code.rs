//! Imports, list elements and definitions in source code.

use super::fixture::{assert_appends, assert_conflicts, assert_merges};

/// A file, its content, and a definition in which `NAME` stands for the name and `BODY` for any value.
const DEFINITIONS: [(&str, &str, &str); 27] = [
    (
        "a.py",
        "def a():\n    pass\n§",
        "\n\n# Why.\n@app.get('/NAME')\nasync def NAME():\n    '''Doc.\n\n(\n'''\n    BODY\n",
    ),
    (
        "a.py",
        "import os\n\n\n§if __name__ == '__main__':\n    run()\n",
        "class NAME(Base):\n    x = BODY\n\n\n",
    ),
    (
        "a.py",
        "import os\n\n\n§@fixture\ndef z():\n    pass\n",
        "@fixture\ndef NAME():\n    BODY\n\n\n",
    ),
    (
        "a.rs",
        "fn a() {}\n§",
        "\n/// Doc.\npub(crate) const fn NAME<'a>(x: &'a str) -> char {\n    f(BODY, '{', '\\'')\n}\n",
    ),
    (
        "a.rs",
        "//! Tests.\n\n§#[test]\nfn z() {\n}\n",
        "#[test]\nfn NAME() {\n    f(r#\"}\"\"#, BODY);\n}\n\n",
    ),
    (
        "a.rs",
        "struct A;\n§",
        "\nimpl<T> NAME for A<T>\nwhere\n    T: Copy,\n{\n    const X: u8 = BODY;\n}\n",
    ),
    (
        "a.rs",
        "impl A {\n    fn a() {}\n}\n§",
        "\nimpl A {\n    fn NAME() { BODY }\n}\n",
    ),
    ("a.rs", "fn a() {}\n§", "const NAME: u8 = BODY;\n"),
    (
        "a.ts",
        "let a;\n§",
        "\n/**\n * Doc.\n */\nexport async function NAME() {\n  return /[{']/.test(`\n${BODY}`);\n}\n",
    ),
    (
        "a.py",
        "def a():\n    pass\n§",
        "\n\nMAX_NAME: int = BODY\n\n\ndef use_NAME_BODY():\n    pass\n",
    ),
    (
        "a.js",
        "let a;\n§",
        "\nconst MAX_NAME = BODY * 60;\n\nfunction use_NAME_BODY() {}\n",
    ),
    (
        "a.ts",
        "let a;\n§",
        "\nexport const NAME = (x: number): number => x + BODY;\n",
    ),
    ("a.jsx", "let a\n§", "\nconst NAME = () => (\n  <p>It's {BODY}</p>\n)\n"),
    (
        "a.test.js",
        "let a;\n§",
        "\ntest('NAME works', () => {\n  expect(BODY);\n});\n",
    ),
    (
        "a.go",
        "package a\n§",
        "\n// Doc.\nfunc NAME() int {\n\treturn BODY\n}\n",
    ),
    (
        "a.go",
        "package a\n§",
        "\nfunc (s *NAME) String() string {\n\treturn `BODY`\n}\n",
    ),
    (
        "A.java",
        "package a;\n§",
        "\n@Deprecated\nfinal class NAME {\n  int x = BODY;\n}\n",
    ),
    ("a.kt", "package a\n§", "\nfun <T> List.NAME() =\n    BODY\n"),
    (
        "a.cs",
        "namespace A;\n§",
        "\n[Serializable]\npublic class NAME\n{\n    int x = BODY;\n}\n",
    ),
    (
        "a.c",
        "#include <a.h>\n§",
        "\nstatic int\nNAME(void)\n{\n\treturn BODY;\n}\n",
    ),
    ("a.h", "#ifndef A\n#define A\n§#endif\n", "int NAME(char x[BODY]);\n"),
    ("a.cpp", "int a;\n§", "\nTEST(Suite, NAME) {\n  f(BODY);\n}\n"),
    (
        "a.rb",
        "require 'a'\n§",
        "\ndef self.NAME\n  <<~TEXT\n    it's BODY\n  TEXT\nend\n",
    ),
    ("a.php", "<?php\n§", "\nfunction NAME() {\n    return BODY;\n}\n"),
    (
        "a.sh",
        "set -e\n\n§main \"$@\"\n",
        "NAME() {\n  case $# in\n    BODY) echo \\' ;;\n  esac\n}\n\n",
    ),
    (
        "Makefile",
        "all:\n\tcc a.c\n§",
        "\n.PHONY: NAME\nNAME: all\n\techo it's BODY\n",
    ),
    (
        "a.sql",
        "CREATE TABLE a (id int);\n§",
        "\ncreate table if not exists app.NAME (\n  id int default BODY\n);\n",
    ),
];

fn fill(template: &str, name: &str, body: &str) -> String {
    template.replace("NAME", name).replace("BODY", body)
}

#[test]
fn definitions_merge_unless_they_share_a_name() {
    for (path, base, template) in DEFINITIONS {
        assert_appends(path, base, &fill(template, "one", "1"), &fill(template, "two", "1"));
        assert_conflicts(path, base, &fill(template, "one", "1"), &fill(template, "one", "2"));
    }
}

#[test]
fn a_name_that_the_file_already_has_conflicts() {
    assert_conflicts(
        "a.py",
        "def m(): pass\ndef a(): pass\n§",
        "def m(): return 1\n",
        "def b(): pass\n",
    );
    assert_conflicts(
        "a.py",
        "from x import m\nimport a\n§",
        "def m(): return 1\n",
        "def b(): pass\n",
    );
    assert_conflicts(
        "a.js",
        "let a;\n§",
        "export default function m() {}\n",
        "export default function b() {}\n",
    );
}

#[test]
fn definitions_keep_their_blank_lines() {
    assert_appends("a.rs", "fn a() {}\n§", "fn main() {\n}\n", "fn branch() {\n}\n");
    assert_appends(
        "a.py",
        "import a\n§",
        "def m():\n    '''Doc.\n\nMore.\n'''\n",
        "def b(): 2\n",
    );
    assert_merges(
        "a.py",
        "import a\n\n\n§",
        "def m(): 1\n",
        "def b(): 2\n",
        "def m(): 1\n\n\ndef b(): 2\n",
    );
    assert_merges(
        "a.py",
        "import a\n§",
        "\n\ndef m(): 1\n",
        "import b\n",
        "import b\n\n\ndef m(): 1\n",
    );
}

#[test]
fn statements_conflict() {
    assert_conflicts(
        "a.py",
        "def a():\n    x()\n§",
        "\n\ndef m():\n    y()\n",
        "    wipe()\n",
    );
    assert_conflicts("a.py", "def a():\n    x()\n§", "    y()\n", "    z()\n");
    assert_conflicts("a.py", "x = 1\n§", "y = x\n", "def b(): pass\n");
    assert_conflicts("a.js", "let a;\n§", "const m = start();\n", "const b = stop();\n");
    assert_conflicts("run.sh", "echo start\n§", "rm -f cache\n", "exec server\n");
    assert_conflicts(
        "a.sql",
        "SELECT 1;\n§",
        "UPDATE a SET b = 1;\n",
        "CREATE TABLE b (id int);\n",
    );
    assert_conflicts("Makefile", "all:\n\tcc\n§", "\tstrip\n", "\nb:\n\tcc\n");
    assert_conflicts("Makefile", "A = 1\n§", "M := 1\n", "B := 2\n");
    assert_conflicts("Makefile", "A = 1\n§", "m:\n\tcc\n", "b:\n\tcc\n");
    assert_conflicts("a.c", "int a;\n§", "#ifdef M\nint m(void);\n#endif\n", "int b(void);\n");
}

#[test]
fn definitions_never_take_over_what_is_around_them() {
    for base in [
        "@cache\n§def z(): pass\n",
        "@cache\n\n§def z(): pass\n",
        "# About z.\n§def z(): pass\n",
        "def a():\n    x()\n§    y()\n",
        "text = '''\n§'''\n",
    ] {
        assert_conflicts("a.py", base, "def m(): pass\n", "def b(): pass\n");
    }
    for base in [
        "#[cfg(unix)]\n§fn z() {}\n",
        "/// Doc.\n\n§fn z() {}\n",
        "/*\n§*/\n",
        "fn a() {\n§}\n",
        "pub\n§fn z() {}\n",
    ] {
        assert_conflicts("a.rs", base, "fn m() {}\n", "fn b() {}\n");
    }
    assert_conflicts("a.rs", "fn a() {}\n§fn z() {}\n", "fn m() {}\n#[test]\n", "fn b() {}\n");
    assert_conflicts("a.sh", "cat <<EOF\n§EOF\n", "m() { :; }\n", "b() { :; }\n");
}

#[test]
fn imports_merge_unless_they_bind_the_same_name() {
    for (path, base, template) in [
        ("a.rs", "//! Doc.\nuse a;\n§\nfn z() {}\n", "use BODY::NAME;\n"),
        (
            "a.rs",
            "use a;\n§",
            "#[cfg(unix)]\npub(crate) use BODY::{\n    NAME::{self},\n};\n",
        ),
        ("a.py", "# Copyright.\n§\nrun()\n", "from BODY import NAME\n"),
        ("a.py", "import a\n§", "import BODY as NAME\n"),
        ("a.py", "from a import (\n    a,\n§)\n", "    BODY as NAME,\n"),
        (
            "a.ts",
            "import a from 'a'\n§",
            "import {\n  type NAME,\n} from 'BODY'\n",
        ),
        (
            "a.ts",
            "import a from 'a';\n§",
            "export { default as NAME } from './BODY';\n",
        ),
        ("a.js", "'use strict';\n§", "const { NAME } = require('BODY');\n"),
        ("a.go", "import (\n\t\"a\"\n§)\n", "\t\"BODY/NAME/v2\"\n"),
        ("A.java", "package a;\n§", "import static BODY.NAME;\n"),
        ("a.kt", "package a\n§", "import BODY.NAME\n"),
        ("a.cs", "using A;\n§", "using NAME = BODY;\n"),
        ("a.php", "<?php\n§", "use BODY\\NAME;\n"),
    ] {
        assert_appends(path, base, &fill(template, "one", "x"), &fill(template, "two", "x"));
        assert_conflicts(path, base, &fill(template, "one", "x"), &fill(template, "one", "y"));
    }
    assert_appends(
        "index.ts",
        "export * from './a';\n§",
        "export * from './m';\n",
        "export type * from './b';\n",
    );
    assert_appends("lib.rs", "mod a;\n§", "pub mod m;\n", "mod b;\n");
    assert_appends("a.c", "#include <a.h>\n§", "#include <m.h>\n", "#include \"b.h\"\n");
    assert_appends("a.rb", "require 'a'\n§", "require 'm'\n", "require_relative 'b'\n");
    assert_conflicts("a.py", "import a\n§", "from m import *\n", "import b\n");
    assert_conflicts("a.rs", "#[cfg(test)]\n§mod z;\n", "mod m;\n", "mod b;\n");
}

#[test]
fn imports_stay_grouped_and_unique() {
    assert_appends("a.rs", "use a;\nuse b;\n§use z;\n", "use m;\n", "use f;\n");
    assert_merges(
        "a.py",
        "import a\n§",
        "import x\nimport m\n",
        "import x\n",
        "import x\nimport m\n",
    );
    assert_merges(
        "a.py",
        "import os\n§",
        "\nimport attr\n",
        "import re\n",
        "import re\n\nimport attr\n",
    );
    assert_merges(
        "a.py",
        "import os\n§",
        "\nimport attr\n",
        "\nimport yaml\n",
        "\nimport attr\nimport yaml\n",
    );
}

#[test]
fn elements_of_literals_merge() {
    let sorted = "__all__ = [\n  'a',\n  'b',\n  'c',\n§  'z',\n]\n";
    assert_appends("a.py", sorted, "  'd',\n  'x',\n", "  'm',\n");
    assert_appends(
        "a.js",
        "const a = {\n  a: 1,\n§};\n",
        "  m: () => 1,\n",
        "  // Why.\n  b: {\n    m: 1,\n  },\n",
    );
    assert_appends(
        "a.rs",
        "enum A {\n    A,\n§}\n",
        "    /// Doc.\n    M(u8),\n",
        "    #[default]\n    B,\n",
    );
    assert_appends(
        "a.rs",
        "struct A {\n    a: u8,\n§}\n",
        "    pub m: Map<u8, u8>,\n",
        "    pub b: Map<u8, u8>,\n",
    );
}

#[test]
fn elements_whose_position_or_key_matters_conflict() {
    assert_conflicts("a.py", "f(\n    a,\n§)\n", "    m,\n", "    b,\n");
    assert_conflicts("a.rs", "fn f(\n    a: u8,\n§) {}\n", "    m: u8,\n", "    b: u8,\n");
    assert_conflicts(
        "a.rs",
        "fn f() {\n    match x {\n§    }\n}\n",
        "        1 => m,\n",
        "        _ => b,\n",
    );
    assert_conflicts("a.js", "a = {\n§};\n", "  'key': 1,\n", "  key: 2,\n");
    assert_conflicts("a.js", "a = {\n§};\n", "  ...defaults,\n", "  key: 2,\n");
    assert_conflicts("a.ts", "enum A {\n§}\n", "  M = 3,\n", "  B = 3,\n");
    assert_conflicts("a.py", "urls = [\n§]\n", "    path('x/', m),\n", "    path('x/', b),\n");
    assert_conflicts(
        "a.py",
        "a = [\n    'one '\n§    'text',\n]\n",
        "    'm',\n",
        "    'b',\n",
    );
    assert_conflicts("a.rs", "enum A {\n    /// Doc.\n§    Z,\n}\n", "    M,\n", "    B,\n");
}

#[test]
fn an_option_keeps_its_value() {
    let base = "cmd = [\n  '--all',\n  '--debug',\n  '--force',\n§]\n";
    assert_appends("a.py", base, "  '--input',\n  'src',\n", "  '--output',\n  'out',\n");
    assert_appends("a.py", base, "  '--quiet',\n", "  '--jobs',\n");
    assert_conflicts("a.py", base, "  '--retries',\n  '3',\n", "  '--workers',\n  '3',\n");
}

#[test]
fn a_route_counts_as_a_name() {
    let health = "@app.get('/health')\ndef m(): 1\n";
    assert_conflicts(
        "a.py",
        "import a\n§",
        health,
        "@app.get(\"/health\", tags=[])\ndef b(): 2\n",
    );
    assert_conflicts("a.py", "@app.get('/health')\ndef a(): 0\n§", health, "def b(): 2\n");
    assert_conflicts(
        "a.rs",
        "use a;\n§",
        "#[get(\"/\")]\nfn m() {}\n",
        "#[get(\"/\")]\nfn b() {}\n",
    );
    assert_appends("a.py", "import a\n§", health, "@app.post('/health')\ndef b(): 2\n");
    assert_appends(
        "a.py",
        "import a\n§",
        "@patch('a.b')\ndef m(): 1\n",
        "@patch('a.b')\ndef b(): 2\n",
    );
}

#[test]
fn a_dotted_import_binds_its_package() {
    assert_conflicts(
        "a.py",
        "import a\n§",
        "import yaml.parser\n",
        "from ruamel import yaml\n",
    );
    assert_conflicts("a.py", "import a\n§", "import yaml\n", "from ruamel import yaml\n");
    assert_appends("a.py", "import yaml\n§", "import yaml.parser\n", "import yaml.nodes\n");
}

#[test]
fn enum_members_that_are_numbered_by_position_conflict() {
    for path in ["a.h", "a.cs", "a.ts"] {
        let base = "enum E {\n  A = 1,\n§};\n";
        assert_appends(path, base, "  M = 2,\n", "  B = 3,\n");
        assert_conflicts(path, base, "  M,\n", "  B,\n");
        assert_conflicts(path, base, "  M = 2,\n", "  B,\n");
        assert_conflicts(path, base, "  M = 1 << 2,\n", "  B = 1 << 2,\n");
        assert_conflicts(path, "enum E {\n§  COUNT\n};\n", "  M = 2,\n", "  B = 3,\n");
    }
}

#[test]
fn a_python_constant_must_be_a_new_literal() {
    assert_conflicts("a.py", "import a\n§", "M = start()\n", "def b(): 2\n");
    assert_conflicts("a.py", "M: int = load()\n§", "M = 1\n", "def b(): 2\n");
}
