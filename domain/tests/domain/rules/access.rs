//! Users, roles, grants and sessions, from the third feature level on.

use bursar_domain::{
    Actor, AuthorityNodeId, Blocker, Command, DestinationId, Effect, Event, FieldFault, Grant, Level, ObjectRef, OperationId,
    Permission, Place, Proposal, Rejection, Reply, RoleId, Scope, ServerId, SiteId, State, Submission, TokenId, UserId, alert,
    destination, device_group,
    permission::PermissionSet,
    role::{self, Role, SYSTEM_ADMINISTRATOR},
    server::{self, JoinFailure},
    text::Email,
    token::{self, SESSIONS_MAX},
    user::{self, Change, PasswordHash, SignInFailures},
};
use bursar_testing::{Ledger, submission};

use super::{fleet::*, notation::*};

const SITE_OPERATOR: RoleId = RoleId(3);
/// The first role that is not built in.
const CUSTOM_ROLE: RoleId = RoleId(7);
const ALICE: UserId = UserId(1);
const BOB: UserId = UserId(2);
/// Alice with her first session.
const ALICE_SESSION: Actor = Actor::User { user: ALICE, token: TokenId(2) };
const NODE: Actor = Actor::AuthorityNode(AuthorityNodeId(1));
const LASTING_MS: u64 = 24 * 60 * MINUTE_MS;
const IDLE_MS: u64 = 30 * MINUTE_MS;
const ADMINISTRATOR_GRANT: Grant = Grant { role: SYSTEM_ADMINISTRATOR, scope: Scope::Fleet };

fn at_third_level() -> Given {
    a_cluster().at_level(Level::THIRD)
}

/// Two destinations with a server each. The first is at site 1, the second at `site`.
fn two_destinations(site: u64) -> Given {
    let [started, mut added] = added(2);
    if let Event::Server(server::Event::Added { destination, .. }) = &mut added {
        *destination = DestinationId(2);
    }
    let given = servers(1).and([site_created(2, "Paris"), destination_created(2, "cellar", site), started, added]);
    given.and(server_joined(2)).at_level(Level::THIRD)
}

/// The place of a destination.
const fn place(site: u64, destination: u64) -> Place {
    Place { site: Some(SiteId(site)), destination: Some(DestinationId(destination)) }
}

const fn at_site(site: u64) -> Place {
    Place { site: Some(SiteId(site)), destination: None }
}

fn password(text: &str) -> PasswordHash {
    PasswordHash::new(format!("$argon2id${text}"))
}

/// A user whose password is the name.
pub fn user_created(user: UserId, name: &str, grants: &[Grant]) -> Event {
    let (password, grants) = (Some(password(name)), grants.to_vec());
    let name = super::notation::name(name);
    user::Event::Created { user, name, email: Email::default(), password, grants, enabled: true }.into()
}

fn create_user(name: &str, grants: &[Grant]) -> Command {
    let (name, password, grants) = (name.to_owned(), Some(password(name)), grants.to_vec());
    Command::User(user::Command::Create { name, email: String::new(), password, grants, enabled: true })
}

fn edit_user(user: UserId, change: Change) -> Command {
    Command::User(user::Command::Edit { user, change })
}

fn remove_user(user: UserId) -> Command {
    Command::User(user::Command::Remove { user })
}

fn user_removed(user: UserId) -> Event {
    user::Event::Removed { user }.into()
}

fn enabled(user: UserId, enabled: bool) -> Event {
    user::Event::Edited { user, name: None, email: None, grants: None, enabled: Some(enabled) }.into()
}

fn secret_of(token: u64) -> bursar_domain::Hash {
    secret(u8::try_from(token).expect("few tokens"))
}

/// A token of a user, or of a service.
pub fn token_of(token: u64, user: Option<UserId>, grants: Option<Vec<Grant>>) -> Event {
    let (secret, token) = (secret_of(token), TokenId(token));
    token::Event::Issued { token, name: name("script"), secret, expires_at: None, user, grants }.into()
}

