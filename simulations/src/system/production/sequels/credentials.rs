//! Sequels about the access of administrators.

use bursar_wire::client::Change;
use bursar_wire::session::StartedSession;
use bursar_wire::tokens::IssuedToken;
use serde_json::json;

use super::{Attempt, Operator, id_in, one_of};

const PASSWORD: &str = "password-of-the-last-administrator";
/// The built-in role of system administrators.
const ADMINISTRATOR: u64 = 1;

impl Operator<'_> {
    /// Access to one node suffices for a new token, and raises an alert. The secret works once.
    pub(super) async fn use_new_setup_secret(&self, choice: u64) -> Attempt {
        let anonymous = self.clients.client_with(None);
        let claim = async |name: &str, secret: &str| {
            anonymous.post("tokens", &json!({ "name": name, "setup_secret": secret }), Change::default()).await
        };
        let node = one_of(self.fleet.authority_nodes.iter().collect(), choice).ok_or("there is no authority node")?;
        let secret = self.fleet.new_setup_secret(self.simulation, node).await?;
        self.until_alert("setup_secret_issued").await?;
        self.refused(claim("guessed", "bursar-setup-guessed").await, &["setup_refused"])?;
        let issued: IssuedToken = claim("regained", &secret).await?.json()?;
        self.refused(claim("again", &secret).await, &["setup_refused"])?;
        self.client_with(issued.secret).delete(&format!("tokens/{}", issued.id), Change::default()).await?;
        Ok(())
    }

    /// Without a token that has all permissions, the last user who has them cannot be removed.
    pub(super) async fn remove_last_administrator(&self) -> Attempt {
        self.fleet.secrets.text("the password of the last administrator", PASSWORD, &[]);
        let user = json!({ "name": "last", "password": PASSWORD, "grants": [{ "role": ADMINISTRATOR }] });
        let user = id_in(self.post("users", user).await?)?;
        let anonymous = self.clients.client_with(None);
        let sign_in = json!({ "user": "last", "password": PASSWORD });
        let started: StartedSession = anonymous.post("session", &sign_in, Change::default()).await?.json()?;
        let (session, token) =
            (self.client_with(started.secret.ok_or("the session has no secret")?), self.system.credentials().token_id);
        session.delete(&format!("tokens/{token}"), Change::default()).await?;
        self.refused(session.delete(&format!("users/{user}"), Change::default()).await, &["last_administrator"])
    }
}
