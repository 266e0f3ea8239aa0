//! `mcp`: the MCP server. Each call of a tool runs the commands that the agent could also type.
//!
//! They run as processes of their own. A cancelled call interrupts its command, which then withdraws its request.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Stdio;

use agentcoord::core::ids::Id;
use agentcoord::core::store::Backend;
use agentcoord_caller::{McpAgent, McpClient};
use agentcoord_http::BearerToken;
use agentcoord_mcp::{Caller, Command, Output, Runner};
use agentcoord_system::signals::{Signal, send};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{self, text};
use crate::process::{Signals, piped_args};

/// Most unread messages that an answer counts.
const COUNTED: usize = 20;

/// Variable with the token of the server over HTTP.
const TOKEN: &str = "AGENTCOORD_MCP_TOKEN";

/// How to serve.
#[derive(Debug, clap::Args)]
#[command(after_help = "Coding agents start this command. It speaks the Model Context Protocol on stdin and stdout.")]
pub(crate) struct Args {
    /// Serve over HTTP at this address, such as 127.0.0.1:7700; each agent adds its name, as in
    /// http://127.0.0.1:7700/amber, and sends the token in AGENTCOORD_MCP_TOKEN, or the one that is printed
    #[arg(long, value_name = "ADDR")]
    http: Option<String>,
}

/// Serves a client until it closes the connection.
///
/// # Errors
/// When the client does not speak the protocol.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let program = std::env::current_exe().map_err(|cause| CliError::internal("this program", cause))?;
    let mut words = std::env::args_os().skip(1);
    let mut options: Vec<_> = words.by_ref().take_while(|word| word != "mcp").collect();
    // Global options can also follow the command, between its own.
    options.extend(words.by_ref().take_while(|word| word != "--http"));
    options.extend(words.skip(1));
    options.retain(|word| !word.as_encoded_bytes().starts_with(b"--http="));
    let context = Context::silent(context.settings().clone(), context.options().clone());
    let server = Server {
        context,
        client: McpClient::detect(),
        program,
        options,
    };
    match args.http {
        None => agentcoord_mcp::serve(server)
            .await
            .map_err(|cause| CliError::internal("the MCP client", cause))?,
        Some(address) => serve_http(server, &address).await?,
    }
    Ok(Exit::Done)
}

/// Serves clients over HTTP, until a signal arrives.
async fn serve_http(server: Server, address: &str) -> Result<(), CliError> {
    let (token, shown) = match server.context.environment().variable(TOKEN) {
        Some(token) => (token, format!("${TOKEN}")),
        None => {
            let token = Id::random().to_string();
            (token.clone(), token)
        }
    };
    BearerToken::new(&token).map_err(|error| CliError::invalid(format!("{TOKEN} {error}")))?;

    let mut signals = Signals::catch_termination()?;
    let refused = |cause| CliError::invalid(format!("--http: {address} cannot be used: {cause}"));
    let listener = TcpListener::bind(address).await.map_err(refused)?;
    let at = listener.local_addr().map_err(refused)?;

    output::complain(&format!(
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
    /// The global options with which the server was started; its commands get them too.
    options: Vec<OsString>,
}

impl Runner for Server {
    async fn run(&self, commands: Vec<Command>, caller: Caller) -> Output {
        let answer = self.answer(commands, caller).await;
        answer.unwrap_or_else(|error| Output {
            text: text::error(&error),
            is_error: true,
        })
    }

    async fn end(&self) {
        if let Some(agent) = self.client.own_agent().await {
            // The client has gone, so nothing can be reported. The session otherwise ends with its time to live.
            drop(
                self.command(Command::new("agents deregister"), &agent.variables())
                    .await,
            );
        }
    }
}

impl Server {
    async fn answer(&self, commands: Vec<Command>, caller: Caller) -> Result<Output, CliError> {
        let agent = match caller {
            Caller::Session(session) => {
                self.client
                    .agent_for_call(self.context.invocation(), session.as_deref())
                    .await?
            }
            Caller::Name(name) => McpAgent::for_http_client(self.context.invocation(), name).await?,
        };
        // `me` has this number in its answer, and `board read` the messages.
        let shows_messages = commands
            .iter()
            .any(|command| matches!(command.words[0].as_str(), "board" | "me"));
        let mut answer = Output::default();
        for command in commands {
            let Output { text, is_error } = self.command(command, &agent.variables()).await?;
            answer.text.push_str(&text);
            answer.is_error = is_error;
            if is_error {
                break;
            }
        }
        if !shows_messages {
            let store = self.context.store().await?;
            match store.board().unread(&format!("agent:{}", agent.name), COUNTED).await? {
                0 => {}
                unread => answer
                    .text
                    .push_str(&format!("unread messages for you: {unread} (board_read)\n")),
            }
        }

        if let Some(connection) = self.context.invocation().existing_connection() {
            connection.upkeep().await;
        }
        Ok(answer)
    }

    async fn command(&self, command: Command, agent: &[(&str, &str)]) -> Result<Output, CliError> {
        let failed = |cause: std::io::Error| CliError::internal("the command cannot be run", cause);
        let mut process = tokio::process::Command::new(&self.program);
        process
            .arg(piped_args::FLAG)
            .args(&self.options)
            .envs(agent.iter().copied());
        process
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = process.spawn().map_err(failed)?;
        let mut running = Running(child.id());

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
        let output = output.map_err(failed)?;
        // The process has ended, and its id may belong to another one from here on.
        running.0 = None;
        let text = [output.stdout, output.stderr].concat();
        // That there is no task, message or decision yet is an answer too.
        let is_error = !matches!(output.status.code(), Some(0 | 6));
        Ok(Output {
            text: String::from_utf8_lossy(&text).into_owned(),
            is_error,
        })
    }
}

/// The id of a running command. Dropping it interrupts the command.
struct Running(Option<u32>);

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(pid) = self.0 {
            // No kill: the command withdraws its request when it gets this signal, and would otherwise leave it in the
            // queue.
            send(pid, Signal::TERM);
        }
    }
}
