//! `locks verify`: checks whether a fencing token still protects a path.

use agentcoord::core::ids::Token;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Fact, Tone};

/// Arguments for `locks verify`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A path or an @name
    #[arg(value_name = "PATH")]
    path: String,
    /// The lock's fencing token, a number that increases with each new lock. Get it from `locks show` or from
    /// AGENTCOORD_FENCING_TOKEN inside `locks run`
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    token: u64,
}

/// Verifies the token. A stale token is a result, not an error.
///
/// # Errors
/// `INVALID` if an argument isn't a valid path.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let path = context.locked_path(&args.path).await?;
    let verified = context.store().await?.locks().verify(&path, Token(args.token)).await?;

    let token = args.token;
    let current_token = verified.current_token.map(|token| token.0);
    let data = [
        ("path", path.to_string().into()),
        ("token", token.into()),
        ("current", verified.current.into()),
        ("current_token", current_token.into()),
    ];
    let ids = current_token.iter().map(ToString::to_string).collect();

    if verified.current {
        return Ok(Fact::from_lines(vec![format!("token {token} is valid for {path}")], data).with_ids(ids));
    }

    let explanation = match current_token {
        Some(token) => format!("the current token is {token}"),
        None => "the path is not locked".to_owned(),
    };
    let stale = format!("token {token} is not valid for {path}; {explanation}");
    Ok(Fact::from_lines(Vec::new(), data)
        .with_last(Tone::Bad, stale)
        .with_ids(ids)
        .with_exit(Exit::Stale))
}
