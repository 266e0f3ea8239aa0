//! Addresses of servers and webhooks, and what of them may be shown.

pub(super) fn parse(text: &str) -> Result<String, String> {
    let is_web = ["https://", "http://"]
        .iter()
        .any(|scheme| text.strip_prefix(scheme).is_some_and(|t| !t.is_empty()));
    if is_web {
        Ok(text.trim_end_matches('/').to_owned())
    } else {
        Err("expected https://HOST or http://HOST".to_owned())
    }
}

/// Returns an address as it may be shown: without the user and password that it may have.
pub(super) fn without_login(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        return url.to_owned();
    };
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    format!("{scheme}://{host}{path}")
}

/// Returns an address without its path, which is secret.
pub(super) fn host(url: &str) -> String {
    without_login(url).splitn(4, '/').take(3).collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn login_of_an_address_is_not_shown() {
        for (url, shown) in [
            (
                "https://ann:secret@ntfy.example.org/topic@1",
                "https://ntfy.example.org/topic@1",
            ),
            ("https://ann:s@cret@ntfy.example.org", "https://ntfy.example.org"),
            ("http://10.0.0.7:8080/x", "http://10.0.0.7:8080/x"),
        ] {
            assert_eq!(without_login(url), shown);
        }
        assert_eq!(
            host("https://ann:secret@hooks.example.org/services/T0/secret"),
            "https://hooks.example.org"
        );
    }
}
