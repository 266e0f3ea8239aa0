//! A program can land a branch through `agentcoord-land` alone.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::settings::{Overrides, Settings};
use agentcoord_caller::{Invocation, NoticeLog};
use agentcoord_git::Checkout;
use agentcoord_land::{LandContext, LandingWorker, Options, Plan, Queue, Request, TaskChoice};
use agentcoord_util::environment::Environment;

use crate::support::project::Project;

#[tokio::test]
async fn branch_lands_and_completes_its_task_without_the_cli() {
    let project = Project::new("branch ann").with_variable("AGENTCOORD_BACKEND", "sqlite");
    let task = project.sh("ann", "agentcoord tasks add one -o id");
    project.sh("ann", "git config user.name t; git config user.email t@example.invalid");
    // Git inherits this process's environment, and with it the settings of whoever runs the tests.
    project.sh("ann", "git config commit.gpgSign false; git config core.hooksPath none");
    project.sh("ann", "agentcoord tasks claim --branch; change a a");

    let environment = Environment::fixed([
        ("HOME", project.path("home").display().to_string()),
        ("PATH", std::env::var("PATH").unwrap()),
        ("AGENTCOORD_BACKEND", "sqlite".to_owned()),
        ("AGENTCOORD_CHECK", "test -e a".to_owned()),
    ]);
    let checkout = &Checkout::discover(&project.path("ann")).unwrap();
    let settings = Settings::resolve(&Overrides::in_dir(&checkout.root), &environment).unwrap();
    let queue = &Queue::open(&checkout.root, &settings).unwrap();
    let invocation = &Invocation::new(settings, Arc::new(NoticeLog::default()));
    let context = LandContext::new(invocation, checkout, queue);

    let request = Request {
        caller: None,
        task: TaskChoice::Default,
        options: Options::default(),
        may_revert: false,
        may_only_wait: false,
        max_fetch_time: Duration::ZERO,
    };
    let Plan::Submit(draft) = context.plan(request).await.unwrap() else {
        panic!("the branch isn't ready");
    };
    let id = draft.submit(context).await.unwrap().id;
    let worker = LandingWorker::start(context, id.clone()).unwrap();
    worker.run(|error| panic!("{error}")).await.unwrap();

    assert_eq!(queue.get(&id).unwrap().completed_task, Some(task));
    assert_eq!(project.log(), "start, a");
}
