//! Random operations on the board.

use agentcoord_core::board::{
    InheritInboxes, OpenThread, PostMessage, ReadInbox, ThreadPriority, ThreadStatus, UpdateThread,
};

use super::{Generator, Request, TAGS};

const ADDRESSES: [&str; 8] = [
    "ada",
    "agent:bob",
    "grace hopper",
    "Engineer",
    "role:Reviewer",
    "human:eve",
    "nobody",
    "agent:Engineer",
];

const READERS: [&str; 5] = ["agent:ada", "agent:ada-2", "agent:ada-3", "agent:bob", "agent:bob-2"];

impl Generator {
    pub(super) fn board_request(&mut self) -> Request {
        let actor = self.pick_actor();
        let known = self.known.threads.pick(&mut self.random);
        let thread = self.typed_id(known);

        match self.random.below(13) {
            0..3 => {
                let text = self.maybe(2, "hello\nthere".to_owned());
                let mut body = OpenThread::new("a question", text);
                body.id = self.random.id();
                body.message = body.message.is_some().then(|| self.random.id());
                body.priority = *self.random.pick(ThreadPriority::ALL).expect("not empty");
                body.tags = self.pick_strings(&TAGS, 2);
                body.link = self.maybe(3, "src/main.rs".to_owned());

                if body.message.is_some() {
                    body.to = self.pick_recipients();
                    body.mentions = self.pick_strings(&ADDRESSES, 2);
                }
                let key = format!("key {}", self.random.below(6));
                body.key = self.maybe(5, key);
                self.encode(actor, body.seal())
            }
            3..7 => {
                let mut body = PostMessage::new(thread, self.pick_string(&["an answer", "another"]));
                body.message = self.random.id();
                body.to = self.pick_recipients();
                body.mentions = self.pick_strings(&ADDRESSES, 2);
                let status = self.pick(ThreadStatus::ALL);
                body.status = self.maybe(5, status);
                let key = format!("key {}", self.random.below(6));
                body.key = self.maybe(5, key);
                self.encode(actor, body.seal())
            }
            7..9 => {
                let status = self.pick(ThreadStatus::ALL);
                let priority = self.pick(ThreadPriority::ALL);
                let tags = self.pick_strings(&TAGS, 2);
                let body = UpdateThread {
                    thread,
                    status: self.maybe(2, status),
                    priority: self.maybe(4, priority),
                    tags: self.maybe(4, tags),
                };
                self.encode(actor, body)
            }
            9..11 => {
                let body = InheritInboxes {
                    reader: self.pick_string(&READERS),
                    inboxes: self.pick_strings(&READERS, 4),
                    up_to: self.random.number() % 3_000,
                };
                self.encode(actor, body)
            }
            _ => {
                let up_to = self.random.number() % 3_000;
                self.encode(actor, ReadInbox { up_to })
            }
        }
    }

    /// Usually returns no recipients, because an unknown one makes the backend refuse the whole message.
    fn pick_recipients(&mut self) -> Vec<String> {
        if self.random.one_in(3) {
            self.pick_strings(&ADDRESSES, 2)
        } else {
            Vec::new()
        }
    }
}
