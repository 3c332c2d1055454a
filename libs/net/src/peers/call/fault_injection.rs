//! Fault injection for calls in simulations, as decided by the [`crate::fault_injector::FaultInjector`].

use bytes::Bytes;
use tokio::time::{Instant, sleep, sleep_until};

use super::{CallError, Caller};
use crate::fault_injector::{CallOutcome, call_outcome};
use crate::tasks;

/// Performs a call of `caller` with the injected fault, if any.
pub(super) async fn call(caller: &Caller, body: Bytes, deadline: Instant) -> Result<Bytes, CallError> {
    match call_outcome() {
        CallOutcome::Carried => caller.send(body, deadline).await,
        CallOutcome::Lost => {
            sleep_until(deadline).await;
            Err(CallError::Deadline)
        }
        CallOutcome::Unanswered => caller.send(body, deadline).await.and(Err(CallError::Lost)),
        CallOutcome::Repeated { after } => {
            let (second_caller, second_body) = (caller.clone(), body.clone());
            tasks::spawn(async move {
                sleep(after).await;
                // The answer to the repeated request is ignored.
                let _ = second_caller.send(second_body, deadline).await;
            });
            caller.send(body, deadline).await
        }
        CallOutcome::Late { by } => {
            sleep_until(deadline.min(Instant::now() + by)).await;
            caller.send(body, deadline).await
        }
    }
}
