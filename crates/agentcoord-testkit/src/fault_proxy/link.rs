//! A client's connection, the matching connection to the server, and the data in flight between them.
//!
//! This module moves bytes and applies the plan's faults. It never blocks, and never decides which faults are active.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags};
use rustix::net::connect_unspec;

use super::frames;
use super::plan::{Counts, Plan};

/// The pause between slices, which lets the reader see each one separately. There's no event to signal that the other
/// end has read something.
const SLICE_INTERVAL: Duration = Duration::from_micros(200);

/// The client and server connections, and the data in flight between them.
#[derive(Debug)]
pub(super) struct Link {
    /// `None` if the connection was reset while some of its requests were held.
    client: Option<TcpStream>,
    server: TcpStream,
    requests: Direction,
    replies: Direction,
    /// Complete requests that have not been sent yet.
    queue: VecDeque<Request>,
    /// Requests that the server hasn't replied to yet.
    pending: VecDeque<PendingReply>,
    /// Whether to stop sending requests. The link closes as soon as everything in `pending` has a reply.
    cut: bool,
    subscribed: bool,
    /// Replies that are held back until the whole round is complete.
    round: Vec<u8>,
    /// Whether the client is waiting for a round's replies.
    is_waiting: bool,
}

#[derive(Debug)]
struct Request {
    bytes: Vec<u8>,
    held: bool,
    /// Whether it was held.
    was_held: bool,
}

#[derive(Debug)]
struct PendingReply {
    /// How many confirmation messages a subscription is still expecting. This is 0 for all other requests.
    confirmations: usize,
    /// Whether the reply is dropped.
    cut: bool,
    was_held: bool,
}

impl Link {
    /// Connects an accepted client to a server.
    pub(super) fn new(client: TcpStream, server: TcpStream) -> io::Result<Self> {
        for stream in [&client, &server] {
            stream.set_nonblocking(true)?;
            // Each write must go out as its own packet, or the slices would be merged again.
            stream.set_nodelay(true)?;
        }
        Ok(Self {
            client: Some(client),
            server,
            requests: Direction::default(),
            replies: Direction::default(),
            queue: VecDeque::new(),
            pending: VecDeque::new(),
            cut: false,
            subscribed: false,
            round: Vec::new(),
            is_waiting: false,
        })
    }

    /// Moves all the data that's ready to move. Returns false if the link is finished and must be closed.
    pub(super) fn pump(&mut self, plan: &mut Plan, counts: &mut Counts) -> bool {
        if plan.half_open {
            return true;
        }

        let now = Instant::now();
        if let Some(client) = self.client.as_mut().filter(|_| !self.cut) {
            self.requests.read(client, now);
        }
        self.replies.read(&mut self.server, now);
        self.requests.deliver_due(now, plan.delay);
        self.replies.deliver_due(now, plan.delay);

        self.take_requests(plan, counts);
        self.send_requests(plan);
        self.take_replies(plan, counts);

        self.requests.write(&mut self.server, now, plan.slice);
        match &mut self.client {
            Some(client) => self.replies.write(client, now, plan.slice),
            None => self.replies.out.clear(),
        }

        self.propagate_eof(counts)
    }

    /// Splits the client's stream into requests. An incomplete request at the end is dropped, since no server would run
    /// it.
    fn take_requests(&mut self, plan: &mut Plan, counts: &mut Counts) {
        for mut bytes in frames::take_requests(&mut self.requests.arrived) {
            plan.request_edits.apply(&mut bytes);
            let held = plan.holds(&bytes);
            counts.held += usize::from(held);
            counts.rounds += usize::from(!self.is_waiting);
            self.is_waiting = true;
            self.queue.push_back(Request {
                bytes,
                held,
                was_held: false,
            });
        }
        if self.requests.is_drained() {
            self.requests.arrived.clear();
        }
    }

