//! `store use`: moves the workspace, with all its data, to the other backend.

use agentcoord::Error;
use agentcoord::backend::{BackendChoice, Connection, ProcessLifetime};
use agentcoord::core::engine::EngineKind;
use agentcoord_caller::shell_principal;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Fact;

use crate::terminal::progress::Progress;

/// The backend to move to.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Agents keep working during the move. A workspace that you've moved to SQLite stays there until you move \
     it back. If a workspace uses Redis without a fallback (--backend redis), you can only move it while no agent has \
     a live session. If a move is interrupted, the next command finishes or undoes it."
)]
pub(crate) struct Args {
    /// The backend to move to: redis or sqlite
    #[arg(value_name = "BACKEND", value_parser = parse_backend)]
    to: EngineKind,
}

fn parse_backend(word: &str) -> Result<EngineKind, String> {
    match word {
        "redis" => Ok(EngineKind::Redis),
        "sqlite" => Ok(EngineKind::Sqlite),
        _ => Err("use redis or sqlite".to_owned()),
    }
}

/// Moves the workspace.
///
/// # Errors
/// `REFUSED` if Redis holds another workspace's data; `UNAVAILABLE` if either backend is down, in which case nothing is
/// moved.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let mut config = context.settings().connection_config()?;
    // The `backend` setting doesn't restrict where the workspace can move.
    if config.backend == BackendChoice::Sqlite {
        config.backend = BackendChoice::Auto;
    }

    // Don't open it yet. After an interrupted move, neither backend is active until this command finishes the move.
    let connection = Connection::unopened(config, ProcessLifetime::OneShot)?;
    context.invocation().report_if_copied(&connection);

    let by = shell_principal(context.environment());
    let moved = Progress::during(context, "moving the workspace", connection.switch(args.to, &by));
    let outcome = moved.await.map_err(|error| match error {
        Error::Refused {
            policy: "sessions_live",
            ..
        } => CliError::from(error).next("list the agents", "agentcoord status"),
        _ => error.into(),
    })?;

    let from = outcome.from.word();
    let engine = outcome.to.word();
    let switched = outcome.from != outcome.to;
    let line = if switched {
        let moved = format!("{} records were moved from {from}", outcome.records);
        format!("the workspace now uses {engine}; {moved}")
    } else {
        format!("the workspace already uses {engine}")
    };
    let data = [
        ("from", from.into()),
        ("engine", engine.into()),
        ("epoch", outcome.epoch.0.into()),
        ("records", outcome.records.into()),
        ("switched", switched.into()),
    ];
    Ok(Fact::new(line, engine, data))
}
