//! The restore points of a repository.

use bursar_wire::{archives::Archive, repositories::RestorePointList, sizes};

use super::ROLL_BACK;
use crate::{
    context::Context,
    error::Result,
    view::{Cell, Section, Table, capitalized},
};

pub(in crate::pages) async fn section(context: &Context, archive: &Archive) -> Result<Option<Section>> {
    if archive.repository.is_none() {
        return Ok(None);
    }
    let points: RestorePointList = context.read(format!("archives/{}/restore-points", archive.id)).await?;
    let can_roll_back = archive.mirror_of.is_none();
    let table = Table::of(&points.items, |point| point.at.clone())
        .column("Time", |point| Cell::code(&point.at))
        .column("First of", |point| capitalized(point.kind()))
        .column("Snapshots", |point| point.snapshots.to_string())
        .numeric()
        .column("Ends", |point| Cell::time(&point.ends_at))
        .buttons(|point| Vec::from_iter(can_roll_back.then(|| ROLL_BACK.on(archive.id).with("point", &point.at))))
        .when_empty(
            "None. The next backup makes one, if the destination keeps them and the repository is not near its limit of objects.",
        );
    let cost = format!("They take {} beyond the repository and its trash.", sizes::display(points.bytes));
    Ok(Some(Section::new("restore-points", "Restore points").table(table).text((points.bytes > 0).then(|| Cell::text(cost)))))
}
