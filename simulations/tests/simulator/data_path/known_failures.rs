//! Where the copies differ from the model, because they store their state and not their history.
//!
//! Each failure allows only a certain difference, in certain objects, after a certain step. The model then takes over what the
//! device has seen, and the comparison is exact again. Where that is impossible, the run avoids the situation.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownFailure {
    /// An object that a rollback brings back also appears in the times at which it was deleted.
    RollbackErasesDeletion,
    /// If such an object is deleted again before the mirror has followed, the mirror keeps the time of the first deletion.
    MirrorKeepsFirstDeletion,
    /// The mirror has the wrong time for a deletion that has left the trash of the home before a pass, and lacks damaged trash.
    MirrorMissesTrash,
    /// A disk that returns in an older state brings back deleted objects.
    OlderDiskUndoesDeletions,
    /// So does a former home, even if it has nothing new.
    FormerHomeUndoesDeletions,
    /// After one upload with a clock that is ahead, all later changes have times in the future.
    WrongClockSpoilsTimes,
    /// The record of an upload, and the duplicate of each record, reach the disk only with the next writeback. If the power
    /// fails before, and the file or the other record is lost too, the change is undone. A saved disk that has such a
    /// record also counts as newer than the changes after the power failure.
    RecordsWaitForWriteback,
}

impl KnownFailure {
    pub const ALL: [Self; 7] = [
        Self::RollbackErasesDeletion,
        Self::MirrorKeepsFirstDeletion,
        Self::MirrorMissesTrash,
        Self::OlderDiskUndoesDeletions,
        Self::FormerHomeUndoesDeletions,
        Self::WrongClockSpoilsTimes,
        Self::RecordsWaitForWriteback,
    ];
}

/// The known failures that a run accepts.
#[derive(Clone, Copy)]
pub struct Tolerance {
    except: Option<KnownFailure>,
}

impl Tolerance {
    pub const ALL: Self = Self { except: None };

    pub const fn without(failure: KnownFailure) -> Self {
        Self { except: Some(failure) }
    }

    pub fn accepts(self, failure: KnownFailure) -> bool {
        self.except != Some(failure)
    }

    /// The objects that the failure affects, or none if it is not accepted.
    pub fn of<T: Default>(self, failure: KnownFailure, affected: T) -> T {
        if self.accepts(failure) { affected } else { T::default() }
    }
}
