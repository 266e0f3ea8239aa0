//! A message that's sent to a key is never lost.

use std::collections::BTreeSet;
use std::sync::Arc;

use agentcoord::monitoring::attention::{Incident, read_health};
use agentcoord::task::TaskStatus;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use agentcoord_testkit::wait;
use futures_util::future::join_all;
use tokio::sync::mpsc;

use super::{HOUR, read_result, run_once};
use crate::support::test_env::TestEnv;

on_both_backends!(
    concurrent_senders_lose_no_message,
    unread_messages_start_a_successor_with_the_same_input,
    an_incident_lists_the_messages_that_no_task_will_read,
);

fn chat(key: &str) -> NewTask {
    NewTask::titled("Chat").key(key).payload("Ada").unwrap()
}

async fn answer_one(task: Arc<Task>) -> Result<String, Failure> {
    let message: String = task.receive("turn").await?;
    Ok(format!("{}: {message}", task.payload::<String>()?))
}

async fn list_unread(agent: &CoordinationClient) -> BTreeSet<(String, u32)> {
    let incidents = read_health(agent.connection(), HOUR).await.unwrap().incidents;
    let listed = incidents.into_iter().flat_map(|incident| match incident {
        Incident::UnreadMessages { tasks, .. } => tasks,
        _ => Vec::new(),
    });
    listed.collect()
}

async fn concurrent_senders_lose_no_message(env: &TestEnv) {
    const SENDERS: usize = 4;
    const MESSAGES: usize = 8;

    let agent = env.session("worker").await.unwrap();
    let (reader, mut read) = mpsc::unbounded_channel();
    let worker = agent.worker([]).concurrency(2).run(move |task| {
        let reader = reader.clone();
        async move { Ok(reader.send(task.receive::<(usize, usize)>("turn").await?)?) }
    });

    let send = async |sender: usize| {
        let client = env.session(&format!("sender-{sender}")).await.unwrap();
        for number in 0..MESSAGES {
            client.send_or_start(chat("chat/42"), (sender, number)).await.unwrap();
        }
    };
    let check = async {
        join_all((0..SENDERS).map(send)).await;
        let mut counts = [0; SENDERS];
        while counts != [MESSAGES; SENDERS] {
            let (sender, number) = wait::for_future("a message", read.recv()).await.unwrap();
            assert_eq!(number, counts[sender]);
            counts[sender] += 1;
        }
    };
    tokio::select! {
        ended = worker => panic!("{ended:?}"),
        () = check => {}
    }
}

async fn unread_messages_start_a_successor_with_the_same_input(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let first = agent.send_or_start(chat("chat/42"), "hello").await.unwrap().key;
    let send_again = || agent.send_or_start(chat("chat/42"), "again").key("message-2");
    assert_eq!(send_again().await.unwrap().key, first);
    run_once(&agent, &first, answer_one).await;
    assert_eq!(read_result::<String>(&agent, &first).await, "Ada: hello");

    // The message has moved, along with its key.
    let second = send_again().await.unwrap();
    assert!(second.duplicate && second.key != first, "{second:?}");
    run_once(&agent, &second.key, answer_one).await;
    assert_eq!(read_result::<String>(&agent, &second.key).await, "Ada: again");

    assert!(agent.claim_task([]).await.unwrap().is_none());
    assert_eq!(list_unread(&agent).await, BTreeSet::new());
}

async fn an_incident_lists_the_messages_that_no_task_will_read(env: &TestEnv) {
    let agent = env.session("worker").await.unwrap();
    let mut expected = BTreeSet::new();

    for status in [TaskStatus::Completed, TaskStatus::Failed, TaskStatus::Cancelled] {
        let send = |message| agent.send_or_start(chat(status.word()), message);
        send("hello").await.unwrap();
        let id = send("again").await.unwrap().key;

        let fail = async |task: Arc<Task>| Err::<(), _>(Failure::fatal(answer_one(task).await?));
        match status {
            TaskStatus::Completed => drop(run_once(&agent, &id, async |_| Ok(())).await),
            TaskStatus::Failed => drop(run_once(&agent, &id, fail).await),
            _ => agent.cancel_task(&id, None).await.unwrap(),
        }
        expected.insert((id, if status == TaskStatus::Failed { 1 } else { 2 }));
    }

    assert!(agent.claim_task([]).await.unwrap().is_none());
    assert_eq!(list_unread(&agent).await, expected);
}
