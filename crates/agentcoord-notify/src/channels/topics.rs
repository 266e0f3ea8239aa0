//! A user's two secret ntfy topics: one carries messages to the phone, and the other carries button presses back.

use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::write_private;
use agentcoord::core::ids::Id;
use agentcoord_util::environment::Environment;
use agentcoord_views::error::CliError;
use qrcode::QrCode;
use qrcode::render::unicode::Dense1x2;

use super::url::strip_credentials;

/// The names of the topics. Anyone who knows them can read the messages and press their buttons.
#[derive(Debug)]
pub struct Topics {
    pub(super) messages: String,
    pub(super) answers: String,
}

impl Topics {
    /// Reuses the stored topics if there are any, so that phones stay subscribed across restarts.
    pub fn load_or_create() -> Result<Self, CliError> {
        match Self::load(&state_file()?) {
            Some(topics) => Ok(topics),
            None => Self::create(),
        }
    }

    /// Generates and stores new topics, replacing any old ones.
    pub fn create() -> Result<Self, CliError> {
        let topics = Self {
            messages: random_topic(),
            answers: random_topic(),
        };

        let contents = format!("{}\n{}\n", topics.messages, topics.answers);
        write_private(&state_file()?, &contents)
            .map_err(|cause| CliError::internal("could not save the ntfy topics", cause))?;
        Ok(topics)
    }

    /// A file that's unreadable or malformed counts as missing, since new topics can take its place.
    fn load(path: &Path) -> Option<Self> {
        let contents = std::fs::read_to_string(path).ok()?;
        let (messages, answers) = contents.trim_end().split_once('\n')?;

        Some(Self {
            messages: messages.to_owned(),
            answers: answers.to_owned(),
        })
    }

    /// Explains how to subscribe, with a QR code for the phone's camera.
    pub fn subscription_instructions(&self, server: &str) -> Result<String, CliError> {
        let url = format!("{}/{}", strip_credentials(server), self.messages);
        let qr_code = QrCode::new(app_link(&url))
            .map_err(|cause| CliError::invalid(format!("--server: {cause}")))?
            .render::<Dense1x2>()
            .dark_color(Dense1x2::Light)
            .light_color(Dense1x2::Dark)
            .build();

        Ok(format!(
            "{qr_code}\nOn Android, install the ntfy app and scan this code once. On an iPhone, subscribe to this \
             topic in the app:\n\n  {url}\n\nKeep the topic secret, because anyone who can read it can approve \
             requests. Press Ctrl-C to stop.\n"
        ))
    }
}

fn random_topic() -> String {
    format!("agentcoord-{}", Id::random())
}

/// Turns a topic's URL into a link that subscribes in the Android app. The URL itself would open the browser.
fn app_link(url: &str) -> String {
    match url.split_once("://") {
        Some(("http", topic)) => format!("ntfy://{topic}?secure=false"),
        Some((_, topic)) => format!("ntfy://{topic}"),
        None => url.to_owned(),
    }
}

fn state_file() -> Result<PathBuf, CliError> {
    let state_home = Environment::process()
        .state_home()
        .ok_or_else(|| CliError::invalid("neither HOME nor XDG_STATE_HOME is set"))?;

    Ok(state_home.join("agentcoord/notify"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_opens_the_app_at_the_topic() {
        assert_eq!(app_link("https://ntfy.sh/agentcoord-1"), "ntfy://ntfy.sh/agentcoord-1");
        assert_eq!(
            app_link("http://10.0.0.7:8080/agentcoord-1"),
            "ntfy://10.0.0.7:8080/agentcoord-1?secure=false"
        );
    }
}
