//! The issuer of certificates, and the names in the certificate of a node.

use std::sync::Arc;

use bursar_fleet::Issuer;
use bursar_host::World;
use bursar_net::{ClusterKey, SubjectName};

use crate::{NODE_LIFETIME, config::Advertised};

pub(crate) fn issuer(world: &World, cluster_key: ClusterKey) -> Issuer {
    Issuer { cluster_key, lifetime: NODE_LIFETIME, clock: Arc::clone(&world.clock), entropy: Arc::clone(&world.entropy) }
}

/// The further names in the certificate of a node.
pub(crate) fn advertised_names(advertised: &Advertised) -> Vec<SubjectName> {
    let Advertised { peer, api, control } = advertised;
    let mut names = Vec::new();
    for name in [api.host(), peer.host(), control.host(), "localhost"].map(SubjectName::from_host) {
        if name.is_certifiable() && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Like [`advertised_names`], for a new node. An API host that no certificate can name stays, so that the node is not created.
pub(crate) fn first_names(advertised: &Advertised) -> Vec<SubjectName> {
    let mut names = advertised_names(advertised);
    names.extend(Some(SubjectName::from_host(advertised.api.host())).filter(|api| !api.is_certifiable()));
    names
}
