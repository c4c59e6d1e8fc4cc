//! Connects workflow runs to the rest of the harness: requests, functions, services and timers.

use super::machine::{Action, Caller, Machine, failure, result_of};
use super::ordered::Order;
use super::{Address, Clock, Delivery, Harness, Input, Outcome, Output, Timer, http, journal};
use crate::workflow::record::{self, Record};
use crate::{Decode, Encode, Error, Result, wire};
use std::collections::VecDeque;

type Queue = VecDeque<Delivery>;

/// What a delivery means to a workflow.
#[derive(Default)]
pub enum Role {
    #[default]
    Message,
    /// A step waits for the message's reply.
    Call(Caller),
    Result(Caller, Record),
    CancelChild(Caller),
    /// The run may have another event to handle.
    Turn,
}

/// The status of a workflow run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum RunStatus {
    /// The run has not started.
    Pending,
    Running,
    Paused,
    Completed,
    Failed,
    Cancelled,
}

/// The state of a run at one moment. See [`Harness::workflow`].
#[derive(Debug)]
pub struct WorkflowRun {
    /// The run's status.
    pub status: RunStatus,
    /// Its unfinished steps, such as `sleep`, `condition` and `signal approved`.
    pub waiting_for: Vec<String>,
    outcome: Record,
}

impl WorkflowRun {
    /// Decodes the result of a completed run. For any other run, the error says why it has none.
    pub fn result<T: Decode>(&self) -> Result<T> {
        match self.status {
            RunStatus::Completed => T::decode(&self.outcome.payload()),
            _ => Err(Error::of_step(&self.outcome)),
        }
    }
}

/// Returns the delivery of a step's result.
pub fn answer(caller: Caller, result: Record) -> Delivery {
    Delivery { to: caller.run.clone(), role: Role::Result(caller, result), ..Delivery::default() }
}

/// Like `answer`, for the reply of a function.
pub fn answer_with(caller: Caller, reply: &Output) -> Delivery {
    let result = reply.content.to_record(reply.status());
    let failed = (result.status >= 400)
        .then(|| failure(result.status, String::from_utf8_lossy(&result.value)));
    answer(caller, failed.unwrap_or(result))
}

fn output(record: Record) -> Output {
    let content = Input::from_record(&record);
    Output { target: record.name, key: record.key, topic: record.aux, content }
}

fn response(mut result: Record) -> Output {
    let status = if result.flags & record::CANCELLED != 0 { 409 } else { result.status };
    result.value.extend(std::mem::take(&mut result.aux).bytes());
    let response = output(result);
    Output { content: response.content.header(":status", status.to_string()), ..response }
}

/// Returns a message as an event, with the query of its target.
fn content(delivery: &Delivery) -> Record {
    match http::split_target(&delivery.to.0).2 {
        "" => delivery.input.to_record(200),
        query => delivery.input.clone().header(":query", query).to_record(200),
    }
}

impl Harness {
    /// Returns the state of a run. [`invoke`](Self::invoke) starts one.
    pub fn workflow(&self, workflow: &str, key: impl AsRef<[u8]>) -> Result<WorkflowRun> {
        if !self.is_workflow(workflow) {
            return Err(format!("workflow {workflow} is not registered").into());
        }
        let absent = Machine::default();
        let run = self.runs.get(&(workflow.into(), key.as_ref().into())).unwrap_or(&absent);
        let name = |step: &Record| match step.name.as_str() {
            "" => journal::kind_name(step).to_owned(),
            name if step.kind == record::SLEEP => name.to_owned(),
            name => format!("{} {name}", journal::kind_name(step)),
        };
        let steps = run.open.values().filter(|step| !step.is_handler());
        let waiting_for = Vec::from_iter(steps.map(|step| name(&step.command)));
        let (status, outcome) = match (run.result.clone(), &run.cause) {
            (Some(result @ Record { flags: 0, .. }), _) => (RunStatus::Completed, result),
            (Some(result @ Record { flags: record::FAILED, .. }), _) => (RunStatus::Failed, result),
            (Some(result), _) => (RunStatus::Cancelled, result),
            (None, Some(cause)) => (RunStatus::Paused, failure(409, cause)),
            _ if run.generation == 0 => {
                (RunStatus::Pending, failure(404, "the run has not started"))
            }
            _ => (
                RunStatus::Running,
                failure(409, format_args!("the run still waits for {waiting_for:?}")),
            ),
        };
        Ok(WorkflowRun { status, waiting_for, outcome })
    }

