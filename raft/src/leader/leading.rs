//! What the leader's background tasks in other crates share: they run only while this node leads, and propose commands.

use std::time::Duration;

use bursar_domain::Submission;
use tokio::time::Instant;
use tracing::debug;

use crate::Node;

/// The result of [`Node::propose`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposed {
    Applied,
    /// The ledger refused the command.
    Refused,
    /// No outcome is known. The command may still be applied.
    Undecided,
}

impl Node {
    /// Starts `task` each time this node becomes leader, and cancels it when the node loses the leadership.
    pub async fn while_leading<F: Future<Output = !>>(&self, mut task: impl FnMut() -> F) -> ! {
        loop {
            self.lead_one_term(|_term| task()).await;
        }
    }

    /// Waits until this node leads, and runs `task` until the node loses the leadership. Passes the term to `task`, and returns
    /// it.
    pub async fn lead_one_term<F: Future<Output = !>>(&self, task: impl FnOnce(u64) -> F) -> u64 {
        let term = self.wait_for_leadership().await;
        tokio::select! {
            // A task must not take another step once the loss is known.
            biased;
            () = self.wait_for_leadership_loss(term) => term,
            never = task(term) => never,
        }
    }

    /// Submits a command of a background task with [`Node::submit_as_leader`], and logs the result. A failure is no error,
    /// because the task plans again from the next state.
    pub async fn propose(&self, submission: &Submission, timeout: Duration) -> Proposed {
        let command = &submission.command;
        match self.submit_as_leader(submission, Instant::now() + timeout).await.map(|applied| applied.outcome) {
            Ok(Ok(_)) => {
                debug!(%command, "proposal applied");
                Proposed::Applied
            }
            Ok(Err(rejection)) => {
                debug!(%command, %rejection, "proposal refused");
                Proposed::Refused
            }
            Err(error) => {
                debug!(%command, %error, "proposal not decided");
                Proposed::Undecided
            }
        }
    }
}