fn revoke(token: u64) -> Command {
    Command::Token(token::Command::Revoke { token: TokenId(token) })
}

fn revoked(token: u64) -> Event {
    token::Event::Revoked { token: TokenId(token) }.into()
}

fn signed_in(token: u64, user: UserId) -> Event {
    let (secret, token, expires_at) = (secret_of(token), TokenId(token), START.plus_ms(LASTING_MS));
    token::Event::SignedIn { token, user, secret, expires_at, idle_ms: IDLE_MS, address: "192.0.2.7".into() }.into()
}

/// Signs in with a password that the node has checked against the hash of `verified`.
fn sign_in(token: u64, user: UserId, verified: &str) -> Command {
    Command::Token(token::Command::SignIn {
        user,
        verified: password(verified).fingerprint(),
        secret: secret_of(token),
        lasting_ms: LASTING_MS,
        idle_ms: IDLE_MS,
        address: "192.0.2.7".into(),
    })
}

/// Alice has these grants and is signed in.
fn alice_with(grants: &[Grant]) -> Given {
    two_destinations(2).and([user_created(ALICE, "alice", grants), signed_in(2, ALICE)])
}

fn create_role(name: &str, copy_of: RoleId, permissions: Option<&[&str]>) -> Command {
    let permissions = permissions.map(|names| names.iter().map(ToString::to_string).collect());
    Command::Role(role::Command::Create { name: name.into(), description: None, copy_of, permissions })
}

fn permissions(names: &[&str]) -> PermissionSet {
    PermissionSet::parse("permissions", names.iter().copied()).expect("known names")
}

/// The role [`CUSTOM_ROLE`] with these permissions.
fn custom_role_created(names: &[&str]) -> Event {
    let (description, permissions) = (description(""), permissions(names));
    role::Event::Created { role: CUSTOM_ROLE, name: name("desk"), description, permissions }.into()
}

const CUSTOM_ROLE_GRANT: Grant = Grant { role: CUSTOM_ROLE, scope: Scope::Fleet };

fn built_in(role: RoleId) -> Role {
    Role::clone(at_third_level().into_state().roles().get(role).expect("the role is built in"))
}

fn missing(actor: Actor, permission: Permission, place: Place) -> Rejection {
    Rejection::PermissionMissing { actor, permission, place }
}

fn rename_server(server: ServerId) -> Command {
    let change = server::Change { name: Some("chest".into()), primary_address: None, secondary_address: None };
    server_command(server::Command::Edit { server, change })
}

fn tokens(state: &State) -> Vec<u64> {
    state.tokens().iter().map(|token| token.id.0).collect()
}

/// Carries out a command that must succeed, and returns the places of its records.
fn places(ledger: &mut Ledger, actor: Actor, command: Command) -> Vec<Place> {
    let planned_on = Some(ledger.state.revision());
    let submission = Submission { planned_on, ..submission(actor, command) };
    let known = ledger.journal.len();
    let decision = ledger.put(&Proposal { time: START, submission });
    decision.outcome.expect("the command must succeed");
    ledger.journal[known..].iter().map(|sealed| sealed.record.place).collect()
}

fn ledger(given: Given) -> Ledger {
    Ledger { state: given.into_state(), journal: Vec::new() }
}

