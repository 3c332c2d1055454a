//! `bursar archive restore-points`

use bursar_wire::{archives::Archive, repositories::RestorePointList, sizes, wording::counted};

use crate::{failure::Failure, object::ApiObject, output, session::Session};

pub(super) async fn list(session: &mut Session<'_>, archive: &Archive) -> Result<(), Failure> {
    let points: RestorePointList = session.read(&path(archive)).await?;
    session.show(&points, || {
        let rows = points
            .items
            .iter()
            .map(|point| vec![point.at.clone(), point.kind().to_owned(), point.snapshots.to_string(), point.ends_at.clone()]);
        output::table(&["at", "first of", "snapshots", "ends"], rows)
    })?;
    if points.items.is_empty() {
        let destination = archive.destination;
        session.console.eprintln(&format!(
            "The next backup makes a restore point, if the repository is not near its limit of objects and the destination keeps them: see `bursar destination restic id:{destination}`."
        ))
    } else {
        session.console.eprintln(&summary(&points))
    }
}

pub(super) fn path(archive: &Archive) -> String {
    format!("{}/restore-points", archive.api_path())
}

pub(super) fn summary(points: &RestorePointList) -> String {
    let count = counted(points.items.len() as u64, "restore point");
    format!("{count}, with {} beyond the repository and its trash", sizes::display(points.bytes))
}
