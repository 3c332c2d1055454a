//! The rules for commands on servers.

use crate::{
    alert,
    authority_node::{AuthorityNode, Intent as NodeIntent},
    cluster::existing_cluster,
    decision::{Outcome, Reply},
    destination,
    draft::Draft,
    drain::{self, Storage},
    excerpt::Excerpt,
    hash::Hash,
    ids::ServerGuid,
    join_token,
    level::Level,
    nouns::{DestinationId, OperationId, ServerId},
    operation::{self, End},
    projection::Projection,
    rejection::{Blocker, FieldFault, Rejection},
    state::State,
    store_point,
    text::{Address, Name, Text},
    upgrade,
    version::Version,
};

use super::{
    Addresses, Change, CheckedFacts, Command, Condition, Event, Facts, Intent, Introduction, JoinFailure, MaintenancePeriod,
    Program, ProgramFacts, ProjectionState, Server, ServerKey, with_identity, with_key,
};

pub(crate) fn decide(draft: &mut Draft<'_>, command: &Command) -> Outcome {
    match command {
        Command::Add { destination, name, introduction } => {
            destination::existing(draft.state(), *destination)?;
            check_license(draft.state(), introduction)?;
            add(draft, *destination, name, introduction)
        }
        Command::Join { token, name, introduction } => join(draft, *token, name, introduction),
        Command::Replace { server, introduction } => replace(draft, *server, introduction),
        Command::Edit { server, change } => edit(draft, *server, change),
        Command::Maintain { server, lasting, reason } => {
            let reason = Text::parse_at(draft.state().level(), "reason", reason, None)?;
            let until = match lasting {
                MaintenancePeriod::Until(until) => *until,
                MaintenancePeriod::For(milliseconds) => draft.now().plus_ms(*milliseconds),
            };
            if until <= draft.now() {
                return Err(Rejection::InvalidField { field: "until".into(), fault: FieldFault::InThePast });
            }
            set_intent(draft, *server, Intent::Maintenance { until, reason })
        }
        Command::EndMaintenance { server } => {
            let now = draft.now();
            match existing(draft.state(), *server)?.intent {
                Intent::Maintenance { until, .. } if until <= now => set_intent(draft, *server, Intent::Active),
                _ => Ok(Reply::unchanged(*server)),
            }
        }
        Command::Drain { server } => set_intent(draft, *server, Intent::Draining),
        Command::Activate { server } => set_intent(draft, *server, Intent::Active),
        Command::Remove { server } => remove(draft, *server),
        Command::JoinSucceeded { server } => {
            let Condition::Joining { operation } = existing(draft.state(), *server)?.condition else {
                return Ok(Reply::unchanged(*server));
            };
            draft.emit(Event::Joined { server: *server }.into());
            draft.emit(operation::Event::Ended { operation, end: End::Succeeded }.into());
            alert::server_changed(draft, *server);
            Ok(Reply::changed(*server))
        }
        Command::JoinFailed { server, failure } => join_failed(draft, *server, *failure),
        Command::WentOffline { server } => {
            if existing(draft.state(), *server)?.condition != Condition::Online {
                return Ok(Reply::unchanged(*server));
            }
            draft.emit(Event::WentOffline { server: *server }.into());
            alert::server_changed(draft, *server);
            Ok(Reply::changed(*server))
        }
        Command::CameOnline { server } => {
            if existing(draft.state(), *server)?.condition != Condition::Offline {
                return Ok(Reply::unchanged(*server));
            }
            draft.emit(Event::CameOnline { server: *server }.into());
            alert::server_changed(draft, *server);
            Ok(Reply::changed(*server))
        }
        Command::Announce { server, program } => {
            let state = draft.state();
            let current = existing(state, *server)?;
            let program = announced_program(state, *server, program)?;
            if current.facts.program == program {
                return Ok(Reply::unchanged(*server));
            }
            draft.emit(Event::Announced { server: *server, program }.into());
            alert::server_changed(draft, *server);
            Ok(Reply::changed(*server))
        }
        Command::ReportProjection { server, projection } => report_projection(draft, *server, *projection),
        Command::ReportClock { server, skewed } => {
            if online(draft.state(), *server)?.clock_skewed == *skewed {
                return Ok(Reply::unchanged(*server));
            }
            draft.emit(Event::ClockReported { server: *server, skewed: *skewed }.into());
            alert::server_changed(draft, *server);
            Ok(Reply::changed(*server))
        }
    }
}

/// The server, or an error if it does not exist or was removed.
fn existing(state: &State, server: ServerId) -> Result<&Server, Rejection> {
    let found = state.servers().get(server).filter(|server| server.is_present());
    found.map(|server| &**server).ok_or(Rejection::NotFound { object: server.into() })
}

