//! A session: everything that an agent does.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use agentcoord::backend::{BackendChoice, Durability, EngineKind};
use agentcoord::core::board::{Mail, ThreadPriority};
use agentcoord::core::{json, limits};
use agentcoord::session::SessionBuilder;
use agentcoord::task::NewTask;
use agentcoord::workflow::Letter;
use agentcoord::{CoordinationClient, Error};
use agentcoord_system::files::real;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::approval::{Approval, read_approvers};
use crate::call::Call;
use crate::closing::{Closer, OpenSession};
use crate::convert::{self, in_range, moment, not_negative, seconds, time_limit};
use crate::directory::CurrentDirectory;
use crate::error::{CallError, ended};
use crate::interpreter::{from_list, without_collector};
use crate::lock::{Lock, Terms, Within};
use crate::new_task::{TaskOptions, to_new_tasks};
use crate::outcome;
use crate::permit::Permit;
use crate::runtime::Owned;
use crate::task::Task;
use crate::writer::Writer;

/// Opens a session. An isolated one ignores the variables as well as the settings files.
#[pyfunction]
#[expect(clippy::too_many_arguments, reason = "they are keywords in Python")]
#[pyo3(signature = (*, name, role, capabilities, directory, state_dir, working_on = None, redis_url = None, backend = None, durability = None, namespace = None, approvers = None, revoked_approvers = None, ignores_files = false, is_isolated = false))]
pub(crate) fn open(
    name: String,
    role: String,
    #[pyo3(from_py_with = from_list)] capabilities: Vec<String>,
    directory: Option<PathBuf>,
    state_dir: Option<PathBuf>,
    working_on: Option<String>,
    redis_url: Option<String>,
    backend: Option<String>,
    durability: Option<String>,
    namespace: Option<String>,
    approvers: Option<PathBuf>,
    revoked_approvers: Option<PathBuf>,
    ignores_files: bool,
    is_isolated: bool,
) -> Call {
    let follows_current_directory = directory.is_none();
    // If there's no current directory, opening the session will say so.
    let directory = directory
        .or_else(|| real(Path::new(".")).ok())
        .unwrap_or_else(|| ".".into());

    let open = async move {
        let mut builder = CoordinationClient::session(name).role(role).dir(&directory);
        builder = capabilities.into_iter().fold(builder, SessionBuilder::capability);
        if let Some(what) = working_on {
            builder = builder.working_on(what);
        }
        if ignores_files {
            builder = builder.without_settings_files();
        }
        if is_isolated {
            builder = builder.isolated();
        }
        if let Some(name) = backend {
            let invalid = || Error::invalid("backend", &name, "one of auto, sqlite, redis, fallback");
            builder = builder.backend(BackendChoice::from_name(&name).ok_or_else(invalid)?);
        }
        if let Some(name) = durability {
            let invalid = || Error::invalid("durability", &name, "one of process, power");
            builder = builder.durability(Durability::from_name(&name).ok_or_else(invalid)?);
        }
        if let Some(url) = redis_url {
            builder = builder.redis_url(url);
        }
        if let Some(namespace) = namespace {
            builder = builder.namespace(namespace);
        }
        if let Some(dir) = state_dir {
            builder = builder.state_dir(dir);
        }
        if let Some(approvers) = read_approvers(approvers, revoked_approvers)? {
            builder = builder.approvers(approvers);
        }

        let client = builder.await?;
        let config = client.connection().config();
        Ok(Session {
            kept: std::sync::Mutex::default(),
            current_directory: follows_current_directory.then(|| CurrentDirectory::new(directory, &config.root)),
            first_name: client.name().to_owned(),
            open: Owned::new(OpenSession::new(client)),
        })
    };
    Call::new(open).shielded()
}

/// Converts the current workspace from an earlier format, once that release's processes have stopped.
#[pyfunction]
pub(crate) fn upgrade_workspace() -> Call {
    Call::new(async {
        let builder = CoordinationClient::session("worker");
        Ok(builder.upgrade_workspace().await?)
    })
}

