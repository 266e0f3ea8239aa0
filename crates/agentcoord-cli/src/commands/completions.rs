//! `completions`: prints a shell completion script.

use clap_complete::Shell;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::output::{Page, Render};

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
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut (context.command_line)(), "agentcoord", &mut script);
    Ok(View {
        shell: args.shell.to_string(),
        script: String::from_utf8_lossy(&script).into_owned(),
    })
}
