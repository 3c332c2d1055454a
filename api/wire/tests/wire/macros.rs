//! What `omit_none` and `AsStr` generate, with one type for each case.

use bursar_wire::{
    cluster::EditMember,
    destinations::Accepting,
    query::ReadQuery,
    servers::{PathState, ServerIntent},
    sites::EditSite,
    status::Grade,
};
use serde_json::{from_value, json, to_value};

#[test]
fn none_is_an_absent_field() {
    assert_eq!(to_value(ReadQuery::default()).unwrap(), json!({}));
    assert_eq!(to_value(EditSite::default()).unwrap(), json!({}));
    assert_eq!(from_value::<EditSite>(json!({})).unwrap(), EditSite::default());
    assert_eq!(from_value::<ReadQuery>(json!({ "as_of": null })).unwrap(), ReadQuery::default());
}

#[test]
fn patch_accepts_null_only_for_a_removable_value() {
    assert!(from_value::<EditSite>(json!({ "name": null })).is_err());
    let removal: EditMember = from_value(json!({ "site": null })).unwrap();
    assert_eq!(removal.site, Some(None));
    assert_eq!(to_value(removal).unwrap(), json!({ "site": null }));
}

#[test]
fn names_of_variants_are_those_in_json() {
    for name in PathState::NAMES {
        assert_eq!(from_value::<PathState>(json!(name)).unwrap().as_str(), *name);
    }
    assert_eq!(to_value(Accepting::Some).unwrap(), Accepting::Some.as_str());
    assert_eq!(to_value(Grade::Warn).unwrap(), Grade::Warn.as_str());
    assert_eq!(to_value(ServerIntent::Draining).unwrap()["state"], ServerIntent::Draining.as_str());
}
