//! History: all events, and those of one object.

use crate::{context::Context, error::Result, routes::Area, view::Section};

pub(super) const AREA: Area = Area { routes: &[], actions: &[] };

/// The last events of an object, or `None` if the user may not read the history.
pub(crate) async fn of_object(_: &Context, _kind: &str, _id: u64) -> Result<Option<Section>> {
    Ok(None)
}