/// The server, or an error if it is not online.
pub(crate) fn online(state: &State, server: ServerId) -> Result<&Server, Rejection> {
    let found = existing(state, server)?;
    if found.condition == Condition::Online { Ok(found) } else { Err(Rejection::ServerNotOnline { server }) }
}

fn add(draft: &mut Draft<'_>, destination: DestinationId, name: &str, introduction: &Introduction) -> Outcome {
    // Validated before the name, because an error about a reused connection string is more useful than "name taken".
    let facts = checked_introduction(draft, introduction)?;
    let name = unused_name(draft.state(), name, None)?;
    let server = ServerId(draft.state().next().server);
    let operation = operation::start(draft, operation::Task::JoinServer { server });
    draft.emit(Event::Added { server, destination, name, facts, secret: introduction.secret, operation }.into());
    introduce(draft, server)?;
    Ok(Reply::accepted(operation))
}

/// Adds the machine that presents the join token with this secret.
fn join(draft: &mut Draft<'_>, secret: Hash, proposed_name: &str, introduction: &Introduction) -> Outcome {
    let now = draft.now();
    let state = draft.state();
    let guid = introduction.facts.guid;
    let row = state.join_tokens().find(&secret).ok_or(Rejection::JoinTokenUnknown)?;
    let token = row.id;
    let invited = row.server.clone().ok_or(Rejection::JoinTokenForNode { token })?;
    if invited.used_by.is_some_and(|user| user != guid) {
        return Err(Rejection::JoinTokenUsedByServer { token });
    }
    // The machine has lost the response, or was restarted.
    let is_retry = |server: &&Server| server.is_present() && server.secret == introduction.secret;
    if let Some(server) = row.added_server(state).filter(is_retry) {
        return Ok(Reply::unchanged(server.id));
    }
    if row.has_expired(now) {
        return Err(Rejection::JoinTokenExpired { token });
    }
    destination::existing(state, invited.destination)?;
    let name = invited.name.as_ref().map_or(proposed_name, Name::as_str);
    let reply = add(draft, invited.destination, name, introduction)?;
    if invited.used_by.is_none() {
        draft.emit(join_token::Event::UsedByServer { token, by: guid }.into());
    }
    Ok(reply)
}

fn check_license(state: &State, introduction: &Introduction) -> Result<(), Rejection> {
    if existing_cluster(state)?.license_key == introduction.license_key { Ok(()) } else { Err(Rejection::LicenseForeign) }
}

/// Validates a connection string, except for its license.
fn checked_introduction(draft: &mut Draft<'_>, introduction: &Introduction) -> Result<CheckedFacts, Rejection> {
    let Introduction { facts, secret, expires_at, license_key: _ } = introduction;
    let now = draft.now();
    let state = draft.state();
    if let Some(server) = with_key(state, ServerKey::Secret(*secret)).next() {
        return Err(Rejection::ConnectionStringUsed { server: server.id });
    }
    if *expires_at <= now {
        return Err(Rejection::ConnectionStringExpired);
    }
    if let Some(server) = with_identity(state, facts.guid) {
        let (guid, id) = (facts.guid, server.id);
        return Err(match server.condition {
            Condition::Joining { operation } if server.facts.guid == guid => Rejection::ServerJoining { server: id, operation },
            _ => Rejection::ServerKnown { guid, server: id },
        });
    }
    let facts = checked_facts(state, facts)?;
    check_version(state, &facts.program)?;
    Ok(facts)
}

fn checked_facts(state: &State, facts: &Facts) -> Result<CheckedFacts, Rejection> {
    let Facts { guid, primary_address, secondary_address, ports, public_key, tls_fingerprint, program } = facts;
    let empty = |field: &str| Rejection::InvalidField { field: field.into(), fault: FieldFault::Empty };
    if *guid == ServerGuid([0; 16]) {
        return Err(empty("guid"));
    }
    if *public_key == Hash::ZERO {
        return Err(empty("public_key"));
    }
    for (field, port) in [("peer_port", ports.peer), ("transfer_port", ports.transfer)] {
        if port == 0 {
            let fault = FieldFault::OutOfRange { min: 1, max: u16::MAX.into() };
            return Err(Rejection::InvalidField { field: field.into(), fault });
        }
    }
    Ok(CheckedFacts {
        guid: *guid,
        addresses: Addresses {
            primary: Address::parse("primary_address", primary_address)?,
            secondary: secondary_address.as_deref().map(|text| Address::parse("secondary_address", text)).transpose()?,
            ports: *ports,
        },
        public_key: *public_key,
        tls_fingerprint: *tls_fingerprint,
        program: checked_program(state, program)?,
    })
}

