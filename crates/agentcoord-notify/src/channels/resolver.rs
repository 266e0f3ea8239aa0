//! Resolves host names such as `nas.local` the way the system does, even in a statically linked binary.

use std::net::SocketAddr;

use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, Error};

/// `ureq` has no room for more addresses than this, and only one of them has to respond.
const MAX_ADDRESSES: usize = 16;

pub(super) fn agent_with_system_resolver(config: Config) -> Agent {
    Agent::with_parts(config, DefaultConnector::default(), SystemResolver::default())
}

#[derive(Debug, Default)]
struct SystemResolver {
    fallback: DefaultResolver,
}

impl Resolver for SystemResolver {
    fn resolve(&self, uri: &Uri, config: &Config, timeout: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let addresses = uri
            .host()
            .map(agentcoord::internal::addresses_by_system)
            .unwrap_or_default();
        if addresses.is_empty() {
            return self.fallback.resolve(uri, config, timeout);
        }

        let default_port = if uri.scheme_str() == Some("https") { 443 } else { 80 };
        let port = uri.port_u16().unwrap_or(default_port);

        let mut resolved = self.empty();
        for address in addresses.into_iter().take(MAX_ADDRESSES) {
            resolved.push(SocketAddr::new(address, port));
        }
        Ok(resolved)
    }
}
