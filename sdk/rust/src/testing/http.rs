//! Named handlers, held replies, service calls and settings in the harness.

use super::chain::Mark;
use super::machine::{Caller, failure};
use super::{Address, Delivery, Harness, Input, Outcome, Output, workflows};
use crate::named::{INTERNAL, READ};
use crate::{Encode, Error, Result, wire};
use std::collections::{HashMap, VecDeque};

#[derive(Default)]
pub struct Http {
    pub config: HashMap<String, String>,
    /// The address and token of each held request, and its step if a workflow made it.
    holds: Vec<(Address, String, Option<Caller>)>,
}

/// A call to a service. Pass it to [`Harness::respond`] or [`Harness::fail`].
#[derive(Debug)]
pub struct ServiceCall {
    /// The service's ID.
    pub service: String,
    /// The HTTP method.
    pub method: String,
    /// The path and query.
    pub path: String,
    /// The body, and the headers with lower-case names.
    pub request: Output,
    from: Address,
    caller: Option<Caller>,
    /// The firing that has caused the call, and its event time.
    firing: Option<(Mark, i64)>,
}

impl ServiceCall {
    pub(super) fn caused_by(self, mark: Option<Mark>, time: i64) -> Self {
        Self { firing: mark.map(|mark| (mark, time)), ..self }
    }
}

impl Output {
    /// Returns the status of a response.
    pub fn status(&self) -> u16 {
        let status = self.header(":status").map(String::from_utf8_lossy);
        status.and_then(|text| text.parse().ok()).unwrap_or(200)
    }
}

impl Outcome {
    /// Returns the invoked function's reply, with its status and headers.
    pub fn response(&self) -> Option<&Output> {
        self.reply.as_ref()
    }
}

impl Harness {
    /// Sets a value of the config section in module.yaml.
    pub fn set_config(&mut self, name: &str, value: &str) {
        self.http.config.insert(name.to_owned(), value.to_owned());
    }

    /// Delivers a service's final response, and then the messages that it causes.
    pub fn respond(
        &mut self,
        call: ServiceCall,
        status: u16,
        body: impl Encode,
    ) -> Result<Outcome> {
        self.respond_with(call, status, Input::new(body)?)
    }

    /// Like [`respond`](Self::respond), for a response with headers.
    pub fn respond_with(&mut self, call: ServiceCall, status: u16, body: Input) -> Result<Outcome> {
        let ServiceCall { from, request, caller, firing, .. } = call;
        if let Some(caller) = caller {
            let result = match wire::header(body.payload().extensions, ":error") {
                Some(cause) => failure(status, String::from_utf8_lossy(cause)),
                None => body.to_record(status),
            };
            return self.run([workflows::answer(caller, result)].into(), self.now);
        }
        let tag = request.header(":tag").unwrap_or_default();
        let input = body.header(":status", status.to_string()).header(":tag", tag);
        let to = (format!("{}#{}", from.0, request.topic), from.1.clone());
        let (mark, time) = firing.map_or((None, self.now), |(mark, time)| (Some(mark), time));
        self.run([Delivery { from, to, time, mark, input, ..Delivery::default() }].into(), self.now)
    }

    /// Delivers the result of a call whose attempts all went unanswered.
    pub fn fail(&mut self, call: ServiceCall, cause: &str) -> Result<Outcome> {
        self.respond_with(call, 0, Input::default().header(":error", cause))
    }

    /// Moves the handler and query of a target like `shop/order#get?full=1` into the message, and
    /// reports whether the handler is read-only.
    pub(super) fn route(&self, delivery: &mut Delivery) -> Result<bool> {
        let full = delivery.to.0.clone();
        let (name, handler, query) = split_target(&full);
        let Some(function) = self.module.functions.iter().find(|f| f.name == name) else {
            return Ok(false);
        };
        delivery.to.0 = name.to_owned();
        let mut is_request = delivery.from.0.is_empty();
        if let Some(record) = delivery.input.record_for_handler().filter(|_| !handler.is_empty()) {
            (delivery.input, is_request) = (record, false);
        }
        for (header, value) in [(":query", query), (":handler", handler)] {
            if !value.is_empty() {
                delivery.input = std::mem::take(&mut delivery.input).header(header, value);
            }
        }
        match (function.access.get(handler).copied(), is_request) {
            (Some(READ), _) if delivery.caller().is_some() => Ok(true),
            (None, _) | (Some(INTERNAL), true) | (Some(READ), false) => {
                Err(Error::terminal(404, format_args!("{full} has no handler for this message")))
            }
            (access, _) => Ok(access == Some(READ)),
        }
    }
}

/// Splits `shop/order#get?full=1` into a function type, a handler and a query.
pub fn split_target(target: &str) -> (&str, &str, &str) {
    let (target, query) = target.split_once('?').unwrap_or((target, ""));
    let (name, handler) = target.split_once('#').unwrap_or((target, ""));
    (name, handler, query)
}

impl Http {
    pub fn hold(&mut self, from: &Address, op: Output, caller: Option<Caller>) {
        self.holds.push((from.clone(), op.topic, caller));
    }

    /// Passes the response to each request and step that waits for it.
    pub(super) fn complete(
        &mut self,
        from: &Address,
        op: &Output,
        queue: &mut VecDeque<Delivery>,
        outcome: &mut Outcome,
    ) {
        self.holds.retain(|(address, token, caller)| {
            match caller {
                _ if address != from || *token != op.topic => return true,
                Some(caller) => queue.push_back(workflows::answer_with(caller.clone(), op)),
                None => outcome.completed.push(op.clone()),
            }
            false
        });
    }
}

pub fn step_call(caller: Caller, mut request: Output) -> ServiceCall {
    let method = std::mem::take(&mut request.topic);
    ServiceCall { method, caller: Some(caller.clone()), ..call(&caller.run, request) }
}

pub fn call(from: &Address, request: Output) -> ServiceCall {
    ServiceCall {
        service: request.target.clone(),
        method: request.content.payload().value_type().to_owned(),
        path: String::from_utf8_lossy(&request.key).into_owned(),
        from: from.clone(),
        caller: None,
        firing: None,
        request,
    }
}

/// Checks the encoded ops of a read-only handler.
pub fn check_read_only(ops: &[u8], changed_state: bool) -> Result<()> {
    let responds = |op: super::Op| matches!(op.kind, wire::REPLY | wire::RESPOND);
    if changed_state || !super::ops::decode(ops).all(responds) {
        return Err(Error::new("a read-only handler can only respond"));
    }
    Ok(())
}
