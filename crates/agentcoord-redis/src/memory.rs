//! How much memory a server uses, and how much it may use.

use agentcoord_core::{Error, Result};
use url::Url;

use crate::risk::Risk;

/// The URL parameter for a memory limit that the server doesn't report. It's named after Redis's setting.
pub(crate) const BUDGET_PARAMETER: &str = "maxmemory";

/// A server's memory, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// How much counts toward the limit, or `None` if the server doesn't say.
    pub used: Option<u64>,
    /// The server's `maxmemory` or the URL's, whichever is lower, or `None` if neither is set.
    pub limit: Option<u64>,
    /// Whether the server deletes keys such as ours when it reaches its limit.
    pub evicts: bool,
}

impl Memory {
    pub(crate) fn from_info(info: &str, budget: Option<u64>) -> Self {
        let field = |name: &str| -> Option<u64> {
            let value = info.lines().find_map(|line| line.strip_prefix(name))?;
            value.trim().parse().ok()
        };

        let buffers = field("mem_not_counted_for_evict:").unwrap_or(0);
        let maxmemory = field("maxmemory:").filter(|bytes| *bytes > 0);
        Self {
            used: field("used_memory:").map(|used| used.saturating_sub(buffers)),
            limit: maxmemory.into_iter().chain(budget).min(),
            evicts: Risk::find_in(info).contains(&Risk::Evicts),
        }
    }
}

/// Reads the memory budget from a URL.
pub(crate) fn parse_budget(url: &Url) -> Result<Option<u64>> {
    let Some((_, text)) = url.query_pairs().find(|(key, _)| key == BUDGET_PARAMETER) else {
        return Ok(None);
    };

    let lowercase = text.to_lowercase();
    let bytes = [("mb", 1 << 20), ("gb", 1 << 30)].into_iter().find_map(|(unit, size)| {
        let count: u64 = lowercase.strip_suffix(unit)?.parse().ok()?;
        count.checked_mul(size).filter(|bytes| *bytes > 0)
    });
    bytes.map(Some).ok_or_else(|| {
        let allowed = "a whole number of megabytes or gigabytes, such as 30mb or 1gb";
        Error::invalid("maxmemory in the redis url", text.as_ref(), allowed)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RedisUrl;

    #[test]
    fn budget_needs_a_unit_and_survives_in_the_saved_url() -> Result<()> {
        for url in ["redis://a", "rediss://a/1", "redis+sentinel://a,b/shop"] {
            let saved = RedisUrl::parse(&format!("{url}?maxmemory=30MB"))?.to_string();
            assert_eq!(RedisUrl::parse(&saved)?.memory_budget(), Some(30 << 20), "{url}");
        }
        for bad in ["30", "0mb", "1.5gb", "-1mb", "99999999999999gb"] {
            let error = RedisUrl::parse(&format!("redis://a?maxmemory={bad}")).expect_err(bad);
            assert!(error.to_string().contains("such as 30mb"), "{error}");
        }
        Ok(())
    }

    #[test]
    fn lower_limit_applies() {
        for (maxmemory, budget, limit) in [(0, None, None), (0, Some(5), Some(5)), (4, Some(5), Some(4))] {
            let info = format!("used_memory:3\r\nmaxmemory:{maxmemory}\r\nmem_not_counted_for_evict:1\r\n");
            let memory = Memory::from_info(&info, budget);
            assert_eq!((memory.used, memory.limit), (Some(2), limit));
        }
    }
}
