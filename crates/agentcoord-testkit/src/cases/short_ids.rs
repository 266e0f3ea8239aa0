//! Records whose IDs start with the same digits. In a queue of 100,000 tasks, there's usually such a pair.

use agentcoord_core::history::PruneHistory;
use agentcoord_core::ids::{Id, IdPrefix, SHORT_ID};
use agentcoord_core::task::{CompleteTask, NewTask, TaskStatus};

use crate::actor::{Scene, TestClient, expect_claimed, id_prefix};

/// Creates tasks whose IDs only differ in their last digit, so each key is a prefix of all the IDs.
async fn create_lookalikes(agent: &TestClient, count: usize) -> Vec<(String, Id)> {
    let mut tasks = Vec::new();
    for number in 0..count {
        let id: Id = format!("3f9a1c220b0d4000800000000000000{number}")
            .parse()
            .expect("a UUID");
        let mut task = NewTask::titled("a task");
        task.id = id.clone();
        tasks.push((agent.create(task).await, id));
    }
    tasks
}

/// Checks that a key always refers to its own record, even if it's also a prefix of another record's ID.
pub async fn a_key_refers_to_its_own_record(scene: Scene) {
    let ada = scene.agent("ada").await;

    // This uses every length that a key can have.
    for (key, full) in create_lookalikes(&ada, SHORT_ID + 1).await {
        assert_eq!(scene.task(&key).await.record.id, full, "reading {key}");

        let forms = [id_prefix(&key), IdPrefix::from(&full)];
        let keys = scene.store().tasks().keys(&forms).await.expect("the task exists");
        assert_eq!(keys, [key.as_str(); 2]);
    }
}

/// Checks that a task is claimed, completed and depended on by its key, even if that's a prefix of another task's ID.
pub async fn a_request_acts_on_the_task_whose_key_it_names(scene: Scene) {
    let ada = scene.agent("ada").await;
    let tasks = create_lookalikes(&ada, 2).await;
    let (key, full) = tasks[1].clone();

    let dependent = NewTask::titled("a dependent").depends_on(key.clone());
    let dependent = ada.create(dependent).await;

    let claim = expect_claimed(ada.claim_id(&key).await.expect("the task is pending"));
    assert_eq!(claim.key, key);
    ada.run(CompleteTask::new(key, full, claim.token, None))
        .await
        .expect("the task is claimed");

    assert_eq!(scene.task(&tasks[0].0).await.record.status, TaskStatus::Pending);
    assert_eq!(scene.task(&dependent).await.record.status, TaskStatus::Pending);
}

/// Checks that a task with a longer key can still be found by its ID once the task with the short key has been pruned.
pub async fn a_longer_key_outlives_the_short_one(scene: Scene) {
    let ada = scene.agent("ada").await;
    let tasks = create_lookalikes(&ada, 2).await;

    ada.complete(&ada.claim().await).await.expect("the task is claimed");
    let everything = PruneHistory { older_than: 0, keep: 0 };
    scene.system().await.run(everything).await.expect("accepted");

    let ids: Vec<Id> = tasks.iter().map(|(_, full)| full.clone()).collect();
    let found = scene.store().tasks_of(&ids).await.expect("readable");
    let keys: Vec<_> = found.into_iter().map(|task| task.map(|task| task.key)).collect();
    assert_eq!(keys, [None, Some(tasks[1].0.clone())]);
}
