//! Requests and answers over a pair of frame streams: many in flight, answered in any order.
//!
//! The payload of a frame is the call number as a big-endian `u64`, followed by the body. The caller chooses the numbers.

mod answer;
mod caller;
#[cfg(feature = "simulation")]
mod fault_injection;

pub use answer::{AnswerError, answer};
pub use caller::{CallError, Caller};

use bytes::{Buf, Bytes};

use crate::FrameError;

/// Queued bytes that trigger a write although more messages are waiting.
const BATCH_BYTES: usize = 256 * 1024;

const NUMBER_BYTES: usize = 8;

fn split_number(mut payload: Bytes) -> Result<(u64, Bytes), FrameError> {
    if payload.len() < NUMBER_BYTES {
        return Err(FrameError::Malformed { reason: "the payload is too short for a call number".to_owned() });
    }
    let number = payload.get_u64();
    Ok((number, payload))
}
