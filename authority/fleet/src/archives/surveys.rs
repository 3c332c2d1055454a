//! The requests of storage servers that compare their store points with the ledger.

use bursar_domain::{
    ServerId, StorePointId,
    archive::{self, CopyId},
    store_point,
    unknown_copy::{self, Label, Survey},
};
use bursar_protocol::{COPIES_PER_PAGE, ServerResponse, SurveyRecord};

use crate::{fleet::Shared, requests::refused};

impl Shared {
    pub(crate) async fn record_survey(&self, server: ServerId, request: &str, survey: Survey) -> ServerResponse {
        self.record(server, request, unknown_copy::Command::Report(survey).into(), &self.archive_report_budget).await
    }

    pub(crate) async fn find_labels(&self, server: ServerId, store_point: StorePointId, copies: Vec<CopyId>) -> ServerResponse {
        if copies.len() > COPIES_PER_PAGE {
            return refused("invalid_field", format!("too many copies: {} (limit {COPIES_PER_PAGE})", copies.len()));
        }
        let state = match self.current_state(server, store_point).await {
            Ok(state) => state,
            Err(response) => return response,
        };
        let device = |copy: CopyId| state.devices().get(archive::with_guid(&state, copy.guid)?.device);
        let known = copies.into_iter().filter(|copy| unknown_copy::is_known(&state, store_point, *copy));
        ServerResponse::Labels(known.map(|copy| (copy, device(copy).map(|device| Label::from(&**device)))).collect())
    }

    pub(crate) async fn survey_record(
        &self,
        server: ServerId,
        store_point: StorePointId,
        first: Option<CopyId>,
    ) -> ServerResponse {
        let state = match self.current_state(server, store_point).await {
            Ok(state) => state,
            Err(response) => return response,
        };
        let mut rows = unknown_copy::on_store_point(&state, store_point, first);
        ServerResponse::SurveyRecord(SurveyRecord {
            is_surveyed: store_point::is_surveyed(&state, store_point),
            write_obstacle: state.store_points().get(store_point).and_then(|row| row.inventory.write_obstacle),
            unknown: rows.by_ref().take(COPIES_PER_PAGE).map(|row| (row.location.copy, row.contents.clone())).collect(),
            next: rows.next().map(|row| row.location.copy),
        })
    }
}
