//! `permissions-enforced`: no command is applied for an actor who lacked the permission at that revision.
//!
//! A command takes effect in the state before its first record. In that state, the actor's token must exist, its user must be
//! active, and a role of the actor must include the permission for the object. This is computed from the journal, independently
//! of the production code.

use std::iter;

use bursar_domain::{
    Actor, Event, Grant, ObjectRef, Record, Revision, Scope, State, TokenId, alert, destination, evolve, server, site,
    store_point, token, upgrade, user,
};

use super::{InvariantViolation, Journals, broken};

const NAME: &str = "permissions-enforced";
/// In a role, it includes all permissions.
const ALL: &str = "*";

#[derive(Debug, Default)]
pub struct Permissions {
    /// The number of records checked so far.
    checked_records: usize,
    /// The state after these records.
    state: State,
    /// The first revision of the last decision that was checked.
    checked_decision: Revision,
}

impl Permissions {
    pub(super) fn check_new(&mut self, journals: &Journals) -> Result<(), InvariantViolation> {
        for sealed in &journals.records()[self.checked_records..] {
            // The first event of a decision shows what the command was, except for the start or end of an operation. All others
            // follow from it.
            let Record { decision, event, .. } = &sealed.record;
            if decision.first != self.checked_decision && !matches!(event, Event::Operation(_)) {
                check(&self.state, &sealed.record)?;
                self.checked_decision = decision.first;
            }
            evolve(&mut self.state, sealed);
        }
        self.checked_records = journals.records().len();
        Ok(())
    }
}

/// Checks the record that shows what the command of a decision was.
fn check(before: &State, record: &Record) -> Result<(), InvariantViolation> {
    let Record { revision, actor, request, event, .. } = record;
    if !actor.is_client() {
        return Ok(());
    }
    let applied =
        |why: String| broken(NAME, format!("request {request} of {actor} caused revision {revision} ({event}), but {why}"));
    let Some(limits) = limits_of(before, *actor) else {
        return Err(applied("its token was not valid".to_owned()));
    };
    if limits.is_empty() || is_own(before, *actor, event) {
        return Ok(());
    }
    let needed = permission_for(event);
    let allowed = |object: ObjectRef| limits.iter().all(|grants| allow(before, grants, needed, object));
    match objects_of(event).into_iter().find(|object| !allowed(*object)) {
        Some(object) => Err(applied(format!("it lacked the permission {needed} for {object}"))),
        None => Ok(()),
    }
}

/// The lists of grants that limit an actor. Each of them must allow a command. `None` if the token is not valid.
fn limits_of(before: &State, actor: Actor) -> Option<Vec<&[Grant]>> {
    let token = before.tokens().get(actor.token()?)?;
    let of_token = token.grants.as_deref();
    if token.user != actor.user() {
        return None;
    }
    let Some(user) = token.user else { return Some(of_token.into_iter().collect()) };
    let user = before.users().get(user).filter(|user| user.enabled && !user.removed)?;
    Some(iter::once(user.grants.as_slice()).chain(of_token).collect())
}

/// Reports whether clients change their own password or tokens, which needs no permission.
fn is_own(before: &State, actor: Actor, event: &Event) -> bool {
    let token_of = |id: TokenId| before.tokens().get(id);
    // A token with grants of its own must not get around them with other tokens of its user.
    let user = actor.user().filter(|_| actor.token().and_then(token_of).is_some_and(|own| own.grants.is_none()));
    match event {
        Event::User(user::Event::PasswordChanged { user, .. }) => actor.user() == Some(*user),
        Event::Token(token::Event::Issued { user: owner, .. }) => user.is_some() && *owner == user,
        Event::Token(token::Event::Revoked { token }) => {
            actor.token() == Some(*token) || (user.is_some() && token_of(*token).is_some_and(|row| row.user == user))
        }
        Event::Token(token::Event::Renewed { token }) => actor.token() == Some(*token),
        _ => false,
    }
}