    /// Sends a signal to a run, which keeps it until it waits for one with that name.
    pub fn signal(
        &mut self,
        workflow: &str,
        key: impl AsRef<[u8]>,
        name: &str,
        value: impl Encode,
    ) -> Result<Outcome> {
        self.invoke(&format!("{workflow}#signal.{name}"), key, value)
    }

    /// Sends an update to a run. Its answer is the outcome's [response](Outcome::response) or, if
    /// the handler has to wait, among the [completed](Outcome::completed) ones of a later outcome.
    pub fn update(
        &mut self,
        workflow: &str,
        key: impl AsRef<[u8]>,
        name: &str,
        value: impl Encode,
    ) -> Result<Outcome> {
        self.invoke(&format!("{workflow}#update.{name}"), key, value)
    }

    /// Returns a run's answer to a query.
    pub fn query<T: Decode>(
        &mut self,
        workflow: &str,
        key: impl AsRef<[u8]>,
        name: &str,
        value: impl Encode,
    ) -> Result<T> {
        self.invoke(&format!("{workflow}#query.{name}"), key, value)?.reply()
    }

    /// Cancels a run, and lets it compensate.
    pub fn cancel_workflow(&mut self, workflow: &str, key: impl AsRef<[u8]>) -> Result<Outcome> {
        self.invoke(&format!("{workflow}#cancel"), key, ())
    }

    /// Makes a paused run try again.
    pub fn resume_workflow(&mut self, workflow: &str, key: impl AsRef<[u8]>) -> Result<Outcome> {
        self.invoke(&format!("{workflow}#resume"), key, ())
    }

    fn is_workflow(&self, target: &str) -> bool {
        self.find(http::split_target(target).0).is_some_and(|f| f.workflow.is_some())
    }

    /// Delivers a message to a function or a workflow. The failure of a call goes to its step.
    pub(super) fn receive(
        &mut self,
        delivery: Delivery,
        queue: &mut Queue,
        outcome: &mut Outcome,
    ) -> Result<()> {
        let caller = delivery.caller();
        let result = if self.is_workflow(&delivery.to.0) {
            let address = (http::split_target(&delivery.to.0).0.to_owned(), delivery.to.1.clone());
            self.enter_workflow(&address.0, delivery.mark.as_ref());
            let mut run = self.runs.remove(&address).unwrap_or_default();
            (run.now, run.scoped) = (self.now, self.module.edition.scopes_cancellation());
            run.strict = self.module.edition.strict_outcomes();
            let result = self.accept(&mut run, &address, delivery, outcome);
            let idle = run.next_event().is_none();
            if idle {
                run.refuse_unhandled_updates();
            }
            for action in run.actions.drain(..) {
                self.carry_out(&address, run.event_time, action, queue, outcome);
            }
            if !idle {
                queue.push_back(Delivery {
                    to: address.clone(),
                    role: Role::Turn,
                    ..Delivery::default()
                });
            }
            self.runs.insert(address, run);
            result
        } else {
            self.dispatch(delivery, queue, outcome)
        };
        let (Some(caller), Err(error)) = (caller, &result) else { return result };
        queue.push_back(answer(caller, failure(error.status(), error)));
        Ok(())
    }

    fn accept(
        &mut self,
        run: &mut Machine,
        address: &Address,
        delivery: Delivery,
        outcome: &mut Outcome,
    ) -> Result<()> {
        match delivery.role {
            Role::Message | Role::Call(_) => {
                match http::split_target(&delivery.to.0).1.strip_prefix("query.") {
                    Some(name) if run.generation > 0 => {
                        self.ask(run, address, name, &delivery, outcome)?
                    }
                    _ => handle(run, delivery, outcome)?,
                }
            }
            Role::Result(caller, result) => run.resolve(caller.generation, caller.step, result),
            Role::CancelChild(caller) => run.cancel_from(Some(caller)),
            Role::Turn => self.turn(run, address, outcome).map_err(|cause| {
                (run.cause, run.journal.live) = (Some(cause.to_string()), None);
                format!("run {} of {} is paused: {cause}", address.1.escape_ascii(), address.0)
            })?,
        }
        Ok(())
    }

