//! The output of `bursar store-point capacity`.

use bursar_wire::{
    archives::{ArchiveAmount, Holdings},
    capacity::StorePointCapacity,
    sizes,
};

use crate::{
    commands::archives::views::amount,
    output::{self, or_dash},
};

pub(super) fn text(capacity: &StorePointCapacity) -> String {
    let size = |bytes: Option<u64>| bytes.map_or_else(|| "unknown".to_owned(), sizes::display);
    let free = |free: u64, total: u64| format!("{} of {}", sizes::display(free), sizes::display(total));
    let Holdings { stored, cold, damaged, outgoing, incoming, leftovers } = capacity.holdings;
    let holdings = [
        ("stored", stored),
        ("  cold", cold),
        ("  damaged", damaged),
        ("  outgoing", outgoing),
        ("incoming", incoming),
        ("leftover copies", leftovers),
    ];
    let holdings = holdings.map(|(name, ArchiveAmount { archives, bytes })| (name, amount(archives, bytes)));
    let space = [
        ("capacity", size(capacity.capacity_bytes)),
        ("free", capacity.free_bytes.zip(capacity.total_bytes).map_or_else(|| size(None), |(bytes, total)| free(bytes, total))),
        ("full at (estimate)", or_dash(capacity.full_at.as_ref())),
    ];
    let details = output::details(holdings.into_iter().chain(space));
    if capacity.samples.is_empty() {
        return details;
    }
    let rows = capacity.samples.iter().map(|sample| {
        let (size, free) = (sizes::display(sample.archive_bytes), free(sample.free_bytes, sample.total_bytes));
        vec![sample.at.clone(), sample.archives.to_string(), size, free]
    });
    format!("{details}\n\n{}", output::table(&["time", "archives", "size", "free"], rows))
}