rules! {
    fn automatic_upgrades_of_devices_need_the_permission_to_start_one() {
        let alice = || [custom_role_created(&["device.group.edit"]), user_created(ALICE, "alice", &[CUSTOM_ROLE_GRANT]), signed_in(2, ALICE)];
        let given = || a_cluster().at_level(Level::FOURTH).and(alice());
        let create = |automatic| {
            let settings = device_group::Change { automatic: Some(automatic), ..device_group::Change::default() };
            Command::from(device_group::Command::Create { name: "laptops".into(), settings })
        };
        given().when(ALICE_SESSION, create(false)).then_kinds(&["device_group.created"]);
        given().when(ALICE_SESSION, create(true)).refused("permission_missing");
    }

    fn users_and_roles_need_the_third_level() {
        assert!(a_cluster().into_state().roles().is_empty());
        assert_eq!(at_third_level().into_state().roles().len(), 6);
        a_cluster()
            .when(ADMINISTRATOR, create_user("alice", &[]))
            .refused("level_required")
            .because(Rejection::LevelRequired { needed: Level(3), current: Level(1) });
    }

    fn token_from_before_the_third_level_keeps_all_permissions() {
        at_third_level().when(ADMINISTRATOR, create_site("Dublin")).then([site_created(1, "Dublin")]);
        at_third_level()
            .when(ADMINISTRATOR, create_user("alice", &[ADMINISTRATOR_GRANT]))
            .then([user_created(ALICE, "alice", &[ADMINISTRATOR_GRANT])])
            .returns(Effect::Created, ALICE);
    }

    fn role_starts_as_a_copy() {
        let Role { description, permissions, .. } = built_in(SITE_OPERATOR);
        at_third_level()
            .when(ADMINISTRATOR, create_role("desk", SITE_OPERATOR, None))
            .then([role::Event::Created { role: CUSTOM_ROLE, name: name("desk"), description, permissions }.into()])
            .returns(Effect::Created, CUSTOM_ROLE);
        at_third_level()
            .when(ADMINISTRATOR, create_role("desk", CUSTOM_ROLE, None))
            .refused("invalid_field")
            .for_field("copy_of", FieldFault::Unknown { object: CUSTOM_ROLE.into() });
        at_third_level()
            .when(ADMINISTRATOR, create_role("site OPERATOR", SITE_OPERATOR, None))
            .refused("name_taken");
        at_third_level()
            .when(ADMINISTRATOR, create_role("desk", SITE_OPERATOR, Some(&["stor"])))
            .refused("invalid_field")
            .for_field("permissions", FieldFault::UnknownPermission { name: "stor".into() });
    }

    fn only_copied_roles_can_be_changed() {
        let edit = |role| {
            let (name, permissions) = (Some("desk".into()), Some(vec!["alert.read".into(), "alert".into()]));
            Command::Role(role::Command::Edit { role, name, description: None, permissions })
        };
        let locked = Rejection::RoleLocked { role: SITE_OPERATOR };
        at_third_level().when(ADMINISTRATOR, edit(SITE_OPERATOR)).refused("role_locked").because(locked);
        let permissions = Some(permissions(&["alert"]));
        let edited = role::Event::Edited { role: CUSTOM_ROLE, name: None, description: None, permissions };
        let given = at_third_level().and([custom_role_created(&["user"])]);
        let given = given.when(ADMINISTRATOR, edit(CUSTOM_ROLE)).then([edited.into()]).returns(Effect::Changed, CUSTOM_ROLE);
        given.when(ADMINISTRATOR, edit(CUSTOM_ROLE)).with_key("again").then([]).returns(Effect::Unchanged, CUSTOM_ROLE);
    }

    fn role_in_use_is_not_removed() {
        let remove = || Command::Role(role::Command::Remove { role: CUSTOM_ROLE });
        let given = || at_third_level().and([custom_role_created(&["user"])]);
        let blockers = [Blocker { object: ALICE.into(), name: "alice".into() }].into_iter().collect();
        given()
            .and([user_created(ALICE, "alice", &[CUSTOM_ROLE_GRANT])])
            .when(ADMINISTRATOR, remove())
            .refused("in_use")
            .because(Rejection::InUse { object: CUSTOM_ROLE.into(), blockers });
        let removed = role::Event::Removed { role: CUSTOM_ROLE };
        given().when(ADMINISTRATOR, remove()).then([removed.into()]).returns(Effect::Removed, CUSTOM_ROLE);
    }

    fn users_cannot_grant_permissions_that_they_lack() {
        let alice = || [user_created(ALICE, "alice", &[CUSTOM_ROLE_GRANT]), signed_in(2, ALICE)];
        let given = || at_third_level().and([custom_role_created(&["role", "user"])]).and(alice());
        let first = missing(ALICE_SESSION, Permission::AlertAcknowledge, Place::FLEET);
        given()
            .when(ALICE_SESSION, create_user("bob", &[CUSTOM_ROLE_GRANT]))
            .then([user_created(BOB, "bob", &[CUSTOM_ROLE_GRANT])]);
        given().when(ALICE_SESSION, create_user("bob", &[ADMINISTRATOR_GRANT])).refused("permission_missing").because(first.clone());
        given()
            .when(ALICE_SESSION, create_role("copy", SYSTEM_ADMINISTRATOR, None))
            .refused("permission_missing")
            .because(first.clone());
        // A new password, and access for a disabled user, would give the rights of an administrator.
        let bob = || given().and([user_created(BOB, "bob", &[ADMINISTRATOR_GRANT])]);
        let new_password = Change { password: Some(password("new")), ..Change::default() };
        bob().when(ALICE_SESSION, edit_user(BOB, new_password)).refused("permission_missing").because(first.clone());
        let enable = Change { enabled: Some(true), ..Change::default() };
        bob()
            .and([enabled(BOB, false)])
            .when(ALICE_SESSION, edit_user(BOB, enable))
            .refused("permission_missing")
            .because(first);
    }

    fn site_grant_covers_only_its_site() {
        let given = || alice_with(&[Grant { role: SITE_OPERATOR, scope: Scope::Site(SiteId(1)) }]);
        let name = Some(name("chest"));
        let edited = server::Event::Edited { server: FIRST, destination: DESTINATION, name, addresses: None };
        given().when(ALICE_SESSION, rename_server(FIRST)).then([edited.into()]);
        given()
            .when(ALICE_SESSION, rename_server(SECOND))
            .refused("permission_missing")
            .because(missing(ALICE_SESSION, Permission::ServerEdit, place(2, 2)));
        given()
            .when(ALICE_SESSION, create_site("Rome"))
            .refused("permission_missing")
            .because(missing(ALICE_SESSION, Permission::SiteAdd, Place::FLEET));
    }

    fn token_grants_limit_the_rights_of_the_user() {
        let limited = Actor::User { user: ALICE, token: TokenId(3) };
        let given = || {
            let token = token_of(3, Some(ALICE), Some(vec![CUSTOM_ROLE_GRANT]));
            alice_with(&[ADMINISTRATOR_GRANT]).and([custom_role_created(&["site.add", "user"]), token])
        };
        given().when(limited, create_site("Rome")).then([site_created(3, "Rome")]);
        given()
            .when(limited, rename_server(FIRST))
            .refused("permission_missing")
            .because(missing(limited, Permission::ServerEdit, place(1, 1)));
        // The limit does not give rights that the user lacks.
        given()
            .and([user::Event::Edited { user: ALICE, name: None, email: None, grants: Some(Vec::new()), enabled: None }.into()])
            .when(limited, create_site("Rome"))
            .refused("permission_missing");
        // With another password, the client could sign in without the limit.
        let new_password = Change { password: Some(password("new")), ..Change::default() };
        given().when(limited, edit_user(ALICE, new_password)).refused("permission_missing");
    }

    fn last_administrator_is_kept() {
        let given = || alice_with(&[ADMINISTRATOR_GRANT]).and([revoked(1)]);
        let last = || Rejection::LastAdministrator { user: ALICE };
        let disable = || Change { enabled: Some(false), ..Change::default() };
        let demote = Change { grants: Some(Vec::new()), ..Change::default() };
        given().when(ALICE_SESSION, remove_user(ALICE)).refused("last_administrator").because(last());
        given().when(ALICE_SESSION, edit_user(ALICE, disable())).refused("last_administrator").because(last());
        given().when(ALICE_SESSION, edit_user(ALICE, demote)).refused("last_administrator").because(last());
        // Another administrator or a permanent token is enough.
        given()
            .and([user_created(BOB, "bob", &[ADMINISTRATOR_GRANT])])
            .when(ALICE_SESSION, remove_user(ALICE))
            .then([user_removed(ALICE)]);
        given()
            .and([token_of(3, None, Some(vec![ADMINISTRATOR_GRANT]))])
            .when(ALICE_SESSION, edit_user(ALICE, disable()))
            .then([enabled(ALICE, false)]);
        alice_with(&[ADMINISTRATOR_GRANT]).when(ADMINISTRATOR, revoke(1)).then([revoked(1)]);
    }

    fn removed_user_loses_its_tokens_and_its_name() {
        let service = Actor::Token(TokenId(4));
        let given = || {
            let tokens = [token_of(3, Some(ALICE), None), token_of(4, None, Some(vec![CUSTOM_ROLE_GRANT]))];
            let given = alice_with(&[ADMINISTRATOR_GRANT]).and([custom_role_created(&["site.add"])]).and(tokens);
            let given = given.when(ADMINISTRATOR, remove_user(ALICE)).then([user_removed(ALICE)]);
            given.returns(Effect::Removed, ALICE)
        };
        assert_eq!(tokens(&given().into_state()), [1, 4], "the token of the service stays");
        given().when(service, create_site("Rome")).then([site_created(3, "Rome")]);
        given()
            .when(ALICE_SESSION, create_site("Rome"))
            .refused("credential_revoked")
            .because(Rejection::CredentialRevoked { actor: ALICE_SESSION });
        given().when(ADMINISTRATOR, create_user("Alice", &[])).with_key("again").then([user_created(BOB, "Alice", &[])]);
    }

    fn user_name_is_unique() {
        alice_with(&[]).when(ADMINISTRATOR, create_user("ALICE", &[])).refused("name_taken").because(Rejection::NameTaken {
            name: "ALICE".into(),
            holder: ALICE.into(),
        });
    }

    fn user_signs_in_with_the_current_password() {
        let given = || at_third_level().and([user_created(ALICE, "alice", &[])]);
        let signing_in = Actor::SignIn(ALICE);
        given()
            .when(signing_in, sign_in(2, ALICE, "alice"))
            .then([signed_in(2, ALICE)])
            .returns(Effect::Created, TokenId(2));
        // The password was changed after the node checked it.
        given().when(signing_in, sign_in(2, ALICE, "former")).refused("sign_in_refused").because(Rejection::SignInRefused);
        given().and([enabled(ALICE, false)]).when(signing_in, sign_in(2, ALICE, "alice")).refused("sign_in_refused");
        given()
            .and([signed_in(2, ALICE), enabled(ALICE, false)])
            .when(ALICE_SESSION, revoke(2))
            .refused("user_disabled")
            .because(Rejection::UserDisabled { user: ALICE });
    }

    fn session_expires_without_use() {
        let renew = || Command::Token(token::Command::Renew { token: TokenId(2) });
        let renewed = || Event::from(token::Event::Renewed { token: TokenId(2) });
        let expired = Rejection::CredentialExpired { actor: ALICE_SESSION };
        alice_with(&[]).later(IDLE_MS).when(ALICE_SESSION, renew()).refused("credential_expired").because(expired);
        let given = alice_with(&[]).later(IDLE_MS - 1).when(ALICE_SESSION, renew()).then([renewed()]);
        let given = given.returns(Effect::Changed, TokenId(2)).later(IDLE_MS - 1);
        given.when(ALICE_SESSION, renew()).with_key("again").then([renewed()]);
        // Frequent use is recorded only now and then.
        alice_with(&[])
            .later(IDLE_MS / 6 - 1)
            .when(ALICE_SESSION, renew())
            .then([])
            .returns(Effect::Unchanged, TokenId(2));
    }

    fn oldest_session_ends_beyond_the_limit() {
        let sessions = (2..22).map(|token| signed_in(token, ALICE));
        let given = at_third_level().and([user_created(ALICE, "alice", &[])]).and(sessions);
        let given = given.when(Actor::SignIn(ALICE), sign_in(22, ALICE, "alice")).then([signed_in(22, ALICE)]);
        let state = given.returns(Effect::Created, TokenId(22)).into_state();
        assert_eq!(SESSIONS_MAX, 20);
        assert_eq!(tokens(&state), [1].into_iter().chain(3..=22).collect::<Vec<_>>());
    }

    fn new_password_ends_the_other_sessions() {
        let change = |verified| {
            let (password, verified) = (password("new"), password(verified).fingerprint());
            Command::User(user::Command::ChangePassword { user: ALICE, password, verified })
        };
        let changed = user::Event::PasswordChanged { user: ALICE, password: password("new") };
        let given = || alice_with(&[]).and([signed_in(3, ALICE), token_of(4, Some(ALICE), None)]);
        let state = given().when(ALICE_SESSION, change("alice")).then([changed.into()]).returns(Effect::Changed, ALICE).into_state();
        assert_eq!(tokens(&state), [1, 2, 4]);
        given().when(ALICE_SESSION, change("former")).refused("sign_in_refused");
    }

    fn failures_to_sign_in_expire() {
        let report = |count| Command::User(user::Command::ReportFailures { user: ALICE, count });
        let failed = |count| Event::from(user::Event::SignInFailed { user: ALICE, count });
        let count_after = |wait_ms: u64| {
            let given = at_third_level().and([user_created(ALICE, "alice", &[])]).when(NODE, report(5)).then([failed(5)]);
            let given = given.returns(Effect::Changed, ALICE).later(wait_ms).when(NODE, report(3)).with_key("again");
            let state = given.then([failed(3)]).returns(Effect::Changed, ALICE).into_state();
            state.users().get(ALICE).and_then(|user| user.failures).map(|failures| failures.count)
        };
        assert_eq!(SignInFailures::SPAN_MS, 15 * MINUTE_MS);
        assert_eq!(count_after(15 * MINUTE_MS - 1), Some(8));
        assert_eq!(count_after(15 * MINUTE_MS), Some(3));
        assert_eq!([4, 5, 6, 9, 10, 99].map(SignInFailures::delay_ms), [0, 1_000, 2_000, 16_000, 30_000, 30_000]);
    }

    fn refused_requests_are_recorded_with_their_client() {
        let report = |count| Command::Token(token::Command::ReportRefusals { client: ALICE_SESSION, hour: START, count });
        let refused = token::Event::Refused { client: ALICE_SESSION, hour: START, count: 3 };
        alice_with(&[]).when(NODE, report(3)).then([refused.into()]).returns(Effect::Changed, TokenId(2));
        alice_with(&[]).when(NODE, report(0)).then([]).returns(Effect::Unchanged, ObjectRef::Cluster);
    }

    /// The permission to revoke an own token ends with the token.
    fn retry_needs_no_permission() {
        let revoked = || {
            let given = alice_with(&[]).and([token_of(3, Some(ALICE), None)]);
            given.when(ALICE_SESSION, revoke(3)).then([revoked(3)]).returns(Effect::Removed, TokenId(3))
        };
        revoked().when(ALICE_SESSION, revoke(3)).repeats(Reply::removed(TokenId(3)), revoked().revision());
        revoked().when(ALICE_SESSION, revoke(1)).with_key("another-key").refused("permission_missing");
    }

    fn record_has_the_place_of_its_object() {
        let mut ledger = ledger(two_destinations(2));
        assert_eq!(places(&mut ledger, ADMINISTRATOR, create_site("Rome")), [at_site(3)]);
        let change = destination::Change { site: Some(SiteId(3)), ..destination::Change::default() };
        let move_it = destination::Command::Edit { destination: DestinationId(2), change };
        assert_eq!(places(&mut ledger, ADMINISTRATOR, Command::Destination(move_it)), [place(3, 2)], "its new site");
        assert_eq!(places(&mut ledger, ADMINISTRATOR, rename_server(SECOND)), [place(3, 2)]);
        assert_eq!(places(&mut ledger, ADMINISTRATOR, create_user("alice", &[])), [Place::FLEET]);
        assert_eq!(places(&mut ledger, ADMINISTRATOR, remove_site(2)), [at_site(2)]);
    }

    /// The server is created after its operation, and deleted before the operation ends.
    fn failed_join_keeps_its_place() {
        let mut ledger = ledger(two_destinations(2));
        let mut introduction = introduction(3);
        introduction.facts.program.supported = Level::THIRD;
        let add = server::Command::Add { destination: DESTINATION, name: "ark-3".into(), introduction };
        assert_eq!(places(&mut ledger, ADMINISTRATOR, server_command(add)), [place(1, 1); 4]);
        let fail = server::Command::JoinFailed { server: ServerId(3), failure: JoinFailure::Superseded };
        assert_eq!(places(&mut ledger, JOIN, server_command(fail)), [place(1, 1); 3]);
        assert_eq!(ledger.state.servers().get(ServerId(3)), None);
        assert_eq!(ledger.state.place_of(OperationId(3).into()), place(1, 1));
    }

    fn alerts_of_several_places_have_the_common_one() {
        let acknowledged = |site, alerts: [u64; 2]| {
            let mut ledger = ledger(two_destinations(site));
            for server in [FIRST, SECOND] {
                places(&mut ledger, DETECTION, server_command(server::Command::WentOffline { server }));
            }
            let alerts = alerts.into_iter().map(bursar_domain::AlertId).collect();
            let acknowledge = alert::Command::Acknowledge { alerts, note: String::new(), unnoted_only: false };
            places(&mut ledger, ADMINISTRATOR, Command::Alert(acknowledge))
        };
        // Alerts 1 and 2 are about the first destination and its server, alerts 3 and 4 about the second.
        assert_eq!(acknowledged(2, [1, 2]), [place(1, 1)]);
        assert_eq!(acknowledged(1, [1, 4]), [at_site(1)]);
        assert_eq!(acknowledged(2, [1, 4]), [Place::FLEET]);
    }
}

