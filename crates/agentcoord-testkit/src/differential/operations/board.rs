//! Random operations on the board.

use agentcoord_core::board::{OpenThread, PostMessage, ReadInbox, ThreadPriority, ThreadStatus, UpdateThread};

use super::{Asked, Generator, TAGS};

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

impl Generator {
    pub(super) fn board(&mut self) -> Asked {
        let actor = self.actor();
        let known = self.known.threads.pick(&mut self.random);
        let thread = self.typed(known);
        match self.random.below(10) {
            0..3 => {
                let text = self.maybe(2, "hello\nthere".to_owned());
                let mut body = OpenThread::new("a question", text);
                body.id = self.random.id();
                body.message = body.message.is_some().then(|| self.random.id());
                body.priority = *self.random.pick(ThreadPriority::ALL).expect("not empty");
                body.tags = self.some(&TAGS, 2);
                body.link = self.maybe(3, "src/main.rs".to_owned());
                if body.message.is_some() {
                    body.to = self.addressees();
                    body.mentions = self.some(&ADDRESSES, 2);
                }
                let key = format!("key {}", self.random.below(6));
                body.key = self.maybe(5, key);
                self.ask(actor, body.seal())
            }
            3..7 => {
                let mut body = PostMessage::new(thread, self.one(&["an answer", "another"]));
                body.message = self.random.id();
                body.to = self.addressees();
                body.mentions = self.some(&ADDRESSES, 2);
                let status = self.one_of(ThreadStatus::ALL);
                body.status = self.maybe(5, status);
                let key = format!("key {}", self.random.below(6));
                body.key = self.maybe(5, key);
                self.ask(actor, body.seal())
            }
            7..9 => {
                let (status, priority) = (self.one_of(ThreadStatus::ALL), self.one_of(ThreadPriority::ALL));
                let tags = self.some(&TAGS, 2);
                let body = UpdateThread {
                    thread,
                    status: self.maybe(2, status),
                    priority: self.maybe(4, priority),
                    tags: self.maybe(4, tags),
                };
                self.ask(actor, body)
            }
            _ => {
                let up_to = self.random.number() % 3_000;
                self.ask(actor, ReadInbox { up_to })
            }
        }
    }

    /// Usually returns no recipients, because an unknown one makes the backend refuse the whole message.
    fn addressees(&mut self) -> Vec<String> {
        if self.random.one_in(3) {
            self.some(&ADDRESSES, 2)
        } else {
            Vec::new()
        }
    }
}
