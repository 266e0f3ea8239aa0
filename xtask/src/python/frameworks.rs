//! The `frameworks` stage. CrewAI needs an older OpenAI SDK than the other frameworks, so it has its own environment.

use anyhow::Result;

use super::{Environment, FRAMEWORKS, Install, Suite, install_built_wheel, list_test_packages};
use crate::{command, report};

const CREWAI: Suite = Suite {
    packages: &["crewai"],
    programs: &[],
    sources: &[],
    tests: &["python/tests/crewai"],
    is_parallel: false,
};

/// Creates both virtual environments.
pub(crate) fn prepare() -> Result<()> {
    FRAMEWORKS.prepare()?;
    crewai_environment().install(false, &[&list_test_packages()?[..], CREWAI.packages].concat())
}

pub(crate) fn test() -> Result<()> {
    FRAMEWORKS.test(Install::Wheel, &[])?;

    report::stage("CrewAI");
    let environment = crewai_environment();
    install_built_wheel(&environment)?;
    CREWAI.run_pytest(&environment, &[])
}

fn crewai_environment() -> Environment {
    Environment(command::root().join("target/python/venv-crewai"))
}