    fn ask(
        &mut self,
        run: &mut Machine,
        address: &Address,
        name: &str,
        delivery: &Delivery,
        outcome: &mut Outcome,
    ) -> Result<()> {
        if run.journal.turns.is_empty() {
            // it has not registered its handlers yet
            self.accept(
                run,
                address,
                Delivery { role: Role::Turn, ..Delivery::default() },
                outcome,
            )?;
        }
        let query = Record { kind: record::QUERY, name: name.into(), ..content(delivery) };
        let read = |ctx: &crate::Context| run.journal.query(ctx, query);
        let result = result_of(self.transact(address, None, &mut outcome.logs, read)?);
        match delivery.caller() {
            _ if result.flags != 0 => return Err(Error::of_step(&result)),
            None if delivery.from.0.is_empty() => outcome.reply = Some(response(result)),
            None => return Err("a query needs a request or a workflow's call".into()),
            caller => run.actions.push(Action::Notify(caller, result)),
        }
        Ok(())
    }

    fn turn(&mut self, run: &mut Machine, address: &Address, outcome: &mut Outcome) -> Result<()> {
        let Some((position, mut event)) = run.next_event() else { return Ok(()) };
        self.invocations += 1;
        event.time = self.now;
        if event.kind == record::START {
            event.key = u128::from(self.invocations).to_le_bytes().into(); // the seed
        }
        let commands = self
            .transact(address, None, &mut outcome.logs, |ctx| run.journal.execute(ctx, &event))?;
        run.check(&event, &commands)?;
        for Record { kind, name, .. } in &commands {
            match *kind {
                record::EMIT => self.project.job.check(crate::wire::EGRESS, name)?,
                record::REQUEST => self.project.job.check(crate::wire::REQUEST, name)?,
                _ => {}
            }
        }
        for Record { step, name, key, .. } in commands.iter().filter(|c| c.kind == record::CALL) {
            let (function, handler, _) = http::split_target(name);
            if !self
                .find(function)
                .is_some_and(|f| f.workflow.is_some() || f.access.contains_key(handler))
            {
                return Err(format!("step {step}: function {name} is not registered").into());
            }
            if key.is_empty() && !(self.is_workflow(name) && handler.is_empty()) {
                let why = "only a new child workflow needs none";
                return Err(format!("step {step}: the key for {name} is empty; {why}").into());
            }
        }
        let is_child = |name: &str| {
            self.is_workflow(name) && matches!(http::split_target(name).1, "" | "result")
        };
        let is_self = |c: &Record| http::split_target(&c.name).0 == address.0 && c.key == address.1;
        if commands.iter().any(|c| c.kind == record::CALL && is_child(&c.name) && is_self(c)) {
            return Err("a run cannot wait for its own result; give the child another key".into());
        }
        run.commit(position, event, commands, is_child);
        Ok(())
    }

    fn carry_out(
        &mut self,
        from: &Address,
        event_time: i64,
        action: Action,
        queue: &mut Queue,
        outcome: &mut Outcome,
    ) {
        let caller = |generation, step| Caller { run: from.clone(), generation, step };
        let keyed = |generation, mut step: Record| {
            if step.kind == record::CALL && step.key.is_empty() {
                let suffix = format!("-{}-{generation}-{}", from.0.replace('/', "."), step.step);
                step.key = [&from.1, suffix.as_bytes()].concat();
            }
            step
        };
        let mut notify = |update, caller, result| match caller {
            Some(caller) => queue.push_back(answer(caller, result)),
            None => match outcome.requested.take_if(|request| *request == (from.clone(), update)) {
                Some(_) => outcome.reply = Some(response(result)),
                None => outcome.completed.push(response(result)),
            },
        };
        match action {
            Action::Start(generation, command) => {
                let caller = caller(generation, command.step);
                self.start_step(caller, event_time, keyed(generation, command), queue, outcome)
            }
            Action::CancelChild(generation, call) => {
                let call = keyed(generation, call);
                let role = Role::CancelChild(caller(generation, call.step));
                queue.push_back(Delivery {
                    to: (call.name, call.key),
                    role,
                    ..Delivery::default()
                });
            }
            Action::Notify(caller, result) => notify(None, caller, result),
            Action::Answer(update, caller, result) => notify(Some(update), caller, result),
            Action::Refuse(step) => outcome.logs.push(format!(
                "[weir:step-refused] step {} ({} {}) did not run, because the run was cancelled or \
                 had failed; if it is a compensation, use compensate or a shield",
                step.step,
                journal::kind_name(&step),
                step.name
            )),
        }
    }