/// The permission for the command that an event shows. An event that is not listed here requires all permissions: list it when
/// clients with fewer permissions cause it. Cancelled operations are not distinguished from removals.
fn permission_for(event: &Event) -> &'static str {
    match event {
        Event::Server(server::Event::Intended { intent, .. }) => match intent {
            server::Intent::Active => "storage.server.activate",
            server::Intent::Maintenance { .. } => "storage.server.maintain",
            server::Intent::Draining => "storage.server.drain",
            server::Intent::Removed => "storage.server.remove",
        },
        Event::StorePoint(store_point::Event::Intended { intent, .. }) => match intent {
            store_point::Intent::Active => "storage.store_point.activate",
            store_point::Intent::Draining => "storage.store_point.drain",
            store_point::Intent::Retired => "storage.store_point.remove",
        },
        Event::Upgrade(upgrade::Event::Reached { phase: upgrade::Phase::Finalized, .. }) => "upgrade.finalize",
        _ => match event.kind() {
            "alert.acknowledged" | "alert.muted" | "alert.unmuted" => "alert.acknowledge",
            "alert_settings.configured" | "channel.created" | "channel.edited" | "channel.removed" => "cluster.notification.edit",
            "authority_node.edited" => "cluster.member.edit",
            "authority_node.removal_started" => "cluster.member.remove",
            "cluster.backups_configured" => "cluster.backup.configure",
            "cluster.backup_stored" | "cluster.backup_verified" => "cluster.backup.create",
            "cluster.ca_retired" | "cluster.ca_rotated" => "cluster.certificate.rotate",
            "cluster.certificate_renewal_requested" => "cluster.certificate.renew",
            "cluster.level_raised" => "cluster.level.raise",
            "cluster.license_key_replaced" => "cluster.license.replace",
            "cluster.provider_set" => "cluster.provider.edit",
            "cluster.retention_set" => "cluster.retention.edit",
            "destination.created" => "destination.add",
            "destination.edited" => "destination.edit",
            "destination.removed" => "destination.remove",
            "join_token.issued" | "join_token.revoked" => "cluster.member.invite",
            "release.added" => "release.add",
            "release.withdrawn" => "release.withdraw",
            "release_key.added" => "release.key.add",
            "release_key.removed" => "release.key.remove",
            "role.created" => "role.add",
            "role.edited" => "role.edit",
            "role.removed" => "role.remove",
            "server.added" | "join_token.destination_set" => "storage.server.add",
            "server.edited" => "storage.server.edit",
            "server.removed" => "storage.server.remove",
            "server.replaced" => "storage.server.replace",
            "site.created" => "site.add",
            "site.edited" => "site.edit",
            "site.removed" => "site.remove",
            "store_point.created" => "storage.store_point.add",
            "store_point.annotated" | "store_point.edited" => "storage.store_point.edit",
            "token.issued" => "token.issue",
            "token.revoked" => "token.revoke",
            "upgrade.accepted" => "upgrade.override",
            "upgrade.advanced" | "upgrade.paused" | "upgrade.reached" | "upgrade.resumed" => "upgrade.control",
            "upgrade.finalization_requested" => "upgrade.finalize",
            "upgrade.started" => "upgrade.start",
            "user.created" => "user.add",
            "user.edited" | "user.password_changed" => "user.edit",
            "user.removed" => "user.remove",
            _ => ALL,
        },
    }
}

