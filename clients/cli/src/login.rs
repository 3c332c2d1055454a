//! `bursar login` and `bursar context`: saved clusters and their credentials.

mod local_user;
pub(crate) mod single_sign_on;

use std::path::{Path, PathBuf};

use bursar_net::shell::quoted;
use bursar_wire::{
    Client, ClientError, Secret,
    client::{Change, NodeUrl},
    query::ReadQuery,
    session::{SignInWithCode, StartedSession},
    status::Status,
    tokens::{IssueToken, IssuedToken, Token, WhoAmI},
};
use clap::{Args, Subcommand};
use serde_json::json;

use self::single_sign_on::Flow;
use crate::{
    CommandEnvironment, Console,
    advice::{NOT_CONFIRMED, USER_DISABLED},
    config::{ConfigFile, Context, copy_ca_file, read_credentials, read_secret, save_session_user, session_user},
    failure::{Exit, Failure, LOGIN, Next},
    member_urls,
    object::ApiObject,
    options::{Format, Options},
    output::{self, or_dash},
    password,
    settings::{Settings, TOKEN_VARIABLE, TokenSource, parse_urls},
    status::quorum,
};

/// The name of the context if `--context` is not given.
pub(crate) const DEFAULT_CONTEXT: &str = "default";

/// What is saved as the user of a session from `--sso`. No user has an empty name.
const SINGLE_SIGN_ON: &str = "";

/// `bursar login`
#[derive(Args, Clone, Debug)]
pub struct Login {
    /// File with the setup secret from `bursar authority init`, to create the first administrator token
    #[arg(long, value_name = "FILE", conflicts_with = "token_file")]
    setup_secret_file: Option<PathBuf>,
    /// Credentials file with URLs and a token, such as credentials.json in the directory of `bursar demo`
    #[arg(long, value_name = "FILE", conflicts_with_all = ["token_file", "setup_secret_file", "urls"])]
    credentials_file: Option<PathBuf>,
    /// User to log in as, with a password; starts a session
    #[arg(long, value_name = "NAME", conflicts_with_all = ["token_file", "setup_secret_file", "credentials_file"])]
    user: Option<String>,
    /// File with the password of the user, readable only by its owner, or - for standard input [default: prompt for it]
    #[arg(long, value_name = "FILE", requires = "user")]
    password_file: Option<PathBuf>,
    /// Code from the authenticator app, or a recovery code [default: prompt for it if the user has a second factor]
    #[arg(long, requires = "user", value_parser = |text: &str| Ok::<_, !>(Secret::pasted(text)))]
    code: Option<Secret>,
    /// Set up a second factor, or replace it: shows a key, and reads its first code from standard input
    #[arg(long, requires = "user")]
    new_second_factor: bool,
    /// Log in through an identity provider, with a browser on any machine; name the provider if there are several
    #[arg(long, value_name = "PROVIDER", conflicts_with_all = ["token_file", "setup_secret_file", "credentials_file", "user"])]
    sso: Option<Option<String>>,
    /// Use a browser on this machine, if the provider blocks the device flow; it returns to this port on localhost [default: 4290]
    #[arg(long, value_name = "PORT", requires = "sso", require_equals = true)]
    browser: Option<Option<u16>>,
    /// Name of the new token, with --setup-secret-file
    #[arg(long, value_name = "NAME", default_value = "first administrator", requires = "setup_secret_file")]
    token_name: String,
    #[command(flatten)]
    options: Options,
}

/// `bursar logout`
#[derive(Args, Clone, Debug)]
pub struct Logout {
    /// Skip the confirmation prompt for a token that is not a session
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    options: Options,
}

/// Commands for contexts.
#[derive(Subcommand, Clone, Debug)]
pub enum ContextCommand {
    /// List all contexts
    List,
    /// Show the current context without its token
    Show,
    /// Switch to another context
    Use {
        /// Name of the context
        name: String,
    },
    /// Change a context: save the values of --url, --ca-file, --token-file and --allow-cleartext-token in it
    Edit {
        /// Name of the context [default: the current one]
        name: Option<String>,
    },
    /// Remove a context; its token stays valid
    Remove {
        /// Name of the context
        name: String,
    },
}

