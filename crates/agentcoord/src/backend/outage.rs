//! Describes a Redis outage, in the same words for the library's log and the CLI.

/// Says that SQLite is standing in for the Redis at `url`, and why.
#[must_use]
pub fn describe_outage(url: &str, reason: &str) -> String {
    format!("using SQLite until Redis is back ({})", name_server(url, reason))
}

/// Prefixes a remark about a server with its URL, unless the remark already includes it, as connection errors do.
#[must_use]
pub fn name_server(url: &str, remark: &str) -> String {
    if remark.contains(url) {
        remark.to_owned()
    } else {
        format!("{url}: {remark}")
    }
}
