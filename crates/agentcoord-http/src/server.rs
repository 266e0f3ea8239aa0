//! Accepts connections, and closes idle ones so that they can't use up the process's file descriptors.

use std::error::Error;
use std::io::ErrorKind;
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::activity::{Activity, RequestBody};

/// This leaves most of macOS's default limit of 256 open files for real work.
const MAX_IDLE_CONNECTIONS: usize = 64;
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a client has to send its request before its connection may be closed to make room. Without this, clients
/// that connect at the same time would push each other out.
const GRACE_PERIOD: Duration = Duration::from_millis(250);
/// How often to look for connections that have timed out.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait when there's no room for another connection.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Responds to HTTP requests with `handler`, until the future is dropped.
pub async fn serve<H, F, B>(listener: TcpListener, handler: H) -> !
where
    H: Fn(Request<RequestBody>) -> F + Clone + Send + 'static,
    F: Future<Output = Result<Response<B>, !>> + Send + 'static,
    B: Body<Data: Send, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let mut connections = Connections::default();

    loop {
        let stream = connections.accept(&listener).await;
        let activity = Activity::new();
        let task = tokio::spawn(serve_connection(stream, activity.clone(), handler.clone()));

        connections.0.push(Connection { task, activity });
    }
}

async fn serve_connection<H, F, B>(stream: TcpStream, activity: Activity, handler: H)
where
    H: Fn(Request<RequestBody>) -> F,
    F: Future<Output = Result<Response<B>, !>>,
    B: Body<Error: Into<Box<dyn Error + Send + Sync>>> + 'static,
{
    let service = service_fn(move |request: Request<Incoming>| {
        let activity = activity.clone();
        let response = handler(request.map(|body| activity.track(body)));

        async move {
            let response = response.await;
            activity.set_idle();
            response
        }
    });

    let served = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
    if let Err(error) = served.await {
        tracing::debug!(%error, "an HTTP connection failed");
    }
}

/// An open connection. Dropping it closes it.
struct Connection {
    task: JoinHandle<()>,
    activity: Activity,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Default)]
struct Connections(Vec<Connection>);

impl Connections {
    /// Waits for the next client, and closes idle connections in the meantime. No failure to accept one is final.
    async fn accept(&mut self, listener: &TcpListener) -> TcpStream {
        loop {
            self.close_idle_for(IDLE_TIMEOUT);
            if !self.enforce_idle_limit() {
                sleep(RETRY_DELAY).await;
                continue;
            }

            match timeout(SWEEP_INTERVAL, listener.accept()).await {
                Ok(Ok((stream, _))) => return stream,
                // The client gave up before we got to it.
                Ok(Err(error)) if matches!(error.kind(), ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset) => {
                }
                Ok(Err(error)) => {
                    // The process has most likely run out of file descriptors, so free as many as we can.
                    tracing::debug!(%error, "could not accept a connection");
                    self.close_idle_for(GRACE_PERIOD);
                    sleep(RETRY_DELAY).await;
                }
                Err(_elapsed) => {}
            }
        }
    }

    /// Closes the connections that have been idle for at least `limit`, and forgets those that the client has closed.
    fn close_idle_for(&mut self, limit: Duration) {
        self.0.retain(|Connection { task, activity }| {
            !task.is_finished() && activity.idle_time().is_none_or(|time| time < limit)
        });
    }

