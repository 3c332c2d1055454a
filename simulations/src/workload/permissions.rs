//! Services and users with limited permissions, and the administrator who changes them.
//!
//! A service is a client with a token that has one role, at a site, at a destination, or for the whole fleet. The administrator
//! changes the role, moves the destination to another site, and replaces the token, while the service sends commands.
//!
//! Clients also sign in as users, and send the same commands with their sessions. Meanwhile, the administrator changes the roles
//! and passwords of the users, disables them, and removes them.

use std::time::Duration;

use bursar_wire::access::GrantRequest;
use bursar_wire::client::Client;
use bursar_wire::destinations::{CreateDestination, Destination, EditDestination};
use bursar_wire::events::StreamItem;
use bursar_wire::query::EventsQuery;
use bursar_wire::roles::{CreateRole, EditRole, Role};
use bursar_wire::session::{ChangePassword, SignIn, StartedSession};
use bursar_wire::sites::EditSite;
use bursar_wire::tokens::{IssueToken, IssuedToken};
use bursar_wire::users::{CreateUser, EditUser, User};
use bursar_wire::{Password, Secret};
use tokio::time::{Instant, timeout_at};

use super::{IN_USE, OperationOutcome, Worker};

/// The permissions of a service's role: those to change things, or only to see them.
pub(super) const EXTENDED: [&str; 4] = ["destination", "event.read", "site.edit", "site.read"];
pub(super) const REDUCED: [&str; 3] = ["destination.read", "event.read", "site.read"];
/// A new role has it, and loses it for good with its first change.
const WITHDRAWN: &str = "storage.server.read";
/// The site and the destination that services and users change. No storage server belongs to them.
const SITE: u64 = 2;
const DESTINATION: u64 = 2;
/// The built-in role that is copied for services, and given to new users: site operator.
const OPERATOR: u64 = 3;
/// The number of built-in roles other than the system administrator, which has the number 1.
const OTHER_ROLES: u64 = 5;

const FOLLOWED_FOR: Duration = Duration::from_secs(3);

/// The token of a service or of a user.
#[derive(Clone)]
pub(super) struct Token {
    id: u64,
    secret: Secret,
    client: Client,
    /// `None` for the token of a user.
    role: Option<u64>,
}

/// A user who can sign in.
#[derive(Clone)]
pub(super) struct Account {
    id: u64,
    name: String,
    /// The last password that was set, as far as the clients know.
    password: Password,
    /// The secrets of its sessions.
    sessions: Vec<Secret>,
}

/// A session of a user.
#[derive(Clone)]
pub(super) struct Session {
    /// The number of the user in the plan.
    subject: u32,
    client: Client,
}

impl Worker {
    pub(super) async fn issue_service_token(&mut self, service: u32) -> OperationOutcome {
        let role = match self.roles.get(&service).copied() {
            Some(role) => role,
            None => match self.create_role(service).await {
                Ok(role) => role,
                Err(outcome) => return outcome,
            },
        };
        let body = IssueToken {
            name: self.next_name(),
            expires_at: None,
            setup_secret: None,
            service: true,
            grants: Some(vec![grant(role, service)]),
        };
        let issued: IssuedToken = match self.create_object("tokens", &body).await {
            Ok(issued) => issued,
            Err(outcome) => return outcome,
        };
        self.shared.secrets.text("the token of a service", issued.secret.expose(), &[]);
        let client = self.clients.client_with(Some(issued.secret.clone()));
        // Each service starts with another node.
        client.start_with(&client.nodes()[service as usize % client.nodes().len()]);
        let token = Token { id: issued.id, secret: issued.secret, client, role: Some(role) };
        let previous = self.shared.services().insert(service, token);
        if let Some(token) = previous {
            self.revoke_with(&self.client.clone(), token).await;
        }
        OperationOutcome::Done
    }

    async fn create_role(&mut self, service: u32) -> Result<u64, OperationOutcome> {
        let permissions = Some([names(&EXTENDED), names(&[WITHDRAWN])].concat());
        let body = CreateRole { name: self.next_name(), copy_of: OPERATOR, description: None, permissions };
        let role: Role = self.create_object("roles", &body).await?;
        self.roles.insert(service, role.id);
        Ok(role.id)
    }

    pub(super) async fn edit_role(&mut self, service: u32, permissions: &[&str]) -> OperationOutcome {
        let Some(role) = self.roles.get(&service).copied() else { return OperationOutcome::Skipped };
        let body = EditRole { permissions: Some(names(permissions)), ..EditRole::default() };
        let holder = self.shared.services().get(&service).filter(|token| token.role == Some(role)).cloned();
        let change = self.next_change();
        let response = self.client.patch(&format!("roles/{role}"), &body, change).await;
        self.note_withdrawal(Vec::from_iter(holder.map(|token| token.secret)), "servers", &response);
        self.outcome_of(response)
    }

