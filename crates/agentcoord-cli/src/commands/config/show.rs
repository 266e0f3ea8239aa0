//! `config show`: lists the settings. It doesn't connect, so it works even when the backend is down.

use agentcoord::core::redact;
use agentcoord::settings::keys::{Key, REDIS_URL};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::{Grid, Page, Render, Tone, items};
use serde::Serialize;

/// No arguments.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Args {}

/// Every setting.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<Item>,
}

#[derive(Debug, Serialize)]
struct Item {
    key: String,
    value: Option<String>,
    origin: String,
    counts: bool,
    /// Why the key is ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let mut grid = Grid::new(["KEY", "VALUE", "FROM", "NOTE"]).path("FROM");
        for item in &self.items {
            let value = item.value.as_deref().unwrap_or("-");
            let (tone, value) = match &item.warning {
                Some(warning) => (Tone::Warn, format!("({warning})")),
                None => (Tone::Plain, value.to_owned()),
            };
            let note = if item.counts || item.warning.is_some() {
                ""
            } else {
                "not approved yet"
            };
            grid.row(tone, [item.key.clone(), value, item.origin.clone(), note.to_owned()]);
        }
        page.grid(grid, usize::MAX, "");
    }

    items!(|item| item.key.clone());
}

/// Shows the settings.
///
/// # Errors
/// Never fails.
pub(crate) async fn run(context: &Context, _: Args) -> Result<View, CliError> {
    let items = context.settings().all().iter().map(|setting| Item {
        key: setting.key.name.to_owned(),
        value: setting
            .value
            .clone()
            .or_else(|| setting.key.kind.default_value())
            .map(|value| hide_secrets(setting.key, &value)),
        origin: setting.origin.to_string(),
        counts: setting.is_approved,
        warning: None,
    });

    let unknown = context.settings().unknown_keys().iter().map(|unknown| Item {
        warning: Some(format!("unknown key, ignored; {}", unknown.advice())),
        origin: unknown.file.display().to_string(),
        key: unknown.name.clone(),
        value: None,
        counts: false,
    });

    Ok(View {
        items: items.chain(unknown).collect(),
    })
}

fn hide_secrets(key: Key, value: &str) -> String {
    // A mistyped Redis URL may not look like one. Other settings, such as commands, may contain URLs among their words.
    let hide_in_word = |word: &str| {
        if word.contains("://") {
            redact::url(word).to_string()
        } else {
            word.to_owned()
        }
    };

    if key == REDIS_URL {
        redact::url(value).to_string()
    } else {
        value.split(' ').map(hide_in_word).collect::<Vec<_>>().join(" ")
    }
}
