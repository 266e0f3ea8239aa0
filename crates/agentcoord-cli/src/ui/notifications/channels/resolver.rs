//! Finds the servers of messages, such as `nas.local`, as the system does, also in a static program.

use std::net::SocketAddr;

use ureq::config::Config;
use ureq::http::Uri;
use ureq::unversioned::resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, Error};

pub(super) fn agent(config: Config) -> Agent {
    Agent::with_parts(config, DefaultConnector::default(), Names::default())
}

#[derive(Debug, Default)]
struct Names(DefaultResolver);

impl Resolver for Names {
    fn resolve(&self, uri: &Uri, config: &Config, timeout: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let addresses = uri.host().map(agentcoord::addresses_by_system).unwrap_or_default();
        if addresses.is_empty() {
            return self.0.resolve(uri, config, timeout);
        }
        let port = uri
            .port_u16()
            .unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 });
        let mut found = self.empty();
        // More do not fit, and one answers.
        addresses
            .into_iter()
            .take(16)
            .for_each(|address| found.push(SocketAddr::new(address, port)));
        Ok(found)
    }
}
