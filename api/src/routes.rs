//! The handlers of the routes, the registry of object kinds, and the paths of objects.
//!
//! Each kind has a file in `routes/` that implements [`Resource`], and a line in the registry below. The cluster is not in the
//! registry, because it has no table: [`path`] and [`show`] handle it separately.

mod activity;
mod alert_settings;
mod alerts;
mod archives;
mod backup_days;
mod backups;
mod balance;
mod capacity;
mod certificates;
mod channels;
mod cluster;
mod destinations;
mod device_groups;
mod device_protection;
pub(crate) mod devices;
mod drains;
mod fleet_map;
pub(crate) mod health;
mod identity_providers;
mod join_tokens;
mod last_backups;
mod license;
mod mirror_settings;
mod moves;
mod node_disks;
mod operations;
mod outbox;
mod protection;
mod release_keys;
pub(crate) mod releases;
mod report;
mod retention;
mod roles;
mod safeguards;
mod servers;
mod sign_in_policy;
mod site_tolerance;
mod sites;
pub(crate) mod status;
mod store_points;
pub(crate) mod support_bundle;
pub(crate) mod test_messages;
pub(crate) mod tokens;
mod unknown_copies;
mod upgrades;
mod users;

use bursar_domain::{ObjectRef, State};
use bursar_wire::API;
use utoipa_axum::router::OpenApiRouter;

use crate::{
    api::Service,
    auth::visibility::Visible,
    http::response::encode,
    read::resource::{Resource, View},
};

/// Registers the object kinds by their types in the domain. A kind of [`ObjectRef`] that is not registered does not compile.
macro_rules! nouns {
    ($($module:ident::$kind:ident,)*) => {
        const NOUNS: &[Noun] = &[$(Noun::of::<bursar_domain::$module::$kind>(),)*];

        /// The kind of an object, or `None` for the cluster and its settings.
        fn noun(object: ObjectRef) -> Option<Noun> {
            match object {
                ObjectRef::Cluster | ObjectRef::AlertSettings(_) => None,
                $(ObjectRef::$kind(_) => Some(Noun::of::<bursar_domain::$module::$kind>()),)*
            }
        }
    };
}

nouns! {
    site::Site,
    destination::Destination,
    server::Server,
    store_point::StorePoint,
    alert::Alert,
    operation::Operation,
    authority_node::AuthorityNode,
    join_token::JoinToken,
    token::Token,
    user::User,
    role::Role,
    release_key::ReleaseKey,
    release::Release,
    upgrade::Upgrade,
    device_group::DeviceGroup,
    device::Device,
    channel::Channel,
    notification::Notification,
    archive::Archive,
    archive_move::Move,
    drain::Drain,
    unknown_copy::UnknownCopy,
    identity_provider::IdentityProvider,
}

/// A registered object kind: its implementation of [`Resource`].
struct Noun {
    collection: &'static str,
    routes: fn() -> OpenApiRouter<Service>,
    object_in_path: fn(&str, &State) -> Option<ObjectRef>,
    show: fn(&View, u64) -> Option<Vec<u8>>,
    is_visible: fn(&Visible<'_>, u64) -> bool,
    #[cfg(test)]
    filter_terms: fn() -> Vec<&'static str>,
}

impl Noun {
    const fn of<R: Resource>() -> Self {
        Self {
            collection: R::COLLECTION,
            routes: R::routes,
            object_in_path: named_object::<R>,
            show: show_row::<R>,
            is_visible: is_row_visible::<R>,
            #[cfg(test)]
            filter_terms: tests::filter_terms::<R>,
        }
    }
}

fn named_object<R: Resource>(name: &str, state: &State) -> Option<ObjectRef> {
    R::id_in_path(name, state).map(Into::into)
}

fn show_row<R: Resource>(view: &View, number: u64) -> Option<Vec<u8>> {
    view.existing::<R>(R::Id::from(number)).ok().map(|row| encode(&row.show(view)))
}

fn is_row_visible<R: Resource>(visible: &Visible<'_>, number: u64) -> bool {
    R::table(visible.shown).get(R::Id::from(number)).is_some_and(|row| visible.includes::<R>(row))
}

/// The routes of the cluster and of all object kinds that need a token.
pub(crate) fn routes() -> OpenApiRouter<Service> {
    let of_cluster = [cluster::routes(), backups::routes(), certificates::routes(), license::routes(), retention::routes()];
    of_cluster
        .into_iter()
        .chain([alert_settings::routes(), balance::routes(), capacity::routes(), mirror_settings::routes(), protection::routes()])
        .chain([fleet_map::routes(), last_backups::routes(), backup_days::routes(), activity::routes(), sign_in_policy::routes()])
        .chain([device_protection::routes(), report::routes()])
        .chain(NOUNS.iter().map(|noun| (noun.routes)()))
        .fold(OpenApiRouter::new(), OpenApiRouter::merge)
}

/// The routes for devices, which authenticate themselves.
pub(crate) fn device_routes() -> OpenApiRouter<Service> {
    devices::client_routes().merge(archives::device_routes())
}

pub(crate) fn path(object: ObjectRef) -> String {
    match noun(object) {
        Some(noun) => format!("{API}/{}/{}", noun.collection, object.number()),
        None => format!("{API}/cluster/level"),
    }
}

/// The object in the path of a request, or `None` if the route has none. `route` is the template of the path.
pub(crate) fn object_in_path(route: &str, path: &str, state: &State) -> Option<ObjectRef> {
    let (list, _) = route.split_once("/{")?;
    let collection = list.strip_prefix(API)?.strip_prefix('/')?;
    let noun = NOUNS.iter().find(|noun| noun.collection == collection)?;
    let name = path.strip_prefix(list)?.strip_prefix('/')?.split('/').next()?;
    (noun.object_in_path)(name, state)
}

/// Whether an object exists and is visible.
pub(crate) fn is_visible(visible: &Visible<'_>, object: ObjectRef) -> bool {
    noun(object).is_none_or(|noun| (noun.is_visible)(visible, object.number()))
}

/// The representation of an object as JSON, or `None` if it does not exist or is not visible.
pub(crate) fn show(view: &View, object: ObjectRef) -> Option<Vec<u8>> {
    match noun(object) {
        Some(noun) => (noun.show)(view, object.number()),
        None => cluster::show_level(view),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read::resource::Field;

    /// The names and fixed values of the filter fields.
    pub(super) fn filter_terms<R: Resource>() -> Vec<&'static str> {
        R::FIELDS.iter().flat_map(Field::documented_terms).collect()
    }

    #[test]
    fn every_object_path_is_in_the_document() {
        let document = crate::openapi();
        let objects = NOUNS.iter().map(|noun| format!("{API}/{}/{{id}}", noun.collection));
        for route in objects.chain([path(ObjectRef::Cluster)]) {
            let item = document.paths.paths.get(&route);
            assert!(item.is_some_and(|item| item.get.is_some()), "no GET route {route}");
        }
    }

    #[test]
    fn every_list_documents_its_filter_fields() {
        let document = serde_json::to_value(crate::openapi()).expect("the document is JSON");
        for noun in NOUNS {
            let list = format!("{API}/{}", noun.collection);
            let description = document["paths"][&list]["get"]["description"].as_str().unwrap_or_default();
            for term in (noun.filter_terms)() {
                assert!(description.contains(&format!("`{term}`")), "{list} does not document {term}: {description}");
            }
        }
    }
}
