//! Editing a task from a session.

use agentcoord::NewTask;

use crate::support::test_env::TestEnv;

#[tokio::test]
async fn concurrent_edits_of_different_fields_all_take_effect() {
    let env = TestEnv::sqlite();
    let ada = env.session("ada").await.unwrap();
    let bob = env.session("bob").await.unwrap();
    let id = ada.create_task(NewTask::titled("Old")).await.unwrap().key;

    tokio::try_join!(
        ada.edit_task(&id, |task| task.title("New")),
        bob.edit_task(&id, |task| task.priority(5).description(Some("Details".to_owned()))),
    )
    .unwrap();

    let task = ada.claim_task_by_id(&id).await.unwrap();
    assert_eq!((task.title(), task.detail().task.priority), ("New", 5));
    assert_eq!(task.detail().description.as_deref(), Some("Details"));
}
