//! The MCP server of AgentCoord: it offers the commands of `agentcoord` as tools for models.
//!
//! This crate knows the protocol and the words of the commands. A [`Runner`] runs them.

mod command;
mod http;
mod tools;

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

pub use crate::command::Command;
pub use crate::http::serve_http;
use crate::tools::{Entry, TOOLS};

/// What a model reads about the server. Codex shows it nothing else before the first search for a tool.
const INSTRUCTIONS: &str = "Coordinates several coding agents in one repository: use it before you edit files, to claim \
     tasks, to write to other agents and to ask people for approval. Begin with `status`. Where an answer names a command \
     such as `agentcoord locks acquire`, call the tool of that name.";

/// The field in which Codex names the conversation of a call.
const CODEX: &str = "x-codex-turn-metadata";

/// What a client says about the agent that calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// The session of the program that has started the server, if the program names it.
    Session(Option<String>),
    /// The name of the agent.
    Name(String),
}

/// Runs commands for the server.
pub trait Runner: Send + Sync + 'static {
    /// Runs commands one after the other, until one fails. When the future is dropped, the command that runs is
    /// interrupted.
    fn run(&self, commands: Vec<Command>, caller: Caller) -> impl Future<Output = Output> + Send;

    /// Ends what the calls have begun, after the client has closed the connection.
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

/// What commands have printed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// The text.
    pub text: String,
    /// Whether a command has failed.
    pub is_error: bool,
}

/// Serves a client on stdin and stdout, until it closes them.
///
/// # Errors
/// When the client does not speak the protocol.
pub async fn serve(runner: impl Runner) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    serve_stdio(Arc::new(runner)).await
}

#[boxed]
async fn serve_stdio(runner: Arc<dyn DynRunner>) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let server = Server {
        runner: Arc::clone(&runner),
    }
    .serve(rmcp::transport::stdio())
    .await?;
    let ended = server.waiting().await;
    // Also after an error: the agent has gone in either case, and its locks must become free.
    runner.end().await;
    ended?;
    Ok(())
}

struct Server {
    runner: Arc<dyn DynRunner>,
}

impl ServerHandler for Server {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(Implementation::new("agentcoord", env!("CARGO_PKG_VERSION")))
            .with_instructions(INSTRUCTIONS)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(TOOLS.iter().map(Entry::tool).collect()))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let Some(tool) = Entry::named(&request.name) else {
            return Err(ErrorData::invalid_params(
                format!("there is no tool `{}`", request.name),
                None,
            ));
        };
        let commands = match tool.commands(request.arguments) {
            Ok(commands) => commands,
            // No error of the protocol, which clients may hide: the model must read the reason to correct its call.
            Err(reason) => {
                return Ok(answer(Output {
                    text: format!("{}: {reason}", tool.name),
                    is_error: true,
                }));
            }
        };
        let caller = match context.extensions.get::<Parts>() {
            Some(request) => Caller::Name(request.uri.path().trim_matches('/').to_owned()),
            None => Caller::Session(context.meta.0.0.get(CODEX).and_then(session)),
        };
        tokio::select! {
            output = self.runner.run(commands, caller) => Ok(answer(output)),
            // The other future is dropped, which interrupts the command.
            () = context.ct.cancelled() => Err(ErrorData::internal_error("cancelled", None)),
        }
    }
}

fn answer(output: Output) -> CallToolResponse {
    let content = vec![ContentBlock::text(output.text)];
    let result = if output.is_error {
        CallToolResult::error(content)
    } else {
        CallToolResult::success(content)
    };
    result.into()
}

/// Returns the session that metadata of Codex names: an object, or the same as JSON text.
fn session(metadata: &Value) -> Option<String> {
    let parsed: Option<Value> = metadata.as_str().and_then(|text| serde_json::from_str(text).ok());
    let id = parsed.as_ref().unwrap_or(metadata).get("session_id")?.as_str()?;
    Some(id.to_owned())
}
