//! Removes credentials from URLs.
//!
//! These are often shown because they're mistyped, so a URL parser wouldn't help. Whatever is ambiguous gets masked.

use super::{MASK, Redacted};

/// The query parameters of a Redis URL that aren't secret. `key` is the path of a file.
const PUBLIC_PARAMETERS: [&str; 7] = ["cacert", "cert", "db", "key", "namespace", "protocol", "user"];

/// Returns a server's URL with its password masked, whether that's in the login or in the query.
#[must_use]
pub fn url(text: &str) -> Redacted {
    let (scheme, rest) = split_scheme(text);
    let is_socket = scheme.contains("unix") && rest.starts_with('/');

    let (login, rest) = match rest.rsplit_once('@') {
        None => (String::new(), rest),
        Some(_) if is_socket => (String::new(), rest),
        // The `@` may be part of a password in the query.
        Some((login, _)) if has_parameter(login) => return Redacted(format!("{scheme}{MASK}")),
        Some((login, rest)) => (mask_login(login), rest),
    };

    let (address, query) = rest.split_at(rest.find(['?', '#', '&', ';', ' ']).unwrap_or(rest.len()));

    // If a separator is missing, a parameter or a password can end up in the address.
    let is_well_formed = is_socket || has_valid_ports(address);
    if address.contains('=') || !is_well_formed {
        return Redacted(format!("{scheme}{MASK}"));
    }
    Redacted(format!("{scheme}{login}{address}{}", mask_query(query)))
}

/// Reduces a URL to its scheme, host and port, for URLs whose path is a secret too.
#[must_use]
pub fn origin(text: &str) -> Redacted {
    let masked = url(text);
    let (scheme, rest) = split_scheme(&masked);

    let address = rest.split_once('@').map_or(rest, |(_, address)| address);
    let host = address.split(['/', '?', '#', '&', ';', ' ']).next().unwrap_or_default();
    Redacted(format!("{scheme}{host}"))
}

/// Splits after `://`. The scheme is empty if there's none.
fn split_scheme(text: &str) -> (&str, &str) {
    match text.split_once("://") {
        Some((scheme, _)) if !scheme.contains([':', '@']) => text.split_at(scheme.len() + "://".len()),
        _ => ("", text),
    }
}

/// Whether the text contains something like `?name=value`.
fn has_parameter(text: &str) -> bool {
    text.split_once(['?', ',', ';', '&'])
        .is_some_and(|(_, rest)| rest.contains('='))
}

/// Turns `user:password` into `user:***@`. A login with only one part is masked entirely, because it
/// may be a password or a token.
fn mask_login(login: &str) -> String {
    match login.split_once(':') {
        Some((user, password)) if !password.is_empty() && !user.contains('@') => format!("{user}:{MASK}@"),
        _ => format!("{MASK}@"),
    }
}

/// Whether every port in an address such as `a:6379,[::1]:6380/0` is a number. In `user:password` without a host, the
/// password is where the port should be.
fn has_valid_ports(address: &str) -> bool {
    let hosts = address.split('/').next().unwrap_or_default();

    hosts.split(',').all(|host| {
        let after_ipv6 = host.rsplit(']').next().unwrap_or_default();
        let has_name = !host.starts_with(':');
        after_ipv6
            .split_once(':')
            .is_none_or(|(_, port)| has_name && port.bytes().all(|byte| byte.is_ascii_digit()))
    })
}

/// Masks the first parameter that may be secret and drops the rest, because an unencoded password may contain the
/// separator. `query` includes the character that ended the address.
fn mask_query(query: &str) -> String {
    let parameters = match query.split_at_checked(1) {
        None => return String::new(),
        Some(("?", parameters)) => parameters,
        // This isn't a query, so there's no telling which parts of it are safe.
        Some((separator, _)) => return format!("{separator}{MASK}"),
    };

    let mut kept = Vec::new();
    for parameter in parameters.split('&') {
        match parameter.split_once('=') {
            Some((name, value)) if PUBLIC_PARAMETERS.contains(&name) && !value.contains('=') => {
                kept.push(parameter.to_owned());
            }
            Some((name, _)) => {
                kept.push(format!("{name}={MASK}"));
                break;
            }
            None => {
                kept.push(MASK.to_owned());
                break;
            }
        }
    }
    format!("?{}", kept.join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_without_credentials_is_unchanged() {
        for text in [
            "redis://host:6379/2?namespace=shop",
            "rediss://[::1]:6380?cacert=/ca.pem&key=/k.pem",
            "redis+sentinel://a:1,b:2/primary",
            "unix:///run/user@1/redis.sock?db=1",
            "localhost",
        ] {
            assert_eq!(&*url(text), text);
        }
    }

    #[test]
    fn password_is_masked_wherever_it_is() {
        for (text, shown) in [
            ("redis://u:abc@h:1/0", "redis://u:***@h:1/0"),
            ("redis://:a:b@/?#c@h", "redis://:***@h"),
            ("redis://abc@h", "redis://***@h"),
            ("redis://abc:@h", "redis://***@h"),
            (":abc@h:1", ":***@h:1"),
            (":a://bc@h:1", ":***@h:1"),
            ("redis://:abc", "redis://***"),
            ("redis://u:abc", "redis://***"),
            ("unix:///s?db=1&pass=a@b&c", "unix:///s?db=1&pass=***"),
            ("redis://h?password=a@bc", "redis://***"),
            ("redis://h?db=1?pass=abc", "redis://h?db=***"),
            ("redis://h#abc", "redis://h#***"),
            ("h:6379,password=abc", "***"),
        ] {
            assert_eq!(&*url(text), shown);
        }
    }

    #[test]
    fn origin_has_no_login_path_or_query() {
        for text in [
            "https://ann:abc@example.org/services/abc",
            "https://example.org?token=abc",
            "https://example.org",
        ] {
            assert_eq!(&*origin(text), "https://example.org");
        }
    }
}
