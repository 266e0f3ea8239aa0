//! Keeps a future going while its caller isn't polling it.
//!
//! A program may start a call and then leave it alone, as a stream does with the futures in its buffer, or a `select!`
//! loop while one of its arms is running. If that call held an async lock, or had a place in line for one, every other
//! call would wait for it forever. So whatever calls share is only ever locked inside [`keep_polling`].

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tracing::Instrument;

use crate::spawn::spawn_on;

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Awaits `work`. If it doesn't finish at once, a task of its own polls it too.
///
/// Unlike `tokio::spawn`, this keeps concurrent calls in order, and dropping it has dropped `work` by the time that
/// returns.
pub async fn keep_polling<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    let (sender, mut output) = oneshot::channel();
    drive(Box::pin(async move { drop(sender.send(work.await)) })).await;
    output.try_recv().expect("finished work has an output")
}

async fn drive(mut work: Work) {
    if poll_fn(|context| Poll::Ready(work.as_mut().poll(context).is_ready())).await {
        return;
    }

    let job = DropWork(Arc::new(Job {
        work: Mutex::new(Ok(Some(work))),
        pollers: Arc::default(),
    }));
    if let Ok(runtime) = Handle::try_current() {
        let job = Arc::clone(&job.0);
        spawn_on(
            &runtime,
            poll_fn(move |context| job.poll(Poller::Background, context)).in_current_span(),
        );
    }

    poll_fn(|context| job.0.poll(Poller::Caller, context)).await;
    if let Err(panic) = job.0.take() {
        resume_unwind(panic);
    }
}

#[derive(Clone, Copy)]
enum Poller {
    Caller,
    Background,
}

struct Job {
    /// This is `None` once the work is over, and has its panic if that's how it ended.
    work: Mutex<std::thread::Result<Option<Work>>>,
    pollers: Arc<Pollers>,
}

impl Job {
    fn poll(&self, poller: Poller, context: &Context<'_>) -> Poll<()> {
        lock(&self.pollers.0)[poller as usize] = Some(context.waker().clone());
        let waker = Waker::from(Arc::clone(&self.pollers));

        let mut state = lock(&self.work);
        if let Ok(Some(work)) = &mut *state {
            let poll = AssertUnwindSafe(|| work.as_mut().poll(&mut Context::from_waker(&waker)));
            match catch_unwind(poll) {
                Ok(Poll::Pending) => return Poll::Pending,
                ended => *state = ended.map(|_| None),
            }
            waker.wake();
        }
        Poll::Ready(())
    }

    fn take(&self) -> std::thread::Result<Option<Work>> {
        std::mem::replace(&mut lock(&self.work), Ok(None))
    }
}

/// Drops a job's work, which ends its task.
struct DropWork(Arc<Job>);

impl Drop for DropWork {
    fn drop(&mut self) {
        drop(self.0.take());
        self.0.pollers.wake_by_ref();
    }
}

#[derive(Default)]
struct Pollers(Mutex<[Option<Waker>; 2]>);

impl Wake for Pollers {
    fn wake(self: Arc<Self>) {
        let wakers = std::mem::take(&mut *lock(&self.0));
        wakers.into_iter().flatten().for_each(Waker::wake);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn poll_once(future: &mut (impl Future + Unpin)) {
        poll_fn(|context| Poll::Ready(Pin::new(&mut *future).poll(context).is_ready())).await;
    }

    #[tokio::test]
    async fn work_that_is_left_alone_releases_its_lock() {
        let shared = Arc::new(tokio::sync::Mutex::new(0));
        let held = shared.lock().await;
        let next = Arc::clone(&shared);
        let mut left_alone = Box::pin(keep_polling(async move { *next.lock().await += 1 }));
        poll_once(&mut left_alone).await;
        drop(held);

        assert_eq!(*shared.lock().await, 1);
        left_alone.await;
    }

    #[tokio::test]
    async fn work_is_dropped_with_its_caller() {
        let (sender, receiver) = oneshot::channel::<()>();
        let mut waiting = Box::pin(keep_polling(receiver));
        poll_once(&mut waiting).await;

        drop(waiting);
        assert!(sender.is_closed());
    }

    #[tokio::test]
    #[should_panic(expected = "in the background")]
    async fn a_panic_reaches_the_caller() {
        let (start, started) = oneshot::channel::<()>();
        let (end, ended) = oneshot::channel::<()>();
        let mut panicking = Box::pin(keep_polling(async move {
            let _end = end;
            assert!(started.await.is_ok(), "in the background");
        }));
        poll_once(&mut panicking).await;

        drop(start);
        assert!(ended.await.is_err());
        panicking.await;
    }
}
