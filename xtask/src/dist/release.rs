//! What a release says about itself, and the templates of `packaging/` that repeat it.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::platform::{Platform, Values};
use crate::command;

/// What Cargo.toml says about the release.
pub(super) struct Release {
    pub(super) values: Values,
    /// The name of an archive before its platform.
    before: String,
    /// The name of an archive after its platform.
    after: String,
}

impl Release {
    pub(super) fn read() -> Result<Self> {
        let metadata = command::output(&mut command::cargo(&["metadata", "--no-deps", "--format-version", "1"]))?;
        let metadata: Value = serde_json::from_str(&metadata)?;
        let field = |package: &str, path: &str| {
            let package = metadata["packages"].as_array()?.iter().find(|p| p["name"] == package)?;
            Some(package.pointer(path)?.as_str()?.to_owned())
        };
        let field = |package, path| field(package, path).with_context(|| format!("the crate {package} has no {path}"));
        let version = field("agentcoord", "/version")?;
        let repository = field("agentcoord", "/repository")?;
        let address = field("agentcoord-cli", "/metadata/binstall/pkg-url")?;
        let address = address
            .replace("{ repo }", &repository)
            .replace("{ version }", &version);
        let (downloads, archive) = address.rsplit_once('/').context("pkg-url has no folder")?;
        let (before, after) = archive.split_once("{ target }").context("pkg-url has no target")?;
        let project = repository
            .strip_prefix("https://github.com/")
            .context("the repository is not on GitHub")?;
        let values = vec![
            ("@description@", field("agentcoord", "/description")?),
            ("@downloads@", downloads.to_owned()),
            ("@license@", field("agentcoord", "/license")?),
            ("@project@", project.to_owned()),
            ("@repository@", repository.clone()),
            ("@version@", version),
        ];
        Ok(Self {
            values,
            before: before.to_owned(),
            after: after.to_owned(),
        })
    }

    pub(super) fn archive(&self, platform: &Platform) -> String {
        [&self.before, platform.target, &self.after].concat()
    }

    /// Returns the values for each of these platforms, with the archive in `dist`.
    pub(super) fn archives(&self, dist: &Path, platforms: &[&Platform]) -> Result<Vec<Values>> {
        let values = |platform: &&Platform| {
            let name = self.archive(platform);
            let content = fs::read(dist.join(&name)).with_context(|| format!("dist/{name}"))?;
            let archive = vec![
                ("@archive@", name),
                ("@sha256@", base16ct::lower::encode_string(&Sha256::digest(content))),
            ];
            Ok([archive, platform.values()].concat())
        };
        platforms.iter().map(values).collect()
    }
}

/// Fills a template. A line about an archive is repeated for each, and the last of them has no comma at its end.
pub(super) fn fill(template: &str, values: &[(&str, String)], archives: &[Values]) -> String {
    let replace = |text: &str, values: &[(&str, String)]| {
        values.iter().fold(text.to_owned(), |text, (placeholder, value)| {
            text.replace(placeholder, value)
        })
    };
    let mut text = String::new();
    for line in template.lines() {
        let lines: Vec<String> = archives.iter().map(|archive| replace(line, archive)).collect();
        match lines.split_last() {
            Some((last, others)) if last != line => {
                others.iter().for_each(|line| text.extend([line, "\n"]));
                text.extend([last.trim_end_matches(','), "\n"]);
            }
            _ => text.extend([line, "\n"]),
        }
    }
    replace(&text, values)
}

#[cfg(test)]
mod tests {
    use super::super::platform::PLATFORMS;
    use super::*;

    #[test]
    fn lines_about_an_archive_are_repeated_for_each() {
        let archives = [&PLATFORMS[0], &PLATFORMS[3]].map(Platform::values);
        let text = fill(
            "{ \"@version@\": [\n\"@os@\",\n] }",
            &[("@version@", "1".to_owned())],
            &archives,
        );
        assert_eq!(text, "{ \"1\": [\n\"linux\",\n\"darwin\"\n] }\n");
    }
}