/// The objects for which the permission is needed. For a new object, that is the one to which it belongs.
fn objects_of(event: &Event) -> Vec<ObjectRef> {
    match event {
        Event::AuthorityNode(_) | Event::Site(site::Event::Created { .. }) => vec![ObjectRef::Cluster],
        Event::Destination(destination::Event::Created { site, .. }) => vec![(*site).into()],
        Event::Destination(destination::Event::Edited { destination, site: Some(site), .. }) => {
            vec![(*destination).into(), (*site).into()]
        }
        Event::Server(server::Event::Added { destination, .. }) => vec![(*destination).into()],
        Event::StorePoint(store_point::Event::Created { server, .. }) => vec![(*server).into()],
        Event::Alert(
            alert::Event::Acknowledged { alerts, .. } | alert::Event::Muted { alerts, .. } | alert::Event::Unmuted { alerts },
        ) => alerts.iter().map(|alert| (*alert).into()).collect(),
        _ => vec![event.subject()],
    }
}

/// Reports whether one of the grants gives a permission for an object.
fn allow(before: &State, grants: &[Grant], needed: &str, object: ObjectRef) -> bool {
    grants.iter().any(|grant| {
        let is_covered = match grant.scope {
            Scope::Fleet => true,
            Scope::Site(site) => belongs_to(before, object, site.into()),
            Scope::Destination(destination) => belongs_to(before, object, destination.into()),
        };
        let role = before.roles().get(grant.role);
        is_covered && role.is_some_and(|role| role.permissions.names().any(|listed| includes(listed, needed)))
    })
}

/// Reports whether an object is `whole` or a part of it.
fn belongs_to(before: &State, object: ObjectRef, whole: ObjectRef) -> bool {
    let parent = match object {
        ObjectRef::Alert(id) => before.alerts().get(id).map(|alert| alert.subject),
        ObjectRef::StorePoint(id) => before.store_points().get(id).map(|store_point| store_point.server.into()),
        ObjectRef::Server(id) => before.servers().get(id).map(|server| server.destination.into()),
        ObjectRef::Destination(id) => before.destinations().get(id).map(|destination| destination.site.into()),
        ObjectRef::AuthorityNode(id) => before.authority_nodes().get(id).and_then(|node| node.site).map(ObjectRef::from),
        _ => None,
    };
    object == whole || parent.is_some_and(|parent| belongs_to(before, parent, whole))
}

/// Reports whether a name in a role is the permission, or a group that contains it.
fn includes(listed: &str, needed: &str) -> bool {
    let mut groups = needed.match_indices('.').map(|(end, _)| &needed[..end]);
    listed == ALL || listed == needed || groups.any(|group| group == listed)
}

#[cfg(test)]
mod tests {
    use bursar_domain::user::PasswordHash;
    use bursar_domain::{Command, Hash, Proposal, RoleId, SiteId, Timestamp, UserId};
    use bursar_testing::{ADMINISTRATOR, Founding, Ledger, create_site, first_token, node_facts, submission};

    use super::super::journals::tests::{journals_of, some_records};
    use super::*;

    /// The built-in role with all permissions for sites.
    const SERVER_ADMINISTRATOR: RoleId = RoleId(2);
    const AUDITOR: RoleId = RoleId(5);

    /// Applies a command, and returns the state after it.
    fn put(ledger: &mut Ledger, actor: Actor, command: Command) -> State {
        let decision = ledger.put(&Proposal { time: Timestamp(1), submission: submission(actor, command) });
        assert!(decision.outcome.is_ok(), "{:?}", decision.outcome);
        ledger.state.clone()
    }

    /// A cluster with two sites and a token with this grant. Returns the state before the second site was renamed, and the record
    /// of that change by the administrator.
    fn renamed(grant: Grant) -> (State, Record) {
        let mut ledger = Ledger::default();
        let mut put = |actor, command| put(&mut ledger, actor, command);
        put(Actor::Founder, Founding::by(node_facts(1)).command());
        put(Actor::Founder, first_token());
        put(ADMINISTRATOR, create_site("one"));
        put(ADMINISTRATOR, create_site("two"));
        let (secret, grants) = (Hash::of(b"service"), Some(vec![grant]));
        let issue =
            token::Command::Issue { name: "service".into(), secret, expires_at: None, setup_secret: None, service: true, grants };
        let before = put(ADMINISTRATOR, Command::Token(issue));
        let edit = site::Command::Edit { site: SiteId(2), name: Some("other".into()), expected_latency_ms: None };
        put(ADMINISTRATOR, Command::Site(edit));
        let last = ledger.journal.last().expect("the site was renamed");
        (before, last.record.clone())
    }