/// An open session. It can be used from any thread or event loop in its process.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Session {
    open: Owned<Arc<OpenSession>>,
    /// The only name that a forked process can read.
    first_name: String,
    /// `None` if the session was given a directory.
    current_directory: Option<CurrentDirectory>,
    kept: std::sync::Mutex<Vec<Py<PyAny>>>,
}

impl Session {
    /// Fails if the session has ended permanently.
    pub(crate) fn usable(&self, py: Python<'_>) -> PyResult<&Arc<OpenSession>> {
        let open = self.open.get(py)?;
        if open.sessions.has_ended() {
            return Err(ended(py, &format!("{}'s session has ended", self.name(py))));
        }
        Ok(open)
    }

    /// Returns a client for reads, which work between sessions too.
    pub(crate) fn client(&self, py: Python<'_>) -> PyResult<CoordinationClient> {
        Ok(self.usable(py)?.sessions.current())
    }

    /// Returns a client for a read that waits, during which the calling handler doesn't count as hung.
    pub(crate) fn waiting_client(&self, py: Python<'_>) -> PyResult<CoordinationClient> {
        let client = self.writer(py)?.first_session();
        if client.is_lost() { self.client(py) } else { Ok(client) }
    }

    pub(crate) fn writer(&self, py: Python<'_>) -> PyResult<Writer> {
        Writer::new(py, self.usable(py)?)
    }

    pub(crate) fn resolve(&self, paths: &mut [String]) {
        if let Some(directory) = &self.current_directory {
            directory.resolve(paths);
        }
    }
}

#[pymethods]
impl Session {
    /// The agent's name. If the requested name was taken, it has a number appended.
    #[getter]
    fn name(&self, py: Python<'_>) -> String {
        match self.open.get(py) {
            Ok(open) => open.sessions.current().name().to_owned(),
            Err(_) => self.first_name.clone(),
        }
    }

