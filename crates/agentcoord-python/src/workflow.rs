//! A task's steps and waits. Python opens a call, runs its parts, and closes it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use agentcoord::core::approval::{Question, RequestApproval};
use agentcoord::core::limits;
use agentcoord::core::time::millis;
use agentcoord::core::workflow::StepIdentity;
use agentcoord::internal::{StepReplay, WorkflowCall, WorkflowCaller};
use agentcoord::workflow::{ApprovalOutcome, Description, Method, delay_after, name_receive};
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::{PyRuntimeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::PyString;

use crate::call::Call;
use crate::convert::{in_range, seconds, time_limit};
use crate::error::CallError;
use crate::interpreter::{from_list, read_context_variable, to_object};
use crate::new_task::{TaskOptions, to_new_tasks};
use crate::outcome;
use crate::record::{Object, fields, list_of, record};
use crate::runtime::{Owned, lock};
use crate::session::{CreatedTasks, LetterFields, Session, describe_created, has_compared_types, to_letter};
use crate::task::Task;
use crate::views::approvals::vote_record;

type Parts = (Arc<agentcoord::Task>, Arc<WorkflowCall>);

/// A step or a wait that's in progress.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Step {
    /// `None` once it has been closed.
    parts: Owned<Mutex<Option<Parts>>>,
    /// Identifies this try of the step, as the cause of a failure.
    #[pyo3(get)]
    id: String,
    /// The name that it's saved under.
    #[pyo3(get)]
    name: String,
    given_name: String,
}

/// Reads a `Description` from `_workflow/identities.py`.
fn read_description(object: &Bound<'_, PyAny>) -> PyResult<Description> {
    let mut description = Description::default();
    description.identity = StepIdentity {
        label: object.getattr("label")?.extract()?,
        function: object.getattr("function")?.extract()?,
        key: object.getattr("key")?.extract()?,
        arguments: from_list(&object.getattr("arguments")?)?,
        timeless: from_list(&object.getattr("timeless")?)?,
        is_complete: object.getattr("is_complete")?.extract()?,
        is_enqueue: object.getattr("is_enqueue")?.extract()?,
        ..StepIdentity::default()
    };
    description.argument_names = from_list(&object.getattr("names")?)?;
    description.has_reliable_name = object.getattr("has_reliable_name")?.extract()?;
    description.missing_functions = from_list(&object.getattr("missing_functions")?)?;
    Ok(description)
}

impl Step {
    fn parts(&self, py: Python<'_>) -> PyResult<Parts> {
        let parts = lock(self.parts.get(py)?).clone();
        parts.ok_or_else(|| PyRuntimeError::new_err("this step has been closed"))
    }
}

#[pymethods]
impl Step {
    #[new]
    #[pyo3(signature = (task, kind, name, enclosing, section, description=None))]
    fn open(
        py: Python<'_>,
        task: &Task,
        kind: &str,
        name: &str,
        enclosing: Option<String>,
        section: Option<String>,
        description: Option<Bound<'_, PyAny>>,
    ) -> PyResult<Py<Self>> {
        let method = match kind {
            "step" => Method::Step,
            "section" => Method::Section,
            "approval" => Method::Approval,
            "subtasks" => Method::Subtasks,
            "sleep" => Method::Sleep,
            "receive" => Method::Receive,
            _ => return Err(PyValueError::new_err("unknown kind of step")),
        };

        let mut caller = WorkflowCaller::default();
        caller.enclosing = enclosing;
        caller.section = section;
        caller.is_detached = read_context_variable(py, "handled_task")?.is_none();
        caller.description = description.as_ref().map(read_description).transpose()?;

        let task = task.claimed(py)?;
        let call = task
            .open_call(method, name, caller)
            .map_err(|error| CallError::from(error).raise(py))?;
        let (id, given_name, name) = (call.id().to_owned(), name.to_owned(), call.name().to_owned());
        let parts = Owned::new(Mutex::new(Some((task, Arc::new(call)))));
        to_object(
            py,
            Self {
                parts,
                id,
                name,
                given_name,
            },
        )
    }