    /// Checks the change of the second site as if another actor had made it.
    fn changed_by(actor: Actor, role: RoleId, scope: Scope) -> Result<(), String> {
        let (before, record) = renamed(Grant { role, scope });
        check(&before, &Record { actor, ..record }).map_err(|broken| broken.detail)
    }

    #[test]
    fn permitted_commands_pass() {
        assert_eq!(Permissions::default().check_new(&journals_of(&some_records())), Ok(()));
        let service = Actor::Token(TokenId(2));
        for scope in [Scope::Fleet, Scope::Site(SiteId(2))] {
            assert_eq!(changed_by(service, SERVER_ADMINISTRATOR, scope), Ok(()));
        }
    }

    #[test]
    fn command_without_permission_is_reported() {
        let service = Actor::Token(TokenId(2));
        for (role, scope) in [(AUDITOR, Scope::Fleet), (SERVER_ADMINISTRATOR, Scope::Site(SiteId(1)))] {
            let detail = changed_by(service, role, scope).unwrap_err();
            assert!(detail.ends_with(", but it lacked the permission site.edit for site 2"), "{detail}");
        }
    }

    #[test]
    fn command_with_an_invalid_token_is_reported() {
        let of_user = Actor::User { user: UserId(1), token: TokenId(2) };
        for actor in [Actor::Token(TokenId(3)), of_user] {
            let detail = changed_by(actor, SERVER_ADMINISTRATOR, Scope::Fleet).unwrap_err();
            assert!(detail.ends_with(", but its token was not valid"), "{detail}");
        }
    }

    #[test]
    fn token_with_grants_may_only_revoke_itself() {
        let mut ledger = Ledger::default();
        let mut put = |actor, command| put(&mut ledger, actor, command);
        put(Actor::Founder, Founding::by(node_facts(1)).command());
        put(Actor::Founder, first_token());
        let (user, hash) = (UserId(1), PasswordHash::new("$argon2id$".into()));
        let (name, email, verified) = ("alice".into(), String::new(), hash.fingerprint());
        let create = user::Command::Create { name, email, password: Some(hash), grants: Vec::new(), enabled: true };
        put(ADMINISTRATOR, Command::User(create));
        let (secret, address) = (Hash::of(b"session"), String::new());
        let sign_in = token::Command::SignIn { user, verified, secret, lasting_ms: 1_000, idle_ms: 1_000, address };
        put(Actor::SignIn(user), Command::Token(sign_in));
        let [session, limited] = [2, 3].map(|token| Actor::User { user, token: TokenId(token) });
        let (name, secret, grants) = ("limited".into(), Hash::of(b"limited"), Some(Vec::new()));
        let issue = token::Command::Issue { name, secret, expires_at: None, setup_secret: None, service: false, grants };
        let state = put(session, Command::Token(issue));
        let may_revoke = |actor, token| is_own(&state, actor, &Event::Token(token::Event::Revoked { token: TokenId(token) }));
        assert!(may_revoke(session, 2) && may_revoke(session, 3) && !may_revoke(session, 1));
        assert!(may_revoke(limited, 3) && !may_revoke(limited, 2));
    }

    #[test]
    fn groups_include_their_permissions() {
        for listed in ["*", "storage", "storage.server", "storage.server.add"] {
            assert!(includes(listed, "storage.server.add"), "{listed}");
        }
        for listed in ["stor", "storage.store_point", "storage.server.add.more", ""] {
            assert!(!includes(listed, "storage.server.add"), "{listed}");
        }
    }
}