/// Checks the token and saves it in a context. A password is exchanged for a session first, the setup secret for the first token.
pub(crate) async fn login(login: Login, environment: &mut CommandEnvironment) -> Result<(), Failure> {
    let path = config_path(environment)?;
    let file = ConfigFile::load(&path)?;
    let options = login.options;
    let name = options.context.clone().unwrap_or_else(|| DEFAULT_CONTEXT.to_owned());
    // An existing context with this name provides defaults.
    let existing = file.contexts.contains_key(&name).then(|| name.clone());
    // These options replace the token, so the variable is ignored. Its file may not exist any more.
    let user = login.user.or(login.sso.as_ref().map(|_| SINGLE_SIGN_ON.to_owned()));
    let replaces_token = login.credentials_file.is_some() || login.setup_secret_file.is_some() || user.is_some();
    let token_variable = environment.variables.remove(TOKEN_VARIABLE).filter(|path| !path.is_empty());
    if let Some(path) = token_variable.clone().filter(|_| !replaces_token) {
        environment.variables.insert(TOKEN_VARIABLE.to_owned(), path);
    }
    let mut settings = Settings::resolve(&Options { context: existing, ..options }, environment)?;
    if let Some(credentials_file) = &login.credentials_file {
        let credentials = read_credentials(credentials_file)?;
        (settings.nodes, settings.token) = (parse_urls(&credentials.urls)?, Some(credentials.token));
        settings.token_source = Some(TokenSource::Flag("--credentials-file", credentials_file.clone()));
    } else if !replaces_token {
        settings.refuse_withheld_token()?;
    }
    if let Some(setup_secret_file) = login.setup_secret_file {
        let client = client_without_token(&settings)?;
        let secret = read_secret(&setup_secret_file)?;
        settings.token_source = Some(TokenSource::Flag("--setup-secret-file", setup_secret_file));
        let claimed = claim(&client, login.token_name, secret).await;
        settings.token = Some(claimed.map_err(|failure| TokenSource::report(settings.token_source.as_ref(), failure))?);
    }
    if let Some(user) = user {
        let saved = file.contexts.get(&name).and_then(|context| context.token.as_ref());
        if saved.is_some_and(|token| session_user(&path, token).is_none()) {
            let message = format!("Context “{name}” has a token that is not a session. Its secret cannot be shown again.");
            let next = user_login(&user, Some(if login.sso.is_some() { "sso" } else { &user }));
            let logout = format!("bursar logout --context {}", quoted(&name));
            return Err(Failure::usage(message, next)
                .with_hint(format!("Save the session in another context, or remove the token first with `{logout}`.")));
        }
        let client = client_without_token(&settings)?;
        let console = &mut environment.console;
        let retry = settings.uses_context_urls.then(|| user_login(&user, Some(&name)));
        let signed_in = if let Some(provider) = &login.sso {
            single_sign_on::sign_in(&client, provider.as_deref(), Flow::of(login.browser), console).await
        } else {
            let question = format!("Password of {user}:");
            let password = password::current(login.password_file.as_deref(), "--password-file", &question, console)?;
            let request = SignInWithCode { user, password, code: login.code, new_second_factor: None, cookie: false };
            local_user::sign_in(&client, request, login.new_second_factor, console).await
        };
        let secret = signed_in.map_err(|failure| match retry {
            Some(command) if failure.exit == Exit::Authentication => Failure { next: command.into(), ..failure },
            _ => failure,
        })?;
        (settings.token, settings.token_source) = (Some(secret), Some(TokenSource::Context(name.clone())));
    }
    if settings.token.is_none() {
        return Err(Failure::usage("A token, a user or a setup secret is required to log in.", LOGIN));
    }
    let with_source = |failure| TokenSource::report(settings.token_source.as_ref(), failure);
    let client = quorum::prepare(settings.client()?, settings.timeout).await.map_err(with_source)?;
    let answer = client.get("whoami", &ReadQuery::default()).await.map_err(|error| with_source(error.into()))?;
    let whoami: WhoAmI = answer.json()?;

    let urls = urls_to_save(&settings).await?;
    let nodes = urls.join(", ");
    let warnings = override_warnings(&name, &urls, token_variable.is_some(), environment);
    // Copy the file just before the context is saved: another login removes copies that no context uses.
    let ca_file = settings.ca_file.as_deref().map(|original| copy_ca_file(&path, original)).transpose()?;
    let Settings { token, allow_cleartext_token, .. } = settings;
    // Another command may have changed the file since.
    let mut file = ConfigFile::load(&path)?;
    let session = token.clone().filter(|_| whoami.token.session.is_some());
    file.contexts.insert(name.clone(), Context { urls, ca_file, token, allow_cleartext_token });
    file.current = Some(name.clone());
    if let Some((session, user)) = session.zip(whoami.user.as_ref()) {
        // Saved first: without the name, the next login would take the session for another token.
        save_session_user(&path, &session, if user.external.is_some() { SINGLE_SIGN_ON } else { &user.name })
            .map_err(|error| Failure::file("write", &path, &error))?;
    }
    file.save_and_clean_up(&path)?;
    let console = &mut environment.console;
    console.eprintln(&format!("saved context “{name}” in {} with nodes {nodes}", path.display()))?;
    for warning in warnings {
        console.eprintln(&warning)?;
    }
    match settings.format {
        Format::Json => console.line(&output::json(&json!({ "context": name, "whoami": whoami }))),
        Format::Table => console.text(&display(&whoami)),
    }
}

