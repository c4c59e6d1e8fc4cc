//! The module's edition. sdk/abi/edition.go lists the same differences for the server.

use crate::Module;
use std::cell::Cell;

const LATEST: u32 = 3;

/// A declared edition, or 0, which behaves as edition 1. Each difference is a method.
#[derive(Clone, Copy, Default)]
pub struct Edition(pub u32);

thread_local! {
    static CURRENT: Cell<Edition> = const { Cell::new(Edition(0)) };
}

/// Restores the previous edition when it is dropped.
pub struct Scope(Edition);

impl Drop for Scope {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

impl Edition {
    /// Returns the edition of the running code: that of its workflow run, or else of its module.
    pub fn current() -> Self {
        CURRENT.get()
    }

    /// Makes this the current edition.
    pub fn enter(self) -> Scope {
        Scope(CURRENT.replace(self))
    }

    /// Reports whether a value that JSON would change is an error.
    pub fn exact_json(self) -> bool {
        self.0 >= 2
    }

    /// Reports whether a function can stream a response and cancel a service call.
    pub fn extends_calls(self) -> bool {
        self.0 >= 2
    }

    /// Reports whether an unknown outcome outlasts a continue-as-new, and reaches the run's parent.
    #[cfg(not(target_arch = "wasm32"))]
    pub fn strict_outcomes(self) -> bool {
        self.0 >= 3
    }

    /// Reports whether a cancelled workflow run refuses new steps outside a shield.
    pub fn scopes_cancellation(self) -> bool {
        self.0 >= 2
    }

    /// Reports whether a run that continues as new must take its input after its running handlers.
    pub fn continues_after_handlers(self) -> bool {
        self.0 >= 3
    }

    /// Reports whether a read-only handler can reply with a list.
    pub fn follows_lists(self) -> bool {
        self.0 >= 2
    }

    /// Reports whether chained windows count the repeated firings of a window once.
    #[cfg(not(target_arch = "wasm32"))]
    pub fn counts_firings_once(self) -> bool {
        self.0 >= 2
    }

    /// Reports whether the records that a window drops as late are kept for recovery.
    #[cfg(not(target_arch = "wasm32"))]
    pub fn keeps_late_records(self) -> bool {
        self.0 >= 2
    }

    /// Returns the ABI feature that declares the edition.
    pub fn feature(self) -> Option<&'static str> {
        ["edition-2", "edition-3"].get(self.0.checked_sub(2)? as usize).copied()
    }
}

impl Module {
    /// Declares the edition that the module is written for; see `weir help editions`. The default
    /// is 1. It applies to the whole module, including the functions that were registered earlier.
    ///
    /// # Panics
    ///
    /// If the edition is unknown, or another one is already declared.
    #[track_caller]
    pub fn edition(&mut self, n: u32) -> &mut Self {
        assert!(
            (1..=LATEST).contains(&n),
            "edition({n}): this SDK has editions 1 to {LATEST}; use one of them, or update the SDK"
        );
        let Edition(declared) = self.edition;
        assert!(
            declared == 0 || declared == n,
            "edition({n}): the module already declares edition {declared}; remove one declaration"
        );
        self.edition = Edition(n);
        self
    }
}
