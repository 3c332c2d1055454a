//! The creation of the cluster, its setup secret, its master license key and its provider.

use super::{Event, existing_cluster};
use crate::{
    alert::{self, Kind, Reason},
    authority_node::{self, Facts},
    decision::{Outcome, Reply},
    draft::Draft,
    hash::Hash,
    level::Level,
    nouns::ObjectRef,
    rejection::Rejection,
    text::Text,
};

pub(super) fn found(draft: &mut Draft<'_>, founded: Event, level: Option<Level>, node: &Facts) -> Outcome {
    if draft.state().cluster().is_some() {
        return Err(Rejection::AlreadyFounded);
    }
    let node = authority_node::checked_new_facts(draft.state(), node)?;
    let level = level.unwrap_or(Level::FIRST);
    if node.supported < level {
        return Err(Rejection::LevelTooLow { needed: level, supported: node.supported });
    }
    draft.emit(founded.into());
    let first = authority_node::next_id(draft.state());
    draft.emit(authority_node::Event::Founded { node: first, facts: node }.into());
    if level > Level::FIRST {
        draft.emit(Event::LevelRaised { level }.into());
    }
    Ok(Reply::created(first))
}

pub(super) fn set_provider(draft: &mut Draft<'_>, provider: &str) -> Outcome {
    let state = draft.state();
    let current = existing_cluster(state)?.provider.clone();
    let provider = Text::parse_at(state.level(), "provider", provider, current.as_ref())?;
    let provider = Some(provider).filter(|provider| !provider.as_str().is_empty());
    if provider == current {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    draft.emit(Event::ProviderSet { provider }.into());
    Ok(Reply::changed(ObjectRef::Cluster))
}

pub(super) fn issue_secret(draft: &mut Draft<'_>, setup_secret: Hash) -> Outcome {
    if existing_cluster(draft.state())?.setup_secret == Some(setup_secret) {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    let detail = format!("at {}", draft.actor());
    emit_secret(draft, setup_secret, &detail);
    Ok(Reply::changed(ObjectRef::Cluster))
}

/// Access to one data directory suffices for a new secret, so the administrators must learn of it.
pub(super) fn emit_secret(draft: &mut Draft<'_>, setup_secret: Hash, detail: &str) {
    draft.emit(Event::SetupSecretIssued { setup_secret }.into());
    if draft.state().level() >= Kind::SetupSecretIssued.level() {
        alert::raise_incident(draft, Kind::SetupSecretIssued, ObjectRef::Cluster, Reason::NewSecret, detail);
    }
}

pub(super) fn replace_license_key(draft: &mut Draft<'_>, license_key: [u8; 32]) -> Outcome {
    if existing_cluster(draft.state())?.license_key == license_key {
        return Ok(Reply::unchanged(ObjectRef::Cluster));
    }
    draft.emit(Event::LicenseKeyReplaced { license_key }.into());
    Ok(Reply::changed(ObjectRef::Cluster))
}
