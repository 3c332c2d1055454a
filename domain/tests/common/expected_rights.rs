//! The rights of users and services as documented, written independently of the domain's code.

use bursar_domain::{
    Actor, Command, DestinationId, Grant, Level, ObjectRef, Scope, SiteId, State, alert, archive, archive_move, authority_node,
    channel, cluster, destination, device, device_group,
    drain::{self, Storage},
    identity_provider, join_token, mirror,
    operation::{self, Task},
    release, release_key, repository, role, server, site, store_point, token,
    unknown_copy::{self, Adoption},
    upgrade, user,
};

/// The site and destination of an object.
type Place = (Option<SiteId>, Option<DestinationId>);

const FLEET: Place = (None, None);

/// Whether a client may send the command. `None` if the command is for machines only.
pub fn may_send(state: &State, client: Actor, command: &Command) -> Option<bool> {
    let (permission, places) = match required(state, client, command)? {
        Required::Own => return Some(true),
        Required::AllOf(permissions, place) => {
            return Some(permissions.into_iter().all(|permission| has(state, client, permission, place)));
        }
        Required::Each(rights) => {
            return Some(rights.into_iter().all(|(permission, place)| has(state, client, permission, place)));
        }
        Required::Permission(permission, places) => (permission, places),
    };
    Some(places.into_iter().all(|place| has(state, client, permission, place)))
}

