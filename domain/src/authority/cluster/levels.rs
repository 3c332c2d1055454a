//! Raising the feature level of the cluster.

use super::{Event, change, epoch, existing_cluster};
use crate::{
    cursor::Epoch,
    decision::{Outcome, Reply},
    draft::Draft,
    excerpt::Excerpt,
    level::Level,
    nouns::ObjectRef,
    rejection::Rejection,
    role,
    state::{Stamp, State},
    upgrade,
};

pub(super) fn raise_by_one(draft: &mut Draft<'_>, level: Level) -> Outcome {
    let state = draft.state();
    existing_cluster(state)?;
    let current = state.level();
    if level != current.next() {
        return Err(Rejection::LevelNotNext { asked: level, current });
    }
    // Afterwards, the upgrade could not be aborted, because the former version may not support the level.
    if let Some(active) = upgrade::current(state) {
        return Err(Rejection::UpgradeActive { upgrade: active.id });
    }
    check_level_supported(state, level)?;
    raise_to_next(draft, level);
    Ok(Reply::changed(ObjectRef::Cluster))
}

/// Checks that all authority nodes and storage servers support a feature level, except servers that were left behind by an upgrade.
pub(crate) fn check_level_supported(state: &State, level: Level) -> Result<(), Rejection> {
    let nodes = state.authority_nodes().iter().filter(|node| node.intent.is_present() && node.supported < level);
    let servers = state.servers().iter().filter(|row| row.is_present() && row.insufficient_level(state, level).is_some());
    let nodes = nodes.map(|node| ObjectRef::from(node.id));
    let by: Excerpt<_> = nodes.chain(servers.map(|server| server.id.into())).collect();
    if by.is_empty() { Ok(()) } else { Err(Rejection::LevelUnsupported { asked: level, by }) }
}

/// Raises the feature level step by step. [`check_level_supported`] must have succeeded.
pub(crate) fn raise_level(draft: &mut Draft<'_>, to: Level) {
    while draft.state().level() < to {
        let level = draft.state().level().next();
        raise_to_next(draft, level);
        if level == Level::SIXTH {
            crate::alert::nodes_changed(draft);
        }
    }
}

fn raise_to_next(draft: &mut Draft<'_>, level: Level) {
    draft.emit(Event::LevelRaised { level }.into());
    if level == Level::SEVENTH {
        crate::alert::object_limit_changed(draft);
    }
}

pub(super) fn raised(state: &mut State, level: Level, stamp: Stamp) {
    role::level_raised(state, state.level(), level, stamp);
    state.header.level = level;
    // An earlier restore could not record this.
    if level == Level::SIXTH && state.epoch() != Epoch::FIRST {
        epoch::distrust_copies(state, stamp);
    }
    change(state, stamp, |_| {});
}