/// Describes who has logged in, and when the session ends.
fn display(whoami: &WhoAmI) -> String {
    let WhoAmI { token, user, .. } = whoami;
    match (user, &token.session) {
        (Some(user), Some(session)) => {
            let (expires_at, minutes) = (or_dash(token.expires_at.as_deref()), session.idle_seconds / 60);
            format!("logged in as {}\nthe session ends at {expires_at}, or after {minutes} minutes without use", user.described())
        }
        _ => format!("logged in as {}", token.described()),
    }
}

/// The command that starts a new session of a user in a context.
pub(crate) fn user_login(user: &str, context: Option<&str>) -> String {
    let context = context.filter(|name| *name != DEFAULT_CONTEXT);
    let context = context.map_or_else(String::new, |name| format!(" --context {}", quoted(name)));
    if user == SINGLE_SIGN_ON {
        format!("bursar login --sso{context}")
    } else {
        format!("bursar login --user {}{context}", quoted(user))
    }
}

/// Ends the session of the context and removes its token. A token that is not a session stays valid.
pub(crate) async fn logout(logout: Logout, environment: &mut CommandEnvironment) -> Result<(), Failure> {
    let Logout { yes, options } = logout;
    if options.token_file.is_some() {
        return Err(Failure::usage("--token-file does not apply: the command removes the token of a context.", Next::Help));
    }
    environment.variables.remove(TOKEN_VARIABLE);
    let path = config_path(environment)?;
    let settings = Settings::resolve(&options, environment)?;
    let Some(name) = settings.context.clone() else {
        return Err(Failure::usage("There is no current context.", "bursar context list"));
    };
    settings.refuse_withheld_token()?;
    if settings.token.is_none() {
        return environment.console.eprintln(&format!("context “{name}” has no token"));
    }
    let prepared = quorum::prepare(settings.client()?, settings.timeout).await;
    let has_quorum = prepared.is_ok();
    let (client, query) = match prepared {
        // A token that is no longer valid can be removed without a quorum.
        Err(failure) if failure.exit == Exit::Authentication => {
            environment
                .console
                .eprintln("warning: the token was refused without a quorum, so it may still be valid at other nodes")?;
            (settings.client()?, ReadQuery::stale())
        }
        prepared => (prepared?, ReadQuery::default()),
    };
    match client.get("whoami", &query).await {
        Ok(answer) => {
            let WhoAmI { token, .. } = answer.json()?;
            if token.session.is_some() {
                match client.delete("session", Change::default()).await {
                    // The first attempt has ended the session, but its response was lost.
                    Err(ClientError::Problem { problem, .. }) if problem.status == 401 => {}
                    result => drop(result?),
                }
            } else if !yes {
                confirm_removal(&token, &name, &mut environment.console)?;
            }
        }
        // The token of a disabled or unconfirmed user may become valid again.
        Err(error) if is_suspended(&error) => {
            let is_ended = has_quorum && end_suspended_session(&client).await;
            if !is_ended && !yes {
                return Err(error.into());
            }
            if !is_ended {
                environment.console.eprintln("warning: the token was not revoked, and works again when its user does")?;
            }
        }
        // The token is no longer valid.
        Err(ClientError::Problem { problem, .. }) if problem.status == 401 => {}
        Err(error) => return Err(error.into()),
    }
    let mut file = ConfigFile::load(&path)?;
    if let Some(context) = file.contexts.get_mut(&name) {
        context.token = None;
    }
    file.save_and_clean_up(&path)?;
    environment.console.eprintln(&format!("logged out: removed the token from context “{name}”"))
}

fn is_suspended(error: &ClientError) -> bool {
    matches!(error, ClientError::Problem { problem, .. } if [USER_DISABLED, NOT_CONFIRMED].contains(&&*problem.code))
}