enum Required {
    /// The command concerns only the client itself.
    Own,
    Permission(&'static str, Vec<Place>),
    /// Several permissions at one place.
    AllOf(Vec<&'static str>, Place),
    /// Several permissions, each at its own place.
    Each(Vec<(&'static str, Place)>),
}

fn required(state: &State, client: Actor, command: &Command) -> Option<Required> {
    let at = |object: ObjectRef| vec![place_of(state, object)];
    let (permission, places) = match command {
        Command::Cluster(cluster::Command::RaiseLevel { .. }) => ("cluster.level.raise", vec![FLEET]),
        Command::Cluster(cluster::Command::SetProvider { .. }) => ("cluster.provider.edit", vec![FLEET]),
        Command::Cluster(cluster::Command::ConfigureBackups { .. }) => ("cluster.backup.configure", vec![FLEET]),
        Command::Cluster(cluster::Command::RecordBackup { .. }) => ("cluster.backup.create", vec![FLEET]),
        Command::Cluster(cluster::Command::RenewCertificates { .. }) => ("cluster.certificate.renew", vec![FLEET]),
        Command::Cluster(
            cluster::Command::RotateCa { .. }
            | cluster::Command::RetireCa { .. }
            | cluster::Command::RetireDeviceCa
            | cluster::Command::RequestKeyRotation,
        ) => ("cluster.certificate.rotate", vec![FLEET]),
        Command::Cluster(cluster::Command::ReplaceLicenseKey { .. }) => ("cluster.license.replace", vec![FLEET]),
        Command::Cluster(cluster::Command::SetRetention { .. }) => ("cluster.retention.edit", vec![FLEET]),
        Command::AuthorityNode(authority_node::Command::Edit { .. } | authority_node::Command::Describe { .. })
        | Command::Site(site::Command::PreferForLeader { .. }) => ("cluster.member.edit", vec![FLEET]),
        Command::AuthorityNode(authority_node::Command::Remove { .. }) => ("cluster.member.remove", vec![FLEET]),
        Command::JoinToken(join_token::Command::IssueForServer { destination, .. }) => {
            ("storage.server.add", vec![of_destination(state, *destination)])
        }
        Command::JoinToken(join_token::Command::Revoke { token })
            if let Some(server) = state.join_tokens().get(*token).and_then(|row| row.server.as_ref()) =>
        {
            ("storage.server.add", vec![of_destination(state, server.destination)])
        }
        Command::JoinToken(_) => ("cluster.member.invite", vec![FLEET]),
        Command::Site(site::Command::Create { .. }) => ("site.add", vec![FLEET]),
        Command::Site(site::Command::Edit { site, .. }) => ("site.edit", vec![(Some(*site), None)]),
        Command::Site(site::Command::Remove { site }) => ("site.remove", vec![(Some(*site), None)]),
        Command::Destination(destination::Command::Create { site, .. }) => {
            let only = state.sites().first().filter(|_| state.sites().len() == 1).map(|site| site.id);
            ("destination.add", vec![(site.or(only), None)])
        }
        Command::Destination(destination::Command::Edit { destination, change }) => {
            let new_site = change.site.map(|site| (Some(site), None));
            ("destination.edit", [of_destination(state, *destination)].into_iter().chain(new_site).collect())
        }
        Command::Destination(destination::Command::Remove { destination }) => {
            ("destination.remove", vec![of_destination(state, *destination)])
        }
        Command::Destination(
            destination::Command::SetArchivePolicy { destination, .. }
            | destination::Command::SetResticSettings { destination, .. }
            | destination::Command::SetRestorePolicy { destination, .. }
            | destination::Command::SetTrashLock { destination, .. },
        ) => {
            return Some(Required::AllOf(vec!["destination.edit", "storage.archive.purge"], of_destination(state, *destination)));
        }
        Command::Destination(destination::Command::SetMirroring { destination, settings }) => {
            let former = state.destinations().get(*destination).and_then(|row| row.mirroring.settings);
            let [former, new] = [former, *settings].map(|settings| Some(of_destination(state, settings?.target)));
            let own = of_destination(state, *destination);
            let mut rights = vec![("destination.edit", own)];
            if former != new {
                rights.extend(new.into_iter().flat_map(|new| [("destination.edit", new), ("cpd.restore", own)]));
                rights.extend(former.map(|former| ("storage.archive.purge", former)));
            }
            return Some(Required::Each(rights));
        }
        Command::Archive(archive::Command::Mirror(mirror::Command::Promote { archive, target })) => {
            let row = state.archives().get(*archive).filter(|_| *target == mirror::Target::InPlace);
            let successor = row.and_then(|row| mirror::promotable(state, row)).map(|row| of_destination(state, row.destination));
            ("storage.archive.purge", at((*archive).into()).into_iter().chain(successor).collect())
        }
        Command::Archive(archive::Command::Mirror(mirror::Command::FailBack { archive })) => {
            let mut rights = Vec::from_iter(at((*archive).into()).into_iter().map(|place| ("storage.archive.purge", place)));
            let former = state.archives().get(*archive).filter(|row| mirror::failback::running_from(state, row).is_none());
            if let Some(live) = former.and_then(|row| mirror::failback::successor(state, row)) {
                rights
                    .extend(["storage.archive.purge", "cpd.restore"].map(|name| (name, of_destination(state, live.destination))));
                return Some(Required::Each(rights));
            }
            ("storage.archive.purge", at((*archive).into()))
        }
        Command::Archive(archive::Command::Place { destination, .. }) => {
            return Some(Required::AllOf(vec!["cpd.login", "storage.store_point.read"], of_destination(state, *destination)));
        }
        Command::Archive(
            archive::Command::Purge { archive }
            | archive::Command::Repository { archive, command: repository::Command::PurgeWithoutDelay },
        ) => {
            let mirrors = state.archives().get(*archive).into_iter().flat_map(|row| mirror::all_of(state, row));
            let places = mirrors.map(|row| of_destination(state, row.destination));
            ("storage.archive.purge", at((*archive).into()).into_iter().chain(places).collect())
        }
        Command::Archive(archive::Command::IssueCredential(issuance)) => {
            let place = of_destination(state, issuance.destination);
            let can_add = issuance.access.can_add() || matches!(issuance.holder, repository::Holder::NewDevice { .. });
            let manage = right_to_manage_credentials(state, client, can_add, place);
            let mut rights = vec![manage, ("cpd.restore", place), ("storage.store_point.read", place)];
            if let repository::Holder::Device(device) = issuance.holder
                && can_add
                && archive::placed(state, device, issuance.destination).is_none()
            {
                let own = state.archives().iter().filter(|row| row.device == device && !row.is_mirror());
                let mut at_own =
                    own.map(|row| right_to_manage_credentials(state, client, true, of_destination(state, row.destination)));
                let held = at_own.find(|(permission, place)| has(state, client, permission, *place));
                rights.push(held.unwrap_or_else(|| right_to_manage_credentials(state, client, true, FLEET)));
            }
            return Some(Required::Each(rights));
        }
        Command::Archive(archive::Command::Repository { archive, command }) => match command {
            repository::Command::RevokeCredential { credential } => {
                let mut known = repository::find(state, *archive).into_iter().flat_map(|(_, repository)| {
                    repository.credentials.iter().chain(repository.set_aside.iter().map(|kept| &kept.credential))
                });
                let can_add = known.any(|known| known.id == *credential && known.access.can_add());
                let right = right_to_manage_credentials(state, client, can_add, place_of(state, (*archive).into()));
                return Some(Required::Each(vec![right]));
            }
            repository::Command::SetQuota { .. } | repository::Command::ResumeCredentials => ("device.edit", vec![FLEET]),
            _ => ("storage.archive.purge", at((*archive).into())),
        },
        Command::Move(archive_move::Command::Create { archive, .. }) => ("storage.archive.move", at((*archive).into())),
        Command::Move(archive_move::Command::Cancel { id }) => ("storage.archive.move", at((*id).into())),
        Command::Drain(drain::Command::Start { source, options }) => {
            let permissions = match source {
                Storage::StorePoint(_) => vec!["storage.store_point.drain", "storage.store_point.remove"],
                Storage::Server(_) => vec!["storage.server.drain", "storage.server.remove", "storage.store_point.remove"],
            };
            let permissions = if options.retire { permissions } else { permissions[..1].to_vec() };
            return Some(Required::AllOf(permissions, place_of(state, (*source).into())));
        }
        Command::Drain(drain::Command::Cancel { drain }) => match state.drains().get(*drain).map(|row| row.source) {
            Some(Storage::Server(_)) => ("storage.server.activate", at((*drain).into())),
            _ => ("storage.store_point.activate", at((*drain).into())),
        },
        Command::UnknownCopy(unknown_copy::Command::Adopt(adoption)) => return Some(required_to_adopt(state, adoption)),
        Command::Archive(_) | Command::Move(_) | Command::Drain(_) | Command::UnknownCopy(_) => return None,
        Command::Server(command) => match command {
            server::Command::Add { destination, .. } => ("storage.server.add", vec![of_destination(state, *destination)]),
            server::Command::Replace { server, .. } => ("storage.server.replace", at((*server).into())),
            server::Command::Edit { server, .. } => ("storage.server.edit", at((*server).into())),
            server::Command::Maintain { server, .. } => ("storage.server.maintain", at((*server).into())),
            server::Command::Drain { server } => ("storage.server.drain", at((*server).into())),
            server::Command::Activate { server } => ("storage.server.activate", at((*server).into())),
            server::Command::Remove { server } => ("storage.server.remove", at((*server).into())),
            _ => return None,
        },
        Command::StorePoint(command) => match command {
            store_point::Command::Create { server, .. } => ("storage.store_point.add", at((*server).into())),
            store_point::Command::Edit { store_point, .. } => ("storage.store_point.edit", at((*store_point).into())),
            store_point::Command::Drain { store_point } => ("storage.store_point.drain", at((*store_point).into())),
            store_point::Command::Activate { store_point } => ("storage.store_point.activate", at((*store_point).into())),
            store_point::Command::Remove { store_point } => ("storage.store_point.remove", at((*store_point).into())),
            store_point::Command::Attach { .. } => {
                return Some(Required::AllOf(vec!["storage.store_point.add", "storage.archive.purge"], (None, None)));
            }
            store_point::Command::Abandon { store_point } => {
                let permissions = vec!["storage.store_point.remove", "storage.archive.purge"];
                return Some(Required::AllOf(permissions, place_of(state, (*store_point).into())));
            }
            _ => return None,
        },
        Command::Alert(
            alert::Command::Acknowledge { alerts, .. } | alert::Command::Mute { alerts, .. } | alert::Command::Unmute { alerts },
        ) => ("alert.acknowledge", alerts.iter().map(|alert| place_of(state, (*alert).into())).collect()),
        Command::Operation(operation::Command::Cancel { operation }) => {
            match state.operations().get(*operation).map(|row| row.task) {
                Some(Task::AddAuthorityNode { .. } | Task::RemoveAuthorityNode { .. }) => ("cluster.member.remove", vec![FLEET]),
                _ => ("operation.cancel", at((*operation).into())),
            }
        }
        Command::Token(token::Command::Issue { service: false, .. }) if client.user().is_some() && !is_limited(state, client) => {
            return Some(Required::Own);
        }
        Command::Token(token::Command::Issue { .. }) => ("token.issue", vec![FLEET]),
        Command::Token(token::Command::Revoke { token }) => {
            let owner = state.tokens().get(*token).and_then(|token| token.user);
            let is_own = owner.is_some() && owner == client.user() && !is_limited(state, client);
            if client.token() == Some(*token) || is_own {
                return Some(Required::Own);
            }
            ("token.revoke", vec![FLEET])
        }
        Command::Token(token::Command::Renew { token }) if client.token() == Some(*token) => return Some(Required::Own),
        Command::User(user::Command::ChangePassword { user, .. }) if client.user() == Some(*user) => return Some(Required::Own),
        Command::User(user::Command::Create { .. }) => ("user.add", vec![FLEET]),
        Command::IdentityProvider(command) => match command {
            identity_provider::Command::Create { .. } | identity_provider::Command::Edit { .. } => {
                return Some(Required::AllOf(vec!["user.edit", "user.add"], FLEET));
            }
            identity_provider::Command::Remove { .. } => ("user.remove", vec![FLEET]),
            _ => return None,
        },
        Command::Cluster(cluster::Command::SetSignInPolicy { .. })
        | Command::User(user::Command::Edit { .. } | user::Command::RemoveSecondFactor { .. }) => ("user.edit", vec![FLEET]),
        Command::User(user::Command::Remove { .. }) => ("user.remove", vec![FLEET]),
        Command::Role(role::Command::Create { .. }) => ("role.add", vec![FLEET]),
        Command::Role(role::Command::Edit { .. }) => ("role.edit", vec![FLEET]),
        Command::Role(role::Command::Remove { .. }) => ("role.remove", vec![FLEET]),
        Command::ReleaseKey(release_key::Command::Add { .. }) => ("release.key.add", vec![FLEET]),
        Command::ReleaseKey(release_key::Command::Remove { .. }) => ("release.key.remove", vec![FLEET]),
        Command::Release(release::Command::Add { .. }) => ("release.add", vec![FLEET]),
        Command::Release(release::Command::Withdraw { .. }) => ("release.withdraw", vec![FLEET]),
        Command::Upgrade(command) => match command {
            upgrade::Command::Start { accept, exclude, .. } => {
                let overrides = (!accept.is_empty()).then_some("upgrade.override");
                let exclusions = (!exclude.is_empty()).then_some("upgrade.control");
                return Some(Required::AllOf(["upgrade.start"].into_iter().chain(overrides).chain(exclusions).collect(), FLEET));
            }
            upgrade::Command::RecordRefusal { .. } => ("upgrade.start", vec![FLEET]),
            upgrade::Command::Pause { .. }
            | upgrade::Command::Resume { .. }
            | upgrade::Command::Abort { .. }
            | upgrade::Command::Exclude { .. } => ("upgrade.control", vec![FLEET]),
            upgrade::Command::Accept { .. } => ("upgrade.override", vec![FLEET]),
            upgrade::Command::Finalize { .. } => ("upgrade.finalize", vec![FLEET]),
            _ => return None,
        },
        Command::DeviceGroup(command) => match command {
            device_group::Command::Create { settings, .. } | device_group::Command::Edit { settings, .. }
                if settings.automatic == Some(true) =>
            {
                return Some(Required::AllOf(vec!["device.group.edit", "device.upgrade"], FLEET));
            }
            device_group::Command::Create { .. }
            | device_group::Command::Edit { .. }
            | device_group::Command::Remove { .. }
            | device_group::Command::SetBackupPolicy { .. }
            | device_group::Command::ChangeKey { .. } => ("device.group.edit", vec![FLEET]),
            device_group::Command::Upgrade { .. }
            | device_group::Command::Pause { .. }
            | device_group::Command::Resume { .. } => ("device.upgrade", vec![FLEET]),
        },
        Command::Device(
            device::Command::Edit { .. }
            | device::Command::Deactivate { .. }
            | device::Command::Reactivate { .. }
            | device::Command::Remove { .. }
            | device::Command::RevokeSecret { .. },
        ) => ("device.edit", vec![FLEET]),
        Command::Channel(channel::Command::RecordReport { .. }) => return None,
        Command::Channel(_) | Command::AlertSettings(_) => ("cluster.notification.edit", vec![FLEET]),
        Command::Destination(destination::Command::EndTrashLock { .. }) | Command::Device(_) | Command::Notification(_) => {
            return None;
        }
        Command::Cluster(_) | Command::AuthorityNode(_) | Command::Operation(_) | Command::Token(_) | Command::User(_) => {
            return None;
        }
    };
    Some(Required::Permission(permission, places))
}

/// One of the rights that allow it: one that the client has, if there is one.
fn right_to_manage_credentials(state: &State, client: Actor, can_add: bool, place: Place) -> (&'static str, Place) {
    let mut rights = Vec::new();
    if state.level() >= Level::SEVENTH {
        rights.push(("credential.backup", place));
        rights.extend((!can_add).then_some(("credential.restore", place)));
    }
    rights.into_iter().find(|(permission, place)| has(state, client, permission, *place)).unwrap_or(("device.edit", FLEET))
}

/// An adoption that creates a device or starts an epoch also needs a permission for the whole fleet.
fn required_to_adopt(state: &State, adoption: &Adoption) -> Required {
    let Adoption { store_point, copy, .. } = *adoption;
    let place = place_of(state, store_point.into());
    let mut rights = vec![("storage.archive.move", place), ("storage.archive.purge", place)];
    // The leftover of a move is older than the ledger, and names no new device.
    let Some(unknown) = unknown_copy::find(state, store_point, copy) else { return Required::Each(rights) };

    let has_owner = archive::with_guid(state, copy.guid).is_some_and(|archive| {
        state.devices().get(archive.device).is_some() || !store_point::is_retired(state, archive.home.store_point)
    });
    let is_new = |guid: &str| !state.devices().iter().any(|device| device.guid.as_str().eq_ignore_ascii_case(guid));
    if adoption.device.is_none() && !has_owner && unknown.contents.label.as_ref().is_some_and(|label| is_new(&label.guid)) {
        rights.push(("device.edit", FLEET));
    }
    if copy.generation > state.cursor() || unknown.contents.seal.is_some_and(|seal| seal > state.cursor()) {
        rights.push(("storage.archive.purge", FLEET));
    }
    Required::Each(rights)
}

/// Whether the client's token has grants.
fn is_limited(state: &State, client: Actor) -> bool {
    client.token().and_then(|token| state.tokens().get(token)).is_some_and(|token| token.grants.is_some())
}

fn of_destination(state: &State, destination: DestinationId) -> Place {
    (state.destinations().get(destination).map(|row| row.site), Some(destination))
}

/// Objects that do not exist belong to no site.
fn place_of(state: &State, object: ObjectRef) -> Place {
    let place = match object {
        ObjectRef::Destination(id) => state.destinations().get(id).map(|row| of_destination(state, row.id)),
        ObjectRef::Server(id) => state.servers().get(id).map(|row| of_destination(state, row.destination)),
        ObjectRef::StorePoint(id) => state.store_points().get(id).map(|row| place_of(state, row.server.into())),
        ObjectRef::Archive(id) => state.archives().get(id).map(|row| of_destination(state, row.destination)),
        ObjectRef::Move(id) => state.moves().get(id).map(|row| of_destination(state, row.destination)),
        ObjectRef::UnknownCopy(id) => state.unknown_copies().get(id).map(|row| of_destination(state, row.destination)),
        ObjectRef::Drain(id) => state.drains().get(id).map(|row| of_destination(state, row.destination)),
        ObjectRef::AuthorityNode(id) => state.authority_nodes().get(id).map(|row| (row.site, None)),
        ObjectRef::Alert(id) => state.alerts().get(id).map(|row| place_of(state, row.subject)),
        ObjectRef::Operation(id) => state.operations().get(id).map(|row| match (row.destination, row.task) {
            (Some(destination), _) => of_destination(state, destination),
            (None, Task::JoinServer { server }) => place_of(state, server.into()),
            (None, Task::AddAuthorityNode { node } | Task::RemoveAuthorityNode { node }) => place_of(state, node.into()),
        }),
        ObjectRef::Cluster | ObjectRef::Upgrade(_) | ObjectRef::DeviceGroup(_) | ObjectRef::Device(_) | ObjectRef::Channel(_) => {
            None
        }
        _ => panic!("no command needs the place of {object}"),
    };
    place.unwrap_or(FLEET)
}

/// The rights of a user are those of the roles at scopes that cover the place. The grants of a token limit them, or are the
/// rights of a service. A service without grants may do everything.
fn has(state: &State, client: Actor, permission: &str, (site, destination): Place) -> bool {
    let Some(token) = client.token().and_then(|token| state.tokens().get(token)) else { return false };
    let gives = |grants: &[Grant]| {
        grants.iter().any(|grant| {
            let covers = match grant.scope {
                Scope::Fleet => true,
                Scope::Site(granted) => site == Some(granted),
                Scope::Destination(granted) => destination == Some(granted),
            };
            let role = state.roles().get(grant.role).filter(|_| covers);
            role.is_some_and(|role| role.permissions.names().any(|name| is_within(permission, name)))
        })
    };
    let user = token.user.map(|user| state.users().get(user).expect("the user of a token exists"));
    user.is_none_or(|user| user.enabled && !user.removed && gives(&user.grants)) && token.grants.as_deref().is_none_or(gives)
}

/// Whether `group` is the permission, one of the groups that contain it, or everything. That leaves out the group `credential`.
fn is_within(permission: &str, group: &str) -> bool {
    if group == "*" {
        return !permission.starts_with("credential.");
    }
    let groups = permission.match_indices('.').map(|(end, _)| &permission[..end]);
    groups.chain([permission]).any(|name| name == group)
}