    /// Names the workspace, and says where it's stored.
    fn describe_workspace(&self, py: Python<'_>) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(async move {
            let connection = client.connection();
            let opened = connection.opened().await?;
            let place = if opened.serving.engine == EngineKind::Redis {
                connection.shown_redis_url()
            } else {
                connection.config().state_dir.display().to_string()
            };
            Ok(format!("{} ({place})", connection.namespace()))
        }))
    }

    /// Keeps a lock or a permit that the program has thrown away.
    fn keep(&self, handle: Py<PyAny>) {
        crate::runtime::lock(&self.kept).push(handle);
    }

    /// Closes the session. Returns `None` in a forked process, which doesn't own it.
    #[pyo3(signature = (*, has_finished_block, error))]
    fn close(&self, py: Python<'_>, has_finished_block: bool, error: Option<&str>) -> PyResult<Option<Call>> {
        let Ok(open) = self.open.get(py) else { return Ok(None) };
        let Writer { open, handler_claim } = Writer::new(py, open)?;

        if let Some(error) = error {
            open.sessions.current().report_crash(error);
        }
        let closer = match handler_claim {
            Some(claim) => Closer::Handler(claim.client().clone()),
            None if has_finished_block => Closer::Block,
            None => Closer::Program,
        };
        Ok(Some(Call::new(async move { Ok(open.close(closer).await?) }).shielded()))
    }

    fn working_on(&self, py: Python<'_>, what: String) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move { Ok(client.working_on(what).await?) }))
    }

    fn busy_for(&self, py: Python<'_>, duration: f64) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move { Ok(client.busy_for(seconds("seconds", duration)?).await?) }))
    }

    #[expect(clippy::too_many_arguments, reason = "they are keywords in Python")]
    #[pyo3(signature = (paths, *, intent, wait, ttl, shared, lane, call_site, within_lock, within_task))]
    fn lock(
        &self,
        py: Python<'_>,
        #[pyo3(from_py_with = from_list)] mut paths: Vec<String>,
        intent: Option<String>,
        wait: f64,
        ttl: Option<f64>,
        shared: bool,
        lane: String,
        call_site: String,
        within_lock: Option<&Lock>,
        within_task: Option<&Task>,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        let within = Within::new(py, within_lock, within_task)?;
        self.resolve(&mut paths);
        let terms = Terms {
            paths,
            intent,
            ttl,
            shared,
            lane,
            call_site,
        };
        let acquire = writer.clone().send(wait, move |client, wait| {
            Lock::acquire(writer, client, terms, wait, within)
        });
        Ok(Call::new(acquire))
    }

    #[pyo3(signature = (name, permits, *, wait, intent, cancels_handlers))]
    fn acquire_permit(
        &self,
        py: Python<'_>,
        name: String,
        permits: i64,
        wait: f64,
        intent: Option<String>,
        cancels_handlers: bool,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        let acquire = writer
            .clone()
            .send_unless_lost(wait, cancels_handlers, move |client, wait| {
                Permit::acquire(writer, client, name, permits, wait, intent)
            });
        Ok(Call::new(acquire))
    }

    fn create_tasks(
        &self,
        py: Python<'_>,
        #[pyo3(from_py_with = from_list)] mut tasks: Vec<TaskOptions>,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        for task in &mut tasks {
            self.resolve(&mut task.touches);
        }
        Ok(Call::new(create_tasks(writer, tasks)))
    }

    #[pyo3(signature = (id, *, title, description, tags, priority))]
    fn edit_task(
        &self,
        py: Python<'_>,
        id: String,
        title: Option<String>,
        description: Option<String>,
        tags: Option<&Bound<'_, PyAny>>,
        priority: Option<String>,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        let tags: Option<Vec<String>> = tags.map(from_list).transpose()?;
        Ok(writer.call(move |client| async move {
            let priority = priority.as_deref().map(convert::priority).transpose()?;
            let edited = client.edit_task(&id, move |mut edit| {
                edit.title = title;
                edit.priority = priority;
                if let Some(tags) = tags {
                    edit = edit.tags(tags);
                }
                if let Some(text) = description {
                    edit = edit.description(Some(text).filter(|text| !text.trim().is_empty()));
                }
                edit
            });
            Ok(edited.await?)
        }))
    }

    fn cancel_task(&self, py: Python<'_>, id: String, reason: Option<String>) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move { Ok(client.cancel_task(&id, reason).await?) }))
    }

    fn pause_tasks(
        &self,
        py: Python<'_>,
        tag: Option<String>,
        group: Option<String>,
        reason: Option<String>,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(
            writer
                .call(move |client| async move { Ok(client.pause_tasks(convert::scope(tag, group)?, reason).await?) }),
        )
    }

    fn resume_tasks(&self, py: Python<'_>, tag: Option<String>, group: Option<String>) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move { Ok(client.resume_tasks(convert::scope(tag, group)?).await?) }))
    }

    fn send_to_task(&self, py: Python<'_>, id: String, letter: LetterFields) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move { Ok(!client.send_letter(&id, to_letter(letter)).await?.duplicate) }))
    }

    /// Sends a message to the unfinished task with the key of `new`, or else starts that. Returns the same as
    /// `create_tasks`.
    fn send_or_start(&self, py: Python<'_>, mut new: TaskOptions, letter: LetterFields) -> PyResult<Call> {
        let writer = self.writer(py)?;
        self.resolve(&mut new.touches);
        Ok(Call::new(async move {
            let new = to_new_tasks(vec![new])?.remove(0);
            let send = writer.send(0.0, move |client, _| async move {
                Ok(client.send_letter_to_key(new, to_letter(letter)).await?)
            });
            Ok::<CreatedTasks, _>((vec![send.await?.key], HashMap::new()))
        }))
    }

    fn retry_task(
        &self,
        py: Python<'_>,
        id: String,
        from_start: bool,
        from_step: Option<String>,
        resume: bool,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move {
            match (from_step, from_start, resume) {
                (None, false, false) => client.retry_task(&id).await?,
                (None, false, true) => client.resume_task(&id).await?,
                (None, true, false) => client.restart_task(&id).await?,
                (Some(step), false, false) => client.restart_task_from(&id, &step).await?,
                (Some(step), true, _) => {
                    let allowed = "either `from_step` or `from_start`";
                    return Err(agentcoord::Error::invalid("from_step", step, allowed).into());
                }
                (_, _, true) => {
                    let allowed = "only one of `resume`, `from_step` and `from_start`";
                    return Err(agentcoord::Error::invalid("resume", "True", allowed).into());
                }
            };
            Ok(())
        }))
    }

    #[pyo3(signature = (ids, *, timeout, any))]
    fn wait_tasks(
        &self,
        py: Python<'_>,
        #[pyo3(from_py_with = from_list)] ids: Vec<String>,
        timeout: f64,
        any: bool,
    ) -> PyResult<Call> {
        let client = self.waiting_client(py)?;
        let sessions = self.usable(py)?.sessions.clone();
        let work = async move {
            let mut wait = client.wait_tasks(&ids).timeout(time_limit("timeout", timeout)?);
            if any {
                wait = wait.any();
            }
            tokio::select! {
                outcomes = wait => Ok(outcomes?),
                // The wait itself only notices if the session that it started in is closed.
                () = sessions.closed() => Err(client.stale_session_error().into()),
            }
        };
        Ok(Call::with_conversion(work, outcome::to_records))
    }

    fn claim_task_by_id(&self, py: Python<'_>, id: String) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.clone().call(move |client| async move {
            let task = client.claim_task_by_id(&id).await?;
            Ok(Task::watched(task, &writer.open, writer.holder()))
        }))
    }

    #[pyo3(signature = (tags, *, wait, lease))]
    fn claim_task(
        &self,
        py: Python<'_>,
        #[pyo3(from_py_with = from_list)] tags: Vec<String>,
        wait: f64,
        lease: Option<f64>,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        let claim = writer.clone().send(wait, move |client, wait| async move {
            let mut claim = client.claim_task(tags).wait(wait);
            if let Some(lease) = lease {
                claim = claim.lease(seconds("lease", lease)?);
            }
            let task = claim.await?;
            Ok(task.map(|task| Task::watched(task, &writer.open, writer.holder())))
        });
        Ok(Call::new(claim))
    }

    #[pyo3(signature = (title, message, *, priority, tags, to))]
    fn post_thread(
        &self,
        py: Python<'_>,
        title: String,
        message: String,
        priority: String,
        #[pyo3(from_py_with = from_list)] tags: Vec<String>,
        #[pyo3(from_py_with = from_list)] to: Vec<String>,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move {
            let mut thread = client
                .post_thread(title, message)
                .priority(ThreadPriority::parse(&priority)?);
            thread = tags.into_iter().fold(thread, |thread, tag| thread.tag(tag));
            thread = to.iter().fold(thread, |thread, addressee| thread.to(addressee));
            Ok(thread.await?.thread)
        }))
    }

    #[pyo3(signature = (thread, message, *, to))]
    fn reply(
        &self,
        py: Python<'_>,
        thread: String,
        message: String,
        #[pyo3(from_py_with = from_list)] to: Vec<String>,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move {
            let reply = to
                .iter()
                .fold(client.reply(thread, message), |reply, addressee| reply.to(addressee));
            reply.await?;
            Ok(())
        }))
    }

    fn inbox(&self, py: Python<'_>, limit: i64) -> PyResult<Call> {
        let client = self.client(py)?;
        Ok(Call::new(async move {
            let page = client.inbox(not_negative("limit", limit)?).await?;
            Ok(page.items.into_iter().map(Message::from).collect::<Vec<_>>())
        }))
    }

    fn mark_read(&self, py: Python<'_>, message: &Message) -> PyResult<Call> {
        let mail = message.mail.clone();
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move { Ok(client.mark_read_up_to(&mail, mail.message.seq).await?) }))
    }

    #[expect(clippy::too_many_arguments, reason = "they are keywords in Python")]
    #[pyo3(signature = (action_type, description, *, payload, diff, quorum, expires_in, key))]
    fn request_approval(
        &self,
        py: Python<'_>,
        action_type: String,
        description: String,
        payload: Option<String>,
        diff: Option<String>,
        quorum: i64,
        expires_in: Option<f64>,
        key: Option<String>,
    ) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.clone().call(move |client| async move {
            let quorum = in_range("quorum", quorum, 1..=limits::VOTERS as u32)?;
            let mut request = client.request_approval(action_type, description).quorum(quorum);
            if let Some(payload) = payload {
                request = request.payload(payload);
            }
            if let Some(diff) = diff {
                request = request.diff(diff);
            }
            if let Some(expiry) = expires_in {
                request = request.expires_in(seconds("expires_in", expiry)?);
            }
            if let Some(key) = key {
                request = request.key(key);
            }
            Ok(Approval::new(request.await?, writer.open))
        }))
    }

    fn log_decision(&self, py: Python<'_>, decision_type: String, context: String, reason: String) -> PyResult<Call> {
        let writer = self.writer(py)?;
        Ok(writer.call(move |client| async move { Ok(client.log_decision(decision_type, context, reason).await?) }))
    }
}