    /// Ends the call, once any save that it has started is done. This does nothing in a child that was forked inside it.
    fn close(&self, py: Python<'_>) {
        if let Ok(parts) = self.parts.get(py) {
            lock(parts).take();
        }
    }

    /// Makes the task fail without a retry, and raises `Fatal`.
    fn fail_task(&self, py: Python<'_>, reason: &Bound<'_, PyString>) -> PyResult<()> {
        let (_, call) = self.parts(py)?;
        Err(CallError::from(call.fail_task(reason.to_string_lossy())).raise(py))
    }

    /// The same, for a reason that says how to continue.
    fn stop_task(&self, py: Python<'_>, reason: &Bound<'_, PyString>) -> PyResult<()> {
        let (_, call) = self.parts(py)?;
        Err(CallError::from(call.stop_task(reason.to_string_lossy())).raise(py))
    }

    #[getter]
    fn is_new(&self, py: Python<'_>) -> bool {
        self.parts(py).is_ok_and(|(_, call)| call.is_new())
    }

    #[expect(clippy::needless_pass_by_value, reason = "PyO3 can't lend a list")]
    fn record_changes(
        &self,
        py: Python<'_>,
        argument: Option<String>,
        #[pyo3(from_py_with = from_list)] variables: Vec<usize>,
    ) {
        if let Ok((_, call)) = self.parts(py) {
            call.record_changes(argument, &variables);
        }
    }

