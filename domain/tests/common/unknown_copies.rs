//! Specimens of unknown copies and their adoption: one value for every variant.

use bursar_domain::{
    Epoch, UnknownCopyId,
    archive::{AccessSummary, ObjectSummary},
    encoding::{DecodeError, decode, encode},
    unknown_copy::{Adoption, Contents, Label, Obstacle, Survey, UnknownCopy},
};

use super::{
    ACTOR, DESTINATION, DEVICE, DEVICE_GROUP, Reading, Rejection, STAMP, STORE_POINT, Specimen, StoredRequest,
    archives::{HOME, KEY, SIZE},
    cursor, refusal, refused,
};

pub(super) const UNKNOWN_COPY: UnknownCopyId = UnknownCopyId(300);
pub(super) const ADOPTION: Adoption = Adoption {
    store_point: STORE_POINT,
    copy: HOME.copy,
    device: Some(DEVICE),
    group: Some(DEVICE_GROUP),
    ticket_key: KEY,
    epoch: Epoch(70_000),
};

pub(super) fn rows() -> Vec<Specimen> {
    let rows = family! { "unknown_copy": UnknownCopy => UnknownCopy, |row| row, |row| row;
        "labelled": UnknownCopy { .. } => UnknownCopy {
            id: UNKNOWN_COPY,
            destination: DESTINATION,
            location: HOME,
            contents: contents(),
            created: STAMP,
            changed: STAMP,
        },
    };
    fn obstacle(stored: &StoredRequest) -> &Obstacle {
        let Rejection::CannotAdopt { obstacle, .. } = refusal(stored) else { panic!("expected a refused adoption") };
        obstacle
    }
    let obstacles = family! { "adoption_obstacle": Obstacle => StoredRequest, |why| refused(cannot_adopt(why)), obstacle;
        "no_such_copy": Obstacle::NoSuchCopy => Obstacle::NoSuchCopy,
        "store_point_offline": Obstacle::StorePointOffline => Obstacle::StorePointOffline,
        "incomplete": Obstacle::Incomplete => Obstacle::Incomplete,
        "duplicate": Obstacle::Duplicate => Obstacle::Duplicate,
        "other_destination": Obstacle::OtherDestination => Obstacle::OtherDestination,
        "other_device": Obstacle::OtherDevice => Obstacle::OtherDevice,
        "archive_deleting": Obstacle::ArchiveDeleting => Obstacle::ArchiveDeleting,
        "no_label": Obstacle::NoLabel => Obstacle::NoLabel,
        "no_group": Obstacle::NoGroup => Obstacle::NoGroup,
        "from_the_future": Obstacle::FromTheFuture => Obstacle::FromTheFuture,
    };
    [rows, obstacles].into_iter().flatten().collect()
}

pub(super) const fn cannot_adopt(obstacle: Obstacle) -> Rejection {
    Rejection::CannotAdopt { store_point: STORE_POINT, copy: HOME.copy, obstacle }
}

pub(super) fn contents() -> Contents {
    let label = Label { guid: "5f0c".into(), name: "ann".into(), platform: "x86_64-linux".into() };
    Contents { size: SIZE, is_complete: true, seal: Some(cursor(300)), label: Some(label), is_repository: false }
}

pub(super) fn survey() -> Survey {
    Survey {
        store_point: STORE_POINT,
        epoch: Epoch(2),
        found: vec![(HOME.copy, contents())],
        gone: vec![HOME.copy],
        is_last: true,
    }
}

pub(super) fn access() -> AccessSummary {
    let objects = |count| Some(ObjectSummary { count, first: "block-7".into() });
    AccessSummary { by: Some(ACTOR), credential: None, read: objects(300), deleted: objects(1) }
}
