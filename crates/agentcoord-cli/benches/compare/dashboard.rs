//! Times the dashboard's pages, in a workspace with a long history and in one with a tenth of it.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use crate::git::git;
use crate::place::Place;
use crate::programs::agentcoord;
use crate::tasks::{ON_SQLITE, create, new_task, work_in_slots};
use crate::{Outcome, Rounds};

/// Requests per round, on each side.
const REQUESTS: usize = 5;
const TOKEN: &str = "a-token-for-the-benchmark";
const LATEST_TITLE: &str = "Rotate the keys";

/// Measures the latest task's page, and the Overview.
pub(crate) async fn measure_pages(place: &Place) -> Outcome<[Rounds; 2]> {
    let large_task = create_history(place, "large", place.many() / 10).await?;
    let small_task = create_history(place, "small", place.many() / 100).await?;

    let compare = async |large_path: &str, small_path: &str, expected: &str| {
        let large = async || time_first_request(place, "large", large_path, expected);
        let small = async || time_first_request(place, "small", small_path, expected);
        place.in_turn(REQUESTS, large, small).await
    };
    Ok([
        compare(&large_task, &small_task, LATEST_TITLE).await?,
        compare("/", "/", "tasks done").await?,
    ])
}

/// Fills a workspace with finished tasks, and returns the path of the latest one's page.
async fn create_history(place: &Place, workspace: &str, tasks: usize) -> Outcome<String> {
    git(&place.workspace(workspace)?, &["init", "--quiet"])?;
    let client = place.on_sqlite(workspace, "ann").await?;

    create(&client, tasks - 1).await?;
    work_in_slots(&client, ON_SQLITE, tasks - 1).await?;

    let mut latest = new_task()?;
    LATEST_TITLE.clone_into(&mut latest.title);
    let latest = client.create_task(latest).await?;
    work_in_slots(&client, 1, 1).await?;

    client.close().await?;
    Ok(format!("/tasks/{}", latest.id()))
}

/// Starts a new server for the request, because a server caches each page that it renders.
fn time_first_request(place: &Place, workspace: &str, path: &str, expected: &str) -> Outcome<Duration> {
    let serve = ["serve", "--address", "127.0.0.1:0"];
    let mut server = agentcoord(place, workspace, &["--backend", "sqlite"], &serve)?
        .env("AGENTCOORD_SERVE_TOKEN", TOKEN)
        .stderr(Stdio::piped())
        .spawn()?;

    let elapsed = read_address(&mut server).and_then(|address| {
        // A new server first reads the latest events for its log, which isn't part of the page's cost.
        while !get(&address, "/log")?.contains(LATEST_TITLE) {}
        time_request(&address, path, expected)
    });
    server.kill()?;
    server.wait()?;
    elapsed
}

/// Waits for the server to print its sign-in link.
fn read_address(server: &mut Child) -> Outcome<String> {
    let mut output = String::new();
    for line in BufReader::new(server.stderr.as_mut().ok_or("no stderr")?).lines() {
        let line = line?;
        if let Some((address, _)) = line.split_once("://").and_then(|(_, link)| link.split_once("/#")) {
            return Ok(address.to_owned());
        }
        output += &line;
    }
    Err(format!("`serve` failed: {output}").into())
}

fn time_request(address: &str, path: &str, expected: &str) -> Outcome<Duration> {
    let start = Instant::now();
    let response = get(address, path)?;
    let elapsed = start.elapsed();

    // A page that couldn't be loaded still has the status 200.
    if !response.contains(expected) {
        return Err(format!("{path} doesn't show `{expected}`: {response}").into());
    }
    Ok(elapsed)
}

fn get(address: &str, path: &str) -> Outcome<String> {
    let headers = format!("Host: {address}\r\nAuthorization: Bearer {TOKEN}\r\nConnection: close\r\n");
    let mut connection = TcpStream::connect(address)?;
    connection.write_all(format!("GET {path} HTTP/1.1\r\n{headers}\r\n").as_bytes())?;

    let mut response = String::new();
    connection.read_to_string(&mut response)?;
    Ok(response)
}
