use std::fmt;

/// The result of a function, and of the SDK's methods.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why an invocation failed. Strings and all standard errors convert to it.
pub struct Error(Box<Failure>);

struct Failure {
    message: String,
    retryable: bool,
}

impl Error {
    /// Returns an error that Weir retries before it dead-letters the message.
    #[cold]
    pub fn new(message: impl fmt::Display) -> Self {
        Self(Box::new(Failure { message: message.to_string(), retryable: true }))
    }

    /// Returns an error that rejects the message without a retry.
    #[cold]
    pub fn invalid(message: impl fmt::Display) -> Self {
        Self(Box::new(Failure { message: message.to_string(), retryable: false }))
    }

    /// Reports whether Weir retries the message.
    pub fn is_retryable(&self) -> bool {
        self.0.retryable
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
