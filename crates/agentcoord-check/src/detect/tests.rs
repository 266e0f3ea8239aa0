//! What's detected for each kind of project.

use agentcoord_git::Git;

use super::*;

type Files<'a> = &'a [(&'a str, &'a str)];

const SCRIPT: (&str, &str) = ("package.json", r#"{"scripts": {"test": "vitest"}}"#);
const NPM_INSTALL: &str = "npm install --no-package-lock";
const PIP_INSTALL: &str = "python3 -m venv .venv && .venv/bin/pip install";
const PYTEST: &str = ".venv/bin/python -m pytest";

/// Creates a project in which git tracks every file, except those that are ignored or have the text `untracked`.
/// A program counts as installed unless there's a file such as `no-just`.
fn detect(files: Files<'_>, own_check: Option<&str>) -> Detected {
    let root = tempfile::tempdir().expect("a directory");
    let git = Git::at(root.path());
    let write = |(name, text): &(&str, &str)| {
        let file = root.path().join(name);
        std::fs::create_dir_all(file.parent().expect("a parent")).expect("a directory");
        std::fs::write(file, text).expect("a file");
    };

    git.command(["init", "--quiet"]).run().expect("a repository");
    files.iter().filter(|(_, text)| *text != "untracked").for_each(write);
    git.command(["add", "--all"]).run().expect("an index");
    files.iter().for_each(write);

    let project = Project::open(root.path());
    choose_commands(&project, own_check, |program| !project.has(&format!("no-{program}")))
}

#[track_caller]
fn assert_detects(files: Files<'_>, setup: &str, check: &str) {
    let detected = detect(files, None);
    let found_setup = detected.setup.map(|setup| setup.command).unwrap_or_default();

    assert_eq!(
        (found_setup.as_str(), detected.check.unwrap_or_default().as_str()),
        (setup, check),
        "{files:?}"
    );
}

#[test]
fn tools_that_fetch_their_own_dependencies_only_get_a_check() {
    for (files, check) in [
        (&[][..], ""),
        (&[("Cargo.toml", "")], "cargo test"),
        (&[("Cargo.toml", "[workspace]")], "cargo test --workspace"),
        (&[("go.mod", "")], "go test ./..."),
        (&[("pom.xml", "")], "mvn --batch-mode test"),
        (&[("pom.xml", ""), ("mvnw", "")], "./mvnw --batch-mode test"),
        (&[("build.gradle", "")], "gradle test"),
        (&[("settings.gradle.kts", ""), ("gradlew", "")], "./gradlew test"),
        (&[("App.sln", "")], "dotnet test"),
        (&[("samples/App.csproj", "")], ""),
        (&[("tox.ini", "[pytest]")], "python3 -m pytest"),
    ] {
        assert_detects(files, "", check);
        assert!(check.is_empty() || is_usual_command(check), "it can be removed again");
    }
}

#[test]
fn javascript_gets_a_setup_with_or_without_a_lockfile() {
    let placeholder = r#"{"scripts": {"test": "echo \"Error: no test specified\" && exit 1"}}"#;
    let pnpm = "pnpm install --frozen-lockfile";
    let workspace = [
        ("pnpm-lock.yaml", ""),
        ("pnpm-workspace.yaml", "packages: [a, b]"),
        ("a/package.json", r#"{"name": "a", "scripts": {"build": "tsc"}}"#),
        (
            "b/package.json",
            r#"{"dependencies": {"a": "*"}, "scripts": {"test": "x"}}"#,
        ),
    ];
    let with_root = |manifest| [&workspace[..], &[("package.json", manifest)]].concat();

    for (files, setup, check) in [
        (&[SCRIPT][..], NPM_INSTALL, "npm test"),
        (&[SCRIPT, ("package-lock.json", "")], "npm ci", "npm test"),
        (&[SCRIPT, ("package-lock.json", "untracked")], NPM_INSTALL, "npm test"),
        (
            &[SCRIPT, ("yarn.lock", ""), (".gitignore", "yarn.lock")],
            NPM_INSTALL,
            "npm test",
        ),
        (
            &[SCRIPT, ("yarn.lock", "")],
            "yarn install --frozen-lockfile",
            "yarn test",
        ),
        (
            &[SCRIPT, ("bun.lockb", "")],
            "bun install --frozen-lockfile",
            "bun run test",
        ),
        (
            &[SCRIPT, ("pnpm-workspace.yaml", "")],
            "pnpm install --no-lockfile",
            "pnpm test",
        ),
        (&[("package.json", placeholder)], "", ""),
        (&[("package.json", "{")], "", ""),
        (
            &with_root("{}"),
            pnpm,
            "pnpm --recursive build && pnpm --recursive test",
        ),
        (
            &[workspace[0], workspace[1], workspace[3]],
            pnpm,
            "pnpm --recursive test",
        ),
        (
            &with_root(r#"{"scripts": {"build": "x", "test": "x"}}"#),
            pnpm,
            "pnpm run build && pnpm test",
        ),
        (
            &with_root(r#"{"scripts": {"build": "x", "pretest": "pnpm build", "test": "x"}}"#),
            pnpm,
            "pnpm test",
        ),
    ] {
        assert_detects(files, setup, check);
    }
}

#[test]
fn build_is_the_check_only_if_nothing_has_tests() {
    let app = ("package.json", r#"{"scripts": {"build": "vite build"}}"#);
    for (files, setup, check) in [
        (&[app][..], NPM_INSTALL, "npm run build"),
        (
            &[app, ("yarn.lock", "")],
            "yarn install --frozen-lockfile",
            "yarn run build",
        ),
        (&[app, ("go.mod", "")], "", "go test ./..."),
    ] {
        assert_detects(files, setup, check);
        assert_eq!(detect(files, None).is_build_only, check.contains("build"));
    }
    assert_eq!(detect(&[app], Some("./test")), Detected::default());
}

#[test]
fn pip_installs_the_project_and_what_its_tests_need() {
    let test = ("tests/test_a.py", "");
    let extras = "[project.optional-dependencies]\ndev = ['pytest', 'ruff']\ntests = ['mock']";
    let tox = "[testenv]\ndeps =\n    pytest\n    mock >= 4\n    py27: six\n    {[x]deps}\ncommands = pytest\n    more";

    for (files, arguments, check) in [
        (
            &[("requirements.txt", ""), test][..],
            "-r requirements.txt pytest",
            PYTEST,
        ),
        (
            &[("requirements.txt", ""), ("requirements-dev.txt", "pytest")],
            "-r requirements.txt -r requirements-dev.txt pytest",
            PYTEST,
        ),
        (&[("pyproject.toml", extras)], "-e '.[tests]' pytest", PYTEST),
        (&[("pyproject.toml", "[tool.pytest.ini_options]")], "pytest", PYTEST),
        (
            &[("setup.py", "extras_require={'test': []}"), test],
            "-e '.[test]' pytest",
            PYTEST,
        ),
        (
            &[
                ("requirements-dev.txt", ""),
                ("tox.ini", "[testenv]\ndeps = pytest\n  -r requirements-dev.txt"),
            ],
            "-r requirements-dev.txt pytest",
            PYTEST,
        ),
        (
            &[("setup.py", ""), ("requirements-dev.txt", ""), ("tox.ini", tox)],
            "-e . pytest 'mock>=4'",
            PYTEST,
        ),
        (
            &[("setup.py", ""), ("test.py", "")],
            "-e .",
            ".venv/bin/python -m unittest",
        ),
        (
            &[("pyproject.toml", "[project.scripts]"), test],
            "-e . pytest",
            ". .venv/bin/activate && python -m pytest",
        ),
        (
            &[("requirements.txt", ""), ("manage.py", ""), test],
            "-r requirements.txt",
            ".venv/bin/python manage.py test",
        ),
    ] {
        assert_detects(files, &format!("{PIP_INSTALL} {arguments}"), check);
    }

    assert_detects(
        &[("pyproject.toml", "[project]\n[dependency-groups]\ndev = ['pytest']")],
        "python3 -m venv .venv && .venv/bin/python -m pip install --upgrade pip && \
         .venv/bin/pip install -e . --group dev pytest",
        PYTEST,
    );
}

#[test]
fn other_package_managers_run_the_tests_in_their_environment() {
    for (files, setup, check) in [
        (
            &[("pyproject.toml", "pytest"), ("uv.lock", "")][..],
            "uv sync --locked",
            "uv run pytest",
        ),
        (
            &[("pyproject.toml", "[tool.poetry.group.test.dependencies]\npytest = '*'")],
            "poetry install --with test",
            "poetry run pytest",
        ),
        (
            &[("Pipfile", "pytest")],
            "pipenv install --dev",
            "pipenv run python -m pytest",
        ),
        (
            &[("Gemfile", "gem 'rspec'"), ("spec/a_spec.rb", "")],
            "bundle install",
            "bundle exec rspec",
        ),
        (
            &[("Gemfile", ""), ("Rakefile", ""), ("test/a_test.rb", "")],
            "bundle install",
            "bundle exec rake test",
        ),
        (
            &[("Gemfile", ""), ("bin/rails", "")],
            "bundle install",
            "bin/rails test",
        ),
    ] {
        assert_detects(files, setup, check);
        assert!(is_usual_command(setup) && is_usual_command(check), "{files:?}");
    }
}

#[test]
fn every_language_is_tested_and_linters_are_the_last_resort() {
    let go = ("go.mod", "");
    let uv = [("pyproject.toml", "pytest"), ("uv.lock", "")];

    for (files, setup, check) in [
        (
            &[("Makefile", "# test: x\ntest := 1\nall: test\n\techo check:")][..],
            "",
            "",
        ),
        (&[("Makefile", "check : test\nlint test::")], "", "make test"),
        (&[("Makefile", "check:")], "", "make check"),
        (&[("Makefile", "check:\n\tgo vet"), go], "", "go test ./..."),
        (&[("Makefile", "test:\n\t$(GO) test -race"), go], "", "make test"),
        (
            &[("Makefile", "test:\n\tgo test\nsite:\n\tnpm run build"), go, SCRIPT],
            NPM_INSTALL,
            "make test && npm test",
        ),
        (
            &[("Makefile", "test:\n\tpytest"), ("requirements.txt", "pytest")],
            &format!("{PIP_INSTALL} -r requirements.txt pytest"),
            ". .venv/bin/activate && make test",
        ),
        (
            &[SCRIPT, uv[0], uv[1]],
            "npm install --no-package-lock && uv sync --locked",
            "npm test && uv run pytest",
        ),
        (
            &[go, ("web/package.json", SCRIPT.1), ("docs/package.json", SCRIPT.1)],
            "cd web && npm install --no-package-lock && cd ..",
            "cd web && npm test && cd .. && go test ./...",
        ),
        (
            &[
                SCRIPT,
                ("frontend/package.json", SCRIPT.1),
                ("frontend/package-lock.json", ""),
            ],
            "npm install --no-package-lock && cd frontend && npm ci && cd ..",
            "npm test",
        ),
        (
            &[
                SCRIPT,
                ("frontend/package.json", SCRIPT.1),
                ("pnpm-workspace.yaml", "packages:"),
            ],
            "pnpm install --no-lockfile",
            "pnpm test",
        ),
        (
            &[go, ("Gemfile", "gem 'jekyll'"), ("requirements.txt", "mkdocs")],
            "",
            "go test ./...",
        ),
    ] {
        assert_detects(files, setup, check);
    }
}

#[test]
fn existing_check_only_gets_a_virtual_environment_that_it_uses() {
    let files = [("requirements.txt", "pytest")];

    assert_eq!(detect(&files, Some("venv/bin/pytest")).setup, None);
    assert!(detect(&files, Some(".venv/bin/pytest")).setup.is_some());
}

#[test]
fn requirements_are_inputs_unless_they_lead_to_other_files() {
    for (requirements, inputs) in [
        ("pytest", &["requirements.txt"][..]),
        ("pytest\n-r more.txt", &[]),
        ("pytest\nlibs/core", &[]),
    ] {
        let setup = detect(&[("requirements.txt", requirements)], None).setup;

        assert_eq!(setup.expect("a setup").inputs, inputs);
    }
}

#[test]
fn just_runs_the_tests_if_it_can() {
    for (justfile, other, check) in [
        ("test:\n  go run ./suite", "notes", "just test"),
        ("@test *flags: build\n\tgo test", "notes", "just test"),
        ("test flags='-v -race':\n  go test", "notes", "just test"),
        ("test:\n  bats .", "notes", "just test && go test ./..."),
        ("test package:\n  go test", "notes", "go test ./..."),
        ("test := 'a'\nrun test:\n  test:", "notes", "go test ./..."),
        ("test:\n  go test", "no-just", "go test ./..."),
        ("test:\n  go test", "Makefile", "make test"),
    ] {
        assert_detects(
            &[("go.mod", ""), ("justfile", justfile), (other, "test:\n\tgo test")],
            "",
            check,
        );
        assert!(is_usual_command(check), "it can be removed again");
    }
}

#[test]
fn uv_only_insists_on_a_lockfile_that_is_current() {
    let manifest = r#"
        project = { version = "1.0", dependencies = ["Shop_Kit[a,b] <3, >=2; os_name == 'nt'"] }
        dependency-groups = { dev = ["pytest", { include-group = "lint" }], lint = [] }"#;
    let lockfile = r#"
        [[package]]
        version = "1.0"
        source = { editable = "." }
        metadata.requires-dist = [{ name = "shop-kit", specifier = ">=2,<3" }]
        metadata.requires-dev.dev = [{ name = "pytest" }]"#;

    for (from, to, setup) in [
        ("", "", "uv sync --locked"),
        ("version = \"1.0\"", "dynamic = ['version']", "uv sync --locked"),
        ("1.0", "1.1", "uv sync"),
        ("<3", "<4", "uv sync"),
        ("[]", "['ruff']", "uv sync"),
    ] {
        let manifest = manifest.replace(from, to);
        assert_detects(
            &[("pyproject.toml", &manifest), ("uv.lock", lockfile)],
            setup,
            "uv run pytest",
        );
    }
}

#[test]
fn target_is_passed_over_if_nothing_provides_its_runner() {
    for (recipe, lockfile, other, check) in [
        ("@tox -e unit", "", "no-tox", "uv run pytest"),
        ("@tox -e unit", "", "notes", "uv run make test"),
        ("@tox -e unit", "name = 'tox'", "no-tox", "uv run make test"),
        ("uvx tox\nall:\n\ttox", "", "no-tox", "uv run make test"),
    ] {
        let makefile = format!("test:\n\t{recipe}");
        let files = [
            ("pyproject.toml", "pytest"),
            ("uv.lock", lockfile),
            ("Makefile", &makefile),
            (other, ""),
        ];
        assert_detects(&files, "uv sync --locked", check);
    }
}

#[test]
fn django_collects_static_files_for_a_local_manifest() {
    for (more, collects) in [
        ("STATIC_ROOT = 'out'", true),
        ("if not DEBUG:\n    STATIC_ROOT = 'out'", false),
        (
            "STATIC_ROOT = 'out'\nif LIVE: BACKEND = 'storages.backends.s3.S3Storage'",
            false,
        ),
    ] {
        let settings = format!("BACKEND = 'ManifestStaticFilesStorage'\n{more}");
        let files = [
            ("requirements.txt", ""),
            ("manage.py", ""),
            ("shop/settings.py", &settings),
        ];

        let check = detect(&files, None).check.expect("a check");
        assert_eq!(check.contains("collectstatic"), collects, "{more}");
    }
}
