//! A task's input: it's one value, which is stored once, replaced whole and returned with the claim.

use agentcoord_core::limits;
use agentcoord_core::op::Verb;
use agentcoord_core::task::{CreateTasks, NewTask};

use super::history::{PRUNE_ALL, prune};
use crate::actor::Scene;

fn with_payload(json: String) -> NewTask {
    let mut task = NewTask::titled("Index");
    task.payload = Some(json);
    task
}

/// Checks that a worker needs no further read, unless the input would make the reply too large.
pub async fn a_small_input_comes_with_its_claim(scene: Scene) {
    let ada = scene.agent("ada").await;
    let large = "1".repeat(limits::CLAIMED_INPUT_BYTES as usize);

    for (json, comes_with_claim) in [("7", true), (&large, false)] {
        ada.create(with_payload(json.to_owned())).await;
        let claim = ada.claim().await;
        let read_payload = async || scene.store().claimed(&claim).await.expect("readable").payload;
        assert_eq!(read_payload().await.as_deref(), Some(json));

        // From here on, only the reply can have it.
        ada.complete(&claim).await.expect("claimed");
        prune(&scene.system().await, PRUNE_ALL).await;
        assert_eq!(read_payload().await.is_some(), comes_with_claim);
    }
}

/// Checks that a repeat leaves nothing behind, which no task would ever delete.
pub async fn a_repeated_request_stores_no_blobs(scene: Scene) {
    let ada = scene.agent("ada").await;
    let task = |key: &str| with_payload("7".to_owned()).description("Do it").key(key);
    ada.create(task("old")).await;

    let request = CreateTasks::new(vec![task("first"), task("old"), task("last")]);
    let names = Vec::from_iter(request.blobs().into_iter().map(|blob| blob.name));
    ada.run(request).await.expect("accepted");

    let blobs = scene.store().engine().blobs(&names).await.expect("readable");
    let stored = Vec::from_iter(blobs.iter().map(Option::is_some));
    assert_eq!(stored, [true, true, false, false, true, true]);
}

/// Checks that a waiting task gets the parameters that go with its new payload, as after a deploy.
pub async fn a_merge_replaces_the_whole_input(scene: Scene) {
    let ada = scene.agent("ada").await;
    let request = |json: &str, module: &str, parameters: &[&str]| {
        let mut task = with_payload(json.to_owned()).key("doc 1").queue_rerun();
        task.options_mut().module = Some(module.to_owned());
        task.options_mut().parameters = Some(crate::actor::strings(parameters));
        task
    };

    let key = ada.create(request("1", "jobs", &["doc"])).await;
    assert_eq!(ada.create(request("2", "app.jobs", &["tenant", "doc"])).await, key);

    let detail = scene.detail(&key).await;
    assert_eq!(
        (detail.payload.as_deref(), detail.module.as_deref()),
        (Some("2"), Some("app.jobs"))
    );
    assert_eq!(detail.parameters, ["tenant", "doc"]);
}

/// Checks a program that clones one request. A merge leaves its ID free, so a later task can get it.
pub async fn requests_with_one_id_have_their_own_inputs(scene: Scene) {
    let ada = scene.agent("ada").await;
    let rerun = |json: &str| with_payload(json.to_owned()).key("doc 1").queue_rerun();
    let first = ada.create(rerun("1")).await;

    let mut request = rerun("2");
    assert_eq!(ada.create(request.clone()).await, first);
    ada.claim().await;
    request.payload = Some("3".to_owned());
    let second = ada.create(request).await;

    assert_eq!(scene.detail(&first).await.payload.as_deref(), Some("2"));
    assert_eq!(scene.detail(&second).await.payload.as_deref(), Some("3"));
}