/// Returns whether the session has ended. Nodes refuse this for other tokens, and below feature level 7.
async fn end_suspended_session(client: &Client) -> bool {
    match client.delete("session", Change::default()).await {
        Ok(_) => true,
        Err(error) if is_suspended(&error) => false,
        // With 401, the first attempt has ended the session, but its response was lost.
        Err(error) => matches!(error, ClientError::Problem { problem, .. } if problem.status == 401),
    }
}

/// Asks before a token is removed that may be stored nowhere else.
fn confirm_removal(token: &Token, context: &str, console: &mut Console) -> Result<(), Failure> {
    let question = format!("Remove {} from context “{context}”? Its secret cannot be shown again.", token.described());
    if !console.interactive {
        let message = format!("Confirmation required: {question} Repeat the command with --yes.");
        return Err(Failure::usage(message, "bursar logout --yes"));
    }
    if console.confirms(&question)? {
        return Ok(());
    }
    Err(Failure::new(Exit::Failed, "Nothing was changed.", "bursar context show"))
}

/// A warning for each environment variable that overrides a value of the new context.
fn override_warnings(name: &str, urls: &[String], has_token: bool, environment: &CommandEnvironment) -> Vec<String> {
    let is_other_context = environment.variable("BURSAR_CONTEXT").is_some_and(|context| context != name);
    let is_saved = |url: &str| url.trim().parse::<NodeUrl>().is_ok_and(|url| urls.contains(&url.to_string()));
    let are_other_urls = environment.variable("BURSAR_URL").is_some_and(|urls| !urls.split(',').all(is_saved));
    let has_authority = environment.variable("BURSAR_CA_FILE").is_some();
    let variables = [
        (has_token, TOKEN_VARIABLE, "the token"),
        (is_other_context, "BURSAR_CONTEXT", "the selection"),
        (are_other_urls, "BURSAR_URL", "the URLs"),
        (has_authority, "BURSAR_CA_FILE", "the certificate authority"),
    ];
    let set = variables.into_iter().filter(|(is_set, ..)| *is_set);
    set.map(|(_, variable, what)| {
        format!("warning: {variable} is set and overrides {what} of context “{name}”; run `unset {variable}` to use the context")
    })
    .collect()
}

/// The given URLs and those of the other members. The login succeeds even if the members are unknown.
async fn urls_to_save(settings: &Settings) -> Result<Vec<String>, Failure> {
    let report = settings.client()?.get("status", &ReadQuery::stale()).await;
    let members = match report.and_then(|answer| answer.json::<Status>()) {
        Ok(status) => status.members,
        Err(_) => Vec::new(),
    };
    let updated = member_urls::updated(&settings.nodes, members.iter().map(|member| member.api_address.as_str()));
    Ok(updated.iter().map(ToString::to_string).collect())
}

/// A client for sending the setup secret or a password.
fn client_without_token(settings: &Settings) -> Result<Client, Failure> {
    settings.refuse_cleartext()?;
    // The request must not contain a token: the API would use it instead of the secret.
    Settings { token: None, ..settings.clone() }.client()
}

/// Exchanges the setup secret for the first administrator token.
async fn claim(client: &Client, name: String, setup_secret: Secret) -> Result<Secret, Failure> {
    let request = IssueToken { name, expires_at: None, setup_secret: Some(setup_secret), service: false, grants: None };
    let issued: IssuedToken = client.post("tokens", &request, Change::default()).await?.json()?;
    Ok(issued.secret)
}

fn secret_of(session: Option<StartedSession>) -> Result<Secret, Failure> {
    let secret = session.and_then(|session| session.secret);
    secret.ok_or_else(|| Failure::new(Exit::Failed, "The response to the login contains no secret.", "bursar status"))
}

