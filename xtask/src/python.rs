//! `python`: lints, type-checks and tests the Python package in a new virtual environment.

pub(crate) mod blocking;
pub(crate) mod frameworks;
pub(crate) mod versions;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::{command, prerequisites, report, setup};

/// The packages that build the wheel and check types.
const BUILD_TOOLS: [&str; 3] = ["maturin", "mypy", "pyright"];

/// The directory that the wheel is built in.
const WHEELS: &str = "target/python/wheels";

/// With more processes than this, a run would only be waiting for its slowest test.
const MAX_TEST_PROCESSES: usize = 16;

/// A test suite.
pub(crate) struct Suite {
    /// The packages that it needs in addition to the tools.
    packages: &'static [&'static str],
    /// The servers that it starts.
    programs: &'static [Program],
    /// The directories to type-check. If there are none, `pyproject.toml` names them.
    sources: &'static [&'static str],
    /// The directories with the tests. If there are none, `pyproject.toml` names them.
    tests: &'static [&'static str],
    /// Whether its tests can run at the same time.
    is_parallel: bool,
}

/// A program, and the conda-forge package to install if it isn't on the `PATH`.
struct Program {
    name: &'static str,
    package: &'static str,
}

const NGINX: Program = Program {
    name: "nginx",
    package: "nginx",
};

impl Program {
    fn find_prefix(&self) -> Result<PathBuf> {
        Ok(command::target_dir()?.join("tools").join(self.name))
    }

    fn provide(&self) -> Result<()> {
        let prefix = self.find_prefix()?;
        if command::installed(self.name) || prefix.join("bin").join(self.name).exists() {
            return Ok(());
        }
        setup::install_with_micromamba(&prefix, self.package)
            .with_context(|| format!("the tests need {} or micromamba on the PATH", self.name))
    }
}

/// How AgentCoord gets into the virtual environment.
#[derive(Clone, Copy)]
pub(crate) enum Install {
    /// Builds and installs the wheel, as users do. That compiles most dependencies again, with other features.
    Wheel,
    /// Copies the package, using the same build as the Rust tests.
    Workspace,
}

/// The package's own tests.
pub(crate) const PACKAGE: Suite = Suite {
    packages: &[],
    programs: &[],
    sources: &[],
    tests: &[],
    is_parallel: true,
};

/// The tests for the adapters and examples that use agent frameworks, which are large downloads.
pub(crate) const FRAMEWORKS: Suite = Suite {
    packages: &[
        "autogen-agentchat",
        "autogen-ext[openai]",
        "claude-agent-sdk",
        "fastmcp-slim[server]",
        "langchain-openai",
        "langgraph",
        "openai-agents",
        "pydantic-ai-slim[mcp,openai]",
    ],
    programs: &[],
    sources: &[
        "compat/frameworks",
        "examples/frameworks",
        "python/agentcoord/frameworks",
    ],
    tests: &["python/tests/frameworks"],
    is_parallel: true,
};

/// The support example's web page, which needs Chromium.
pub(crate) const SUPPORT_PAGE: Suite = Suite {
    packages: &["selenium"],
    programs: &[NGINX],
    sources: &["examples/support"],
    tests: &["python/tests/browser"],
    is_parallel: false,
};

/// The recipes for Django, Flask and FastAPI. One of their tests needs Chromium.
pub(crate) const WEB: Suite = Suite {
    packages: &[
        "django",
        "fastapi-cli",
        "flask-sqlalchemy",
        "gunicorn",
        "psycopg[binary]",
        "pyuwsgi",
        "selenium",
        "uvicorn-worker",
    ],
    programs: &[
        NGINX,
        Program {
            name: "postgres",
            package: "postgresql",
        },
    ],
    sources: &["examples/support"],
    tests: &["python/tests/web"],
    is_parallel: false,
};

/// The upgrade from the previous release, and the programs in its manual, which include the recipes of [`WEB`].
pub(crate) const ROLLING_UPGRADE: Suite = Suite {
    tests: &["python/tests/rolling_upgrade"],
    is_parallel: true,
    ..WEB
};