    pub(super) async fn remove_role(&mut self, service: u32) -> OperationOutcome {
        let Some(role) = self.roles.remove(&service) else { return OperationOutcome::Skipped };
        let path = format!("roles/{role}");
        let outcome = self.delete(&path).await;
        if outcome != OperationOutcome::Refused(IN_USE.to_owned()) {
            return outcome;
        }
        let holder = self.shared.services().remove(&service);
        if let Some(token) = holder {
            self.revoke_with(&self.client.clone(), token).await;
        }
        self.delete(&path).await
    }

    /// Moves the destination of the services. Roles at a site then cover it, or no longer.
    pub(super) async fn move_destination(&mut self, site: u64) -> OperationOutcome {
        let body = EditDestination { site: Some(site), ..EditDestination::default() };
        self.send_write(async |client, change| client.patch(&format!("destinations/{DESTINATION}"), &body, change).await).await
    }

    /// Sends a command with the token of the service that has the number of this client.
    pub(super) async fn use_service_token(&mut self, subject: u32) -> OperationOutcome {
        let Some(Token { client, .. }) = self.shared.services().get(&self.number).cloned() else {
            return OperationOutcome::Skipped;
        };
        self.send_limited(&client, subject).await
    }

    /// Follows the events for a while as a service. `scopes-enforced`: one without rights for the whole fleet gets none about
    /// storage servers, which all belong to another destination.
    pub(super) async fn follow_as_service(&self, service: u32) -> OperationOutcome {
        let Some(Token { client, .. }) = self.shared.services().get(&service).cloned() else {
            return OperationOutcome::Skipped;
        };
        let GrantRequest { site, destination, .. } = grant(OPERATOR, service);
        let (mut reader, until) = (client.events(EventsQuery::default()), Instant::now() + FOLLOWED_FOR);
        loop {
            match timeout_at(until, reader.next()).await {
                Ok(Ok(Some(StreamItem::Event(line)))) if line.subject.kind == "server" && site.or(destination).is_some() => {
                    self.shared.report("scopes-enforced", format_args!("service {service} received “{}”", line.summary));
                }
                Ok(Ok(Some(_))) => {}
                Ok(Err(error)) => return OperationOutcome::of(error),
                Ok(Ok(None)) | Err(_) => return OperationOutcome::Done,
            }
        }
    }

    /// Sends a command that requires permissions at the site or the destination.
    async fn send_limited(&mut self, client: &Client, subject: u32) -> OperationOutcome {
        let (name, change) = (self.next_name(), self.next_change());
        let response = match (subject, self.branch_destination) {
            (0, _) => {
                let body = EditDestination { name: Some(name), ..EditDestination::default() };
                client.patch(&format!("destinations/{DESTINATION}"), &body, change).await
            }
            (1, _) => {
                let body = EditSite { name: Some(name), ..EditSite::default() };
                client.patch(&format!("sites/{SITE}"), &body, change).await
            }
            (_, Some(id)) => {
                self.branch_destination = None;
                client.delete(&format!("destinations/{id}"), change).await
            }
            (_, None) => {
                let body = CreateDestination { name, site: Some(SITE), ..CreateDestination::default() };
                let response = client.post("destinations", &body, change).await;
                let created = response.as_ref().ok().and_then(|answer| answer.json::<Destination>().ok());
                self.branch_destination = created.map(|destination| destination.id);
                response
            }
        };
        self.outcome_of(response)
    }

    pub(super) async fn create_user(&mut self, subject: u32) -> OperationOutcome {
        let (name, password, grants) = (self.next_name(), self.next_password(), vec![grant(OPERATOR, subject)]);
        let body = CreateUser { name: name.clone(), email: None, password: Some(password.clone()), grants, enabled: true };
        match self.create_object::<User>("users", &body).await {
            Ok(User { id, .. }) => {
                self.shared.accounts().insert(subject, Account { id, name, password, sessions: Vec::new() });
                OperationOutcome::Done
            }
            Err(outcome) => outcome,
        }
    }

    pub(super) async fn change_grants(&mut self, subject: u32) -> OperationOutcome {
        // Most other roles allow none of the commands that users send.
        let role = if self.writes_sent.is_multiple_of(2) { OPERATOR } else { 2 + self.writes_sent % OTHER_ROLES };
        let grants = Some(vec![grant(role, subject)]);
        self.edit_user(subject, EditUser { grants, enabled: Some(true), ..EditUser::default() }).await
    }

    pub(super) async fn disable_user(&mut self, subject: u32) -> OperationOutcome {
        self.edit_user(subject, EditUser { enabled: Some(false), ..EditUser::default() }).await
    }

    pub(super) async fn change_password(&mut self, subject: u32) -> OperationOutcome {
        let Some(Account { id, sessions, .. }) = self.account(subject) else { return OperationOutcome::Skipped };
        let password = self.next_password();
        let body = EditUser { password: Some(password.clone()), ..EditUser::default() };
        let change = self.next_change();
        let response = self.client.patch(&format!("users/{id}"), &body, change).await;
        self.note_revocation(sessions, &response);
        let outcome = self.outcome_of(response);
        self.record_password(subject, id, password, &outcome);
        outcome
    }

    async fn edit_user(&mut self, subject: u32, body: EditUser) -> OperationOutcome {
        let Some(Account { id, .. }) = self.account(subject) else { return OperationOutcome::Skipped };
        self.send_write(async |client, change| client.patch(&format!("users/{id}"), &body, change).await).await
    }

