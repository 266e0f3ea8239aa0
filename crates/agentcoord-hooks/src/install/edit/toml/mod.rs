//! Edits TOML configuration files.

mod server;
mod setting;

pub(in crate::install) use self::server::TomlServer;
pub(in crate::install) use self::setting::CommandSetting;
use crate::install::error::ConfigError;

fn parse(text: &str) -> Result<toml::Table, ConfigError> {
    text.parse().map_err(|error: toml::de::Error| ConfigError::InvalidToml {
        message: error.message().to_owned(),
        line: error.span().map_or(1, |span| text[..span.start].split('\n').count()),
    })
}