/// Builds the previous release for [`ROLLING_UPGRADE`], unless an earlier run has, and runs that suite.
pub(crate) fn run_rolling_upgrade() -> Result<()> {
    let script = "python/tests/rolling_upgrade/previous.py";
    command::run(environment().program("python").arg(script))?;
    ROLLING_UPGRADE.test(Install::Workspace, &[])
}

/// The support example and the adapters, with a real model on this machine.
pub(crate) const LOCAL_MODEL: Suite = Suite {
    packages: &["gguf", "huggingface-hub", "openai-agents", "pydantic-ai-slim[openai]"],
    programs: &[Program {
        name: "llama-server",
        package: "llama.cpp=*=cpu*",
    }],
    sources: &["examples/support"],
    tests: &["python/tests/local_model"],
    is_parallel: false,
};

/// Downloads the model for [`LOCAL_MODEL`], whose environment has to exist.
pub(crate) fn download_model() -> Result<()> {
    let script = "python/tests/local_model/small_model.py";
    command::run(environment().program("python").arg(script))
}

/// The journey of a deployed service, which needs root to set up its containers.
pub(crate) const DEPLOYMENT: Suite = Suite {
    packages: &[],
    programs: &[],
    sources: &["examples/service"],
    tests: &["python/tests/deployment"],
    is_parallel: false,
};

/// Returns whether a supported Python version is installed.
pub(crate) fn supported() -> bool {
    let check = "import sys, venv; sys.exit(sys.version_info < (3, 10))";
    Command::new("python3")
        .args(["-c", check])
        .output()
        .is_ok_and(|output| output.status.success())
}

/// Reads the `test` dependency group, which pip can only do itself from version 25.1.
fn list_test_packages() -> Result<Vec<&'static str>> {
    let project = include_str!("../../pyproject.toml");
    let group = project.lines().find_map(|line| line.strip_prefix("test = "));
    serde_json::from_str(group.unwrap_or_default()).context("pyproject.toml should have `test = [...]` on one line")
}

impl Suite {
    /// Runs the tests in a virtual environment, passing `arguments` on to pytest.
    pub(crate) fn run(&self, arguments: &[&str]) -> Result<()> {
        self.prepare()?;
        self.test(Install::Wheel, arguments)
    }

    /// Creates the virtual environment, with everything that the tests need except AgentCoord itself.
    ///
    /// # Errors
    /// Fails if something is missing from this machine. That doesn't indicate a problem with AgentCoord.
    pub(crate) fn prepare(&self) -> Result<()> {
        prerequisites::provide()?;
        self.programs.iter().try_for_each(Program::provide)?;

        // Large packages are added to the existing environment.
        let is_new = self.packages.is_empty();
        environment().install(
            is_new,
            &[&list_test_packages()?[..], &BUILD_TOOLS, self.packages].concat(),
        )
    }

    /// Lints the Python files, installs the package, checks its types and runs its tests.
    pub(crate) fn test(&self, install: Install, arguments: &[&str]) -> Result<()> {
        let environment = environment();

        report::stage("ruff");
        command::run(environment.program("ruff").arg("check"))?;

        report::stage("install");
        match install {
            // On other systems, the native module needs linker flags that only maturin passes.
            Install::Workspace if cfg!(target_os = "linux") => install_from_workspace(&environment)?,
            Install::Workspace | Install::Wheel => install_wheel().and_then(|()| build_workspace())?,
        }

        report::stage("types");
        command::run(environment.program("mypy").args(self.sources))?;
        let python = environment.0.join("bin/python");
        command::run(
            environment
                .program("pyright")
                .arg("--pythonpath")
                .arg(python)
                .args(self.sources),
        )?;

        report::stage("pytest");
        self.run_pytest(&environment, arguments)
    }

    /// Runs the tests, and records their results and times in `target/python/junit.xml`.
    fn run_pytest(&self, environment: &Environment, arguments: &[&str]) -> Result<()> {
        let mut pytest = environment.program("pytest");
        pytest.args(["--quiet", "--junit-xml=target/python/junit.xml"]);

        let mut directories = Vec::from_iter(std::env::split_paths(&environment.path()));
        for program in self.programs {
            directories.push(program.find_prefix()?.join("bin"));
        }
        pytest.env("PATH", std::env::join_paths(directories)?);

        if self.is_parallel {
            // The slowest tests are next to each other, so idle processes have to take them from a busy one.
            pytest.arg("--dist=worksteal");
            pytest.arg(format!("--numprocesses={}", count_test_processes()));
        }
        command::run(pytest.args(self.tests).args(arguments))
    }
}

