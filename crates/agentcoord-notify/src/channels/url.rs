//! Parses the URLs of servers and webhooks.

use url::Url;

/// Parses a command-line argument that must be an HTTP or HTTPS URL.
pub fn parse_url(text: &str) -> Result<String, String> {
    match Url::parse(text) {
        Ok(url) if matches!(url.scheme(), "https" | "http") => Ok(text.trim_end_matches('/').to_owned()),
        _ => Err("expected https://HOST or http://HOST".to_owned()),
    }
}

/// Removes any user name and password from a valid URL, which leaves a link that a phone can subscribe to.
pub(super) fn strip_credentials(url: &str) -> String {
    let stripped = Url::parse(url).map(|url| url.origin().ascii_serialization() + url.path().trim_end_matches('/'));
    stripped.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_not_shown() {
        for (url, shown) in [
            (
                "https://ann:secret@ntfy.example.org/topic@1",
                "https://ntfy.example.org/topic@1",
            ),
            ("https://ann:s@cret@ntfy.example.org", "https://ntfy.example.org"),
            ("http://10.0.0.7:8080/x", "http://10.0.0.7:8080/x"),
        ] {
            assert_eq!(strip_credentials(url), shown);
        }
    }
}