    /// Waits for the next try, and returns `False` if there is none.
    fn wait_for_retry(&self, py: Python<'_>, retries: u32, min_delay: f64) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        Ok(Call::new(async move {
            let min_delay = seconds("Retry-After", min_delay).ok();
            Ok(task.wait_for_retry(&call, retries, min_delay).await?)
        }))
    }

    /// Returns how many seconds to wait after this many failed tries.
    #[staticmethod]
    fn delay_after(failures: u32) -> f64 {
        delay_after(failures).as_secs_f64()
    }

    #[getter]
    fn can_replay_in_memory(&self, py: Python<'_>) -> bool {
        self.parts(py).is_ok_and(|(task, _)| task.can_replay_in_memory())
    }

    /// Returns the saved result and the saved exception. If there's neither, the function has to be called.
    fn replay(&self, py: Python<'_>) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        Ok(Call::new(async move {
            loop {
                match task.replay_step(&call).await? {
                    None => return Ok((None, None)),
                    Some(StepReplay::Result(json)) => return Ok((Some(json), None)),
                    Some(StepReplay::Exception(json)) => return Ok((None, Some(json))),
                    Some(_) => call.discard_failure("it isn't a Python exception")?,
                }
            }
        }))
    }

    /// Gives up on the exception that `replay` has returned, or raises `Fatal` if the step may not run again.
    fn discard_failure(&self, py: Python<'_>, reason: &str) -> PyResult<()> {
        let (_, call) = self.parts(py)?;
        call.discard_failure(reason)
            .map_err(|error| CallError::from(error).raise(py))
    }

    /// Waits until the handler may have the exception that the step's function has raised.
    fn wait_for_turn(&self, py: Python<'_>) -> Call {
        // A forked child has nothing to wait for.
        let parts = self.parts(py).ok();
        Call::new(async move {
            if let Some((_, call)) = parts {
                call.wait_for_turn().await;
            }
            Ok(())
        })
    }

    /// Like `close`, this does nothing in a forked child.
    #[expect(clippy::needless_pass_by_value, reason = "PyO3 can't lend a list")]
    fn record_exception(
        &self,
        py: Python<'_>,
        exception: String,
        #[pyo3(from_py_with = from_list)] causes: Vec<String>,
    ) {
        if let Ok((_, call)) = self.parts(py) {
            call.record_exception(exception, &causes);
        }
    }

    fn record_handling(&self, py: Python<'_>, #[pyo3(from_py_with = from_list)] failures: Vec<String>) {
        if let Ok((_, call)) = self.parts(py) {
            call.record_handling(failures);
        }
    }

    /// Reports that the event loop is running, and returns in how many seconds to do so again, if at all.
    fn record_pulse(&self, py: Python<'_>) -> Option<f64> {
        let (_, call) = self.parts(py).ok()?;
        call.record_pulse().map(|interval| interval.as_secs_f64())
    }

    #[getter]
    fn after_cancelled(&self, py: Python<'_>) -> PyResult<Option<String>> {
        Ok(self.parts(py)?.1.after_cancelled().map(str::to_owned))
    }

    #[getter]
    fn is_concurrent(&self, py: Python<'_>) -> bool {
        self.parts(py).is_ok_and(|(_, call)| call.is_concurrent())
    }

    #[getter]
    fn is_log_crowded(&self, py: Python<'_>) -> bool {
        self.parts(py).is_ok_and(|(_, call)| call.is_log_crowded())
    }

    /// Records whether the message has fitted its type. Raises an error if an earlier run has found otherwise.
    fn record_reading(&self, py: Python<'_>, problem: Option<&Bound<'_, PyString>>) -> PyResult<()> {
        let (_, call) = self.parts(py)?;
        call.record_reading(problem.map(PyStringMethods::to_string_lossy).as_deref())
            .map_err(|error| CallError::from(error).raise(py))
    }

    fn record_cancellation(&self, py: Python<'_>) {
        if let Ok((_, call)) = self.parts(py) {
            call.record_cancellation();
        }
    }

    /// Raises `InvalidInput` if a result is too large to save.
    #[staticmethod]
    fn check_size(py: Python<'_>, json: &str) -> PyResult<()> {
        WorkflowCall::check_size(json).map_err(|error| CallError::from(error).raise(py))
    }

    /// Returns the JSON to save instead of a result that can't be stored.
    fn lose_result(&self, py: Python<'_>, problem: &Bound<'_, PyString>, was_optional: bool) -> PyResult<String> {
        let (_, call) = self.parts(py)?;
        call.lose_result(problem.to_string_lossy().into_owned(), was_optional)
            .map_err(|error| CallError::from(error).raise(py))
    }

    /// Returns whether a saved result is lost and `None` will do, or raises `Fatal` if it's lost and `None` won't.
    fn check_for_loss(&self, py: Python<'_>, json: &str, is_optional: bool) -> PyResult<bool> {
        let (_, call) = self.parts(py)?;
        call.check_for_loss(json, || is_optional)
            .map_err(|error| CallError::from(error).raise(py))
    }

    fn save(&self, py: Python<'_>, result: String) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        Ok(Call::new(async move { Ok(task.save_step(&call, result).await?) }).shielded())
    }

    /// Creates a task, and saves it as this step's result. Returns the same as `Session.create_tasks`.
    fn enqueue(&self, py: Python<'_>, session: &Session, mut new: TaskOptions) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        session.resolve(&mut new.touches);

        let work = async move {
            let new = to_new_tasks(vec![new])?.remove(0);
            let is_typed = has_compared_types(&new);
            let created = task.save_enqueue(&call, new).await?;
            describe_created(task.client(), vec![created], vec![is_typed]).await
        };
        Ok(Call::new(work).shielded())
    }

    /// Like `Session.send_or_start`, and saves the recipient as this step's result.
    fn send_or_start(
        &self,
        py: Python<'_>,
        session: &Session,
        mut new: TaskOptions,
        letter: LetterFields,
    ) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        session.resolve(&mut new.touches);

        let work = async move {
            let new = to_new_tasks(vec![new])?.remove(0);
            let id = task.save_sending(&call, new, to_letter(letter)).await?;
            Ok::<CreatedTasks, _>((vec![id], HashMap::new()))
        };
        Ok(Call::new(work).shielded())
    }

    fn sleep(&self, py: Python<'_>, duration: f64) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        Ok(Call::new(async move {
            let duration = seconds("duration", duration).map_err(|error| call.fail_task(error))?;
            Ok(task.run_sleep(&call, duration).await?)
        }))
    }

    /// Returns the name that a wait for a message is saved under.
    #[staticmethod]
    fn name_receive(name: &str, topic: Option<&str>) -> String {
        name_receive(name, topic)
    }

    /// Records that `Task.report_branches` will be called for as long as this wait is open.
    fn expect_reports(&self, py: Python<'_>) -> PyResult<()> {
        self.parts(py)?.1.expect_reports();
        Ok(())
    }

    /// Records whether the reply to an approval has fitted its type. If not, returns the problem to ask again with.
    fn judge_reply(
        &self,
        py: Python<'_>,
        approval: &str,
        problem: Option<&Bound<'_, PyString>>,
    ) -> PyResult<Option<String>> {
        let (_, call) = self.parts(py)?;
        let problem = problem.map(|problem| problem.to_string_lossy().into_owned());
        let next = call
            .judge_reply(approval, problem)
            .map_err(|error| CallError::from(error).raise(py))?;
        Ok(next.and_then(|question| question.problem))
    }

    /// Returns the message and its trace context, or `None` after a timeout.
    fn receive(&self, py: Python<'_>, topic: Option<String>, timeout: f64) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        Ok(Call::new(async move {
            let timeout = time_limit("timeout", timeout).map_err(|error| call.fail_task(error))?;
            Ok(task.run_receive(&call, topic, timeout).await?)
        }))
    }

    fn subtasks(
        &self,
        py: Python<'_>,
        session: &Session,
        #[pyo3(from_py_with = from_list)] mut tasks: Vec<TaskOptions>,
        timeout: f64,
    ) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        for task in &mut tasks {
            session.resolve(&mut task.touches);
        }

        let work = async move {
            let tasks = to_new_tasks(tasks).map_err(|error| call.fail_task(error))?;
            let timeout = time_limit("timeout", timeout).map_err(|error| call.fail_task(error))?;
            Ok(task.run_subtasks(&call, tasks, timeout).await?)
        };
        Ok(Call::with_conversion(work, outcome::to_records))
    }

    /// Returns the outcome, whatever it is, a sentence that describes it, and any reply.
    ///
    /// A `question` has its reply's schema, the request that it repeats, and the problem with that one's reply.
    #[expect(clippy::too_many_arguments, reason = "they are keywords in Python")]
    #[pyo3(signature = (description, *, payload, defaults, diff, quorum, expires_in, question))]
    fn approval(
        &self,
        py: Python<'_>,
        description: String,
        payload: Option<String>,
        #[pyo3(from_py_with = from_list)] defaults: Vec<String>,
        diff: Option<String>,
        quorum: i64,
        expires_in: Option<f64>,
        question: Option<(Option<String>, Option<String>, Option<String>)>,
    ) -> PyResult<Call> {
        let (task, call) = self.parts(py)?;
        let action_type = self.given_name.clone();
        let work = async move {
            let fatal = |error| call.fail_task(error);
            let mut request = RequestApproval {
                payload,
                diff,
                quorum: in_range("quorum", quorum, 1..=limits::VOTERS as u32).map_err(fatal)?,
                expires_in: limits::WORKFLOW_APPROVAL_EXPIRY,
                ..RequestApproval::new(action_type, description)
            };
            if let Some((schema, previous, problem)) = question {
                request.schema = schema;
                request.question = Some(Question { previous, problem });
            }
            if let Some(expiry) = expires_in {
                request.expires_in = millis(seconds("expires_in", expiry).map_err(fatal)?);
            }
            Ok(task.run_approval(&call, request, &defaults).await?)
        };
        Ok(Call::with_conversion(work, outcome_record))
    }
}

fn outcome_record(py: Python<'_>, outcome: ApprovalOutcome) -> PyResult<Object> {
    let fields = fields!(
        py,
        id = &outcome.id,
        status = outcome.status.word(),
        by = outcome.deciding_vote().map(|vote| &vote.by),
        note = outcome.note(),
        votes = list_of(py, outcome.votes.clone(), vote_record)?,
    );
    (
        record("ApprovalOutcome", &fields)?,
        outcome.to_string(),
        outcome.reply.as_deref(),
    )
        .into_py_any(py)
}
