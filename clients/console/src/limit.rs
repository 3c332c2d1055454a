//! Limits on the requests that are in progress, or whose response has not been read.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use crate::{
    error::{Error, Result},
    response::Response,
};

/// A user can take at most half of the permits, so that others can still work.
pub(crate) struct Limit {
    holders: Holders,
    max: usize,
    what: &'static str,
}

/// The user of each permit, if it is known.
#[derive(Clone, Default)]
struct Holders(Arc<Mutex<Vec<Option<u64>>>>);

impl Holders {
    fn lock(&self) -> MutexGuard<'_, Vec<Option<u64>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) struct Permit {
    holders: Holders,
    user: Option<u64>,
}

impl Limit {
    pub(crate) fn new(max: usize, what: &'static str) -> Self {
        Self { holders: Holders::default(), max, what }
    }

    pub(crate) fn acquire(&self, user: Option<u64>) -> Result<Permit> {
        let mut holders = self.holders.lock();
        if holders.len() >= self.max {
            return Err(Error::overloaded(self.max, self.what));
        }
        if user.is_some() && holders.iter().filter(|holder| **holder == user).count() >= self.max / 2 {
            return Err(Error::overloaded(self.max / 2, &format!("{} for one user", self.what)));
        }
        holders.push(user);
        Ok(Permit { holders: self.holders.clone(), user })
    }
}

impl Permit {
    /// Keeps the permit until the listener has written the last byte of the response, or the connection has ended.
    pub(crate) fn hold(self, response: Response) -> Response {
        response.map(|bytes| Bytes::from_owner(Unread { bytes, _permit: self }))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut holders = self.holders.lock();
        if let Some(index) = holders.iter().position(|holder| *holder == self.user) {
            holders.swap_remove(index);
        }
    }
}

struct Unread {
    bytes: Bytes,
    _permit: Permit,
}

impl AsRef<[u8]> for Unread {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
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
