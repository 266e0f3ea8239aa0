//! `mcp`: the MCP server. Each tool call runs the same commands that the agent could type itself.
//!
//! Each command runs in its own process. Cancelling a call interrupts its command, which then withdraws its request.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use agentcoord::core::ids::Id;
use agentcoord::core::principal::Principal;
use agentcoord_caller::{McpAgent, McpClient, is_team_worktree};
use agentcoord_hooks::{CallOrigin, find_call_origin};
use agentcoord_http::BearerToken;
use agentcoord_mcp::{Caller, Command, Output, Runner};
use agentcoord_system::signals::{Signal, send};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::text;
use anyhow::Context as _;
use clap::Args as _;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::flags::Global;
use crate::process::{Signals, piped_args};
use crate::terminal;

/// The maximum number of unread messages that a response counts.
const MAX_COUNTED_MESSAGES: usize = 20;

/// The environment variable that holds the HTTP server's token.
const TOKEN_VARIABLE: &str = "AGENTCOORD_MCP_TOKEN";

/// Which transport to use.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "You don't normally run this command yourself. Your coding agent starts the server, and talks \
        to it over stdin and stdout using the Model Context Protocol."
)]
pub(crate) struct Args {
    /// Serve over HTTP at this address, such as 127.0.0.1:7700. Each agent appends its name to the URL
    /// (http://127.0.0.1:7700/amber) and sends a bearer token. Set the token in AGENTCOORD_MCP_TOKEN, or use the one
    /// that the server prints at startup
    #[arg(long, value_name = "ADDR")]
    http: Option<String>,
}

/// Serves a client until it closes the connection.
///
/// # Errors
/// If the client doesn't follow the protocol.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let program = std::env::current_exe().context("could not find the agentcoord executable")?;

    let context = context.silent(context.settings().clone(), context.options().clone());
    let server = Server {
        context,
        client: McpClient::detect(),
        program,
        options: collect_global_options(std::env::args_os().skip(1).collect()),
    };

    let to_error = |cause| CliError::internal("could not talk to the MCP client", cause);
    match args.http {
        // `team` looks after its agents' tasks and landings, and a lock of theirs would block every other worktree.
        None if is_team_worktree(&server.context.settings().root) => {
            agentcoord_mcp::serve_nothing().await.map_err(to_error)?;
        }
        None => agentcoord_mcp::serve(server).await.map_err(to_error)?,
        Some(address) => serve_http(server, &address).await?,
    }
    Ok(Exit::Done)
}

/// Returns the server's arguments, without `mcp` and its `--http` option.
///
/// Global options can go anywhere, so `agentcoord -C shop mcp --http ADDR -v` gives `-C shop -v`.
fn collect_global_options(mut words: Vec<OsString>) -> Vec<OsString> {
    if let Some(command) = find_subcommand(&words) {
        let mut rest = words.split_off(command).into_iter().skip(1);
        while let Some(word) = rest.next() {
            if word == "--http" {
                // Skip the address too.
                rest.next();
            } else {
                words.push(word);
            }
        }
    }

    words.retain(|word| !word.as_encoded_bytes().starts_with(b"--http="));
    words
}

/// Returns the position of the `mcp` subcommand. The same word can be an option's value, as in `-C mcp mcp`, in which
/// case the words before it don't parse.
fn find_subcommand(words: &[OsString]) -> Option<usize> {
    let are_complete_options = |before: &[OsString]| {
        let parser = Global::augment_args(clap::Command::new("agentcoord")).no_binary_name(true);
        parser.try_get_matches_from(before).is_ok()
    };
    (0..words.len()).find(|&index| words[index] == "mcp" && are_complete_options(&words[..index]))
}

/// Serves clients over HTTP, until a signal arrives.
async fn serve_http(server: Server, address: &str) -> Result<(), CliError> {
    // A token that the user has chosen is never printed, only the name of its variable.
    let (token, shown) = match server.context.environment().variable(TOKEN_VARIABLE) {
        Some(token) => (token, format!("${TOKEN_VARIABLE}")),
        None => {
            let token = Id::random().to_string();
            (token.clone(), token)
        }
    };
    BearerToken::new(&token).map_err(|error| CliError::invalid(format!("{TOKEN_VARIABLE} {error}")))?;

    let mut signals = Signals::catch_termination()?;
    let refused = |cause| CliError::invalid(format!("--http: could not listen on {address}: {cause}"));
    let listener = TcpListener::bind(address).await.map_err(refused)?;
    let at = listener.local_addr().map_err(refused)?;

    terminal::write_stderr(&format!(
        "MCP server: http://{at}/NAME\nheader: Authorization: Bearer {shown}\n"
    ));
    let host = address.rsplit_once(':').map(|(host, _)| host.to_owned());
    tokio::select! {
        ended = agentcoord_mcp::serve_http(server, listener, host, &token) => ended.map_err(refused),
        _ = signals.wait() => Ok(()),
    }
}

struct Server {
    context: Context,
    client: McpClient,
    program: PathBuf,
    /// The global options that the server was started with, which it passes on to its commands.
    options: Vec<OsString>,
}

