//! One directory that's used with several shared servers, such as staging and production.

use agentcoord_testkit::redis_server::RedisServer;

use crate::support::terminal::{Repository, Terminal};

fn count_reported_losses(terminal: &Terminal) -> usize {
    let log = terminal.data(&["audit"]);
    let entries = log["items"].as_array().unwrap().iter();
    entries
        .filter(|entry| entry.to_string().contains("engine_restart"))
        .count()
}

#[test]
fn what_is_known_about_one_server_says_nothing_about_another() {
    let laptop = Repository::new();
    let staging = RedisServer::start();
    let production = RedisServer::start();
    let urls = [staging.url(), production.url(), production.url() + "/1"];
    let terminals = urls.each_ref().map(|url| laptop.on_redis(url));

    let epochs = terminals.each_ref().map(|terminal| {
        terminal.data(&["tasks", "add", "First"]);
        terminal.data(&["store"])["epoch"].take()
    });
    for (terminal, url) in terminals.iter().zip(&urls) {
        terminal.agent("ann").data(&["audit", "log", "decision", "server", url]);
        terminal.data(&["audit", "verify"]);
    }
    for (terminal, epoch) in terminals.iter().zip(epochs) {
        terminal.data(&["audit", "verify"]);
        assert_eq!(count_reported_losses(terminal), 0);
        assert_eq!(terminal.data(&["store"])["epoch"], epoch);
    }

    // A shell without the URL uses the server of the last write, whatever has been looked at since.
    terminals[1].data(&["tasks", "add", "Second"]);
    terminals[0].data(&["status"]);
    assert_eq!(laptop.on_redis("").data(&["tasks"])["total"], 2);
}

#[test]
fn real_loss_is_reported_by_a_read_and_recorded_by_the_next_write() {
    let laptop = Repository::new();
    let mut servers = [RedisServer::start(), RedisServer::start()];
    for server in &servers {
        laptop.on_redis(&server.url()).data(&["tasks", "add", "Doomed"]);
    }

    servers[0].command(&["FLUSHALL"]);
    servers[1].restart_empty();
    for server in &servers {
        // Another spelling of the URL is still the same server.
        let terminal = laptop.on_redis(&(server.url() + "/0?namespace=shared"));

        terminal.run(&["tasks"]).assert_exit(0, "data was lost");
        assert!(
            terminal
                .run(&["doctor"])
                .stdout
                .contains("does not have this workspace")
        );
        assert_eq!(server.command(&["DBSIZE"]), ":0");

        terminal.run(&["tasks", "add", "New"]).assert_exit(0, "data was lost");
        assert_eq!(count_reported_losses(&terminal), 1);
    }
}
