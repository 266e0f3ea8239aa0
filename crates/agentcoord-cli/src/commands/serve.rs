//! `serve`: shows the workspace as a web dashboard.

use agentcoord_dashboard::{HostName, LandRun, ServeOptions, serve};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use crate::process::Signals;
use crate::terminal::write_stderr;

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
pub(crate) async fn run(context: &Context, args: Args, land: LandRun) -> Result<Exit, CliError> {
    let mut signals = Signals::catch_termination()?;
    let options = ServeOptions {
        address: args.address,
        hosts: args.hosts,
        allow_changes: args.allow_changes,
        land,
        announce: write_stderr,
    };

    tokio::select! {
        result = serve(context, options) => result.map(|()| Exit::Done),
        _ = signals.wait() => Ok(Exit::Done),
    }
}