    /// Closes the connections that have been idle the longest, until few enough are left. Returns false if they're all
    /// too recent to close.
    fn enforce_idle_limit(&mut self) -> bool {
        loop {
            let idle: Vec<(Duration, usize)> = self
                .0
                .iter()
                .enumerate()
                .filter_map(|(index, connection)| Some((connection.activity.idle_time()?, index)))
                .collect();
            if idle.len() <= MAX_IDLE_CONNECTIONS {
                return true;
            }

            match idle.into_iter().max() {
                Some((time, index)) if time >= GRACE_PERIOD => drop(self.0.remove(index)),
                _ => return false,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::net::SocketAddr;
    use std::sync::Arc;

    use http_body_util::BodyExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::sync::{Semaphore, mpsc};

    use super::*;

    const REQUEST: &str = "POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}";

    /// A server that only responds when the test lets it.
    struct Server {
        address: SocketAddr,
        received: mpsc::UnboundedReceiver<()>,
        responses: Arc<Semaphore>,
    }

    impl Server {
        async fn start() -> io::Result<Self> {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let (sender, received) = mpsc::unbounded_channel();
            let responses = Arc::new(Semaphore::new(0));
            let server = Self {
                address: listener.local_addr()?,
                received,
                responses: Arc::clone(&responses),
            };

            tokio::spawn(serve(listener, move |request: Request<RequestBody>| {
                let sender = sender.clone();
                let responses = Arc::clone(&responses);
                async move {
                    request.into_body().collect().await.expect("a body");
                    sender.send(()).expect("a running test");
                    responses.acquire().await.expect("an open semaphore").forget();
                    Ok(Response::new(String::new()))
                }
            }));
            Ok(server)
        }

        async fn send(&self, text: &str) -> io::Result<TcpStream> {
            let mut stream = TcpStream::connect(self.address).await?;
            stream.write_all(text.as_bytes()).await?;
            Ok(stream)
        }
    }

    /// Waits for a response, and returns false if the connection is closed instead.
    async fn gets_response(stream: &mut TcpStream) -> bool {
        matches!(stream.read(&mut [0; 1024]).await, Ok(1..))
    }

    #[tokio::test]
    async fn stalled_clients_time_out_but_a_slow_response_does_not() -> io::Result<()> {
        let mut server = Server::start().await?;
        let mut stalled = Vec::new();
        for length in [0, 10, REQUEST.len() - 1] {
            stalled.push(server.send(&REQUEST[..length]).await?);
        }
        let mut waiting = server.send(REQUEST).await?;
        server.received.recv().await;

        tokio::time::pause();
        sleep(IDLE_TIMEOUT * 2).await;
        server.responses.add_permits(1);

        for stream in &mut stalled {
            assert!(!gets_response(stream).await);
        }
        tokio::time::resume();
        assert!(gets_response(&mut waiting).await);

        // It's idle again after the response.
        tokio::time::pause();
        assert!(!gets_response(&mut waiting).await);
        Ok(())
    }

    #[tokio::test]
    async fn only_the_oldest_idle_connection_makes_room() -> io::Result<()> {
        let mut server = Server::start().await?;
        let mut busy = server.send(REQUEST).await?;
        server.received.recv().await;

        let mut idle = Vec::new();
        for _ in 0..=MAX_IDLE_CONNECTIONS {
            idle.push(server.send("").await?);
        }
        assert!(!gets_response(&mut idle.remove(0)).await);

        server.responses.add_permits(1 + MAX_IDLE_CONNECTIONS);
        assert!(gets_response(&mut busy).await);
        let newest = idle.last_mut().expect("a connection");
        newest.write_all(REQUEST.as_bytes()).await?;
        assert!(gets_response(newest).await);
        Ok(())
    }

    #[tokio::test]
    async fn burst_of_real_requests_is_served_in_full() -> io::Result<()> {
        let mut server = Server::start().await?;

        // These calls block, so the server finds all of the connections waiting at once.
        let mut clients = Vec::new();
        for _ in 0..MAX_IDLE_CONNECTIONS + 20 {
            let mut client = std::net::TcpStream::connect(server.address)?;
            io::Write::write_all(&mut client, REQUEST.as_bytes())?;
            client.set_nonblocking(true)?;
            clients.push(TcpStream::from_std(client)?);
        }
        for _ in &clients {
            server.received.recv().await;
        }
        server.responses.add_permits(clients.len());

        for client in &mut clients {
            assert!(gets_response(client).await);
        }
        Ok(())
    }
}
