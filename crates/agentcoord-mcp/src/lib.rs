//! AgentCoord's MCP server, which exposes `agentcoord` commands as tools for models.
//!
//! This crate handles the protocol and turns each tool call into command lines. A [`Runner`] runs them.

mod command;
mod http;
mod tools;

use std::io;
use std::pin::Pin;
use std::sync::Arc;

use ::http::request::Parts;
use async_recursion::async_recursion as boxed;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, Implementation, ListToolsResult,
    PaginatedRequestParams, ServerCapabilities, ServerConfig,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer, ServerHandler, ServiceExt};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, Stdin};

pub use crate::command::Command;
pub use crate::http::serve_http;
use crate::tools::{Entry, TOOLS};

/// Describes the server to the model. In Codex, this is all that the model sees until it searches for a tool.
const INSTRUCTIONS: &str = "\
    Coordinates coding agents that share a repository. Use it to claim tasks, message other agents and ask people for \
    approval. Start with `status`, before any edit: it says how your files get locked. When a result suggests a command \
    such as `agentcoord tasks claim`, call the matching tool, or use your shell if there is none.";

/// The metadata field in which Codex says which conversation a call belongs to.
const CODEX_METADATA_KEY: &str = "x-codex-turn-metadata";

/// The metadata field in which Claude Code identifies a call.
const CLAUDE_CALL_KEY: &str = "claudecode/toolUseId";

/// A line of this length ends the server.
const MAX_LINE_BYTES: u64 = 32 << 20;
const PIPE_BYTES: usize = 64 << 10;

/// How a client identifies the calling agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// The coding agent that launched the server.
    Session {
        /// Its ID for the conversation, if it provides one.
        id: Option<String>,
        /// Its ID for this tool call, which its hooks get too.
        call_id: Option<String>,
    },
    /// The agent's name.
    Name(String),
}

/// Runs commands for the server.
pub trait Runner: Send + Sync + 'static {
    /// Runs the commands in order, stopping at the first failure. If the future is dropped, the running command is
    /// interrupted.
    fn run(&self, commands: Vec<Command>, caller: Caller) -> impl Future<Output = Output> + Send;

    /// Cleans up after the tool calls, once the client has disconnected.
    fn end(&self) -> impl Future<Output = ()> + Send;
}

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A [`Runner`] as a trait object, so that the server is compiled in this crate instead of its caller's.
trait DynRunner: Send + Sync {
    fn run(&self, commands: Vec<Command>, caller: Caller) -> BoxFuture<'_, Output>;
    fn end(&self) -> BoxFuture<'_, ()>;
}

impl<R: Runner> DynRunner for R {
    fn run(&self, commands: Vec<Command>, caller: Caller) -> BoxFuture<'_, Output> {
        Box::pin(Runner::run(self, commands, caller))
    }

    fn end(&self) -> BoxFuture<'_, ()> {
        Box::pin(Runner::end(self))
    }
}

/// The output of a tool call's commands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// What the commands printed.
    pub text: String,
    /// Whether one of the commands failed.
    pub is_error: bool,
}

/// Serves MCP over stdin and stdout until the client disconnects.
///
/// # Errors
/// Fails if the client doesn't follow the protocol.
pub async fn serve(runner: impl Runner) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    serve_stdio(Some(Arc::new(runner))).await
}

#[boxed]
async fn serve_stdio(runner: Option<Arc<dyn DynRunner>>) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let (stdin, stdout) = rmcp::transport::stdio();
    let (input, pipe) = tokio::io::duplex(PIPE_BYTES);
    let server = Server { runner: runner.clone() };
    let serve = async {
        server.serve((input, stdout)).await?.waiting().await?;
        Ok::<(), Box<dyn std::error::Error + Send + Sync>>(())
    };

    let ended = tokio::select! {
        biased;
        ended = serve => ended,
        Err(error) = forward_lines(stdin, pipe) => Err(error.into()),
    };
    // Clean up even after an error. The agent is gone either way, so its locks must be released.
    if let Some(runner) = runner {
        runner.end().await;
    }
    ended
}

