//! The OpenAPI document matches the code. Set `SNAPSHOTS=overwrite` to update `docs/openapi.json`.

use std::{fs, path::Path};

use snapbox::{Data, assert_data_eq, data::DataFormat};

use crate::support::{World, program};

#[test]
fn committed_document_matches_the_code() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json");
    let current = bursar_api::openapi().to_pretty_json().unwrap() + "\n";
    assert_data_eq!(current, Data::read_from(&path, Some(DataFormat::Text)).raw());
}

/// A copy of a program can have another version than the one that was compiled.
#[tokio::test]
async fn version_is_that_of_the_running_program() {
    let world = World::new().await;
    let shown = async |path: &str| world.get(path).send().await.json();
    assert_eq!(shown("/api/v1/version").await["version"], program().version);
    assert_eq!(shown("/api/v1/openapi.json").await["info"]["version"], program().version);
}

#[test]
fn document_is_openapi_3_1_with_unique_operations() {
    let document = serde_json::to_value(bursar_api::openapi()).unwrap();
    assert_eq!(document["openapi"], "3.1.0");
    let items = document["paths"].as_object().unwrap().values();
    let operations: Vec<_> = items.flat_map(|item| item.as_object().unwrap().values()).collect();
    let mut names: Vec<_> = operations.iter().map(|operation| operation["operationId"].as_str().unwrap()).collect();
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), count);
    for operation in operations {
        assert!(operation["summary"].as_str().is_some_and(|summary| summary.ends_with('.')), "{operation}");
        let problem = &operation["responses"]["default"]["content"]["application/problem+json"]["schema"]["$ref"];
        assert_eq!(problem, "#/components/schemas/Problem");
    }
}

#[test]
fn references_in_the_document_resolve() {
    let document = serde_json::to_value(bursar_api::openapi()).unwrap();
    let mut open = vec![&document];
    while let Some(value) = open.pop() {
        match value {
            serde_json::Value::Object(fields) => {
                if let Some(reference) = fields.get("$ref").and_then(|reference| reference.as_str()) {
                    assert!(document.pointer(reference.trim_start_matches('#')).is_some(), "{reference} does not resolve");
                }
                open.extend(fields.values());
            }
            serde_json::Value::Array(items) => open.extend(items),
            _ => {}
        }
    }
}

/// A route that is registered without a description would be missing in the document and in the tests that use it.
#[test]
fn every_route_is_documented() {
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
                continue;
            }
            if path.ends_with("src/http/console.rs") {
                continue;
            }
            let source = fs::read_to_string(&path).unwrap();
            for method in [".route(", ".route_service(", ".nest_service("] {
                assert!(!source.contains(method), "{} registers a route with {method}", path.display());
            }
        }
    }
}