/// Says how many processes run tests. Two per core keep it busy, and each one spends seconds importing the SDKs.
fn count_test_processes() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (2 * cores).min(MAX_TEST_PROCESSES)
}

fn install_wheel() -> Result<()> {
    let wheels = command::root().join(WHEELS);
    if wheels.exists() {
        // The wheel is found by being the only file in this directory.
        std::fs::remove_dir_all(&wheels)?;
    }
    let build = [
        "wheel",
        "--quiet",
        "--no-deps",
        "--no-build-isolation",
        ".",
        "--wheel-dir",
    ];
    let quick = [
        ("AGENTCOORD_PROFILE", "dev"),
        ("MATURIN_PEP517_ARGS", "--profile dev --compression-method stored"),
    ];
    let environment = environment();
    command::run(environment.program("pip").args(build).arg(&wheels).envs(quick))?;
    install_built_wheel(&environment)
}

fn install_built_wheel(environment: &Environment) -> Result<()> {
    let wheel = std::fs::read_dir(command::root().join(WHEELS))?
        .next()
        .context("pip did not build a wheel")??
        .path();
    command::run(
        environment
            .program("pip")
            .args(["install", "--quiet", "--force-reinstall"])
            .arg(wheel),
    )
}

/// Builds the native module, the command, and the Rust worker that a test runs.
fn build_workspace() -> Result<()> {
    // The examples bring in the dev-dependencies, so that everything has the same features as in the tests.
    command::run(&mut command::cargo(&[
        "build",
        "--workspace",
        "--lib",
        "--bins",
        "--examples",
    ]))
}

fn install_from_workspace(environment: &Environment) -> Result<()> {
    build_workspace()?;
    let built = command::target_dir()?.join("debug");

    let find_packages = ["-c", "import sysconfig; print(sysconfig.get_path('platlib'))"];
    let packages = PathBuf::from(command::output(environment.program("python").args(find_packages))?.trim());

    command::run(command::here("cp").args(["-r", "python/agentcoord"]).arg(&packages))?;
    // pip would do this too. With `PYTHONDONTWRITEBYTECODE`, every program in the tests would compile the package
    // again.
    let compile = ["-m", "compileall", "-q", "agentcoord"];
    command::run(environment.program("python").args(compile).current_dir(&packages))?;

    std::fs::copy(built.join("lib_native.so"), packages.join("agentcoord/_native.abi3.so"))?;
    std::fs::copy(built.join("agentcoord"), environment.0.join("bin/agentcoord"))?;
    Ok(())
}

fn environment() -> Environment {
    Environment(command::root().join("target/python/venv"))
}

/// A Python virtual environment.
pub(crate) struct Environment(pub(crate) PathBuf);

impl Environment {
    /// Installs packages into a fresh environment, or into one that may already exist.
    pub(crate) fn install(&self, is_new: bool, packages: &[&str]) -> Result<()> {
        if !supported() {
            bail!("Python 3.10 or newer is required, with the venv module");
        }
        self.create(Path::new("python3"), is_new, packages)
    }

    fn create(&self, interpreter: &Path, is_new: bool, packages: &[&str]) -> Result<()> {
        let clear = is_new.then_some("--clear");
        command::run(Command::new(interpreter).args(["-m", "venv"]).args(clear).arg(&self.0))?;
        let install = ["install", "--quiet", "--disable-pip-version-check"];
        command::run(self.program("pip").args(install).args(packages))
            .with_context(|| format!("could not install these Python packages: {}", packages.join(", ")))
    }

    /// Builds a command for one of the environment's programs, with the others on its `PATH`.
    pub(crate) fn program(&self, name: &str) -> Command {
        let mut program = command::here(self.0.join("bin").join(name));
        program.env("PATH", self.path());
        program
    }

    /// Returns a `PATH` that includes the environment's programs.
    pub(crate) fn path(&self) -> String {
        [
            self.0.join("bin").display().to_string(),
            command::path().display().to_string(),
        ]
        .join(":")
    }
}
