//! The axum example, run as a process and used over HTTP.

#[path = "../../../../examples/web_service.rs"]
mod example;

use std::process::Stdio;

use agentcoord_testkit::wait;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};

use crate::support::test_env::TestEnv;

const IS_SERVICE: &str = "AGENTCOORD_TEST_IS_SERVICE";

struct Service {
    process: Child,
    output: Lines<BufReader<ChildStdout>>,
    address: String,
}

impl Service {
    /// Starts this test binary again as the example, on a free port and with none of the developer's settings.
    async fn start(env: &TestEnv) -> Self {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["web_service::orders_survive_a_kill", "--exact", "--nocapture"]);
        command
            .current_dir(&env.dir)
            .env_clear()
            .env(IS_SERVICE, "1")
            .env("PORT", "0");
        command.env("HOME", env.dir.path()).env("AGENTCOORD_STATE_DIR", "state");
        let mut process = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();

        let mut output = BufReader::new(process.stdout.take().unwrap()).lines();
        let address = loop {
            let line = output.next_line().await.unwrap().expect("the service exited early");
            if let Some((_, address)) = line.split_once("Listening on ") {
                break address.to_owned();
            }
        };
        Self {
            process,
            output,
            address,
        }
    }

    /// Returns the response's status and body.
    async fn request(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            self.address,
            body.len()
        );
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();

        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    /// Returns the order's path.
    async fn place(&self, order: &str) -> String {
        let (status, body) = self.request("POST", "/orders", order).await;
        assert_eq!(status, 200, "{body}");
        format!("/orders/{}", serde_json::from_str::<String>(&body).unwrap())
    }

    async fn review(&self, order: &str, review: Value) -> u16 {
        self.request("POST", &format!("{order}/review"), &review.to_string())
            .await
            .0
    }

    async fn wait_for(&self, order: &str, kind: Value) {
        wait::until_ok_async(&format!("the outcome {kind}"), async || {
            let (_, body) = self.request("GET", order, "").await;
            let outcome: Value = serde_json::from_str(&body).unwrap();
            if outcome["kind"] == kind { Ok(()) } else { Err(outcome) }
        })
        .await;
    }

    /// Returns the exit code, and everything that the process asked the warehouse to do.
    async fn stop(mut self, signal: Signal) -> (Option<i32>, Vec<String>) {
        let pid = Pid::from_raw(self.process.id().unwrap().try_into().unwrap()).unwrap();
        kill_process(pid, signal).unwrap();

        let mut effects = Vec::new();
        while let Some(line) = self.output.next_line().await.unwrap() {
            effects.extend(line.strip_prefix("Warehouse: ").map(str::to_owned));
        }
        (self.process.wait().await.unwrap().code(), effects)
    }
}

async fn place_orders_across_a_kill() {
    let env = TestEnv::sqlite();
    let items = serde_json::Map::from_iter((0..12).map(|n| (format!("sku-{n}"), json!(n))));
    let order = |number: u64| json!({"number": number, "items": items}).to_string();
    let waiting = || json!({"unfinished": {"status": "scheduled"}});
    let completed = |receipt: &str| json!({"completed": {"result": json!(receipt).to_string()}});

    let service = Service::start(&env).await;
    let wanted = service.place(&order(7)).await;
    service.wait_for(&wanted, waiting()).await;
    let unwanted = service.place(&order(8)).await;
    service.wait_for(&unwanted, waiting()).await;
    let (code, effects) = service.stop(Signal::KILL).await;
    assert_eq!(code, None);
    assert_eq!(effects, ["reserve order 7", "reserve order 8"]);

    let service = Service::start(&env).await;
    assert_eq!(service.place(&order(7)).await, wanted);
    let changed = r#"{"number": 7, "items": {}}"#;
    assert_eq!(service.request("POST", "/orders", changed).await.0, 409);
    assert_eq!(service.request("GET", "/orders/00000000", "").await.0, 404);

    assert_eq!(service.review(&wanted, json!({"by": "ada"})).await, 200);
    service.wait_for(&wanted, completed("ship-7")).await;
    assert_eq!(service.review(&wanted, json!({"by": "ada"})).await, 409);

    let rejection = json!({"by": "ada", "objection": "unpaid"});
    assert_eq!(service.review(&unwanted, rejection).await, 200);
    service.wait_for(&unwanted, completed("restock-8")).await;

    let (code, effects) = service.stop(Signal::TERM).await;
    assert_eq!(code, Some(0));
    assert_eq!(effects, ["ship order 7", "restock order 8"]);
}

#[test]
fn orders_survive_a_kill() {
    if std::env::var_os(IS_SERVICE).is_some() {
        return example::main().unwrap();
    }

    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(wait::for_future("the service", place_orders_across_a_kill()));
}
