//! The end user and the method of a request.

use crate::{Context, Error, Result, json, wire};
use serde::Deserialize;

impl<'a> Context<'a> {
    /// Returns the verified claims of the end user who sent the request, as JSON. There are none
    /// for anonymous requests, operators, input records and messages from functions.
    pub fn raw_claims(&self) -> Option<&'a [u8]> {
        wire::pseudo_header(self.payload().extensions, ":claims")
    }

    /// Decodes [`raw_claims`](Self::raw_claims). Its errors are terminal: 401 if there is no end
    /// user, and 403 if the claims do not fit `T`.
    pub fn claims<T: Deserialize<'a>>(&self) -> Result<T> {
        self.payload().claims()
    }

    /// Returns the request's method, with `POST` in place of `GET`. It is empty for an input record
    /// or a function's message.
    pub fn method(&self) -> &'a str {
        if self.source().is_some() || self.sender().is_some() {
            return "";
        }
        let method = wire::pseudo_header(self.payload().extensions, ":method");
        method.and_then(|name| std::str::from_utf8(name).ok()).unwrap_or("POST")
    }
}

impl<'a> crate::Payload<'a> {
    /// Like [`Context::claims`]. A [`Decode`](crate::Decode) type can use it to learn who sent a signal.
    pub fn claims<T: Deserialize<'a>>(&self) -> Result<T> {
        let missing = || Error::terminal(401, "this handler needs a signed-in user");
        json::parse(wire::pseudo_header(self.extensions, ":claims").ok_or_else(missing)?)
            .map_err(|cause| Error::terminal(403, format_args!("unexpected claims: {cause}")))
    }
}

#[cfg(not(target_arch = "wasm32"))]
impl crate::testing::Input {
    /// Makes a request come from an end user. The harness does not apply the rules of module.yaml.
    pub fn claims(self, claims: impl serde::Serialize) -> Result<Self> {
        Ok(self.header(":claims", serde_json::to_vec(&claims).map_err(Error::invalid)?))
    }

    /// Sets a request's method to `PUT`, `PATCH` or `DELETE`.
    pub fn method(self, method: &str) -> Self {
        self.header(":method", method)
    }
}
