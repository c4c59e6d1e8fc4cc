use crate::workflow::record::{self, Record};
use std::fmt;

const CODE_ERROR: u16 = 1;
const CODE_VALUE: u16 = 3;
/// The first of the codes for the HTTP statuses 400 to 499.
const CODE_TERMINAL: u16 = 100;

/// The result of a function, and of the SDK's methods.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why an invocation failed. Strings and all standard errors convert to it.
pub struct Error(Box<Failure>);

struct Failure {
    message: String,
    code: u16,
    /// Set if a step of a workflow has failed.
    step_status: Option<u16>,
    cancelled: bool,
    /// The body and extensions of that step's result.
    response: (Vec<u8>, Vec<u8>),
}

impl Error {
    fn with_code(code: u16, message: String) -> Self {
        let response = Default::default();
        Self(Box::new(Failure { message, code, step_status: None, cancelled: false, response }))
    }

    /// Returns an error that Weir retries before it dead-letters the message.
    #[cold]
    pub fn new(message: impl fmt::Display) -> Self {
        Self::with_code(CODE_ERROR, message.to_string())
    }

    /// Returns an error that is not retried. An HTTP client gets the status and the message; any
    /// other message becomes a dead letter at once.
    ///
    /// # Panics
    ///
    /// Unless the status is 400 to 499.
    #[cold]
    #[track_caller]
    pub fn terminal(status: u16, message: impl fmt::Display) -> Self {
        assert!((400..500).contains(&status), "status {status} is not between 400 and 499");
        Self::with_code(CODE_TERMINAL + status - 400, message.to_string())
    }

    /// Returns the error that ends a workflow run as cancelled.
    pub fn cancelled() -> Self {
        let mut error = Self::terminal(499, "the run was cancelled");
        error.0.cancelled = true;
        error
    }

    /// Reports whether a cancellation has ended a step of a workflow.
    pub fn is_cancelled(&self) -> bool {
        self.0.cancelled
    }

    /// Reports whether a workflow's call may have taken effect although it failed, as after a timeout.
    /// Repeat such a call only with the same `Idempotency-Key`.
    pub fn is_outcome_unknown(&self) -> bool {
        self.header(":unknown").is_some()
    }

    pub(crate) fn of_step(result: &Record) -> Self {
        let mut error = Self::new(&result.aux);
        error.0.step_status = Some(result.status);
        error.0.cancelled = result.flags & record::CANCELLED != 0;
        error.0.response = (result.value.clone(), result.extensions.clone());
        error
    }

    /// Returns the body of the last response to a workflow's failed request, or nothing.
    pub fn body(&self) -> &[u8] {
        &self.0.response.0
    }

    /// Returns the first header with this lower-case name of that response.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        crate::wire::header(&self.0.response.1, name)
    }

    /// Reports whether the error ends a workflow run, instead of pausing it.
    pub(crate) fn is_final(&self) -> bool {
        self.0.step_status.is_some() || self.0.code >= CODE_TERMINAL
    }

    /// Returns the status that an HTTP client gets for this error. For a service call of a
    /// workflow, it is the status of the last attempt, or 0 if that got no response.
    pub fn status(&self) -> u16 {
        match self.0.code {
            CODE_VALUE => 400,
            code @ CODE_TERMINAL.. => code - CODE_TERMINAL + 400,
            _ => self.0.step_status.unwrap_or(500),
        }
    }

    /// Returns an error for a message that cannot be decoded.
    #[cold]
    pub(crate) fn invalid(message: impl fmt::Display) -> Self {
        Self::with_code(CODE_VALUE, message.to_string())
    }

    /// Returns the failure code: 3 if the message could not be decoded, 100 to 199 for a terminal
    /// error, and otherwise 1.
    pub fn code(&self) -> u16 {
        self.0.code
    }
}

impl<E: Into<Box<dyn std::error::Error>>> From<E> for Error {
    #[cold]
    fn from(error: E) -> Self {
        let error = error.into();
        let causes = std::iter::successors(Some(&*error), |e| e.source());
        Self::new(causes.map(|e| e.to_string()).collect::<Vec<_>>().join(": "))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&self.0.message)
    }
}
