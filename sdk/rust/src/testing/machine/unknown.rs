//! The unknown outcomes of a run's requests, as in sdk/workflow/unknown.go.

use super::{Machine, failure};
use crate::wire;
use crate::workflow::record::Record;

const IN_PROGRESS: &str = "the service may still be working on an earlier step with the same \
                           Idempotency-Key; the outcome is unknown";

/// Returns the extensions of a result whose outcome is unknown.
pub fn header() -> Vec<u8> {
    let mut extensions = Vec::new();
    wire::push_extension(&mut extensions, wire::TAG_HEADER, &[b"\x08\0:unknown", b"1"]);
    extensions
}

impl Machine {
    /// Makes a 409 unknown if another step with its key has no known outcome.
    pub(super) fn judge(&mut self, step: usize, result: Record) -> Record {
        let awaited = self.open.get(&step).is_some_and(|open| !open.resolved);
        if !awaited {
            return result;
        }
        if wire::header(&result.extensions, ":unknown").is_some() {
            self.keys_in_doubt.entry((self.generation, step)).or_default(); // of a child
            return result;
        }
        let key = self.keys_in_doubt.remove(&(self.generation, step)).flatten();
        if self.strict && key.is_some() && result.status / 100 == 2 {
            self.keys_in_doubt.retain(|_, other| *other != key);
        }
        if key.is_some() && result.status == 409 && self.keys_in_doubt.values().any(|k| *k == key) {
            return Record { extensions: header(), ..failure(0, IN_PROGRESS) };
        }
        result
    }

    /// Makes the failure of the run unknown if one of its requests may have taken effect.
    pub(super) fn judge_run(&self, result: Record) -> Record {
        if !self.strict || result.flags == 0 || self.keys_in_doubt.is_empty() {
            return result;
        }
        Record { extensions: header(), ..result }
    }
}
