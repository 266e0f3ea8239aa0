//! Random operations on chats, which follow the oracle's records so that some end with messages to pass on.

use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::{
    CancelTask, ClaimTask, CompleteTask, CreateTasks, EditTask, FailTask, RedriveTask, TaskStatus,
};
use agentcoord_core::workflow::{SaveStep, SendToTask, StepKind};

use super::operations::{Generator, Request};

const TOPICS: [&str; 2] = ["pages", "a/ü"];

impl Generator {
    pub(super) fn chat_request(&mut self) -> Request {
        let chats = self
            .known
            .cleanups
            .tasks
            .iter()
            .filter(|(_, task)| task.is_chat.is_some());
        let Some((key, task)) = chats.max_by_key(|(_, task)| task.created_seq()) else {
            return self.send_to_key(None);
        };
        let (key, task) = (key.clone(), task.clone());

        // A key can be stuck behind a cleanup or a group for a long time, so a new one often takes its place.
        let can_run = task.token.is_some() || task.status == TaskStatus::Pending;
        if !can_run && self.random.one_in(2) {
            self.send_to_key(None)
        } else if (can_run && task.messages_sent < Some(2)) || self.random.one_in(5) {
            self.send_to_key(task.key)
        } else {
            self.continue_chat(key, task)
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
            (Some(token), choice) if choice == 2 || task.has_history.is_some() => {
                self.encode(actor, CompleteTask::new(key, task.id, token, None))
            }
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

    fn send_to_key(&mut self, name: Option<String>) -> Request {
        let name = name.unwrap_or_else(|| format!("chat/ü{}", self.random.below(100)));
        let mut task = self.new_task().key(name);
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
