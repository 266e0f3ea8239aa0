//! The table of all stages. CONTRIBUTING.md describes what each one checks.

use anyhow::Result;

use crate::agents::{self, Which};
use crate::python::{
    DEPLOYMENT, FRAMEWORKS, Install, LOCAL_MODEL, PACKAGE, ROLLING_UPGRADE, SUPPORT_PAGE, WEB, download_model,
    frameworks, run_rolling_upgrade, versions,
};
use crate::{
    api, browser, code_size, dist, docs, github, installers, lint, lua, macos, old_git, prerequisites, promtool,
    rusqlite, servers, shared_build, site, test, tidy, windows,
};

/// How thorough a run is. Each tier builds on the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// What anyone who clones the project can run.
    Test,
    /// What every change has to pass.
    Check,
    /// Stages that are slow, download a lot or need root.
    Full,
}

impl Tier {
    /// Returns the command that runs this tier.
    pub(super) fn command(self) -> &'static str {
        match self {
            Self::Test => "cargo xtask test",
            Self::Check => "cargo xtask check",
            Self::Full => "cargo xtask ci --all",
        }
    }
}

pub(super) struct Stage {
    pub(super) name: &'static str,
    pub(super) tier: Tier,
    /// Installs third-party tools. An error here is a problem with the machine, never with AgentCoord.
    pub(super) prepare: fn() -> Result<()>,
    pub(super) run: fn() -> Result<()>,
    /// Whether the rest of its tier still runs if it fails.
    pub(super) keeps_going: bool,
}

impl Stage {
    const fn new(tier: Tier, name: &'static str, run: fn() -> Result<()>) -> Self {
        Self {
            name,
            tier,
            prepare: || Ok(()),
            run,
            keeps_going: false,
        }
    }

    const fn keep_going(self) -> Self {
        Self {
            keeps_going: true,
            ..self
        }
    }

    /// Sets the step that installs the stage's tools.
    const fn after(self, prepare: fn() -> Result<()>) -> Self {
        Self { prepare, ..self }
    }
}

pub(super) static STAGES: &[Stage] = &[
    Stage::new(Tier::Test, "setup", prerequisites::provide).keep_going(),
    Stage::new(Tier::Test, "build", test::build),
    Stage::new(Tier::Test, "tests", test::quick).keep_going(),
    Stage::new(Tier::Test, "doctests", test::doctests),
    Stage::new(Tier::Check, "fmt", lint::format),
    Stage::new(Tier::Check, "tidy", tidy::run),
    Stage::new(Tier::Check, "lua", lua::check).after(lua::prepare),
    Stage::new(Tier::Check, "docs", docs::check),
    Stage::new(Tier::Check, "clippy", lint::clippy),
    Stage::new(Tier::Check, "code-size", code_size::check),
    Stage::new(Tier::Check, "shared-build", shared_build::check),
    Stage::new(Tier::Check, "slow-tests", test::slow).after(prerequisites::provide),
    Stage::new(Tier::Check, "browser", || browser::test(&[])).after(browser::prepare),
    Stage::new(Tier::Check, "github", github::test).after(github::prepare),
    Stage::new(Tier::Check, "python", || PACKAGE.test(Install::Workspace, &[])).after(|| PACKAGE.prepare()),
    Stage::new(Tier::Full, "land-and-team", test::land_and_team).after(prerequisites::provide),
    Stage::new(Tier::Full, "macos-check", macos::check).after(macos::prepare),
    Stage::new(Tier::Full, "windows-check", windows::check).after(windows::add_target),
    Stage::new(Tier::Full, "api", api::check),
    Stage::new(Tier::Full, "site", site::test).after(site::prepare),
    Stage::new(Tier::Full, "rusqlite", rusqlite::test),
    Stage::new(Tier::Full, "old-git", old_git::test).after(old_git::prepare),
    Stage::new(Tier::Full, "models", test::models),
    Stage::new(Tier::Full, "random", test::at_full_size).after(prerequisites::provide),
    Stage::new(Tier::Full, "servers", test::on_each_server)
        .after(|| prerequisites::provide().and_then(|()| servers::list().map(drop))),
    Stage::new(Tier::Full, "privileged", test::privileged),
    Stage::new(Tier::Full, "installers", installers::test).after(installers::prepare),
    Stage::new(Tier::Full, "promtool", promtool::test).after(promtool::prepare),
    Stage::new(Tier::Full, "portable", macos::test),
    Stage::new(Tier::Full, "wine", windows::test).after(windows::prepare),
    Stage::new(Tier::Full, "wheel", || PACKAGE.test(Install::Wheel, &[])).after(|| PACKAGE.prepare()),
    Stage::new(Tier::Full, "deployment", || DEPLOYMENT.test(Install::Wheel, &[])).after(|| DEPLOYMENT.prepare()),
    Stage::new(Tier::Full, "python-versions", versions::test).after(versions::prepare),
    Stage::new(Tier::Full, "frameworks", frameworks::test).after(frameworks::prepare),
    Stage::new(Tier::Full, "support-page", || {
        SUPPORT_PAGE.test(Install::Workspace, &[])
    })
    .after(|| browser::prepare().and_then(|()| SUPPORT_PAGE.prepare())),
    Stage::new(Tier::Full, "web", || WEB.test(Install::Workspace, &[]))
        .after(|| browser::prepare().and_then(|()| WEB.prepare())),
    Stage::new(Tier::Full, "rolling-upgrade", run_rolling_upgrade)
        .after(|| FRAMEWORKS.prepare().and_then(|()| ROLLING_UPGRADE.prepare())),
    Stage::new(Tier::Full, "local-model", || LOCAL_MODEL.test(Install::Workspace, &[]))
        .after(|| LOCAL_MODEL.prepare().and_then(|()| download_model())),
    Stage::new(Tier::Full, "agents", agents::meet).after(|| agents::prepare(Which::Fast)),
    Stage::new(Tier::Full, "demo", test::demo),
    Stage::new(Tier::Full, "packages", dist::check).after(dist::prepare),
];