#[test]
fn changing_a_user_needs_the_rights_of_that_user() {
    let editor = [Grant { role: CUSTOM_ROLE, scope: Scope::Fleet }];
    let given = at_third_level().at_level(Level::SIXTH).and([custom_role_created(&["role.edit", "user"])]);
    let users = [user_created(ALICE, "alice", &editor), signed_in(2, ALICE), user_created(BOB, "bob", &[ADMINISTRATOR_GRANT])];
    let mut ledger = ledger(given.and(users).and([user_created(UserId(3), "carl", &[])]));
    let mut outcome = |command| {
        let submission = bursar_testing::submission(ALICE_SESSION, command);
        ledger.put(&bursar_domain::Proposal { time: START, submission }).outcome.map(drop).map_err(|rejection| rejection.code())
    };
    let redirected = || Change { email: Some("alice@example.com".into()), ..Change::default() };
    for command in [
        edit_user(BOB, Change { grants: Some(Vec::new()), ..Change::default() }),
        edit_user(BOB, Change { enabled: Some(false), ..Change::default() }),
        edit_user(BOB, redirected()),
        remove_user(BOB),
    ] {
        assert_eq!(outcome(command), Err("permission_missing"));
    }
    assert_eq!(outcome(edit_user(UserId(3), redirected())), Ok(()));
}