    /// Sends requests up to the first one that's held or cut.
    fn send_requests(&mut self, plan: &mut Plan) {
        while !self.cut && self.queue.front().is_some_and(|request| !request.held) {
            let Some(Request { bytes, was_held, .. }) = self.queue.pop_front() else {
                return;
            };
            if plan.cuts_request(&bytes) {
                self.cut = true;
            } else if let Some((command, rest)) = frames::parse_words(&bytes).split_first() {
                let subscribes = command.to_ascii_lowercase().ends_with(b"subscribe");
                self.subscribed |= subscribes;
                let confirmations = if subscribes { rest.len().max(1) } else { 0 };
                self.cut = plan.cuts_reply(&bytes);
                self.pending.push_back(PendingReply {
                    confirmations,
                    cut: self.cut,
                    was_held,
                });
                self.requests.out.extend(bytes);
            } else {
                // The server doesn't reply to an empty line.
                self.requests.out.extend(bytes);
            }
        }

        if self.cut {
            self.queue.clear();
            self.requests.in_flight.clear();
            self.requests.arrived.clear();
        }
    }

    /// Forwards replies up to the one that's cut.
    fn take_replies(&mut self, plan: &Plan, counts: &mut Counts) {
        for mut reply in frames::take_replies(&mut self.replies.arrived) {
            if self.cut && self.pending.is_empty() {
                return;
            }
            let answered = self.match_reply(&reply);
            counts.delivered += usize::from(answered.as_ref().is_some_and(|request| request.was_held));
            if !answered.is_some_and(|request| request.cut) {
                plan.reply_edits.apply(&mut reply);
                self.round.extend(reply);
            }
        }

        let is_answered = self.pending.is_empty() && self.queue.is_empty();
        if is_answered || !plan.in_rounds || self.replies.is_drained() {
            self.replies.out.append(&mut self.round);
            self.is_waiting &= !is_answered;
        }

        if self.replies.is_drained() {
            self.replies.out.append(&mut self.replies.arrived);
        }
    }

    /// Returns the request that a server frame replies to, or `None` for an unsolicited message.
    fn match_reply(&mut self, reply: &[u8]) -> Option<PendingReply> {
        let kind = frames::message_kind(reply).unwrap_or_default();
        let confirmation = kind.ends_with(b"subscribe");
        let message = confirmation || [&b"message"[..], b"pmessage", b"smessage"].contains(&kind);
        let request = self.pending.front_mut()?;
        if frames::is_push(reply) || (self.subscribed && message) {
            if !confirmation || request.confirmations == 0 {
                return None;
            }
            request.confirmations -= 1;
            if request.confirmations > 0 && !request.cut {
                return None;
            }
        }
        self.pending.pop_front()
    }

    /// Propagates a connection's EOF once all the data before it has arrived. Returns false if the link is finished.
    fn propagate_eof(&mut self, counts: &mut Counts) -> bool {
        let server_is_gone = self.replies.is_drained();
        let replies_flushed = self.replies.out.is_empty();
        if self.cut && replies_flushed && (self.pending.is_empty() || server_is_gone) {
            counts.cuts += 1;
            return false;
        }
        if server_is_gone && replies_flushed {
            return false;
        }

        let requests_flushed = self.queue.is_empty() && self.requests.out.is_empty();
        // Wait for the reply to a released request first, because a server may ignore a request that it reads together
        // with EOF.
        if self.requests.is_drained() && requests_flushed && !self.pending.iter().any(|request| request.was_held) {
            self.requests.close(&self.server);
        }
        true
    }

    pub(super) fn release(&mut self) {
        for request in self.queue.iter_mut().filter(|request| request.held) {
            request.held = false;
            request.was_held = true;
        }
    }

    /// Resets the connections. Held requests are treated as already in flight, so they survive, along with their
    /// connection to the server.
    pub(super) fn reset(mut self) -> Option<Self> {
        if let Some(client) = self.client.take() {
            abort(&client);
        }

        if self.queue.iter().any(|request| request.held) {
            self.requests.ended = true;
            return Some(self);
        }
        abort(&self.server);
        None
    }

