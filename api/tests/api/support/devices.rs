//! Device groups and devices.

use axum::http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{TestRequest, World};

pub const ENROLLMENT_KEY: &str = "the-enrollment-key-of-the-laptops";
const SECRET: &str = "the-secret-that-a-device-has-chosen";

impl World {
    /// A group with an enrollment key, whose waves follow each other at once.
    pub async fn device_group(&self) {
        let group = json!({ "name": "Laptops", "upgrade_rules": { "waves": [100], "wave_seconds": 0 } });
        assert_eq!(self.post("/api/v1/device-groups", &group).send().await.status, StatusCode::CREATED);
        let set_key = self.request(Method::PUT, "/api/v1/device-groups/1/enrollment-key").bearer(&self.token);
        let changed = set_key.body(&json!({ "key": ENROLLMENT_KEY })).send().await;
        assert_eq!((changed.status, &changed.json()["enrollable"]), (StatusCode::OK, &json!(true)));
    }

    /// The request of a device to enroll.
    pub fn enrollment(&self, guid: &str, key: &str) -> TestRequest {
        self.enrollment_with(guid, key, "4.2.0")
    }

    /// Like [`Self::enrollment`], with this version of the app.
    pub fn enrollment_with(&self, guid: &str, key: &str, version: &str) -> TestRequest {
        let apps = [json!({ "component": "backup app", "version": version })];
        let device =
            json!({ "key": key, "guid": guid, "name": guid, "platform": "x86_64-linux", "apps": apps, "secret": SECRET });
        self.request(Method::POST, "/api/v1/devices/enroll").body(&device)
    }

    /// Enrolls a device, and returns its number.
    pub async fn enroll(&self, guid: &str) -> u64 {
        let enrolled = self.enrollment(guid, ENROLLMENT_KEY).send().await;
        assert_eq!(enrolled.status, StatusCode::OK, "{enrolled:?}");
        enrolled.json()["id"].as_u64().unwrap()
    }

    /// A request of a device.
    pub fn by_device(&self, device: u64, method: Method, path: &str) -> TestRequest {
        self.request(method, path).bearer(&format!("{device}.{SECRET}"))
    }

    /// A device checks in with this version of its app.
    pub async fn check_in(&self, device: u64, version: &str, failure: Option<&str>) -> Value {
        let mut report = json!({ "apps": [{ "component": "backup app", "version": version }] });
        if let Some(failure) = failure {
            report["failure"] = json!(failure);
        }
        let answer = self.by_device(device, Method::POST, "/api/v1/devices/check-in").body(&report).send().await;
        assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
        answer.json()
    }
}
