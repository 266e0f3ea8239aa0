//! The languages that can be detected, with the commands of each of their tools.

use super::javascript::{has_build_script, has_test_script, has_tested_packages, is_workspace, needs_build};
use super::project::Project;
use super::python::{self, has_commands, needs_static_files, suits_pytest, suits_unittest, uses_django, uses_pytest};

/// A programming language, and the tools that its projects may use.
pub(super) struct Language {
    /// Its tools, in order of preference. We use the first one that the project shows a sign of.
    pub(super) tools: &'static [Tool],
    /// The words by which a Makefile or a command calls it.
    pub(super) programs: &'static [&'static str],
    /// Whether the root's setup installs what tests in the directories below it need.
    pub(super) installs_nested: Condition,
    /// The name of the files that describe a package.
    manifest: &'static str,
    /// Other files that can affect an installation.
    settings: &'static [&'static str],
    /// Text in any of those files which suggests that installing reads sources too: through a script, a local package or
    /// a patch.
    signs_of_sources: &'static [&'static str],
}

/// Tells whether something is true of a project.
type Condition = fn(&Project) -> bool;

/// A package manager or a build tool.
pub(super) struct Tool {
    pub(super) signs: &'static [Sign],
    /// This is empty for a tool that fetches what a build needs by itself.
    pub(super) setup: &'static str,
    /// Returns what has to follow `setup`, to install what the tests need.
    pub(super) extend_setup: fn(&Project) -> String,
    /// Lists the files that the setup reads, or returns `None` if it may read sources too.
    pub(super) list_inputs: fn(&Project, &Language) -> Option<Vec<String>>,
    /// Goes before another command, so that it finds what the setup has installed.
    pub(super) activation: &'static str,
    /// The commands that could run the tests. We use the first one whose condition holds.
    pub(super) checks: &'static [(Condition, &'static str)],
    /// Runs the project's build script, which is the check if there are no tests.
    pub(super) build: Option<&'static str>,
}

