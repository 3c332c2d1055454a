//! Fills in the placeholders of the catalogue's texts and commands.

use crate::{
    cluster::own_certificates,
    excerpt::Excerpt,
    level::Level,
    nouns::{AuthorityNodeId, ObjectRef},
    repository::{self, lockout},
    state::State,
    time::Timestamp,
    upgrade::{self, Machine},
};

use super::Kind;

/// The text of an alert. It is part of the event, so all replicas must produce the same one. Changing it needs a new feature
/// level.
pub(in crate::alerting::alert) fn text(state: &State, kind: Kind, subject: ObjectRef) -> String {
    let text = fill(kind.entry().text, &|placeholder| match placeholder {
        "NAME" if kind.entry().text.ends_with("archive NAME") && state.level() >= Level::SIXTH => {
            Some(owner(state, subject).map_or_else(|| subject.number().to_string(), |owner| format!("of {owner}")))
        }
        "NAME" => Some(name(state, subject).unwrap_or_else(|| subject.to_string())),
        "OWNER" => Some(owner(state, subject).unwrap_or_else(|| subject.to_string())),
        "VERSION" => Some(version(state, subject).unwrap_or_default()),
        "MACHINE" => Some(first_failure(state, subject).unwrap_or_default().0),
        "FAILURE" => Some(first_failure(state, subject).unwrap_or_default().1),
        "DEVICES" => Some(lockout::device_names(state, lockout::all(state).map(|it| it.archive.device)).to_string()),
        "MACHINES" => Some(with_expiring_own_certificate(state).to_string()),
        _ => None,
    });
    match (kind, subject) {
        (Kind::FreeSpaceLow | Kind::StorePointUnwritable, ObjectRef::StorePoint(id)) if state.level() >= Level::SEVENTH => {
            repository::describe_growth(state, id).map(|growth| format!("{text} ({growth})")).unwrap_or(text)
        }
        (Kind::MassDeletion, ObjectRef::Archive(id)) => {
            let began = repository::find(state, id).and_then(|(_, repository)| repository.usage.deletions_began);
            // It can be copied into a rollback.
            let before = began.map(|began| Timestamp(began.0.saturating_sub(1)));
            before.map(|before| format!("{text} (the deletions began after {before:#})")).unwrap_or(text)
        }
        _ => text,
    }
}

fn with_expiring_own_certificate(state: &State) -> Excerpt<String> {
    let expiring = own_certificates::all(state).filter(|(_, certificate)| certificate.urgency(state.time()).is_some());
    expiring.map(|(machine, _)| name(state, machine.into()).unwrap_or_else(|| machine.to_string())).collect()
}

/// The store point, the server and the destination that `subject` belongs to, in this order.
pub(crate) fn parents(state: &State, subject: ObjectRef) -> Vec<ObjectRef> {
    let parent = |object: &ObjectRef| match *object {
        ObjectRef::Archive(id) => state.archives().get(id).map(|row| ObjectRef::StorePoint(row.home.store_point)),
        ObjectRef::StorePoint(id) => state.store_points().get(id).map(|row| ObjectRef::Server(row.server)),
        ObjectRef::Server(id) => state.servers().get(id).map(|server| ObjectRef::Destination(server.destination)),
        _ => None,
    };
    std::iter::successors(Some(subject), parent).skip(1).collect()
}

/// Replaces the kind of the subject or of a parent by its id. The prefix tells it from a name of digits.
pub(super) fn command(template: &str, subject: ObjectRef, parents: &[ObjectRef]) -> String {
    fill(template, &|placeholder| {
        let object = std::iter::once(&subject).chain(parents).find(|object| object.kind().eq_ignore_ascii_case(placeholder))?;
        Some(format!("id:{}", object.number()))
    })
}

/// Replaces the words in capitals that have a value. Values are not searched for further placeholders.
fn fill(template: &str, value_of: &dyn Fn(&str) -> Option<String>) -> String {
    let ends_word = |character: char| !character.is_ascii_uppercase() && character != '_';
    let mut filled = String::new();
    for piece in template.split_inclusive(ends_word) {
        let (word, end) = piece.split_at(piece.find(ends_word).unwrap_or(piece.len()));
        filled.push_str(value_of(word).as_deref().unwrap_or(word));
        filled.push_str(end);
    }
    filled
}

fn name(state: &State, subject: ObjectRef) -> Option<String> {
    match subject {
        ObjectRef::Upgrade(id) => state.upgrades().get(id).map(|upgrade| upgrade.target().to_string()),
        ObjectRef::Archive(_) if state.level() >= Level::SIXTH => owner(state, subject),
        ObjectRef::Archive(id) => {
            let archive = state.archives().get(id)?;
            Some(format!("{} of {}", archive.guid, state.name_of(archive.device.into())?))
        }
        ObjectRef::AuthorityNode(id) => node_name(state, id),
        _ => state.name_of(subject),
    }
}

/// Nodes have names from level 6 on.
fn node_name(state: &State, node: AuthorityNodeId) -> Option<String> {
    state.authority_nodes().get(node)?.name.as_ref().map(ToString::to_string)
}

/// The device of an archive, and its destination.
fn owner(state: &State, subject: ObjectRef) -> Option<String> {
    let ObjectRef::Archive(id) = subject else { return None };
    let archive = state.archives().get(id)?;
    Some(format!("{} in {}", state.name_of(archive.device.into())?, state.name_of(archive.destination.into())?))
}

fn version(state: &State, subject: ObjectRef) -> Option<String> {
    let ObjectRef::Server(server) = subject else { return None };
    Some(state.servers().get(server)?.facts.program.version.to_string())
}

/// The first machine of an upgrade that has failed, and the cause. The upgrade forgets both when it is resumed or aborted.
fn first_failure(state: &State, subject: ObjectRef) -> Option<(String, String)> {
    let ObjectRef::Upgrade(upgrade) = subject else { return None };
    state.upgrades().get(upgrade)?.machines.iter().find_map(|status| {
        let upgrade::Step::Failed { failure, .. } = &status.step else { return None };
        let machine = match status.machine {
            Machine::AuthorityNode(node) => {
                node_name(state, node).map_or_else(|| node.to_string(), |name| format!("authority node {name}"))
            }
            Machine::Server(server) => format!("server {}", state.servers().get(server)?.name),
        };
        Some((machine, failure.to_string()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_not_searched_for_placeholders() {
        let value_of = |word: &str| match word {
            "NAME" => Some("VERSION".to_owned()),
            "VERSION" => Some("1".to_owned()),
            _ => None,
        };
        assert_eq!(fill("Server: NAME, FILE = VERSION", &value_of), "Server: VERSION, FILE = 1");
    }
}