    fn start_step(
        &mut self,
        caller: Caller,
        event_time: i64,
        command: Record,
        queue: &mut Queue,
        outcome: &mut Outcome,
    ) {
        let (kind, due, output) = (command.kind, self.now + command.time, output(command));
        let mark = self.chains.workflows.get(&caller.run.0).cloned();
        let delivery = match kind {
            record::CALL => Delivery {
                role: Role::Call(caller.clone()),
                mark,
                ..Delivery::sent(&caller.run, output, event_time)
            },
            record::SEND => {
                let sent = Delivery { mark, ..Delivery::sent(&caller.run, output, event_time) };
                let op = if due == self.now { wire::SEND } else { wire::LATER };
                self.in_turn(sent, op, &Order::default())
            }
            record::SLEEP => answer(caller, Record::new(record::RESULT)),
            record::REQUEST => return outcome.calls.push(http::step_call(caller, output)),
            record::EMIT => return outcome.records.push(output),
            _ => return,
        };
        if due == self.now {
            queue.push_back(delivery);
        } else {
            self.schedule(Clock::Processing, Timer { due, token: String::new(), delivery });
        }
    }
}

/// Implements the handlers of a workflow type.
fn handle(run: &mut Machine, delivery: Delivery, outcome: &mut Outcome) -> Result<()> {
    let (caller, content) = (delivery.caller(), content(&delivery));
    let Delivery { from, to, time, mark, .. } = delivery;
    let (workflow, handler, _) = http::split_target(&to.0);
    let is_new_child = run.scoped && caller.is_some();
    let refuse = |status, why| {
        Err(Error::terminal(
            status,
            format_args!("run {} of {workflow} {why}", to.1.escape_ascii()),
        ))
    };
    match (handler, handler.strip_prefix("signal.")) {
        ("", _) if run.generation == 0 || is_new_child && run.result.is_some() => {
            run.start(content, caller.clone(), time)
        }
        ("", _) if is_new_child => {
            return refuse(
                409,
                "is unfinished; give the child another key or none, or call #result",
            );
        }
        ("", _) if run.start_value != content.value => {
            mark.map_or(Ok(()), |mark| mark.refuse_start(workflow))?;
        }
        ("", _) => {}
        (_, None) if run.generation == 0 => return refuse(404, "has not started"),
        ("result", _) => {}
        _ if run.result.is_some() => return refuse(409, "has finished"),
        (_, Some(name)) => _ = run.signal(crate::workflow::check_signal(name)?, content),
        _ if handler.starts_with("update.") => {
            let update =
                run.signal(&handler.replacen("update.", record::UPDATE_PREFIX, 1), content);
            if from.0.is_empty() {
                outcome.requested = Some(((workflow.into(), to.1), Some(update)));
            }
            if from.0.is_empty() || caller.is_some() {
                run.await_answer(update, caller);
            }
            return Ok(());
        }
        ("cancel" | "interrupt", _) => run.cancel(handler == "interrupt"),
        ("kill", _) => run.kill(&String::from_utf8_lossy(&content.value)),
        ("resume", _) => run.cause = None,
        _ => {
            return refuse(
                404,
                "has no such handler in the harness; to send a signal, use signal.NAME",
            );
        }
    }
    match (matches!(handler, "" | "result"), caller) {
        (true, None) if from.0.is_empty() => {
            outcome.requested = Some(((workflow.into(), to.1), None));
            run.attach(None);
        }
        (_, None) => {}
        (true, caller) => run.attach(caller),
        (false, caller) => {
            run.actions.push(Action::Notify(caller, Input::default().to_record(202)))
        }
    }
    Ok(())
}