/// Runs `bursar context`.
pub(crate) fn contexts(options: &Options, command: ContextCommand, environment: &mut CommandEnvironment) -> Result<(), Failure> {
    let path = config_path(environment)?;
    let mut file = ConfigFile::load(&path)?;
    let unknown = |name: &str| Failure::new(Exit::NotFound, format!("Not found: context “{name}”."), "bursar context list");
    match command {
        ContextCommand::List => {
            let format = Settings::resolve(options, environment)?.format;
            show_contexts(&file, format, environment)
        }
        ContextCommand::Show => {
            let settings = Settings::resolve(options, environment)?;
            show_settings(&settings, environment)
        }
        ContextCommand::Use { name } => {
            if !file.contexts.contains_key(&name) {
                return Err(unknown(&name));
            }
            environment.console.eprintln(&format!("using context “{name}”"))?;
            file.current = Some(name);
            file.save(&path)
        }
        ContextCommand::Edit { name } => {
            let name = name.or_else(|| options.context.clone()).or_else(|| file.current.clone());
            let name = name.ok_or_else(|| Failure::usage("There is no current context.", "bursar context list"))?;
            let context = file.contexts.get_mut(&name).ok_or_else(|| unknown(&name))?;
            let urls_before = context.urls.clone();
            edit(context, options, &path)?;
            environment.console.eprintln(&format!("changed context “{name}”: {}", context.urls.join(", ")))?;
            if context.urls != urls_before {
                environment.console.eprintln(&format!("replaced URLs: {}", urls_before.join(", ")))?;
            }
            file.save_and_clean_up(&path)
        }
        ContextCommand::Remove { name } => {
            file.contexts.remove(&name).ok_or_else(|| unknown(&name))?;
            file.current = file.current.filter(|current| *current != name);
            environment.console.eprintln(&format!("removed context “{name}”"))?;
            file.save_and_clean_up(&path)
        }
    }
}

fn edit(context: &mut Context, options: &Options, config: &Path) -> Result<(), Failure> {
    let Options { urls, ca_file, token_file, allow_cleartext_token, .. } = options;
    if urls.is_empty() && ca_file.is_none() && token_file.is_none() && allow_cleartext_token.is_none() {
        let message = "Nothing to change: set --url, --ca-file, --token-file or --allow-cleartext-token.";
        return Err(Failure::usage(message, Next::Help));
    }
    if !urls.is_empty() {
        context.urls = parse_urls(urls)?.iter().map(ToString::to_string).collect();
    }
    if let Some(path) = ca_file {
        context.ca_file = Some(copy_ca_file(config, path)?);
    }
    if let Some(path) = token_file {
        context.token = Some(read_secret(path)?);
    }
    if let Some(allow) = allow_cleartext_token {
        context.allow_cleartext_token = *allow;
    }
    Ok(())
}

fn show_contexts(file: &ConfigFile, format: Format, environment: &mut CommandEnvironment) -> Result<(), Failure> {
    let is_current = |name: &String| file.current.as_ref() == Some(name);
    let text = match format {
        Format::Json => {
            let contexts = file.contexts.iter().map(|(name, context)| {
                json!({
                    "name": name, "current": is_current(name), "urls": context.urls, "ca_file": context.ca_file,
                    "has_token": context.token.is_some(),
                })
            });
            output::json(&contexts.collect::<Vec<_>>())
        }
        Format::Table => {
            let rows = file.contexts.iter().map(|(name, context)| {
                let mark = if is_current(name) { "*" } else { "" };
                vec![mark.to_owned(), name.clone(), context.urls.join(", ")]
            });
            output::table(&["", "name", "urls"], rows)
        }
    };
    environment.console.line(&text)
}

fn show_settings(settings: &Settings, environment: &mut CommandEnvironment) -> Result<(), Failure> {
    let urls: Vec<_> = settings.nodes.iter().map(ToString::to_string).collect();
    let text = match settings.format {
        Format::Json => output::json(&json!({
            "context": settings.context, "urls": urls, "ca_file": settings.ca_file, "has_token": settings.token.is_some(),
        })),
        Format::Table => output::details([
            ("context", or_dash(settings.context.as_deref())),
            ("urls", urls.join(", ")),
            ("ca file", or_dash(settings.ca_file.as_ref().map(|path| path.display()))),
            ("token", if settings.token.is_some() { "saved" } else { "none" }.to_owned()),
        ]),
    };
    environment.console.line(&text)
}

pub(crate) fn config_path(environment: &CommandEnvironment) -> Result<PathBuf, Failure> {
    environment.config_path().ok_or_else(|| {
        Failure::usage("Cannot locate the context file: neither HOME nor BURSAR_CONFIG is set.", "export BURSAR_CONFIG=FILE")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setup_secret_is_not_sent_unencrypted() {
        let settings = |url: &str| Settings {
            context: None,
            uses_context_urls: false,
            is_token_withheld: false,
            nodes: vec![url.parse().unwrap()],
            token: None,
            token_source: None,
            allow_cleartext_token: false,
            ca_file: None,
            uses_context_ca_file: false,
            timeout: None,
            format: Format::Table,
        };
        assert!(client_without_token(&settings("http://authority-1.example:4285")).is_err());
        assert!(client_without_token(&settings("http://127.0.0.1:4285")).is_ok());
    }
}
