//! The crash points that a copy passes with a journal and without one. Each name is defined once.

pub(crate) fn source_sealed() {
    bursar_net::point!("archive.copy.sealed");
}

pub(crate) fn parts_of_move_synced() {
    bursar_net::point!("archive.copy.synced");
}

pub(crate) fn parts_synced() {
    bursar_net::point!("mirror.objects.synced");
}

pub(crate) fn objects_installed() {
    bursar_net::point!("mirror.objects.installed");
}

pub(crate) fn deletions_followed() {
    bursar_net::point!("mirror.objects.deleted");
}

pub(crate) fn visibility_changed() {
    bursar_net::point!("repository.objects.renamed");
}

pub(crate) fn rollback_batch_committed() {
    bursar_net::point!("repository.rollback.renamed");
}
