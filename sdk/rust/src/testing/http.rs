//! Named handlers, held replies, service calls and settings in the harness.

use super::chain::Mark;
use super::machine::{Caller, failure};
use super::ordered::Order;
use super::{Address, Delivery, Harness, Input, Outcome, Output, workflows};
use crate::named::{INTERNAL, READ};
use crate::workflow::record::Record;
use crate::{Encode, Error, Result, wire};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

#[derive(Default)]
pub struct Http {
    pub config: HashMap<String, String>,
    /// The address and token of each held request, and its step if a workflow made it.
    holds: Vec<(Address, String, Option<Caller>)>,
    /// The calls of functions that have no final result yet.
    pending: Vec<ServiceCall>,
    cancelled: Vec<ServiceCall>,
}

/// A call to a service. Pass it to [`Harness::respond`] or [`Harness::fail`].
#[derive(Clone, Debug)]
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
    /// The firing that has caused the call.
    mark: Option<Mark>,
    /// The order and event time of its results, if windows or ordered functions depend on them.
    cause: Option<(Order, i64)>,
    /// The number of parts delivered. Clones share it, so it also identifies the call.
    parts: Arc<AtomicU32>,
}

impl ServiceCall {
    pub(super) fn caused_by(self, mark: Option<Mark>, time: i64, order: Option<Order>) -> Self {
        let cause = (mark.is_some() || order.is_some()).then(|| (order.unwrap_or_default(), time));
        Self { mark, cause, ..self }
    }

    fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.parts, &other.parts)
    }

    /// Counts a result of a streamed response, and adds its number.
    fn numbered(&self, body: Input, more: bool) -> Input {
        if !more && self.parts.load(Relaxed) == 0 {
            return body;
        }
        body.header(":part", self.parts.fetch_add(1, Relaxed).to_string())
    }

    fn failure(&self, cause: &str) -> Input {
        let failure = Input::default().header(":error", cause);
        if self.parts.load(Relaxed) > 0 { failure } else { failure.header(":unknown", "1") }
    }

    fn result(self, status: u16, body: Input, now: i64) -> Delivery {
        let Self { from, request, mark, cause, .. } = self;
        let tag = request.header(":tag").unwrap_or_default();
        let input = body.header(":status", status.to_string()).header(":tag", tag);
        let to = (format!("{}#{}", from.0, request.topic), from.1.clone());
        let (order, time) = cause.unwrap_or((Order::default(), now));
        Delivery { from, to, time, mark, input, order, ..Delivery::default() }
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
    /// Sets a value of the config section in module.yaml. It takes precedence over
    /// [`load`](Self::load), in either order.
    pub fn set_config(&mut self, name: &str, value: &str) {
        self.project.overrides.insert(name.to_owned(), value.to_owned());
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
        let more = wire::header(body.payload().extensions, ":more").is_some();
        let body = call.numbered(body, more);
        if let Some(caller) = call.caller {
            let result = match wire::header(body.payload().extensions, ":error") {
                Some(cause) => {
                    let Record { value, extensions, .. } = body.to_record(status);
                    Record { value, extensions, ..failure(status, String::from_utf8_lossy(cause)) }
                }
                None => body.to_record(status),
            };
            return self.run([workflows::answer(caller, result)].into(), self.now);
        }
        if self.http.cancelled.iter().any(|other| other.is(&call)) {
            return Err(Error::new("the call was cancelled, and already has its result"));
        }
        self.http.pending.retain(|other| more || !other.is(&call));
        self.run([call.result(status, body, self.now)].into(), self.now)
    }

    /// Delivers the result of a call whose attempts all went unanswered, so that its outcome is
    /// unknown. After [`respond_part`](Self::respond_part), it breaks off the response.
    pub fn fail(&mut self, call: ServiceCall, cause: &str) -> Result<Outcome> {
        let status = if call.parts.load(Relaxed) > 0 { 200 } else { 0 };
        let failure = call.failure(cause);
        self.respond_with(call, status, failure)
    }

    /// Delivers the next part of a streamed response with status 200. Finish it with
    /// [`end_response`](Self::end_response) or [`fail`](Self::fail).
    pub fn respond_part(&mut self, call: &mut ServiceCall, body: impl Encode) -> Result<Outcome> {
        if call.request.header(":stream").is_none() {
            return Err(Error::new("the call is not streamed; use respond"));
        }
        self.respond_with(call.clone(), 200, Input::new(body)?.header(":more", "1"))
    }

    /// Completes a streamed response.
    pub fn end_response(&mut self, call: ServiceCall) -> Result<Outcome> {
        self.respond_with(call, 200, Input::default())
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
    /// Makes a function's call, or cancels the calls that it names.
    pub(super) fn request(
        &mut self,
        op: ServiceCall,
        now: i64,
        queue: &mut VecDeque<Delivery>,
        outcome: &mut Outcome,
    ) {
        if op.request.header(":cancel").is_none() {
            self.pending.push(op.clone());
            return outcome.calls.push(op);
        }
        let tag = op.request.header(":tag");
        self.pending.retain(|call| {
            if call.from != op.from
                || call.service != op.service
                || call.request.header(":tag") != tag
            {
                return true;
            }
            let error = call.failure("the call was cancelled");
            queue.push_back(call.clone().result(499, call.numbered(error, false), now));
            outcome.calls.retain(|other| !other.is(call));
            self.cancelled.push(call.clone());
            false
        });
    }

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
        mark: None,
        cause: None,
        parts: Arc::default(),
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