/// A message's JSON, key, topic and trace context.
pub(crate) type LetterFields = (String, Option<String>, Option<String>, Option<String>);

pub(crate) fn to_letter((json, key, topic, trace_context): LetterFields) -> Letter {
    Letter {
        json,
        key,
        topic,
        trace_context,
    }
}

/// New tasks' IDs, and the stored payloads and arguments of those that were repeated with typed ones, by ID.
pub(crate) type CreatedTasks = (Vec<String>, HashMap<String, [Option<String>; 2]>);

/// Returns whether a duplicate of this task has to be checked for the same argument types.
pub(crate) fn has_compared_types(task: &NewTask) -> bool {
    let has_shape = |payload: &String| json::strip_shape(payload).len() < payload.len();
    // A queued rerun stores its own payload, even as a duplicate.
    !task.options().queue_rerun && task.payload.iter().chain(&task.arguments).any(has_shape)
}

async fn create_tasks(writer: Writer, tasks: Vec<TaskOptions>) -> Result<CreatedTasks, CallError> {
    let tasks = to_new_tasks(tasks)?;
    let is_typed = Vec::from_iter(tasks.iter().map(has_compared_types));
    let client = writer.first_session();

    let create = writer.send(0.0, move |client, _| async move {
        let mut created = Vec::new();
        match client.create_tasks_into(tasks, &mut created).await {
            Err(error) if created.is_empty() => Err(error.into()),
            // The writer mustn't see a later error, because starting over would create the first tasks twice.
            outcome => Ok(outcome.map(|()| created)),
        }
    });

    // The outer error means that nothing was created, and the inner one that only some of the tasks were.
    describe_created(&client, create.await??, is_typed).await
}

