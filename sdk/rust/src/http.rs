//! HTTP responses, service calls and settings.

use crate::edition::Edition;
use crate::effects::Op;
use crate::{Context, Decode, Encode, Error, Payload, Result, json, wire};
use serde::Deserialize;
use std::str::from_utf8;

/// The headers of a response or a request, as extensions.
#[derive(Default)]
pub struct Headers {
    extensions: Vec<u8>,
    has_content_type: bool,
    invalid: bool,
}

impl Headers {
    fn push(&mut self, name: &str, value: &str) {
        let parts = [&(name.len() as u16).to_le_bytes(), name.as_bytes(), value.as_bytes()];
        wire::push_extension(&mut self.extensions, wire::TAG_HEADER, &parts);
    }

    pub fn add(&mut self, name: &str, value: &str) {
        self.invalid |= name.len() > 255 || name.starts_with(':');
        self.has_content_type |= name.eq_ignore_ascii_case("content-type");
        self.push(&name.to_ascii_lowercase(), value);
    }

    pub fn finish(mut self, body: &impl Encode) -> Result<Vec<u8>> {
        if self.invalid {
            return Err(Error::new("a header name starts with ':' or is longer than 255 bytes"));
        }
        if body.is_json() && !self.has_content_type {
            self.extensions.extend_from_slice(wire::JSON_CONTENT_TYPE);
        }
        Ok(self.extensions)
    }
}

/// Returns the default type of a body, as an extension. A string has one only if it is `wanted`.
pub fn content_type(body: &impl Encode, wanted: impl FnOnce() -> bool) -> &'static [u8] {
    if body.is_json() {
        wire::JSON_CONTENT_TYPE
    } else if body.is_text() && wanted() {
        wire::TEXT_CONTENT_TYPE
    } else {
        &[]
    }
}

impl<'a> Context<'a> {
    pub(crate) fn wants_text_type(&self) -> bool {
        wire::pseudo_header(self.payload().extensions, ":typed").is_some()
    }

    /// Starts a reply with a status of 200 to 599. The invocation's effects are committed whatever
    /// the status; to discard them, return [`Error::terminal`].
    pub fn respond(&self, status: u16) -> Response<'_, 'a> {
        let mut headers = Headers::default();
        headers.push(":status", itoa::Buffer::new().format(status));
        Response { ctx: self, token: None, headers }
    }

    pub(crate) fn respond_with_list(&self, index: usize) -> Result<()> {
        let mut response = self.respond(200);
        response.headers.push(":follow", itoa::Buffer::new().format(index));
        response.send(())
    }

    /// Keeps the HTTP request waiting until an invocation of the same address calls
    /// [`complete`](Self::complete) with the token. It replaces the reply.
    pub fn hold(&self, token: &str) -> Result<()> {
        Op { kind: wire::HOLD, topic: check_token(token)?, ..Op::default() }.emit_reply(self, ())
    }

    /// Starts the response to the requests that this address holds under the token, if any.
    pub fn complete<'c>(&'c self, token: &'c str, status: u16) -> Response<'c, 'a> {
        Response { token: Some(token), ..self.respond(status) }
    }

    /// Returns the request's query string as it was sent, without the `?`.
    pub fn raw_query(&self) -> &'a [u8] {
        wire::pseudo_header(self.payload().extensions, ":query").unwrap_or_default()
    }

    /// Returns the first value of a query parameter.
    pub fn query(&self, name: &str) -> Option<String> {
        query_value(self.raw_query(), name)
    }

    /// Returns a setting that the module declares with [`Module::config`](crate::Module::config) or
    /// [`Module::config_or`](crate::Module::config_or).
    pub fn config(&self, name: &str) -> Result<String> {
        self.config_from(name, || self.host.get(wire::CONFIG_MAP, name.as_bytes()))
    }

    pub(crate) fn config_from(
        &self,
        name: &str,
        read: impl FnOnce() -> Result<Option<Vec<u8>>>,
    ) -> Result<String> {
        let settings = self.function.settings.borrow();
        let default = settings.get(name).ok_or_else(|| {
            format!("setting {name:?} is not declared; register it with module.config()")
        })?;
        match read()? {
            Some(value) => Ok(String::from_utf8(value)?),
            None => Ok(default.clone().ok_or_else(|| format!("setting {name:?} is not set"))?),
        }
    }

    /// Starts a call to a service in module.yaml. The percent-encoded path and query are appended
    /// to the service's URL.
    pub fn call<'c>(&'c self, service: &'c str, method: &'c str, path: &'c str) -> Call<'c, 'a> {
        Call { ctx: self, service, method, path, headers: Headers::default(), stream: false }
    }

    /// Ends the current address's pending calls to the service that have the tag. Each gets a final
    /// result with an error and status 499. The service may still act on them. It needs edition 2.
    pub fn cancel_call(&self, service: &str, tag: &str) -> Result<()> {
        require_edition()?;
        if tag.is_empty() {
            return Err(Error::new("cancel_call needs the tag of a call"));
        }
        let mut call = self.call(service, "", "").tag(tag);
        call.headers.push(":cancel", "1");
        call.send((), "")
    }
}

fn require_edition() -> Result<()> {
    if Edition::current().extends_calls() {
        return Ok(());
    }
    Err(Error::new("streaming and cancelling a service call need module.edition(2)"))
}

