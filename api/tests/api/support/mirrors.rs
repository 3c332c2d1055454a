//! Mirrors, and the work of the leader and the servers on them.

use axum::http::{Method, StatusCode};
use bursar_domain::{
    ArchiveId, StorePointId, Timestamp,
    archive::{Damage, Report, Status},
    mirror::{self, Progress},
    plan,
};
use bursar_testing::Fleet;
use serde_json::{Value, json};

use super::{TestRequest, World};
use crate::permissions::two_sites;

/// The ID of the mirror of archive 1.
pub const MIRROR: u64 = 2;
/// The second store point of destination 1, on server 3.
pub const SPARE: StorePointId = StorePointId(3);

impl World {
    /// [`two_sites`] with [`SPARE`], and 1,000 bytes in archive 1 of the device “laptop” on store point 1.
    pub async fn before_mirroring(is_repository: bool) -> (Self, String) {
        let (world, operator) = two_sites().await;
        if is_repository {
            let added = world.while_creating(world.post("/api/v1/devices", &json!({ "name": "laptop", "destination": 1 }))).await;
            assert_eq!(added.status, StatusCode::CREATED, "{added:?}");
        } else {
            world.device_group().await;
            world.archive(world.enroll("laptop").await, 1).await;
        }
        world.report_size(1, 1_000);
        assert_eq!(world.store_point(world.server(1, "cod"), "spare"), SPARE);
        (world, operator)
    }

    /// Like [`Self::before_mirroring`], with [`MIRROR`] in sync in destination 2.
    pub async fn mirrored(is_repository: bool) -> (Self, String) {
        let (world, operator) = Self::before_mirroring(is_repository).await;
        assert_eq!(world.set_mirror("", &json!({ "target": 2 })).send().await.status, StatusCode::OK);
        world.place_mirrors();
        world.report_size(MIRROR, 1_000);
        world.report_lag(None);
        (world, operator)
    }

    pub fn set_mirror(&self, query: &str, settings: &Value) -> TestRequest {
        self.request(Method::PUT, &format!("/api/v1/destinations/1/mirror{query}")).bearer(&self.token).body(settings)
    }

    /// The leader's next commands for archives.
    pub fn carry_out_plan(&self) {
        let state = self.authority.state();
        for command in plan::archives::plan(&state, bursar_api::Authority::time(&*self.authority)) {
            self.authority.command(Fleet::LEADER, command);
        }
    }

    pub fn place_mirrors(&self) {
        self.carry_out_plan();
        for row in self.authority.state().archives().iter().filter(|row| row.status == Status::Creating) {
            self.report_on_archives(row.home.server, Report::Created { copy: row.home.copy });
        }
        assert!(self.authority.state().archives().get(ArchiveId(MIRROR)).unwrap().is_mirror());
    }

    /// The server of archive 1 has seen the mirror catch up, and has had changes for this long since.
    pub fn report_lag(&self, seconds: Option<u64>) {
        let now = self.authority.state().time();
        let behind_since = seconds.map(|seconds| Timestamp(now.0 - seconds * 1_000));
        let progress = Progress { caught_up: Some(self.home(MIRROR).copy), behind_since, error: None, taken_back: None };
        self.report_on_mirror(1, mirror::Report::Progress(progress));
    }

    pub fn report_on_mirror(&self, archive: u64, report: mirror::Report) {
        let home = self.home(archive);
        self.report_on_archives(home.server, Report::Mirror { copy: home.copy, report });
    }

    pub fn report_damage(&self, archive: u64, damage: Damage) {
        let home = self.home(archive);
        self.report_on_archives(home.server, Report::Integrity { copy: home.copy, damage: Some(damage) });
    }

    /// The codes and details of the warnings of a dry run, which must succeed.
    pub async fn warnings(&self, request: TestRequest) -> Vec<(String, String)> {
        let preview = request.send().await;
        assert_eq!(preview.status, StatusCode::OK, "{preview:?}");
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        preview.json()["warnings"].as_array().into_iter().flatten().map(|it| (text(&it["code"]), text(&it["detail"]))).collect()
    }
}

pub fn codes(warnings: &[(String, String)]) -> Vec<&str> {
    warnings.iter().map(|(code, _)| code.as_str()).collect()
}
