//! The web dashboard that `agentcoord serve` runs.
//!
//! The `server` authenticates each request and hands it to the `renderer`, the one task that uses the workspace. The
//! renderer loads the `content` of a `view`, renders it as `html`, and runs `actions`.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod actions;
mod commits;
mod content;
mod diff;
mod failures;
mod histories;
mod html;
mod menu;
mod merge_queue;
mod metrics;
mod monitor;
mod passed_check;
mod range;
mod renderer;
mod review;
mod runs;
mod server;
mod task_filter;
mod timeline;
mod view;

use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::feed::{EventFeed, EventLog};
use agentcoord_views::panes::actions::Access;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tower_service::Service;

use crate::monitor::{Observed, check_health, follow_queue};
use crate::renderer::Renderer;
pub use crate::review::LandRun;
pub use crate::server::HostName;
use crate::server::{Authenticator, TOKEN_VARIABLE, build_router};

const DEFAULT_HOST: &str = "127.0.0.1";
/// The ports to try without `--address`. Each repository's dashboard takes the next free one.
const DEFAULT_PORTS: Range<u16> = 7177..7277;
/// How many requests can queue up for the renderer.
const MAX_QUEUED_REQUESTS: usize = 64;

/// Where the dashboard listens, what it may do, and what it needs from the program.
#[derive(Debug)]
pub struct ServeOptions {
    /// The address to listen on, instead of a free port on this machine.
    pub address: Option<String>,
    /// Other names that requests may be addressed to.
    pub hosts: Vec<HostName>,
    /// Whether to allow changes even when other machines can connect.
    pub allow_changes: bool,
    /// What the Land button does.
    pub land: LandRun,
    /// Shows some lines, such as a sign-in link, to whoever has started the server.
    pub announce: fn(&str),
}

/// Serves the dashboard until the future is dropped.
///
/// # Errors
/// Fails if the address can't be used, or on a backend error that waiting won't fix.
pub async fn serve(context: &Context, mut options: ServeOptions) -> Result<(), CliError> {
    let requested = options.address.as_deref();
    let address_error = |cause| {
        let address = requested.unwrap_or(DEFAULT_HOST);
        CliError::invalid(format!("--address: could not listen on {address}: {cause}"))
    };
    let listener = bind_listener(requested).await.map_err(address_error)?;
    let address = listener.local_addr().map_err(address_error)?;

    // Browsers are checked by their `Host` header, and there's no way to know which names refer to this machine.
    let token = context.environment().variable(TOKEN_VARIABLE);
    if address.ip().is_unspecified() && options.hosts.is_empty() {
        if token.is_none() {
            let message = format!(
                "--address: {address} listens on all interfaces, so it needs a host name for browsers, or \
                 {TOKEN_VARIABLE} for Prometheus"
            );
            return Err(CliError::invalid(message).next("give the name that browsers will use", "--host NAME"));
        }

        // Prometheus and probes need no name, and a browser can still connect through a forwarded port.
        options.hosts.push(HostName::localhost());
    }

    // An extra host name means that there's a proxy, and other machines may connect through it.
    let is_local = address.ip().is_loopback() && options.hosts.is_empty();
    let access = if is_local || options.allow_changes {
        Access::ReadWrite
    } else {
        Access::ReadOnly
    };

    let context = context.for_user_interface();
    if !is_local {
        context.hide_prompts();
    }
    let feed = EventFeed::open(&context).await?;
    let auth = Authenticator::new(address, &options.hosts, token)?;

    let connection = context.connection().await?;
    let latest_event = context.store().await?.state().await?.csn;
    let observed = watch::Sender::new(Observed::starting_after(latest_event));
    let is_healthy = watch::Sender::new(true);

    if requested.is_none() && address.port() != DEFAULT_PORTS.start {
        (options.announce)(&format!(
            "port {} is in use; using {} instead\n",
            DEFAULT_PORTS.start,
            address.port()
        ));
    }
    (options.announce)(&startup_message(&auth, access));

    let (log_sender, log) = watch::channel(EventLog::new());
    let (request_sender, requests) = mpsc::channel(MAX_QUEUED_REQUESTS);
    let renderer = Renderer::new(&context, log, observed.subscribe(), access);
    let router = build_router(Arc::new(auth), request_sender, is_healthy.subscribe(), options.announce);
    let server = agentcoord_http::serve(listener, move |request| router.clone().call(request));

    tokio::select! {
        error = feed.publish(&log_sender) => Err(error),
        () = renderer.run(requests, options.land) => Ok(()),
        never = server => match never {},
        never = follow_queue(connection, &observed) => match never {},
        never = check_health(connection, &is_healthy) => match never {},
        never = context.run_upkeep() => match never {},
    }
}

/// Binds to the requested address, or else to the first free default port.
async fn bind_listener(requested: Option<&str>) -> io::Result<TcpListener> {
    if let Some(address) = requested {
        return TcpListener::bind(address).await;
    }

    for port in DEFAULT_PORTS {
        match TcpListener::bind((DEFAULT_HOST, port)).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse => {}
            result => return result,
        }
    }

    // They're all taken, so let the system choose.
    TcpListener::bind((DEFAULT_HOST, 0)).await
}

fn startup_message(auth: &Authenticator, access: Access) -> String {
    let mut text = format!(
        "{}\nOpen this link to sign in. It works once. Press Ctrl-C to stop the server.\n",
        auth.sign_in_url()
    );

    if !auth.is_connection_private() {
        text += "warning: the connection is not encrypted, so others on the network can see everything you see\n";
    }
    if access == Access::ReadOnly {
        text += "The dashboard is read-only. To enable its buttons, pass --allow-changes.\n";
    }
    text
}