/// Something that shows which tool a project uses.
pub(super) enum Sign {
    File(&'static str),
    Lockfile(&'static str),
    /// A file in the top directory has this extension.
    Extension(&'static str),
    /// The manifest contains this.
    Text(&'static str),
}

/// The defaults for the fields that a language leaves out.
const LANGUAGE: Language = Language {
    tools: &[],
    programs: &[],
    installs_nested: |_| true,
    manifest: "",
    settings: &[],
    signs_of_sources: &[],
};

/// The defaults for the fields that a tool leaves out.
const TOOL: Tool = Tool {
    signs: &[],
    setup: "",
    extend_setup: |_| String::new(),
    list_inputs: list_manifests_and_settings,
    activation: "",
    checks: &[],
    build: None,
};

pub(super) const LANGUAGES: &[Language] = &[JAVASCRIPT, PYTHON, RUST, GO, JAVA, RUBY, DOTNET];

const PNPM_CHECKS: &[(Condition, &str)] = &[
    (is_tested_after_build, "pnpm run build && pnpm test"),
    (has_test_script, "pnpm test"),
    (
        has_packages_tested_after_build,
        "pnpm run build && pnpm --recursive test",
    ),
    (
        |project| has_tested_packages(project) && needs_build(project),
        "pnpm --recursive build && pnpm --recursive test",
    ),
    (has_tested_packages, "pnpm --recursive test"),
];
const YARN_CHECKS: &[(Condition, &str)] = &[
    (is_tested_after_build, "yarn run build && yarn test"),
    (has_test_script, "yarn test"),
];
const BUN_CHECKS: &[(Condition, &str)] = &[
    (is_tested_after_build, "bun run build && bun run test"),
    (has_test_script, "bun run test"),
    (has_tested_packages, "bun run --filter '*' test"),
];
const NPM_CHECKS: &[(Condition, &str)] = &[
    (is_tested_after_build, "npm run build && npm test"),
    (has_test_script, "npm test"),
    (
        has_packages_tested_after_build,
        "npm run build && npm test --workspaces --if-present",
    ),
    (has_tested_packages, "npm test --workspaces --if-present"),
];

const JAVASCRIPT: Language = Language {
    tools: &[
        Tool {
            signs: &[Sign::Lockfile("pnpm-lock.yaml")],
            setup: "pnpm install --frozen-lockfile",
            checks: PNPM_CHECKS,
            build: Some("pnpm run build"),
            ..TOOL
        },
        Tool {
            signs: &[Sign::Lockfile(".yarnrc.yml")],
            setup: "yarn install --immutable",
            checks: YARN_CHECKS,
            build: Some("yarn run build"),
            ..TOOL
        },
        Tool {
            signs: &[Sign::Lockfile("yarn.lock")],
            setup: "yarn install --frozen-lockfile",
            checks: YARN_CHECKS,
            build: Some("yarn run build"),
            ..TOOL
        },
        Tool {
            signs: &[Sign::Lockfile("bun.lock"), Sign::Lockfile("bun.lockb")],
            setup: "bun install --frozen-lockfile",
            checks: BUN_CHECKS,
            build: Some("bun run build"),
            ..TOOL
        },
        Tool {
            signs: &[
                Sign::Lockfile("package-lock.json"),
                Sign::Lockfile("npm-shrinkwrap.json"),
            ],
            setup: "npm ci",
            checks: NPM_CHECKS,
            build: Some("npm run build"),
            ..TOOL
        },
        Tool {
            signs: &[Sign::File("pnpm-workspace.yaml"), Sign::Text("\"pnpm@")],
            setup: "pnpm install --no-lockfile",
            checks: PNPM_CHECKS,
            build: Some("pnpm run build"),
            ..TOOL
        },
        Tool {
            signs: &[Sign::File("package.json")],
            setup: "npm install --no-package-lock",
            checks: NPM_CHECKS,
            build: Some("npm run build"),
            ..TOOL
        },
    ],
    programs: &["npm", "npx", "pnpm", "yarn", "bun", "node", "node_modules"],
    installs_nested: is_workspace,
    manifest: "package.json",
    settings: &[".npmrc", ".nvmrc", ".pnpmfile.cjs", ".yarnrc", "bunfig.toml"],
    signs_of_sources: &[
        "install\":",
        "prepare\":",
        "hasInstallScript",
        "requiresBuild",
        "BuiltDependencies",
        "allowBuilds",
        "trustedDependencies",
        "prisma",
        "\"file:",
        "\"link",
        "\"portal:",
        "\"workspace",
        "patchedDependencies",
        "\"patch:",
    ],
};

const PYTHON: Language = Language {
    tools: &[
        Tool {
            signs: &[Sign::Lockfile("uv.lock")],
            setup: "uv sync",
            extend_setup: python::write_uv_options,
            activation: "uv run ",
            checks: &[
                (uses_pytest, "uv run pytest"),
                (
                    needs_static_files,
                    "uv run python manage.py collectstatic --noinput && uv run python manage.py test",
                ),
                (uses_django, "uv run python manage.py test"),
                (suits_pytest, "uv run --with pytest python -m pytest"),
                (suits_unittest, "uv run python -m unittest"),
            ],
            ..TOOL
        },
        Tool {
            signs: &[Sign::Lockfile("poetry.lock"), Sign::Text("[tool.poetry")],
            setup: "poetry install",
            extend_setup: python::write_poetry_options,
            activation: "poetry run ",
            checks: &[
                (uses_pytest, "poetry run pytest"),
                (
                    needs_static_files,
                    "poetry run python manage.py collectstatic --noinput && poetry run python manage.py test",
                ),
                (uses_django, "poetry run python manage.py test"),
                (suits_unittest, "poetry run python -m unittest"),
            ],
            ..TOOL
        },
        Tool {
            signs: &[Sign::File("Pipfile")],
            setup: "pipenv install --dev",
            list_inputs: |_, _| None,
            activation: "pipenv run ",
            checks: &[
                (uses_pytest, "pipenv run python -m pytest"),
                (
                    needs_static_files,
                    "pipenv run python manage.py collectstatic --noinput && pipenv run python manage.py test",
                ),
                (uses_django, "pipenv run python manage.py test"),
                (suits_unittest, "pipenv run python -m unittest"),
            ],
            ..TOOL
        },
        Tool {
            signs: &[
                Sign::File("pyproject.toml"),
                Sign::File("setup.py"),
                Sign::File("requirements.txt"),
                Sign::File("requirements-dev.txt"),
                Sign::File("requirements/base.txt"),
            ],
            setup: "python3 -m venv .venv",
            extend_setup: python::write_pip_steps,
            list_inputs: |project, _| python::list_pip_inputs(project),
            activation: ". .venv/bin/activate && ",
            checks: &[
                (
                    needs_static_files,
                    ".venv/bin/python manage.py collectstatic --noinput && .venv/bin/python manage.py test",
                ),
                (uses_django, ".venv/bin/python manage.py test"),
                (
                    |project| suits_pytest(project) && has_commands(project),
                    ". .venv/bin/activate && python -m pytest",
                ),
                (suits_pytest, ".venv/bin/python -m pytest"),
                (suits_unittest, ".venv/bin/python -m unittest"),
            ],
            ..TOOL
        },
        // Nothing says what to install, so the user's own Python has to do.
        Tool {
            signs: &[Sign::File("pytest.ini"), Sign::File("tox.ini"), Sign::File("setup.cfg")],
            checks: &[(uses_pytest, "python3 -m pytest")],
            ..TOOL
        },
    ],
    programs: &[
        "python", "python3", "pytest", "py.test", "pip", "uv", "poetry", "pipenv", "tox", "nox", ".venv",
    ],
    manifest: "pyproject.toml",
    settings: &[".python-version", "poetry.toml", "uv.toml"],
    signs_of_sources: &[
        "{ editable =",
        "{ directory =",
        "{ path =",
        "type = \"directory\"",
        "type = \"file\"",
        "poetry.build",
        "build =",
    ],
    ..LANGUAGE
};

const RUST: Language = Language {
    tools: &[Tool {
        signs: &[Sign::File("Cargo.toml")],
        checks: &[
            (
                |project| project.contains("Cargo.toml", "[workspace]"),
                "cargo test --workspace",
            ),
            (|_| true, "cargo test"),
        ],
        ..TOOL
    }],
    programs: &["cargo"],
    ..LANGUAGE
};

const GO: Language = Language {
    tools: &[Tool {
        signs: &[Sign::File("go.mod")],
        checks: &[(|_| true, "go test ./...")],
        ..TOOL
    }],
    programs: &["go", "gotestsum"],
    ..LANGUAGE
};

const JAVA: Language = Language {
    tools: &[
        Tool {
            signs: &[Sign::File("pom.xml")],
            checks: &[
                (|project| project.has("mvnw"), "./mvnw --batch-mode test"),
                (|_| true, "mvn --batch-mode test"),
            ],
            ..TOOL
        },
        Tool {
            signs: &[
                Sign::File("build.gradle"),
                Sign::File("build.gradle.kts"),
                Sign::File("settings.gradle"),
                Sign::File("settings.gradle.kts"),
            ],
            checks: &[
                (|project| project.has("gradlew"), "./gradlew test"),
                (|_| true, "gradle test"),
            ],
            ..TOOL
        },
    ],
    programs: &["mvn", "mvnw", "gradle", "gradlew"],
    ..LANGUAGE
};

const RUBY: Language = Language {
    tools: &[Tool {
        signs: &[Sign::File("Gemfile")],
        setup: "bundle install",
        // The gems are kept outside the worktree, so it has little to do the second time.
        list_inputs: |_, _| None,
        activation: "bundle exec ",
        checks: &[
            (uses_rspec, "bundle exec rspec"),
            (|project| project.has("bin/rails"), "bin/rails test"),
            (has_rake_tests, "bundle exec rake test"),
        ],
        ..TOOL
    }],
    programs: &["bundle", "rake", "rspec", "ruby"],
    ..LANGUAGE
};

const DOTNET: Language = Language {
    tools: &[Tool {
        signs: &[
            Sign::Extension(".sln"),
            Sign::Extension(".slnx"),
            Sign::Extension(".csproj"),
            Sign::Extension(".fsproj"),
        ],
        checks: &[(|_| true, "dotnet test")],
        ..TOOL
    }],
    programs: &["dotnet"],
    ..LANGUAGE
};

impl Language {
    /// Lists the names of its manifest, lockfiles and settings.
    pub(super) fn list_files(&self) -> impl Iterator<Item = &'static str> {
        let signs = self.tools.iter().flat_map(|tool| tool.signs);
        let names = signs.filter_map(|sign| match sign {
            Sign::File(name) | Sign::Lockfile(name) if *name != self.manifest => Some(*name),
            _ => None,
        });
        std::iter::once(self.manifest)
            .chain(names)
            .chain(self.settings.iter().copied())
    }
}

impl Sign {
    pub(super) fn is_present(&self, project: &Project, language: &Language) -> bool {
        match self {
            Self::File(name) => project.has(name),
            // If only the manifest has been committed, the lockfile is left over from someone's installation.
            Self::Lockfile(name) => {
                project.is_tracked(name) || (project.has(name) && !project.is_tracked(language.manifest))
            }
            Self::Extension(extension) => project
                .list_files()
                .any(|path| !path.contains('/') && path.ends_with(extension)),
            Self::Text(text) => project.contains(language.manifest, text),
        }
    }
}

fn list_manifests_and_settings(project: &Project, language: &Language) -> Option<Vec<String>> {
    let is_input = |name: &&str| *name == language.manifest || project.has(name);
    let files: Vec<&str> = language.list_files().filter(is_input).collect();

    let has_sign = |name: &&str| {
        let text = project.read(name);
        language.signs_of_sources.iter().any(|sign| text.contains(sign))
    };
    // A manifest in a subdirectory may belong to a local package.
    if files.iter().any(has_sign) || project.list_nested(language.manifest).next().is_some() {
        return None;
    }
    Some(files.into_iter().map(str::to_owned).collect())
}

fn is_tested_after_build(project: &Project) -> bool {
    has_test_script(project) && has_build_script(project) && needs_build(project)
}

fn has_packages_tested_after_build(project: &Project) -> bool {
    has_tested_packages(project) && has_build_script(project) && needs_build(project)
}

fn uses_rspec(project: &Project) -> bool {
    let is_spec = |path: &str| path.starts_with("spec/") && path.ends_with("_spec.rb");
    let mut manifests = project
        .list_files()
        .filter(|path| *path == "Gemfile" || path.ends_with(".gemspec"));
    project.list_files().any(is_spec) && manifests.any(|name| project.contains(name, "rspec"))
}

fn has_rake_tests(project: &Project) -> bool {
    project.has("Rakefile") && (project.has_directory("test") || project.has_directory("spec"))
}
