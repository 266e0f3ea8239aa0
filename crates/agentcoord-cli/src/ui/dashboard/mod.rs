//! `serve`: the workspace as a web page.
//!
//! A page shows the answers of commands, and its buttons run commands. Each request passes the [`gate`] first. One task
//! has the connection to the store ([`live`]); requests ask it through a channel.

#[path = "actions.rs"]
mod actions;
#[path = "html/output.rs"]
mod answer;
#[path = "server/compression.rs"]
mod compress;
#[path = "content.rs"]
mod content;
#[path = "html/layout.rs"]
mod frame;
#[path = "server/auth.rs"]
mod gate;
#[path = "html/style.rs"]
mod html;
#[path = "html/lists.rs"]
mod lists;
#[path = "worker.rs"]
mod live;
#[path = "html/locks.rs"]
mod locks;
#[path = "metrics.rs"]
mod metrics;
#[path = "server/host_name.rs"]
mod name;
#[path = "html/needs.rs"]
mod needs;
#[path = "server/routes.rs"]
mod routes;
#[path = "html/table.rs"]
mod table;
#[path = "view.rs"]
mod view;

use std::io::{self, ErrorKind};
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};

use self::gate::Gate;
use self::live::Live;
use self::name::Name;
use super::panes::{self, Feed};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;
use crate::process::Signals;

/// Variable with the token of scripts.
const TOKEN: &str = "AGENTCOORD_SERVE_TOKEN";
/// The ports of servers without `--address`: one for each repository.
const PORTS: std::ops::Range<u16> = 7177..7277;
/// Requests that wait for the task with the connection.
const WAITING: usize = 64;

/// Where to serve, and what pages may do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Open the address that it prints: it signs in one browser, and works once. Prometheus reads \
                        /metrics with the token in AGENTCOORD_SERVE_TOKEN, as `Authorization: Bearer`."
)]
pub(crate) struct Args {
    /// Address and port [default: 127.0.0.1:7177, or the next free port]
    #[arg(long, value_name = "ADDR")]
    address: Option<String>,
    /// Another name under which browsers open the page, such as that of a proxy, or its whole address; repeat for several
    #[arg(long = "host", value_name = "NAME")]
    hosts: Vec<Name>,
    /// Let pages change things although other machines can open them
    #[arg(long)]
    allow_changes: bool,
}

/// Serves until a signal arrives.
///
/// # Errors
/// When the address cannot be used, and when the engine cannot be reached at the start.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let mut signals = Signals::of_ending()?;
    let wanted = args.address.as_deref();
    let unusable = |cause| {
        CliError::invalid(format!(
            "--address: {} cannot be used: {cause}",
            wanted.unwrap_or("127.0.0.1")
        ))
    };
    let listener = listen(wanted).await.map_err(unusable)?;
    let address = listener.local_addr().map_err(unusable)?;
    // The gate knows a request by its `Host`, and here it could not tell which names are those of this machine.
    if address.ip().is_unspecified() && args.hosts.is_empty() {
        let message = format!("--address: {address} stands for every address of this machine");
        return Err(CliError::invalid(message).next("name the one that browsers open", "--host NAME"));
    }
    let context = panes::context(context);
    let feed = Feed::open(&context).await?;
    // A further name belongs to a proxy, and other machines may come through it.
    let is_local = address.ip().is_loopback() && args.hosts.is_empty();
    let is_writable = is_local || args.allow_changes;
    let gate = Gate::new(address, &args.hosts, context.environment().variable(TOKEN))?;
    if wanted.is_none() && address.port() != PORTS.start {
        output::complain(&format!(
            "port {} is in use, so this is {}\n",
            PORTS.start,
            address.port()
        ));
    }
    output::complain(&welcome(&gate, is_writable));

    let (sender, log) = watch::channel(Vec::new());
    let (asks, asked) = mpsc::channel(WAITING);
    let serve = axum::serve(listener, routes::all(Arc::new(gate), asks));
    tokio::select! {
        error = feed.publish(&sender) => Err(error),
        () = Live::new(&context, log, is_writable).answer(asked) => Ok(Exit::Done),
        served = serve.into_future() => served.map(|()| Exit::Done).map_err(unusable),
        never = context.run_housekeeping() => match never {},
        _ = signals.wait() => Ok(Exit::Done),
    }
}

/// Listens at an address, else at the first free port.
async fn listen(address: Option<&str>) -> io::Result<TcpListener> {
    if let Some(address) = address {
        return TcpListener::bind(address).await;
    }
    let mut ports = PORTS;
    loop {
        // When all ports of the range are in use, port 0 lets the system choose one.
        let listener = TcpListener::bind(("127.0.0.1", ports.next().unwrap_or(0))).await;
        if !listener
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
        {
            return listener;
        }
    }
}

fn welcome(gate: &Gate, is_writable: bool) -> String {
    let mut text = format!(
        "{}\nThis address signs in one browser. Ctrl-C stops the server.\n",
        gate.invitation()
    );
    if !gate.is_private() {
        text += "warning: the connection is not encrypted, so others on the network can read what you read\n";
    }
    if !is_writable {
        text += "Pages show everything and change nothing; with --allow-changes, they have buttons.\n";
    }
    text
}
