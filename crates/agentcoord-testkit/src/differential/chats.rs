//! Random operations on chats, which follow the oracle's records so that some end with messages to pass on.

use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::{
    CancelTask, ClaimTask, CompleteTask, CreateTasks, EditTask, FailTask, RedriveTask, TaskStatus,
};
use agentcoord_core::workflow::{SaveStep, SendToTask, StepKind};

use super::operations::{Generator, Request};

const KEYS: [&str; 2] = ["chat/1", "chat/ü"];
const TOPICS: [&str; 2] = ["pages", "a/ü"];

impl Generator {
    pub(super) fn chat_request(&mut self) -> Request {
        let is_open = |task: &TaskRecord| !task.status.is_final() || task.status == TaskStatus::Failed;
        let tasks = self.known.cleanups.tasks.iter();
        let chats = Vec::from_iter(tasks.filter(|(_, task)| task.is_chat.is_some() && is_open(task)));
        let chosen = self.random.pick(&chats).map(|&(key, task)| (key.clone(), task.clone()));

        match chosen {
            Some((key, task)) if !self.random.one_in(3) => self.continue_chat(key, task),
            _ => self.send_to_key(),
        }
    }

    fn continue_chat(&mut self, key: String, task: TaskRecord) -> Request {
        let actor = self.pick_owner(task.session);
        match (task.token, self.random.below(12)) {
            (_, 0) => {
                let body = EditTask::new(task.id).description(Some("edited".to_owned()));
                self.encode(actor, body)
            }
            (Some(token), 1) => {
                let body = FailTask::new(key, token, "no luck".to_owned(), false, "{}".to_owned());
                self.encode(actor, FailTask { chance: 0, ..body })
            }
            (Some(token), 2..7) => self.encode(actor, CompleteTask::new(key, task.id, token, None)),
            (Some(token), _) => {
                let number = self.pick(&[1, 1, 2]);
                let mut body = SaveStep::new(task.id, token, StepKind::Receive { number }, format!("turn {number}"));
                body.blob = Some(self.random.id());
                body.value = Some("[1]".to_owned());
                self.encode(actor, body)
            }
            (None, 2..) if task.status == TaskStatus::Pending => {
                let body = ClaimTask {
                    id: Some(key),
                    ..ClaimTask::new(Vec::new())
                };
                self.encode(actor, body)
            }
            (None, 2..) if task.status == TaskStatus::Failed => self.encode(actor, RedriveTask::new(key)),
            (None, _) => self.encode(actor, CancelTask::new(key, None)),
        }
    }

    fn send_to_key(&mut self) -> Request {
        let mut task = self.new_task().key(self.pick(&KEYS));
        task.requires = Vec::new();
        let mut task = self.add_groups(vec![task], 8, false).tasks.remove(0);
        task.options_mut().definition = self.maybe(12, "chat".to_owned());

        let actor = self.pick_actor();
        if self.random.one_in(10) {
            return self.encode(actor, CreateTasks::new(vec![task.queue_rerun()]));
        }

        let key = format!("message {}", self.random.below(6));
        let mut body = SendToTask::to_key(task, "1".to_owned(), self.maybe(3, key));
        body.blob = self.random.id();
        body.topic = self.pick_topic();
        self.encode(actor, body)
    }

    pub(super) fn pick_topic(&mut self) -> Option<String> {
        let topic = self.pick(&TOPICS).to_owned();
        self.maybe(3, topic)
    }
}