/// Validates what a server reports about its program, including that it supports the cluster's feature level.
fn checked_program(state: &State, program: &ProgramFacts) -> Result<Program, Rejection> {
    if program.supported < state.level() {
        return Err(Rejection::LevelTooLow { needed: state.level(), supported: program.supported });
    }
    parsed_program(program)
}

/// From level 6 on, a server can announce a program that an upgrade has left behind. It runs that program either way, and the
/// ledger must not go on showing the newer one.
fn announced_program(state: &State, server: ServerId, program: &ProgramFacts) -> Result<Program, Rejection> {
    let is_left_behind = |parsed: &Program| {
        upgrade::missed_by(state, server, parsed).is_some_and(|missed| missed.phase == upgrade::Phase::Finalized)
    };
    match parsed_program(program) {
        Ok(parsed) if state.level() >= Level::SIXTH && is_left_behind(&parsed) => Ok(parsed),
        _ => checked_program(state, program),
    }
}

fn parsed_program(program: &ProgramFacts) -> Result<Program, Rejection> {
    Ok(Program {
        version: Name::parse("version", &program.version)?,
        platform: Name::parse("platform", &program.platform)?,
        supported: program.supported,
    })
}

/// A joining server must run the version of every voting node. During an upgrade, it can run the version before the upgrade or that
/// of the release, unless an authority node is older, or returns to an older one.
///
/// From the sixth feature level on, it must also not be newer than a node that joins or leaves.
fn check_version(state: &State, program: &Program) -> Result<(), Rejection> {
    let numbers = |version: &Name| Version::of_program(version.as_str());
    let is_older = |node: &AuthorityNode| numbers(&node.version).is_some_and(|node| Some(node) < numbers(&program.version));
    let differing = state.authority_nodes().iter().find(|node| match node.intent {
        NodeIntent::Voting => node.version != program.version,
        NodeIntent::Joining { .. } | NodeIntent::Leaving { .. } => state.level() >= Level::SIXTH && is_older(node),
        NodeIntent::Removed => false,
    });
    let upgrade = upgrade::current(state);
    if let Some(upgrade) = upgrade {
        let lowest = upgrade::lowest_authority_version(state);
        let is_allowed = |version: Version| {
            let is_expected = version == upgrade.from || version == *upgrade.target();
            is_expected && lowest.is_some_and(|lowest| version <= lowest)
        };
        if numbers(&program.version).is_some_and(is_allowed) {
            return Ok(());
        }
    }
    match (differing, upgrade) {
        (Some(node), _) => {
            Err(Rejection::VersionDiffers { version: program.version.clone(), node: node.id, node_version: node.version.clone() })
        }
        (None, Some(upgrade)) => Err(Rejection::WrongPhase { upgrade: upgrade.id, phase: upgrade.phase }),
        (None, None) => Ok(()),
    }
}

/// Introduces the server to its peers in the destination, and sends it its initial projection.
fn introduce(draft: &mut Draft<'_>, server: ServerId) -> Result<(), Rejection> {
    let row = existing(draft.state(), server)?;
    let introduced = Event::Introduced { server, destination: row.destination, peer: row.as_peer() };
    draft.emit(introduced.into());
    if let Some(projection) = Projection::of(draft.state(), server) {
        draft.emit(Event::Welcomed { server, projection }.into());
    }
    Ok(())
}

fn replace(draft: &mut Draft<'_>, server: ServerId, introduction: &Introduction) -> Outcome {
    if existing(draft.state(), server)?.condition != Condition::Offline {
        return Err(Rejection::ServerNotOffline { server });
    }
    check_license(draft.state(), introduction)?;
    let facts = checked_introduction(draft, introduction)?;
    let operation = operation::start(draft, operation::Task::JoinServer { server });
    draft.emit(Event::Replaced { server, facts, secret: introduction.secret, operation }.into());
    introduce(draft, server)?;
    alert::server_changed(draft, server);
    Ok(Reply::accepted(operation))
}

fn edit(draft: &mut Draft<'_>, server: ServerId, change: &Change) -> Outcome {
    let state = draft.state();
    let current = existing(state, server)?;
    let Change { name, primary_address, secondary_address } = change;
    let name = name.as_deref().map(|name| unused_name(state, name, Some(server))).transpose()?;
    let mut addresses = current.facts.addresses.clone();
    if let Some(primary) = primary_address {
        addresses.primary = Address::parse("primary_address", primary)?;
    }
    if let Some(secondary) = secondary_address.as_deref() {
        let given = (!secondary.is_empty()).then(|| Address::parse("secondary_address", secondary));
        addresses.secondary = given.transpose()?;
    }
    let destination = current.destination;
    let name = name.filter(|new| *new != current.name);
    let addresses = (addresses != current.facts.addresses).then_some(addresses);
    if name.is_none() && addresses.is_none() {
        return Ok(Reply::unchanged(server));
    }
    draft.emit(Event::Edited { server, destination, name, addresses }.into());
    Ok(Reply::changed(server))
}

