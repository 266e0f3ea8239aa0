//! The two secret topics of a user: one for messages to the phone, one for the answers of its buttons.

use std::path::PathBuf;

use agentcoord::core::ids::Id;
use agentcoord::environment::Environment;
use agentcoord::private_file;
use qrcode::QrCode;
use qrcode::render::unicode::Dense1x2;

use super::address::without_login;
use crate::error::CliError;

/// The topics. A process that knows them can read the messages and press their buttons.
#[derive(Debug)]
pub(super) struct Topics {
    pub(super) messages: String,
    pub(super) answers: String,
}

impl Topics {
    /// Returns the stored topics of this user; new ones when there are none, or when they are to be replaced.
    ///
    /// # Errors
    /// When they cannot be stored.
    pub(super) fn of_user(replaced: bool) -> Result<Self, CliError> {
        let path = path()?;
        // The phones are subscribed to the old topics, so a restart must not change them.
        if !replaced
            && let Ok(text) = std::fs::read_to_string(&path)
            && let Some((messages, answers)) = text.trim_end().split_once('\n')
        {
            return Ok(Self {
                messages: messages.to_owned(),
                answers: answers.to_owned(),
            });
        }
        let random = || format!("agentcoord-{}", Id::random());
        let topics = Self {
            messages: random(),
            answers: random(),
        };
        private_file::write(&path, &format!("{}\n{}\n", topics.messages, topics.answers))
            .map_err(|cause| CliError::internal("the topics cannot be stored", cause))?;
        Ok(topics)
    }

    /// Returns the text that invites a person to subscribe, with a code for the camera of a phone.
    ///
    /// # Errors
    /// When the address of the server is too long for a code.
    pub(super) fn invitation(&self, server: &str) -> Result<String, CliError> {
        let url = format!("{}/{}", without_login(server), self.messages);
        let code = QrCode::new(link(&url)).map_err(|cause| CliError::invalid(format!("--server: {cause}")))?;
        let code = code
            .render::<Dense1x2>()
            .dark_color(Dense1x2::Light)
            .light_color(Dense1x2::Dark)
            .build();
        Ok(format!(
            "{code}\nScan this once with an Android phone that has the ntfy app. On an iPhone, subscribe to the topic in the \
             app:\n\n  {url}\n\nThe topic is secret: its messages have the buttons that approve. Stop with Ctrl-C.\n"
        ))
    }
}

/// Returns the link that opens the Android app at a topic and subscribes to it. A web address opens the browser.
fn link(url: &str) -> String {
    match url.split_once("://") {
        Some(("http", topic)) => format!("ntfy://{topic}?secure=false"),
        Some((_, topic)) => format!("ntfy://{topic}"),
        None => url.to_owned(),
    }
}

fn path() -> Result<PathBuf, CliError> {
    let home = Environment::process()
        .state_home()
        .ok_or_else(|| CliError::invalid("neither HOME nor XDG_STATE_HOME is set"))?;
    Ok(home.join("agentcoord/notify"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_opens_the_app_at_the_topic() {
        assert_eq!(link("https://ntfy.sh/agentcoord-1"), "ntfy://ntfy.sh/agentcoord-1");
        assert_eq!(
            link("http://10.0.0.7:8080/agentcoord-1"),
            "ntfy://10.0.0.7:8080/agentcoord-1?secure=false"
        );
    }
}
