//! Signing in gives access to this dashboard's pages, and to no other server on the same host.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use serde_json::json;

use crate::chromium::Chromium;
use crate::http::{JSON, Server};
use crate::terminal::Repository;

/// Starts a server on another port, like one for development. It reports the headers of each request, except `Host`.
fn start_neighbor() -> (SocketAddr, Receiver<Vec<String>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, requests) = channel();

    thread::spawn(move || {
        for connection in listener.incoming() {
            let mut connection = connection.unwrap();
            let sender = sender.clone();

            // A browser also opens connections that it never uses.
            thread::spawn(move || {
                let lines = BufReader::new(&connection).lines().map_while(Result::ok);
                let head = lines.take_while(|line| !line.is_empty()).skip(1);
                let headers: Vec<String> = head.filter(|line| !line.starts_with("Host:")).collect();

                // The test may be over by now.
                if !headers.is_empty() && sender.send(headers).is_ok() {
                    drop(connection.write_all(b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n<p>A shop"));
                }
            });
        }
    });
    (address, requests)
}

#[test]
fn server_on_another_port_gets_nothing_that_opens_the_dashboard() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("ann").run(&["approvals", "request", "deploy", "v2"]);
    let approval = terminal.data(&["approvals"])["items"][0].take();
    let path = format!("/approvals/{}", approval["id"].as_str().unwrap());
    let mut server = Server::start(&terminal, &[]);
    let browser = Chromium::open(&mut server, 1280, 800);
    let (neighbor, requests) = start_neighbor();

    // On its own, this path would read as the neighbor's URL.
    browser.visit(&format!("http://{}//{neighbor}/", server.address));
    browser.find("//body[contains(., 'page not found')]");

    browser.visit(&format!("http://{neighbor}{path}"));
    browser.find("//p[.='A shop']");
    let visible = browser.script("return [document.cookie, localStorage.length, sessionStorage.length]");
    assert_eq!(visible, json!(["", 0, 0]));

    let host = server.host();
    let vote = json!({"action": "approve", "digest": approval["digest"]}).to_string();
    for received in [requests.recv().unwrap()].into_iter().chain(requests.try_iter()) {
        let mut headers = vec![host.as_str(), JSON];
        let is_replayed = |header: &&str| !header.starts_with("Accept-Encoding:");
        headers.extend(received.iter().map(String::as_str).filter(is_replayed));

        let read = server.send(&format!("GET {path}"), &headers, "");
        let voted = server.send(&format!("POST {path}"), &headers, &vote);
        assert_eq!((read.status, voted.status), (401, 401), "{received:?}");
    }

    browser.visit(&format!("http://{}{path}", server.address));
    browser.find("//button[.='approve']");
}

#[test]
fn browser_stays_signed_in_without_using_a_link_again() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.run(&["tasks", "add", "Paint"]);
    let mut server = Server::start(&terminal, &[]);
    let root = format!("http://{}", server.address);
    let used_link = format!("{root}/#{}", server.code);
    let browser = Chromium::open(&mut server, 1280, 800);

    browser.click("//nav/a[.='Tasks']");
    browser.find("//h1[.='Tasks']");
    browser.refresh();
    browser.find("//td[.='Paint']");

    browser.open_tab();
    browser.visit(&used_link);
    browser.find("//h1[.='Nothing needs you']");
    assert_eq!(browser.script("return location.href"), format!("{root}/"));
    assert_eq!(terminal.data(&["audit"])["items"], json!([]));

    browser.visit(&format!("{root}/metrics"));
    browser.find("//body[contains(., 'agentcoord_degraded 0')]");
}

#[test]
fn signed_out_page_says_what_to_do_and_follows_a_sign_in_in_another_tab() {
    let repository = Repository::new();
    let mut server = Server::start(&repository.terminal(), &[]);
    let root = format!("http://{}", server.address);
    let used_link = format!("{root}/#{}", server.code);
    let browser = Chromium::open(&mut server, 1280, 800);
    browser.script("localStorage.clear()");

    browser.visit(&format!("{root}/tasks"));
    browser.find("//main[not(@hidden)]/p[contains(., 'To sign in')]");
    browser.find("//*[@id='lost'][@hidden]");

    let first_tab = browser.open_tab();
    browser.visit(&used_link);
    browser.find("//*[@id='said'][contains(., 'already been used')]");
    browser.visit(&format!("{root}/#{}", server.code));
    browser.find("//h1[.='Nothing needs you']");

    browser.turn_to(&first_tab);
    browser.find("//h1[.='Tasks']");
}