fn check_token(token: &str) -> Result<&str> {
    match token.len() {
        1..=255 => Ok(token),
        _ => Err(Error::new("the token of a held reply must have 1 to 255 bytes")),
    }
}

pub fn query_value(query: &[u8], name: &str) -> Option<String> {
    query.split(|&b| b == b'&').find_map(|pair| {
        let mut parts = pair.splitn(2, |&b| b == b'=');
        (unescape(parts.next()?) == name).then(|| unescape(parts.next().unwrap_or_default()))
    })
}

/// Decodes a query component and keeps malformed escapes, as browsers do.
fn unescape(mut text: &[u8]) -> String {
    let mut out = Vec::new();
    while let [first, rest @ ..] = text {
        let digit = |i: usize| char::from(*rest.get(i)?).to_digit(16);
        let (byte, skip) = match (first, digit(0), digit(1)) {
            (b'%', Some(high), Some(low)) => ((high * 16 + low) as u8, 2),
            (b'+', ..) => (b' ', 0),
            _ => (*first, 0),
        };
        out.push(byte);
        text = &rest[skip..];
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// Builds an HTTP response. See [`Context::respond`].
#[must_use = "call send to set the response"]
pub struct Response<'c, 'a> {
    ctx: &'c Context<'a>,
    token: Option<&'c str>,
    headers: Headers,
}

impl Response<'_, '_> {
    /// Adds a header. Names may repeat.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.add(name, value);
        self
    }

    /// Sets the response. The default type of a [`Json`](crate::Json) body is `application/json`.
    pub fn send(mut self, body: impl Encode) -> Result<()> {
        let untyped = body.is_text() && !self.headers.has_content_type;
        if untyped && self.token.is_none() && self.ctx.wants_text_type() {
            self.headers.extensions.extend_from_slice(wire::TEXT_CONTENT_TYPE);
        }
        let extensions = &self.headers.finish(&body)?;
        let op = Op { kind: wire::RESPOND, extensions, ..Op::default() };
        match self.token.map(check_token).transpose()? {
            Some(topic) => Op { kind: wire::COMPLETE, topic, ..op }.emit(self.ctx, body),
            None => op.emit_reply(self.ctx, body),
        }
    }
}

/// Builds a service call. See [`Context::call`].
#[must_use = "call send to make the call"]
pub struct Call<'c, 'a> {
    ctx: &'c Context<'a>,
    service: &'c str,
    method: &'c str,
    path: &'c str,
    headers: Headers,
    stream: bool,
}

impl Call<'_, '_> {
    /// Adds a header. Names may repeat.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.add(name, value);
        self
    }

    /// Sets a text that is returned with the result. The service does not see it.
    pub fn tag(mut self, tag: &str) -> Self {
        self.headers.push(":tag", tag);
        self
    }

    /// Delivers a 2xx response in parts as they arrive; see [`CallResult::more`]. It needs edition 2.
    pub fn stream(self) -> Self {
        Self { stream: true, ..self }
    }

    /// Sends the request after the invocation commits. The service may receive it more than once,
    /// always with the same `Idempotency-Key`. The named handler of the current address receives
    /// exactly one final [`CallResult`].
    pub fn send(mut self, body: impl Encode, handler: &str) -> Result<()> {
        if self.stream {
            require_edition()?;
            self.headers.push(":stream", "always");
        }
        let extensions = &self.headers.finish(&body)?;
        let (target, key) = (self.service, self.path.as_bytes());
        Op { kind: wire::REQUEST, target, key, topic: handler, extensions, ..Op::default() }
            .emit(self.ctx, crate::Typed(self.method, body))
    }
}

/// The outcome of a service call. [`Context::header`] returns the response's headers by their
/// lower-case names.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CallResult {
    /// The status of the last attempt, or 0 if it got no response.
    pub status: u16,
    /// The response's body.
    pub body: Vec<u8>,
    /// See [`Call::tag`].
    pub tag: String,
    /// Why Weir gave up, if it did.
    pub error: Option<String>,
    /// Whether the service may have acted although there is an error, as after a timeout.
    pub outcome_unknown: bool,
    /// True for each part of a streamed response. The final result has no body, and an error if the
    /// response broke off.
    pub more: bool,
    /// The number of earlier results of this call.
    pub part: u32,
    extensions: Vec<u8>,
}

impl CallResult {
    /// Returns the first header of the response with this lower-case name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        wire::header(&self.extensions, name)
    }

    /// Reports whether the result has a 2xx status and no error.
    pub fn is_ok(&self) -> bool {
        self.error.is_none() && self.status / 100 == 2
    }

    /// Parses the body as JSON.
    pub fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T> {
        json::parse(&self.body).map_err(Error::invalid)
    }
}

impl Decode for CallResult {
    fn decode(payload: &Payload) -> Result<Self> {
        let header = |name| wire::pseudo_header(payload.extensions, name);
        let text = |name| header(name).map(|value| String::from_utf8_lossy(value).into_owned());
        let status = header(":status").ok_or("the message is not the result of a service call")?;
        Ok(Self {
            status: from_utf8(status)?.parse()?,
            body: payload.bytes.to_vec(),
            tag: text(":tag").unwrap_or_default(),
            error: text(":error"),
            outcome_unknown: header(":unknown").is_some(),
            more: header(":more").is_some(),
            part: text(":part").map_or(Ok(0), |number| number.parse())?,
            extensions: payload.extensions.to_vec(),
        })
    }
}