/// Fails at a line that may never end. `rmcp` only refuses a long one once it has seen its end.
async fn forward_lines(stdin: Stdin, mut pipe: DuplexStream) -> io::Result<()> {
    let mut stdin = BufReader::new(stdin);
    loop {
        let mut line = Vec::new();
        match (&mut stdin).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await? as u64 {
            0 => return Ok(()),
            MAX_LINE_BYTES => {
                let message = format!("a line of its input is longer than {} MiB", MAX_LINE_BYTES >> 20);
                return Err(io::Error::other(message));
            }
            _ => pipe.write_all(&replace_unreadable_request(line)).await?,
        }
    }
}

/// `rmcp` would never answer a request that it can't parse. It does answer an unknown method, by quoting its name.
fn replace_unreadable_request(line: Vec<u8>) -> Vec<u8> {
    #[derive(serde::Deserialize)]
    struct Request {
        id: Value,
    }

    // Skipping a member works at any depth.
    match serde_json::from_slice::<Request>(&line) {
        Ok(Request { id }) if serde_json::from_slice::<Value>(&line).is_err() => {
            let method = "the request is nested too deeply, or has an invalid string or number";
            format!(
                "{}\n",
                serde_json::json!({"jsonrpc": "2.0", "id": id, "method": method})
            )
            .into_bytes()
        }
        _ => line,
    }
}

/// Like [`serve`], but offers no tools and gives no instructions. A server that exited instead would show up as an error.
///
/// # Errors
/// Fails if the client doesn't follow the protocol.
pub async fn serve_nothing() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    serve_stdio(None).await
}

struct Server {
    /// Without one, there are no tools.
    runner: Option<Arc<dyn DynRunner>>,
}

impl ServerHandler for Server {
    fn get_info(&self) -> ServerConfig {
        let config = ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(Implementation::new("agentcoord", env!("CARGO_PKG_VERSION")));

        match self.runner {
            Some(_) => config.with_instructions(INSTRUCTIONS),
            None => config,
        }
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        let tools = match self.runner {
            Some(_) => TOOLS.iter().map(Entry::tool).collect(),
            None => Vec::new(),
        };
        Ok(ListToolsResult::with_all_items(tools))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let (Some(runner), Some(tool)) = (&self.runner, Entry::named(&request.name)) else {
            return Err(ErrorData::invalid_params(
                format!("unknown tool `{}`", request.name),
                None,
            ));
        };
        let commands = match tool.commands(request.arguments) {
            Ok(commands) => commands,
            // Clients may hide protocol errors, so return a tool error. The model needs the reason to fix its call.
            Err(reason) => {
                return Ok(to_response(Output {
                    text: format!("{}: {reason}", tool.name),
                    is_error: true,
                }));
            }
        };

        let caller = identify_caller(&context);
        tokio::select! {
            output = runner.run(commands, caller) => Ok(to_response(output)),
            // This drops the other future, which interrupts the command.
            () = context.ct.cancelled() => Err(ErrorData::internal_error("cancelled", None)),
        }
    }
}

/// Over HTTP, the path of the URL names the agent. Over stdio, the metadata may identify the session or the call.
fn identify_caller(context: &RequestContext<RoleServer>) -> Caller {
    if let Some(http_request) = context.extensions.get::<Parts>() {
        return Caller::Name(http_request.uri.path().trim_matches('/').to_owned());
    }

    let metadata = &context.meta.0.0;
    Caller::Session {
        id: metadata.get(CODEX_METADATA_KEY).and_then(parse_session_id),
        call_id: metadata.get(CLAUDE_CALL_KEY).and_then(Value::as_str).map(str::to_owned),
    }
}

fn to_response(output: Output) -> CallToolResponse {
    let content = vec![ContentBlock::text(output.text)];
    let result = if output.is_error {
        CallToolResult::error(content)
    } else {
        CallToolResult::success(content)
    };
    result.into()
}

/// Extracts the session ID from Codex's metadata, which is either an object or a string that contains one as JSON.
fn parse_session_id(metadata: &Value) -> Option<String> {
    let parsed: Option<Value> = metadata.as_str().and_then(|text| serde_json::from_str(text).ok());
    let id = parsed.as_ref().unwrap_or(metadata).get("session_id")?.as_str()?;
    Some(id.to_owned())
}
