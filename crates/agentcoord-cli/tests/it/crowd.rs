//! Output stays readable with two hundred agents and five hundred locks.

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::agent::{Register, SessionKind, UpdateAgent};
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{AcquireLock, LockPath};
use agentcoord::core::op::Actor;

use crate::support::terminal::{Repository, Transcript};

const AREAS: [&str; 5] = [
    "auth",
    "billing",
    "catalogue/import",
    "search",
    "user_interface/components/forms",
];

pub(crate) async fn fill(repository: &Repository) -> agentcoord::Result<()> {
    let mut config = Config::new(repository.root(), repository.root().join(".git/agentcoord"));
    config.backend = BackendChoice::Sqlite;
    let connection = Connection::open(config, ProcessLifetime::OneShot).await?;

    let mut sessions = Vec::new();
    for n in 0..200 {
        let role = ["Engineer", "Reviewer", "Tester"][n % 3];
        let register = Register {
            agent: Id::random(),
            session: Id::random(),
            name: format!("agent-{n:03}"),
            key: String::new(),
            role: role.to_owned(),
            working_on: Some(format!(
                "{} in {}, step {}",
                ["Fixing", "Checking", "Testing"][n % 3],
                AREAS[n % 5],
                n % 7
            )),
            capabilities: Vec::new(),
            host: "here".to_owned(),
            process: None,
            kind: SessionKind::Shell,
            ttl: 3_600_000,
            parent: None,
            resume: true,
            metadata: None,
            is_generated: false,
            former_name: None,
        };
        sessions.push(connection.run(&Actor::System, register).await?.session);
    }

    // Go in reverse, so the locks and agents at the top of each list are recent even on a slow machine.
    for n in (0..500).rev() {
        let path = format!("src/{}/module_{n:03}/implementation.rs", AREAS[n / 100]);
        let mut request = AcquireLock::new(vec![LockPath::parse(&path)?]);
        request.intent = Some(format!("step {} of the plan that everybody has agreed on", n % 9));
        request.ttl = Some(3_600_000);
        request.wait = Some(0);
        let _granted = connection
            .acquire(&Actor::Session(sessions[n % 200].clone()), request)
            .await?;
    }

    for session in sessions.iter().rev() {
        connection
            .run(&Actor::Session(session.clone()), UpdateAgent::default())
            .await?;
    }

    Ok(())
}

/// Returns a repository with two hundred agents and five hundred locks.
pub(crate) fn crowd() -> Repository {
    let repository = Repository::new();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(fill(&repository)).unwrap();
    repository
}

#[test]
fn crowd_fits_a_screen_at_80_and_120_columns() {
    let repository = crowd();

    for (columns, lines) in [("80", "24"), ("120", "40")] {
        let terminal = repository
            .terminal()
            .variable("COLUMNS", columns)
            .variable("LINES", lines);
        let mut transcript = Transcript::new(&repository);

        for args in [["status"], ["locks"], ["agents"]] {
            let output = transcript.run("", &terminal, &args);
            assert!(
                output.stdout.lines().count() <= lines.parse().unwrap(),
                "{args:?} at {lines} lines"
            );

            let width = columns.parse().unwrap();
            assert!(
                output.stdout.lines().all(|line| line.chars().count() <= width),
                "{args:?} at {columns} columns"
            );
        }

        transcript.check(&format!("crowd_{columns}"));
    }

    let terminal = repository.terminal();
    assert_eq!(
        terminal.run(&["locks"]).stdout.lines().count(),
        52,
        "a header, 50 locks, and how to get the others"
    );
    assert_eq!(terminal.run(&["locks", "--limit", "500"]).stdout.lines().count(), 501);
    assert_eq!(terminal.data(&["status"])["agents"].as_array().unwrap().len(), 200);
    assert_eq!(terminal.run(&["-o", "id", "agents"]).stdout.lines().count(), 200);
}
