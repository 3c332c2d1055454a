//! `bursar token`

use bursar_wire::tokens::{IssueToken, IssuedToken, Token};
use clap::Subcommand;

use super::{grants, stamped};
use crate::{
    failure::Failure,
    fields::{Fields, list_help},
    object::ApiObject,
    options::{ChangeOptions, ConfirmedOptions, ListOptions, SecretOptions, VersionOptions},
    output::or_dash,
    secret_output::SecretOutput,
    session::Session,
};

/// Commands for API tokens.
#[derive(Subcommand, Clone, Debug)]
pub enum TokenCommand {
    /// List tokens without their secrets; sessions with `--filter session=on`
    #[command(after_help = list_help(Token::FIELDS))]
    List(ListOptions),
    /// Show a token without its secret
    Show {
        /// ID or name of the token
        token: String,
        #[command(flatten)]
        version: VersionOptions,
    },
    /// Issue a token; its secret is shown only once
    Add {
        /// Name of the token, for example its owner or purpose
        name: String,
        /// Expiry time (RFC 3339), for instance 2031-05-17T08:30:00Z; not later than that of the token in use
        /// [default: that of the token in use]
        #[arg(long, value_name = "TIME")]
        expires_at: Option<String>,
        /// Issue the token for a service instead of the user; it stays valid if the user is removed, and needs a --grant
        #[arg(long)]
        service: bool,
        /// Role that limits the token: ROLE, ROLE@site:NAME or ROLE@destination:NAME; repeatable [default: no limit]
        #[arg(long = "grant", value_name = "GRANT")]
        grants: Vec<String>,
        #[command(flatten)]
        secret: SecretOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Revoke a token
    #[command(visible_alias = "revoke")]
    Remove {
        /// ID or name of the token
        token: String,
        #[command(flatten)]
        options: ConfirmedOptions,
    },
}

impl TokenCommand {
    pub(crate) async fn run(self, session: &mut Session<'_>) -> Result<(), Failure> {
        match self {
            Self::List(options) => session.show_list::<Token>(&options).await.map(drop),
            Self::Show { token, version } => session.show_found::<Token>(&version, &token).await,
            Self::Add { name, expires_at, service, grants, secret, options } => {
                let grants = grants::resolve(session, &grants).await?;
                let grants = (!grants.is_empty()).then_some(grants);
                let request = IssueToken { name, expires_at, setup_secret: None, service, grants };
                issue(session, &request, secret, &options).await
            }
            Self::Remove { token, options } => session.remove::<Token>(&token, "Revoke", "bursar token remove", &options).await,
        }
    }
}

async fn issue(
    session: &mut Session<'_>,
    request: &IssueToken,
    secret: SecretOptions,
    options: &ChangeOptions,
) -> Result<(), Failure> {
    let output = SecretOutput::open(secret)?;
    let answer = session.client.post(Token::PATH, request, options.change()).await?;
    if options.dry_run {
        return session.show_dry_run(&answer);
    }
    let issued: IssuedToken = answer.json()?;
    let details = vec![
        ("id", issued.id.to_string()),
        ("name", issued.name.clone()),
        ("expires", issued.expires_at.clone().unwrap_or_else(|| "never".into())),
    ];
    output.write(session, &issued, "secret", &issued.secret, details)
}

/// The roles that limit a token, or the rights of a token without a limit.
fn limit(token: &Token) -> String {
    match (&token.grants, &token.user) {
        (Some(limits), _) => grants::display_all(limits),
        (None, Some(_)) => "all of the user".to_owned(),
        (None, None) => "all permissions".to_owned(),
    }
}

impl ApiObject for Token {
    const NOUN: &'static str = "token";
    const PATH: &'static str = "tokens";
    const LIST: &'static str = "bursar token list";
    const SHOW: Option<&'static str> = Some("bursar token show");
    const HEADING: &'static [&'static str] = &["id", "name", "user", "grants", "session", "expires", "issued", "by"];
    const NAME_FIELD: Option<&'static str> = Some("name");
    const FIELDS: &'static [Fields] = &[Fields::ID, Fields::NAME, Fields::reference(&["user"]), Fields::switch(&["session"])];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["by", "issued", "session", "expires", "grants"];

    fn id(&self) -> u64 {
        self.id
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.name.clone(),
            or_dash(self.user.as_ref().map(|user| user.name.clone().unwrap_or_else(|| user.id.to_string()))),
            limit(self),
            or_dash(self.session.as_ref().map(|session| format!("from {}", session.address))),
            or_dash(self.expires_at.as_deref()),
            self.created.at.clone(),
            self.created.by.to_string(),
        ]
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        let session = self.session.as_ref().map(|session| {
            let minutes = session.idle_seconds / 60;
            format!("from {}, last used at {}, ends after {minutes} minutes without use", session.address, session.used_at)
        });
        vec![
            ("id", self.id.to_string()),
            ("name", self.name.clone()),
            ("user", or_dash(self.user.as_ref())),
            ("grants", limit(self)),
            ("session", or_dash(session)),
            ("expires", self.expires_at.clone().unwrap_or_else(|| "never".into())),
            ("issued", stamped(&self.created)),
            ("changed", stamped(&self.changed)),
        ]
    }
}