    pub(super) async fn remove_user(&mut self, subject: u32) -> OperationOutcome {
        let removed = self.shared.accounts().remove(&subject);
        let Some(Account { id, sessions, .. }) = removed else { return OperationOutcome::Skipped };
        let change = self.next_change();
        let response = self.client.delete(&format!("users/{id}"), change).await;
        self.note_revocation(sessions, &response);
        self.outcome_of(response)
    }

    /// Signs in as a user. The previous session of this client stays valid, but is not used any more.
    pub(super) async fn sign_in(&mut self, subject: u32) -> OperationOutcome {
        let Some(Account { id, name, password, .. }) = self.account(subject) else { return OperationOutcome::Skipped };
        let body = SignIn { user: name, password, cookie: false };
        let unauthenticated = self.clients.client_with(None);
        let started: StartedSession = match self.create_object_with(&unauthenticated, "session", &body).await {
            Ok(started) => started,
            Err(outcome) => return outcome,
        };
        let secret = started.secret.expect("without a cookie, the response contains the secret");
        self.shared.secrets.text("the secret of a session", secret.expose(), &[]);
        if let Some(account) = self.shared.accounts().get_mut(&subject).filter(|account| account.id == id) {
            account.sessions.push(secret.clone());
        }
        self.session = Some(Session { subject, client: self.clients.client_with(Some(secret)) });
        OperationOutcome::Done
    }

    /// Sends a command with the session of this client, which may have ended.
    pub(super) async fn use_session(&mut self, subject: u32) -> OperationOutcome {
        let Some(Session { client, .. }) = self.session.clone() else { return OperationOutcome::Skipped };
        self.send_limited(&client, subject).await
    }

    pub(super) async fn change_own_password(&mut self) -> OperationOutcome {
        let Some(Session { subject, client }) = self.session.clone() else { return OperationOutcome::Skipped };
        let Some(Account { id, password, .. }) = self.account(subject) else { return OperationOutcome::Skipped };
        let new_password = self.next_password();
        let (body, change) = (ChangePassword { password, new_password: new_password.clone() }, self.next_change());
        let response = client.post("session/password", &body, change).await;
        let outcome = self.outcome_of(response);
        self.record_password(subject, id, new_password, &outcome);
        outcome
    }

    pub(super) async fn use_own_token(&mut self, subject: u32) -> OperationOutcome {
        let Some(Session { client, .. }) = self.session.clone() else { return OperationOutcome::Skipped };
        let grants = (subject != 0).then(Vec::new);
        let token = match self.issue_own_token(&client, grants).await {
            Ok(token) => token,
            Err(outcome) => return outcome,
        };
        let client = token.client.clone();
        self.send_limited(&client, 0).await;
        if let Ok(other) = self.issue_own_token(&client, None).await {
            self.revoke_with(&client, other).await;
        }
        self.revoke_with(&client, token).await
    }

    /// Issues a token to the user of a client.
    async fn issue_own_token(&mut self, client: &Client, grants: Option<Vec<GrantRequest>>) -> Result<Token, OperationOutcome> {
        let body = IssueToken { name: self.next_name(), expires_at: None, setup_secret: None, service: false, grants };
        let IssuedToken { id, secret, .. } = self.create_object_with(client, "tokens", &body).await?;
        self.shared.secrets.text("the token of a user", secret.expose(), &[]);
        Ok(Token { id, client: self.clients.client_with(Some(secret.clone())), secret, role: None })
    }

    async fn revoke_with(&mut self, client: &Client, token: Token) -> OperationOutcome {
        let change = self.next_change();
        let response = client.delete(&format!("tokens/{}", token.id), change).await;
        self.note_revocation(vec![token.secret], &response);
        self.outcome_of(response)
    }

    fn account(&self, subject: u32) -> Option<Account> {
        self.shared.accounts().get(&subject).cloned()
    }

    /// Records a password that was set, unless the user was replaced by another one meanwhile.
    fn record_password(&self, subject: u32, id: u64, password: Password, outcome: &OperationOutcome) {
        let mut accounts = self.shared.accounts();
        let account = accounts.get_mut(&subject).filter(|account| account.id == id);
        if let (Some(account), OperationOutcome::Done) = (account, outcome) {
            account.password = password;
        }
    }

    /// Returns a new password, which must not occur in any file, log line or response.
    fn next_password(&self) -> Password {
        let password = format!("password-of-client-{}-{}", self.number, self.writes_sent);
        self.shared.secrets.text("the password of a user", &password, &[]);
        Password::new(&password)
    }
}

/// A role at the site, at the destination, or for the whole fleet, depending on the number of its holder.
fn grant(role: u64, holder: u32) -> GrantRequest {
    let (site, destination) = match holder % 3 {
        0 => (Some(SITE), None),
        1 => (None, Some(DESTINATION)),
        _ => (None, None),
    };
    GrantRequest { role, site, destination }
}

fn names(permissions: &[&str]) -> Vec<String> {
    permissions.iter().map(|name| (*name).to_owned()).collect()
}