fn set_intent(draft: &mut Draft<'_>, server: ServerId, intent: Intent) -> Outcome {
    if existing(draft.state(), server)?.intent == intent {
        return Ok(Reply::unchanged(server));
    }
    draft.emit(Event::Intended { server, intent }.into());
    drain::intent_changed(draft, Storage::Server(server));
    alert::server_changed(draft, server);
    Ok(Reply::changed(server))
}

fn remove(draft: &mut Draft<'_>, server: ServerId) -> Outcome {
    let state = draft.state();
    let current = existing(state, server)?;
    let (destination, condition) = (current.destination, current.condition);
    let store_points = store_point::of_server(state, server);
    let blockers: Excerpt<_> = store_points.map(|row| Blocker { object: row.id.into(), name: row.name.to_string() }).collect();
    if !blockers.is_empty() {
        return Err(Rejection::InUse { object: server.into(), blockers });
    }
    if let Condition::Joining { operation } = condition {
        draft.emit(operation::Event::Ended { operation, end: End::Cancelled }.into());
    }
    draft.emit(Event::Removed { server, destination }.into());
    drain::intent_changed(draft, Storage::Server(server));
    alert::server_changed(draft, server);
    Ok(Reply::removed(server))
}

fn join_failed(draft: &mut Draft<'_>, server: ServerId, failure: JoinFailure) -> Outcome {
    let Condition::Joining { operation } = existing(draft.state(), server)?.condition else {
        return Ok(Reply::unchanged(server));
    };
    end_join(draft, server, operation, End::Failed { failure })
}

/// Cancels the join of a server.
pub(crate) fn cancel_join(draft: &mut Draft<'_>, server: ServerId, operation: OperationId) -> Outcome {
    end_join(draft, server, operation, End::Cancelled)?;
    Ok(Reply::changed(operation))
}

/// Ends a failed or cancelled join. A new server is removed, and its identity with it, unless the machine may join again. A
/// replacement leaves the server offline, so that another machine can replace it. If the machine may join again, the machine
/// that it was to replace is restored.
fn end_join(draft: &mut Draft<'_>, server: ServerId, operation: OperationId, end: End) -> Outcome {
    let current = existing(draft.state(), server)?;
    let (destination, replaces) = (current.destination, current.is_replacement());
    let mut may_rejoin = false;
    if let End::Failed { failure } = end {
        may_rejoin = failure.allows_rejoin();
        draft.emit(Event::JoinFailed { server, failure }.into());
    }
    let (event, reply) = match (replaces, may_rejoin) {
        (true, _) => (Event::WentOffline { server }, Reply::changed(server)),
        (false, true) => (Event::Withdrawn { server, destination }, Reply::removed(server)),
        (false, false) => (Event::Removed { server, destination }, Reply::changed(server)),
    };
    draft.emit(event.into());
    drain::intent_changed(draft, Storage::Server(server));
    if replaces && may_rejoin {
        introduce(draft, server)?;
    }
    draft.emit(operation::Event::Ended { operation, end }.into());
    alert::server_changed_in(draft, destination, server);
    Ok(reply)
}

pub(crate) fn record_device_address(draft: &mut Draft<'_>, server: ServerId, address: Option<Address>) {
    if existing(draft.state(), server).is_ok_and(|row| row.device_address != address) {
        draft.emit(Event::DeviceAddressReported { server, address }.into());
    }
}

fn report_projection(draft: &mut Draft<'_>, server: ServerId, projection: ProjectionState) -> Outcome {
    if existing(draft.state(), server)?.projection == projection {
        return Ok(Reply::unchanged(server));
    }
    draft.emit(Event::ProjectionReported { server, projection }.into());
    alert::server_changed(draft, server);
    Ok(Reply::changed(server))
}

pub(crate) fn unused_name(state: &State, name: &str, own: Option<ServerId>) -> Result<Name, Rejection> {
    let current = own.and_then(|own| state.servers().get(own)).map(|server| &server.name);
    let name = Name::parse_at(state.level(), "name", name, current)?;
    if current == Some(&name) {
        return Ok(name);
    }
    // The first level ignores only the case of ASCII letters. Names that are equal there also share their comparison key.
    let is_equal = |other: &Name| state.level() >= Level::SECOND || other.folded() == name.folded();
    let holder = with_key(state, ServerKey::Name(name.comparison_key()))
        .find(|server| server.is_present() && Some(server.id) != own && is_equal(&server.name));
    match holder {
        Some(holder) => Err(Rejection::NameTaken { name: name.to_string(), holder: holder.id.into() }),
        None => Ok(name),
    }
}
