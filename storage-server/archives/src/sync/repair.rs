//! Replaces damaged files with those of the peer, wherever the two copies stand in their history.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::store_point::Quota;
use bursar_macros::boxed;
use bursar_protocol::{ArchiveRefusal, ObjectInfo, ObjectKey, ObjectName, PAGE_OBJECTS_MAX};

use super::{Operation, Peer, Replica, SyncError, fetch::Installer, offer::Offer};
use crate::{
    state::{Entry, Format, Stored, lost_records},
    store::{Arrival, Limits},
};

#[derive(Default)]
pub(crate) struct Repairs {
    pub(crate) repaired: Vec<ObjectName>,
    /// Whether the peer lacks an object too. What the next pass [drops](is_dropped) does not count.
    pub(crate) is_stuck: bool,
}

/// The files of the peer that have the contents of an object. If its hash is unknown, its key says which ones do.
fn candidates(offer: &Offer, name: &ObjectName, entry: Entry) -> Vec<ObjectInfo> {
    let Some(file) = Stored::parse(name).filter(|file| offer.state.has_restic_journal() && !file.is_lock()) else {
        let namesake = offer.state.get(name).filter(|offered| !offered.contradicts(entry)).and_then(|it| it.info(name.clone()));
        let mut found = Vec::from_iter(namesake);
        if found.is_empty() || offer.damaged.contains(name) {
            let twins = offer.state.others().filter(|(other, offered)| *other != name && *offered == entry);
            found.extend(twins.filter_map(|(other, offered)| offered.info(other.clone())));
        }
        return found;
    };
    let is_identified =
        |offered: Stored| entry.hash.is_some() || file.key != ObjectKey::CONFIG || offered.arrived == file.arrived;
    let objects = offer.state.catalogue().with_key(file.key).filter(|it| !it.entry.contradicts(entry) && is_identified(it.file));
    objects.filter_map(|object| object.entry.info(object.name())).collect()
}

/// Whether a damaged object ends without a repair: a lock, lost records, or an object that the peer has given up or deleted.
fn is_dropped(offer: &Offer, name: &ObjectName, entry: Entry) -> bool {
    if offer.state.has_object_journal() {
        return offer.state.has_removed(name, entry) && offer.state.get(name) != Some(entry);
    }
    *name == lost_records() || Stored::parse(name).is_some_and(|file| file.is_lock() || offer.state.has_given_up(file))
}

impl Replica<'_> {
    /// An object is accepted only with the hash that the own records have for it, unless that is unknown. The repair restores what
    /// they already have, so neither a seal nor a quota stops it.
    #[boxed]
    pub(crate) async fn repair(&self, peer: &mut Peer) -> Result<Repairs, SyncError> {
        let mut repairs = Repairs::default();
        for page in self.damaged_entries().await?.chunks(PAGE_OBJECTS_MAX) {
            let offer = self.find(peer, page).await?;
            // The files of the peer that are known to be damaged.
            let mut useless = offer.damaged.clone();
            let mut remaining = BTreeMap::from_iter(page.iter().cloned());
            loop {
                // A file that is needed twice is fetched again in the next round.
                let mut sources = BTreeMap::new();
                for (name, entry) in &remaining {
                    let source = candidates(&offer, name, *entry).into_iter().find(|source| !useless.contains(&source.name));
                    let arrival = if entry.hash.is_some() { Arrival::Repair } else { Arrival::RepairWithoutHash };
                    sources.extend(source.map(|source| (source.name.clone(), (source, arrival(name.clone())))));
                }
                let Some(sources) = self.next_page(&mut sources.into_values(), |(source, _)| source.size) else { break };
                let round = self.replace(peer, sources).await?;
                for name in &round.attempted {
                    remaining.remove(name);
                }
                repairs.is_stuck |= round.repaired.len() < round.attempted.len();
                repairs.repaired.extend(round.repaired);
                useless.extend(round.useless);
            }
            repairs.is_stuck |= remaining.iter().any(|(name, entry)| !is_dropped(&offer, name, *entry));
        }
        Ok(repairs)
    }

    /// The damaged objects of which the peer has no intact file. It reads them again, because a file can have come back.
    #[boxed]
    pub(crate) async fn beyond_repair(&self, peer: &mut Peer) -> Result<BTreeSet<ObjectName>, SyncError> {
        let mut lost = BTreeSet::new();
        for page in self.damaged_entries().await?.chunks(PAGE_OBJECTS_MAX) {
            let offer = self.find(peer, page).await?;
            for (name, entry) in page {
                let verdicts = peer.verify(candidates(&offer, name, *entry).into_iter().map(|it| it.name).collect()).await?;
                if verdicts.iter().all(|(_, verdict)| !verdict.is_intact()) {
                    lost.insert(name.clone());
                }
            }
        }
        Ok(lost)
    }

    async fn damaged_entries(&self) -> Result<Vec<(ObjectName, Entry)>, SyncError> {
        let entries = self.store.in_copy(self.copy, |copy| {
            copy.notice_vanished();
            Ok(copy.damaged_entries())
        });
        Ok(entries.await?.into_iter().collect())
    }

    async fn find(&self, peer: &mut Peer, damaged: &[(ObjectName, Entry)]) -> Result<Offer, SyncError> {
        let operation = match self.format {
            Format::Restic => {
                let keys: BTreeSet<_> = damaged.iter().filter_map(|(name, _)| Some(Stored::parse(name)?.key)).collect();
                Operation::Find(keys.into_iter().collect())
            }
            Format::Objects => Operation::FindObjects(damaged.iter().map(|(name, entry)| (name.clone(), entry.hash)).collect()),
        };
        Ok(Offer::parse(&peer.request(operation).await?)?)
    }

    async fn replace(&self, peer: &mut Peer, sources: Vec<(ObjectInfo, Arrival)>) -> Result<RepairRound, SyncError> {
        let request = sources.iter().map(|(source, _)| source.clone()).collect();
        let mut round = RepairRound { sources, ..RepairRound::default() };
        self.receive(peer, request, Limits::of_transfer(Quota::Unlimited, 0), &mut round).await?;
        let verdicts = peer.verify(round.sources.iter().map(|(source, _)| source.name.clone()).collect()).await?;
        round.useless.extend(verdicts.into_iter().filter(|(_, verdict)| !verdict.is_intact()).map(|(name, _)| name));
        if round.attempted.is_empty() && round.useless.is_empty() {
            return Err(super::changed().into());
        }
        Ok(round)
    }
}

#[derive(Default)]
struct RepairRound {
    /// The files of the peer that have not arrived yet.
    sources: Vec<(ObjectInfo, Arrival)>,
    /// The own objects whose replacement has arrived. A file with other contents can still be in its way.
    attempted: Vec<ObjectName>,
    repaired: Vec<ObjectName>,
    useless: Vec<ObjectName>,
}

impl Installer for RepairRound {
    async fn install(&mut self, replica: &Replica<'_>, arrived: Vec<ObjectInfo>) -> Result<(), ArchiveRefusal> {
        let parts = Vec::from_iter(self.sources.extract_if(.., |(source, _)| arrived.contains(source)));
        self.attempted.extend(parts.iter().map(|(source, arrival)| arrival.name(source).clone()));
        self.repaired.extend(replica.store.in_copy(replica.copy, move |copy| Ok(copy.install_parts(parts)?)).await?);
        Ok(())
    }
}
