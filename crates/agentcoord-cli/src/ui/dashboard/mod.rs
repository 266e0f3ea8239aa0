//! `serve`: shows the workspace as a web dashboard.
//!
//! The [`server`] authenticates each request and hands it to the [`renderer`], the one task that runs commands.
//! The renderer loads the [`content`] of a [`view`] by running commands, renders it as [`html`], and runs [`actions`].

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

use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tower_service::Service;

use self::monitor::{Observed, check_health, follow_queue};
use self::renderer::Renderer;
use self::server::{Authenticator, HostName, TOKEN_VARIABLE, build_router};
use super::feed::{EventFeed, EventLog};
use super::panes::actions::Access;
use super::runner::{CommandRunner, embedded_context};
use crate::commands::Dispatch;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;
use crate::process::Signals;

const DEFAULT_HOST: &str = "127.0.0.1";
/// The ports to try without `--address`. Each repository's dashboard takes the next free one.
const DEFAULT_PORTS: Range<u16> = 7177..7277;
/// How many requests can queue up for the renderer.
const MAX_QUEUED_REQUESTS: usize = 64;

/// Where the dashboard listens, and whether it may make changes.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "To sign in, open the link that this command prints. Each link works once. To let Prometheus scrape \
                  /metrics, set AGENTCOORD_SERVE_TOKEN and send that token in an `Authorization: Bearer` header. \
                  Health checks can request /healthz without it."
)]
pub(crate) struct Args {
    /// Address and port to listen on [default: 127.0.0.1:7177, or the next free port]
    #[arg(long, value_name = "ADDR")]
    address: Option<String>,
    /// Also accept requests addressed to this host name or URL, for example through a proxy (can be repeated). If
    /// the proxy has its own port, include it, as in `https://desk.example:8443`
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<HostName>,
    /// Allow changes from the dashboard even when other machines can reach it
    #[arg(long)]
    allow_changes: bool,
}

/// Serves the dashboard until a signal arrives.
pub(crate) async fn run(context: &Context, mut args: Args, dispatch: Dispatch) -> Result<Exit, CliError> {
    let mut signals = Signals::catch_termination()?;

    let requested = args.address.as_deref();
    let address_error = |cause| {
        let address = requested.unwrap_or(DEFAULT_HOST);
        CliError::invalid(format!("--address: could not listen on {address}: {cause}"))
    };
    let listener = bind_listener(requested).await.map_err(address_error)?;
    let address = listener.local_addr().map_err(address_error)?;

    // Browsers are checked by their `Host` header, and there's no way to know which names refer to this machine.
    let token = context.environment().variable(TOKEN_VARIABLE);
    if address.ip().is_unspecified() && args.hosts.is_empty() {
        if token.is_none() {
            let message = format!(
                "--address: {address} listens on all interfaces, so it needs a host name for browsers, or \
                 {TOKEN_VARIABLE} for Prometheus"
            );
            return Err(CliError::invalid(message).next("give the name that browsers will use", "--host NAME"));
        }

        // Prometheus and probes need no name, and a browser can still connect through a forwarded port.
        args.hosts.push(HostName::localhost());
    }

    // An extra host name means that there's a proxy, and other machines may connect through it.
    let is_local = address.ip().is_loopback() && args.hosts.is_empty();
    let access = if is_local || args.allow_changes {
        Access::ReadWrite
    } else {
        Access::ReadOnly
    };

    let context = embedded_context(context);
    if !is_local {
        context.hide_prompts();
    }
    let feed = EventFeed::open(&context).await?;
    let auth = Authenticator::new(address, &args.hosts, token)?;

    let connection = context.connection().await?;
    let latest_event = context.store().await?.state().await?.csn;
    let observed = watch::Sender::new(Observed::starting_after(latest_event));
    let is_healthy = watch::Sender::new(true);

    if requested.is_none() && address.port() != DEFAULT_PORTS.start {
        output::write_stderr(&format!(
            "port {} is in use; using {} instead\n",
            DEFAULT_PORTS.start,
            address.port()
        ));
    }
    output::write_stderr(&startup_message(&auth, access));

    let (log_sender, log) = watch::channel(EventLog::new());
    let (request_sender, requests) = mpsc::channel(MAX_QUEUED_REQUESTS);
    let renderer = Renderer::new(
        CommandRunner::new(&context, dispatch),
        log,
        observed.subscribe(),
        access,
    );
    let router = build_router(Arc::new(auth), request_sender, is_healthy.subscribe());
    let server = agentcoord_http::serve(listener, move |request| router.clone().call(request));

    tokio::select! {
        error = feed.publish(&log_sender) => Err(error),
        () = renderer.run(requests) => Ok(Exit::Done),
        never = server => match never {},
        never = follow_queue(connection, &observed) => match never {},
        never = check_health(connection, &is_healthy) => match never {},
        never = context.run_upkeep() => match never {},
        _ = signals.wait() => Ok(Exit::Done),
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