    /// Adds the socket events after which [`Link::pump`] can move data.
    pub(super) fn watch<'a>(&'a self, now: Instant, sockets: &mut Vec<PollFd<'a>>) {
        let mut add = |stream: &'a TcpStream, from: &Direction, reads: bool, to: &Direction| {
            let mut events = PollFlags::empty();
            events.set(PollFlags::IN, reads && !from.ended);
            events.set(PollFlags::OUT, to.may_write(now));
            // Skip sockets with no events of interest, because their hangup would be reported over and over.
            if !events.is_empty() {
                sockets.push(PollFd::new(stream, events));
            }
        };

        if let Some(client) = &self.client {
            add(client, &self.requests, !self.cut, &self.replies);
        }
        add(&self.server, &self.replies, true, &self.requests);
    }

    /// Returns the next time at which [`Link::pump`] can move data without a socket event.
    pub(super) fn next_wakeup(&self, now: Instant, delay: Duration) -> Option<Instant> {
        let directions = [&self.requests, &self.replies];
        let arrivals = directions
            .iter()
            .filter_map(|direction| direction.in_flight.front())
            .map(|(read, _)| *read + delay);
        let slices = directions
            .iter()
            .filter(|direction| !direction.out.is_empty())
            .filter_map(|direction| direction.not_before);
        arrivals.chain(slices.filter(|at| *at > now)).min()
    }
}

impl Drop for Link {
    /// Shuts the connections down. Closing them isn't enough, because a process that was just forked holds copies of
    /// the sockets until it calls `exec`. A shutdown fails if the connection is already closed.
    fn drop(&mut self) {
        for stream in self.client.iter().chain([&self.server]) {
            drop(stream.shutdown(Shutdown::Both));
        }
    }
}

/// Resets a connection. Unlike `SO_LINGER`, this works even if another process has a copy of the socket.
pub(super) fn abort(stream: &TcpStream) {
    connect_unspec(stream).expect("a socket can be disconnected, even if its connection is closed");
}

/// The data in flight in one direction.
#[derive(Debug, Default)]
struct Direction {
    /// Data that has been read, with timestamps.
    in_flight: VecDeque<(Instant, Vec<u8>)>,
    /// Whether the writer has closed the connection.
    ended: bool,
    /// Data whose delay has passed, but that doesn't form a complete frame yet.
    arrived: Vec<u8>,
    /// Data that's ready to be written.
    out: Vec<u8>,
    not_before: Option<Instant>,
    closed: bool,
}

impl Direction {
    fn read(&mut self, from: &mut TcpStream, now: Instant) {
        let mut chunk = [0; 16 * 1024];
        while !self.ended {
            match from.read(&mut chunk) {
                Ok(0) => self.ended = true,
                Ok(length) => self.in_flight.push_back((now, chunk[..length].to_vec())),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                Err(_) => self.ended = true,
            }
        }
    }

    fn deliver_due(&mut self, now: Instant, delay: Duration) {
        while self.in_flight.front().is_some_and(|(read, _)| *read + delay <= now) {
            let Some((_, chunk)) = self.in_flight.pop_front() else {
                return;
            };
            self.arrived.extend(chunk);
        }
    }

    /// Returns whether the writer has closed the connection and all its data has arrived.
    fn is_drained(&self) -> bool {
        self.ended && self.in_flight.is_empty()
    }

    /// Returns whether there is data to write, and the pause after the previous slice is over.
    fn may_write(&self, now: Instant) -> bool {
        !self.out.is_empty() && self.not_before.is_none_or(|at| at <= now)
    }

    fn write(&mut self, to: &mut TcpStream, now: Instant, slice: Option<usize>) {
        while self.may_write(now) {
            let max_bytes = slice.unwrap_or(usize::MAX).min(self.out.len());
            match to.write(&self.out[..max_bytes]) {
                Ok(length) => {
                    self.out.drain(..length);
                    self.not_before = slice.map(|_| now + SLICE_INTERVAL);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return,
                // The reader has closed the connection, which the other direction detects.
                Err(_) => self.out.clear(),
            }
        }
    }

    /// Closes the connection for writing, once.
    fn close(&mut self, to: &TcpStream) {
        if !self.closed {
            self.closed = true;
            // Fails only when the reader has closed the connection, which the other direction detects.
            drop(to.shutdown(Shutdown::Write));
        }
    }
}
