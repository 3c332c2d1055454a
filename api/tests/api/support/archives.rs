//! Archives and moves, and the reports of their servers.

use axum::http::StatusCode;
use bursar_api::Authority;
use bursar_domain::{
    Actor, ArchiveId, Hash, MoveId, ServerId, StorePointId,
    archive::{self, CopyId, Location, Report, Size, Status},
    archive_move::Progress,
    store_point::Space,
    unknown_copy::{self, Survey},
};
use bursar_testing::Fleet;
use serde_json::{Value, json};

use super::{TestRequest, TestResponse, World};

pub const SHELF: StorePointId = StorePointId(1);
pub const ATTIC: StorePointId = StorePointId(2);

impl World {
    /// Destination 1 with the servers 1 and 2, their store points [`SHELF`] and [`ATTIC`], and device 1.
    pub async fn with_storage() -> Self {
        let world = Self::new().await;
        let vault = world.vault().await;
        for (server, store_point) in [("ark", "shelf"), ("bee", "attic")] {
            world.store_point(world.server(vault, server), store_point);
        }
        world.device_group().await;
        world.enroll("laptop").await;
        world
    }

    /// Like [`Self::with_storage`], with archive 1 of the device on [`SHELF`].
    pub async fn with_archive() -> Self {
        let world = Self::with_storage().await;
        world.archive(1, 1).await;
        world
    }

    /// Reads a path below the base path of the API, which must succeed.
    pub async fn read(&self, path: &str) -> Value {
        let answer = self.get(&format!("/api/v1/{path}")).send().await;
        assert_eq!(answer.status, StatusCode::OK, "{path}: {answer:?}");
        answer.json()
    }

    /// The numbers on the first page of a list.
    pub async fn listed(&self, path: &str) -> Vec<u64> {
        self.read(path).await["items"].as_array().unwrap().iter().map(|item| item["id"].as_u64().unwrap()).collect()
    }

    pub fn placement(&self, device: u64, destination: u64) -> TestRequest {
        self.post("/api/v1/archives", &json!({ "device": device, "destination": destination }))
    }

    /// Sends a request while the servers create the archives that it places.
    pub async fn while_creating(&self, request: TestRequest) -> TestResponse {
        let mut revisions = self.authority.revisions();
        let servers = async {
            while revisions.changed().await.is_ok() {
                for row in self.authority.state().archives().iter().filter(|row| row.status == Status::Creating) {
                    self.report_on_archives(row.home.server, Report::Created { copy: row.home.copy });
                }
            }
        };
        tokio::select! {
            answer = request.send() => answer,
            () = servers => unreachable!("the authority exists"),
        }
    }

    /// Creates an archive and returns its number.
    pub async fn archive(&self, device: u64, destination: u64) -> u64 {
        let placed = self.while_creating(self.placement(device, destination)).await;
        assert_eq!(placed.status, StatusCode::CREATED, "{placed:?}");
        placed.json()["id"].as_u64().unwrap()
    }

    pub fn home(&self, archive: u64) -> Location {
        self.authority.state().archives().get(ArchiveId(archive)).unwrap().home
    }

    pub fn report_on_archives(&self, server: ServerId, report: Report) {
        self.authority.command(Actor::Server(server), archive::Command::Report { server, reports: vec![report] }.into());
    }

    /// Its server finds a copy on a store point.
    pub fn find_unknown_copy(&self, store_point: StorePointId) {
        let (state, copy) = (self.authority.state(), CopyId::parse(&format!("{}.1-1", "07".repeat(16))).unwrap());
        let (found, server) = (vec![(copy, Fleet::contents("ann"))], state.store_points().get(store_point).unwrap().server);
        let survey = Survey { store_point, epoch: state.epoch(), found, gone: Vec::new(), is_last: true };
        self.authority.command(Actor::Server(server), unknown_copy::Command::Report(survey).into());
    }

    pub fn report_size(&self, archive: u64, bytes: u64) {
        let home = self.home(archive);
        self.report_on_archives(home.server, Report::Size { copy: home.copy, size: Size { bytes, objects: 1 } });
    }

    pub fn report_space(&self, store_point: StorePointId, total_bytes: u64, free_bytes: u64) {
        let server = self.authority.state().store_points().get(store_point).unwrap().server;
        let space = Space { total_bytes, free_bytes, file_system: store_point.0 };
        self.report_on_archives(server, Report::Space { store_point, space });
    }

    /// Starts a move and returns its number.
    pub async fn start_move(&self, archive: u64, to: StorePointId) -> u64 {
        let started = self.post("/api/v1/moves", &json!({ "archive": archive, "to": to.0 })).send().await;
        assert_eq!(started.status, StatusCode::CREATED, "{started:?}");
        started.json()["id"].as_u64().unwrap()
    }

    /// The server that has to report this step of a move reports it.
    pub fn report_progress(&self, id: u64, progress: Progress) {
        let row = self.authority.state().moves().get(MoveId(id)).unwrap().clone();
        let server = if matches!(progress, Progress::Confirmed { .. }) { row.route.from.server } else { row.route.to.server };
        self.report_on_archives(server, Report::Move { id: row.id, generation: row.generation(), progress });
    }

    /// Both servers verify a move, which switches the home.
    pub fn switch(&self, id: u64, bytes: u64) {
        self.report_progress(id, Progress::Verified { digest: Hash::ZERO, size: Size { bytes, objects: 1 } });
        self.report_progress(id, Progress::Confirmed { digest: Hash::ZERO });
    }
}
