//! `completions`: prints a shell completion script.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::{Page, Render};
use clap_complete::Shell;
use serde::Serialize;

/// Which shell.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Add the line for your shell to its startup file:

- Bash: `eval \"$(agentcoord completions bash)\"`
- Zsh, after compinit: `eval \"$(agentcoord completions zsh)\"`
- fish: `agentcoord completions fish | source`
- PowerShell: `agentcoord completions powershell | Out-String | Invoke-Expression`")]
pub(crate) struct Args {
    /// The shell to generate completions for
    #[arg(value_enum)]
    shell: Shell,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    shell: String,
    script: String,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.block(&self.script, 0);
    }
}

/// Generates the script.
///
/// # Errors
/// Never fails.
pub(crate) async fn run(_: &Context, args: Args, mut root: clap::Command) -> Result<View, CliError> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut root, "agentcoord", &mut script);
    Ok(View {
        shell: args.shell.to_string(),
        script: String::from_utf8_lossy(&script).into_owned(),
    })
}
