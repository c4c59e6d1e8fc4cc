use std::fmt;

const CODE_ERROR: u16 = 1;
const CODE_VALUE: u16 = 3;

/// The result of a function, and of the SDK's methods.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why an invocation failed. Strings and all standard errors convert to it.
pub struct Error(Box<Failure>);

struct Failure {
    message: String,
    code: u16,
}

impl Error {
    /// Returns an error that Weir retries before it dead-letters the message.
    #[cold]
    pub fn new(message: impl fmt::Display) -> Self {
        Self(Box::new(Failure { message: message.to_string(), code: CODE_ERROR }))
    }

    /// Returns an error for a message that cannot be decoded.
    #[cold]
    pub(crate) fn invalid(message: impl fmt::Display) -> Self {
        Self(Box::new(Failure { message: message.to_string(), code: CODE_VALUE }))
    }

    /// Returns the failure code: 3 if the message could not be decoded, and otherwise 1.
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
