//! An MCP server, and calls to its tools over HTTP.

use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::process::ChildStderr;

use serde_json::{Value, json};

use super::http::{self, JSON, TOKEN, bearer};
use super::terminal::{Running, Terminal};

pub(crate) const MCP_COMMAND: &str = "mcp --http 127.0.0.1:0";

/// A server that may only open a limited number of files.
pub(crate) struct Server {
    _process: Running,
    _stderr: BufReader<ChildStderr>,
    pub(crate) address: String,
}

impl Server {
    pub(crate) fn start(terminal: &Terminal, command: &str, max_files: usize) -> Self {
        let script = format!("ulimit -n {max_files}; exec \"$0\" {command}");
        let mut shell = terminal.program("/bin/sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_agentcoord")]);
        shell.envs([("AGENTCOORD_MCP_TOKEN", TOKEN), ("AGENTCOORD_SERVE_TOKEN", TOKEN)]);
        let mut process = Running::spawn(&mut shell);

        let mut stderr = BufReader::new(process.child().stderr.take().unwrap());
        let mut line = String::new();
        stderr.read_line(&mut line).unwrap();
        let address = line.split('/').nth(2).expect(&line).to_owned();

        Self {
            _process: process,
            _stderr: stderr,
            address,
        }
    }

    pub(crate) fn send(&self, line: &str, body: &str) -> http::Reply {
        let host = format!("Host: {}", self.address);
        let accept = "Accept: application/json, text/event-stream";
        http::send(&self.address, line, &[&host, &bearer(), JSON, accept], body)
    }

    /// Calls a tool, and returns its text as an error if it failed.
    pub(crate) fn call(&self, tool: &str, arguments: &Value) -> Result<String, String> {
        let params = json!({"name": tool, "arguments": arguments});
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
        let reply = self.send("POST /amber", &request.to_string());

        let result = &serde_json::from_str::<Value>(&reply.body).expect(&reply.body)["result"];
        let text = result["content"][0]["text"].as_str().expect(&reply.body).to_owned();
        if result["isError"] == true { Err(text) } else { Ok(text) }
    }

    pub(crate) fn list_tools(&self) -> Vec<Value> {
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/list"});
        let reply = self.send("POST /amber", &request.to_string());
        let response: Value = serde_json::from_str(&reply.body).expect(&reply.body);
        response["result"]["tools"].as_array().expect(&reply.body).clone()
    }

    pub(crate) fn open_idle_connections(&self, count: usize) -> Vec<TcpStream> {
        (0..count).map(|_| TcpStream::connect(&self.address).unwrap()).collect()
    }
}
