//! Gives each [`Definition`] its handler, so that one worker can serve many.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::{Error, Result};
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::handler::HandlerResult;
use crate::task::{Definition, Failure, Task, TaskOutcome, encode_result};

type Start = Arc<dyn Fn(Arc<Task>) -> BoxFuture<'static, HandlerResult> + Send + Sync>;

/// The handlers of some [definitions](Definition). Pass them to [`Worker::run_routes`](super::Worker::run_routes).
///
/// A handler takes the task and its payload, and returns its result or any error. A task whose payload doesn't fit
/// fails without a retry. After [`Routes::with_state`], each handler also gets the state, as its last argument:
///
/// ```
/// use std::sync::Arc;
///
/// use agentcoord::prelude::*;
///
/// const GREET: Definition<String, String> = Definition::new("greet").with_cleanup();
///
/// struct App {
///     greeting: String,
/// }
///
/// async fn greet(_task: Arc<Task>, name: String, app: Arc<App>) -> anyhow::Result<String> {
///     Ok(format!("{}, {name}", app.greeting))
/// }
///
/// async fn apologize(_task: Arc<Task>, name: String, ended: TaskOutcome, _app: Arc<App>) -> anyhow::Result<()> {
///     println!("Sorry, {name}. Your greeting {}", ended.kind);
///     Ok(())
/// }
///
/// let app = App { greeting: "Hello".into() };
/// let routes = Routes::with_state(Arc::new(app)).route(GREET, greet).cleanup(GREET, apologize);
/// ```
#[derive(Clone)]
#[must_use = "routes do nothing until a worker runs them"]
pub struct Routes<S = ()> {
    state: S,
    table: RouteTable,
}

impl<S> fmt::Debug for Routes<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Routes").field(&self.table.tags()).finish()
    }
}

impl Default for Routes {
    fn default() -> Self {
        Self::new()
    }
}

impl Routes {
    /// Starts a list of handlers that share no state.
    pub fn new() -> Self {
        Self {
            state: (),
            table: RouteTable::default(),
        }
    }

    /// Adds a definition's handler.
    pub fn route<P, R, H, F, E>(mut self, definition: Definition<P, R>, handler: H) -> Self
    where
        P: DeserializeOwned + 'static,
        R: Serialize + 'static,
        H: FnOnce(Arc<Task>, P) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<R, E>> + Send + 'static,
        E: Into<Failure>,
    {
        self.table.add_handler(definition, handler);
        self
    }

    /// Adds the handler of a definition's [cleanups](Definition::with_cleanup). It also gets the outcome of the task
    /// that has failed or was cancelled.
    pub fn cleanup<P, R, H, F, E>(mut self, definition: Definition<P, R>, handler: H) -> Self
    where
        P: DeserializeOwned + 'static,
        H: FnOnce(Arc<Task>, P, TaskOutcome) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<Failure>,
    {
        self.table.add_cleanup(definition, handler);
        self
    }
}

