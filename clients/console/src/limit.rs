//! Limits on the requests that are in progress, or whose response has not been read.

use std::sync::Arc;

use bursar_wire::limits::{Quota, QuotaLimits, QuotaPermit, Reached, hold_until_read};

use crate::{
    error::{Error, Result},
    response::Response,
};

/// A number of permits. All requests without a user count as those of one user.
pub(crate) struct Limit {
    quota: Arc<Quota<Option<u64>>>,
    max: usize,
    what: &'static str,
}

pub(crate) struct Permit(QuotaPermit<Option<u64>>);

impl Limit {
    /// A user can take at most half of the permits, so that others can still work.
    pub(crate) fn new(max: usize, what: &'static str) -> Self {
        Self { quota: Quota::new(QuotaLimits { node: max, caller: max / 2, guaranteed: 0 }), max, what }
    }

    /// For requests whose user is not known yet. They can take all permits.
    pub(crate) fn anonymous(max: usize, what: &'static str) -> Self {
        Self { quota: Quota::new(QuotaLimits { node: max, caller: max, guaranteed: 0 }), max, what }
    }

    pub(crate) fn acquire(&self, user: Option<u64>) -> Result<Permit> {
        self.quota.acquire(user, 1).map(Permit).map_err(|reached| match reached {
            Reached::Caller(max) if max < self.max && self.quota.total() < self.max => {
                Error::overloaded(max, &format!("{} for one user", self.what))
            }
            Reached::Caller(_) | Reached::Node(_) => Error::overloaded(self.max, self.what),
        })
    }
}

impl Permit {
    /// Keeps the permit until the listener has written the last byte of the response, or the connection has ended.
    pub(crate) fn hold(self, response: Response) -> Response {
        response.map(|bytes| hold_until_read(bytes, self.0))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn unread_responses_of_one_user_leave_room_for_others() {
        let limit = Limit::new(4, "requests");
        let respond = |user| limit.acquire(Some(user)).map(|permit| permit.hold(Response::new(Bytes::from("page"))));
        let unread = [respond(1).unwrap(), respond(1).unwrap()];
        assert!(respond(1).is_err());
        let _others = [respond(2).unwrap(), respond(3).unwrap()];
        assert!(respond(4).is_err());
        drop(unread);
        assert!(respond(1).is_ok());
    }
}
