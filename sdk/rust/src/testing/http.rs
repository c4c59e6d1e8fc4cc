//! Named handlers, held replies, service calls and settings in the harness.

use super::{Address, Delivery, Harness, Input, Outcome, Output};
use crate::named::{INTERNAL, READ};
use crate::{Encode, Error, Result, wire};
use std::collections::HashMap;

#[derive(Default)]
pub struct Http {
    pub config: HashMap<String, String>,
    /// The address and token of each held request.
    holds: Vec<(Address, String)>,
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
        let ServiceCall { from, request, .. } = call;
        let tag = request.header(":tag").unwrap_or_default();
        let input = body.header(":status", status.to_string()).header(":tag", tag);
        let to = (format!("{}#{}", from.0, request.topic), from.1.clone());
        self.run([Delivery { from, to, time: self.now, input, firing: None }].into(), self.now)
    }

    /// Delivers the result of a call whose attempts all went unanswered.
    pub fn fail(&mut self, call: ServiceCall, cause: &str) -> Result<Outcome> {
        self.respond_with(call, 0, Input::default().header(":error", cause))
    }

    /// Moves the handler and query of a target like `shop/order#get?full=1` into the message, and
    /// reports whether the handler is read-only.
    pub(super) fn route(&self, delivery: &mut Delivery) -> Result<bool> {
        let full = delivery.to.0.clone();
        let (target, query) = full.split_once('?').unwrap_or((&full, ""));
        let (name, handler) = target.split_once('#').unwrap_or((target, ""));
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
            (None, _) | (Some(INTERNAL), true) | (Some(READ), false) => {
                Err(Error::terminal(404, format_args!("{target} has no handler for this message")))
            }
            (access, _) => Ok(access == Some(READ)),
        }
    }
}

impl Http {
    pub fn hold(&mut self, from: &Address, op: Output) {
        self.holds.push((from.clone(), op.topic));
    }

    /// Returns the response once for each request that waits for it.
    pub fn complete(&mut self, from: &Address, op: Output) -> Vec<Output> {
        let before = self.holds.len();
        self.holds.retain(|(address, token)| address != from || *token != op.topic);
        vec![op; before - self.holds.len()]
    }
}

pub fn call(from: &Address, request: Output) -> ServiceCall {
    ServiceCall {
        service: request.target.clone(),
        method: request.content.payload().value_type().to_owned(),
        path: String::from_utf8_lossy(&request.key).into_owned(),
        from: from.clone(),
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