impl Runner for Server {
    async fn run(&self, commands: Vec<Command>, caller: Caller) -> Output {
        let answer = self.run_commands(commands, caller).await;
        answer.unwrap_or_else(|error| Output {
            text: text::error(&error),
            is_error: true,
        })
    }

    async fn end(&self) {
        if let Some(agent) = self.client.own_agent().await {
            // The client is gone, so there's nobody to report a failure to. The session would expire anyway.
            let command = Command::new("agents deregister");
            drop(self.run_command(command, &agent, None).await);
        }
    }
}

impl Server {
    async fn identify(&self, caller: Caller) -> Result<(McpAgent, CallOrigin), CliError> {
        let invocation = self.context.invocation();

        match caller {
            Caller::Session { id, call_id } => {
                let mut agent = self.client.agent_for_call(invocation, id.as_deref()).await?;
                let origin = find_call_origin(invocation.settings(), &agent.conversation_key, call_id.as_deref());
                if let Some(subagent) = &origin.subagent {
                    agent.name.clone_from(subagent);
                }
                Ok((agent, origin))
            }
            Caller::Name(name) => Ok((
                McpAgent::for_http_client(invocation, name).await?,
                CallOrigin::default(),
            )),
        }
    }

    async fn run_commands(&self, commands: Vec<Command>, caller: Caller) -> Result<Output, CliError> {
        let (agent, origin) = self.identify(caller).await?;

        if origin.is_uncertain && commands.iter().any(|command| command.words[0] == "land") {
            let message = "could not tell which checkout this call came from, so nothing was landed";
            let error = CliError::new(Exit::Refused, "REFUSED", message);
            return Err(error.next("use your shell instead, in your worktree", "agentcoord land"));
        }

        // `me` already shows the count, and `board read` shows the messages themselves.
        let shows_messages = commands
            .iter()
            .any(|command| matches!(command.words[0].as_str(), "board" | "me"));

        let mut answer = Output::default();
        for command in commands {
            let Output { text, is_error } = self.run_command(command, &agent, origin.checkout.as_deref()).await?;
            answer.text.push_str(&text);
            answer.is_error = is_error;
            if is_error {
                break;
            }
        }

        if !shows_messages {
            let store = self.context.store().await?;
            let unread = store
                .board()
                .unread(&Principal::Agent(&agent.name).to_string(), MAX_COUNTED_MESSAGES)
                .await?;
            if unread > 0 {
                answer.text += &format!("unread messages for you: {unread} (board_read)\n");
            }
        }

        if let Some(connection) = self.context.invocation().existing_connection() {
            connection.upkeep().await;
        }
        Ok(answer)
    }

    async fn run_command(
        &self,
        command: Command,
        agent: &McpAgent,
        checkout: Option<&Path>,
    ) -> Result<Output, CliError> {
        let mut process = tokio::process::Command::new(&self.program);
        process
            .arg(piped_args::FLAG)
            .args(&self.options)
            .envs(agent.variables());
        if let Some(root) = checkout {
            process.arg("-C").arg(root);
        }
        process
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());

        let mut child = process.spawn().context("could not run the command")?;
        let mut running = InterruptOnDrop(child.id());

        let stdin = child.stdin.take();
        let input = piped_args::encode(command.words) + &command.input.unwrap_or_default();
        let write_input = async {
            if let Some(mut stdin) = stdin {
                // A command that has already failed doesn't read it.
                drop(stdin.write_all(input.as_bytes()).await);
            }
        };
        // Either pipe can fill up, so neither may wait for the other.
        let ((), output) = tokio::join!(write_input, child.wait_with_output());
        let output = output.context("could not run the command")?;
        // The process has exited, so its ID may be reused from now on.
        running.0 = None;

        let text = [output.stdout, output.stderr].concat();
        // Exit code 6 means that there's no task, message or decision yet, which is a normal result.
        let is_error = !matches!(output.status.code(), Some(0 | 6));
        Ok(Output {
            text: String::from_utf8_lossy(&text).into_owned(),
            is_error,
        })
    }
}

/// The process ID of a running command. Dropping this interrupts the command.
struct InterruptOnDrop(Option<u32>);

impl Drop for InterruptOnDrop {
    fn drop(&mut self) {
        if let Some(pid) = self.0 {
            // Don't use SIGKILL, which would leave the command's request in the queue. On SIGTERM, it withdraws it.
            send(pid, Signal::TERM);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_global_options_are_passed_on() {
        let split = |line: &str| line.split_whitespace().map(OsString::from).collect::<Vec<_>>();

        for (line, options) in [
            ("mcp --http=ADDR", ""),
            ("-C shop mcp --http ADDR -v", "-C shop -v"),
            ("-C mcp -v mcp", "-C mcp -v"),
            (
                "-vC mcp --as mcp mcp --namespace mcp",
                "-vC mcp --as mcp --namespace mcp",
            ),
        ] {
            assert_eq!(collect_global_options(split(line)), split(options), "{line}");
        }
    }
}