impl<S: Send + Sync + 'static> Routes<Arc<S>> {
    /// Starts a list of handlers that all get `state`.
    pub fn with_state(state: Arc<S>) -> Self {
        Self {
            state,
            table: RouteTable::default(),
        }
    }

    /// Adds a definition's handler, which also gets the state.
    pub fn route<P, R, H, F, E>(mut self, definition: Definition<P, R>, handler: H) -> Self
    where
        P: DeserializeOwned + 'static,
        R: Serialize + 'static,
        H: FnOnce(Arc<Task>, P, Arc<S>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<R, E>> + Send + 'static,
        E: Into<Failure>,
    {
        let state = Arc::clone(&self.state);
        let with_state = move |task, payload| handler(task, payload, state);
        self.table.add_handler(definition, with_state);
        self
    }

    /// Adds the handler of a definition's [cleanups](Definition::with_cleanup). It also gets the outcome of the task
    /// that has failed or was cancelled, and the state.
    pub fn cleanup<P, R, H, F, E>(mut self, definition: Definition<P, R>, handler: H) -> Self
    where
        P: DeserializeOwned + 'static,
        H: FnOnce(Arc<Task>, P, TaskOutcome, Arc<S>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<Failure>,
    {
        let state = Arc::clone(&self.state);
        let with_state = move |task, payload, ended| handler(task, payload, ended, state);
        self.table.add_cleanup(definition, with_state);
        self
    }
}

impl<S> Routes<S> {
    /// Adds the handlers of `other`, which keep their own state. A worker refuses two handlers for one definition.
    pub fn merge<T>(mut self, other: Routes<T>) -> Self {
        self.table.0.extend(other.table.0);
        self
    }

    pub(crate) fn into_table(self) -> RouteTable {
        self.table
    }
}

/// Routes with their types erased.
#[derive(Clone, Default)]
pub(crate) struct RouteTable(Vec<Route>);

#[derive(Clone)]
struct Route {
    tag: String,
    timeout: Option<Duration>,
    /// The tag of its cleanups, if it has any.
    cleanup: Option<String>,
    start: Start,
}

impl RouteTable {
    fn add_handler<P, R, H, F, E>(&mut self, definition: Definition<P, R>, handler: H)
    where
        P: DeserializeOwned + 'static,
        R: Serialize + 'static,
        H: FnOnce(Arc<Task>, P) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<R, E>> + Send + 'static,
        E: Into<Failure>,
    {
        let settings = definition.settings;
        let start: Start = Arc::new(move |task| {
            let running = decode_payload(&task, settings.name).map(|payload| handler.clone()(task, payload));
            Box::pin(async move {
                let result = running?.await.map_err(Into::<Failure>::into)?;
                encode_result(&result).map_err(Failure::fatal)
            })
        });

        self.0.push(Route {
            tag: settings.name.to_owned(),
            timeout: settings.timeout,
            cleanup: settings.has_cleanup.then(|| settings.cleanup_tag()),
            start,
        });
    }

    fn add_cleanup<P, R, H, F, E>(&mut self, definition: Definition<P, R>, handler: H)
    where
        P: DeserializeOwned + 'static,
        H: FnOnce(Arc<Task>, P, TaskOutcome) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<Failure>,
    {
        let settings = definition.settings;
        let start: Start = Arc::new(move |task| {
            let handler = handler.clone();
            Box::pin(async move {
                let Some(ended) = task.ended_task().await? else {
                    return Err(Failure::fatal(
                        "it has a cleanup's tag, but no task's ending has created it",
                    ));
                };
                let running = decode_payload(&task, settings.name).map(|payload| handler(task, payload, ended))?;
                running.await.map(|()| None).map_err(Into::<Failure>::into)
            })
        });

        self.0.push(Route {
            tag: settings.cleanup_tag(),
            timeout: settings.cleanup_timeout,
            cleanup: None,
            start,
        });
    }

    pub(crate) fn tags(&self) -> Vec<String> {
        self.0.iter().map(|route| route.tag.clone()).collect()
    }

    pub(super) fn timeouts(&self) -> Vec<(String, Duration)> {
        let with_timeout = |route: &Route| Some((route.tag.clone(), route.timeout?));
        self.0.iter().filter_map(with_timeout).collect()
    }

    /// Refuses routes that would claim other workers' tasks, or leave some of their own waiting forever.
    pub(super) fn validate(&self) -> Result<()> {
        let tags = self.tags();
        if tags.is_empty() {
            return Err(Error::invalid("routes", "none", "at least one, from `Routes::route`"));
        }

        for (index, route) in self.0.iter().enumerate() {
            if tags[..index].contains(&route.tag) {
                let allowed = "one handler for each name; this one has two";
                return Err(Error::invalid("routes", &route.tag, allowed));
            }
            if route.cleanup.as_ref().is_some_and(|tag| !tags.contains(tag)) {
                let allowed = "a handler for this definition's cleanups too; add one with `Routes::cleanup`";
                return Err(Error::invalid("routes", &route.tag, allowed));
            }
        }
        Ok(())
    }

    /// Starts the handler that a task's tags select.
    pub(super) fn start(&self, task: Arc<Task>) -> BoxFuture<'static, HandlerResult> {
        let tags = &task.detail().task.tags;
        let matching = Vec::from_iter(self.0.iter().filter(|route| tags.contains(&route.tag)));

        if let [route] = matching[..] {
            return (route.start)(task);
        }
        let failure = Failure::fatal(format!(
            "its tags must name exactly one of the worker's definitions, but they are: {}",
            tags.join(", ")
        ));
        Box::pin(std::future::ready(Err(failure)))
    }
}

fn decode_payload<P: DeserializeOwned>(task: &Task, name: &str) -> Result<P, Failure> {
    task.payload().map_err(|error| {
        // During a deploy, the next attempt may reach a worker that takes them.
        if task.detail().arguments.is_some() {
            return Failure::retry(error.to_string());
        }
        Failure::fatal(format!(
            "the payload doesn't fit `{name}`: {error}; make the type accept it and retry the task, or create a new one"
        ))
    })
}