pub(crate) async fn describe_created(
    client: &agentcoord::CoordinationClient,
    created: Vec<agentcoord::core::task::CreatedTask>,
    is_typed: Vec<bool>,
) -> Result<CreatedTasks, CallError> {
    let repeated = created
        .iter()
        .zip(is_typed)
        .filter(|(task, is_typed)| task.duplicate && *is_typed);
    let repeated = Vec::from_iter(repeated.map(|(task, _)| task.key.clone()));
    let mut stored = Vec::new();
    if !repeated.is_empty() {
        stored = client.store().await?.task_inputs(&repeated).await?;
    }

    let ids = created.into_iter().map(|task| task.key).collect();
    let stored = stored.into_iter().map(|input| [input.payload, input.arguments]);
    Ok((ids, repeated.into_iter().zip(stored).collect()))
}

/// A message in the agent's inbox.
#[pyclass(frozen, module = "agentcoord")]
pub(crate) struct Message {
    /// The thread's ID.
    #[pyo3(get)]
    thread: String,
    /// The thread's title.
    #[pyo3(get)]
    title: String,
    #[pyo3(get)]
    author: String,
    #[pyo3(get)]
    text: String,
    /// Its sequence number among all messages.
    #[pyo3(get)]
    number: u64,
    mail: Mail,
}

#[pymethods]
impl Message {
    #[getter]
    fn posted_at(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        without_collector(py, || moment(self.mail.message.posted_at).into_py_any(py))
    }
}

impl From<Mail> for Message {
    fn from(mail: Mail) -> Self {
        let Mail { thread, message } = mail.clone();
        Self {
            thread: thread.key,
            title: thread.record.title,
            author: message.author,
            text: message.content,
            number: message.seq,
            mail,
        }
    }
}
