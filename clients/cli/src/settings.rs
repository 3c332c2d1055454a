//! The settings of a command. Flags take precedence over environment variables, then the context file, then defaults.

use std::{
    fmt, fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use bursar_wire::{
    Client, Secret,
    client::{ClientConfig, ClientParts, NodeUrl},
};

use crate::{
    CommandEnvironment,
    commands::parse_switch,
    config::{ConfigFile, Context, invalid_ca_file, read_secret},
    failure::{Failure, LOGIN, TokenFault},
    member_urls::is_safe_for_token,
    options::{Format, Options, parse_timeout},
};

/// Where a token comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TokenSource {
    /// The file given by a flag.
    Flag(&'static str, PathBuf),
    /// The file given by `BURSAR_TOKEN_FILE`.
    Variable(PathBuf),
    /// The context with this name.
    Context(String),
}

pub(crate) const TOKEN_VARIABLE: &str = "BURSAR_TOKEN_FILE";

impl fmt::Display for TokenSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(flag, path) => write!(f, "{flag} {}", path.display()),
            Self::Variable(path) => write!(f, "environment variable {TOKEN_VARIABLE} ({})", path.display()),
            Self::Context(name) => write!(f, "context “{name}”"),
        }
    }
}

impl TokenSource {
    /// Adds the source of the rejected token to an authentication failure. `BURSAR_TOKEN_FILE` overrides the token that `bursar
    /// login` stores, so it has to be unset first.
    pub fn report(source: Option<&Self>, failure: Failure) -> Failure {
        let Some(fault) = failure.token_fault else { return failure };
        let Some(source) = source else {
            let detail = format!("no token was sent: set --token-file or {TOKEN_VARIABLE}, or use a context with a token");
            return failure.with_detail(detail);
        };
        let failure = failure.with_detail(format!("the token is from {source}"));
        match source {
            Self::Variable(_) if fault == TokenFault::Invalid => {
                Failure { next: format!("unset {TOKEN_VARIABLE}").into(), ..failure }
                    .with_hint(format!("{TOKEN_VARIABLE} takes precedence over the token that `bursar login` stores."))
            }
            Self::Variable(_) | Self::Flag(..) | Self::Context(_) => failure,
        }
    }
}

/// The settings of a command.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub context: Option<String>,
    /// Whether all nodes are those of the context.
    pub uses_context_urls: bool,
    /// Whether the context has a token that is not sent, because a node is not part of the context.
    pub is_token_withheld: bool,
    pub nodes: Vec<NodeUrl>,
    pub token: Option<Secret>,
    pub token_source: Option<TokenSource>,
    /// Whether secrets may be sent to `http` URLs of other machines.
    pub allow_cleartext_token: bool,
    pub ca_file: Option<PathBuf>,
    /// Whether the certificate authority is that of the context.
    pub uses_context_ca_file: bool,
    pub timeout: Option<Duration>,
    pub format: Format,
}

impl Settings {
    pub fn resolve(options: &Options, environment: &CommandEnvironment) -> Result<Self, Failure> {
        let file = match environment.config_path() {
            Some(path) => ConfigFile::load(&path)?,
            None => ConfigFile::default(),
        };
        let name = options.context.clone().or_else(|| environment.variable("BURSAR_CONTEXT").map(str::to_owned));
        let is_from_variable = options.context.is_none() && name.is_some();
        let context = match name.or(file.current) {
            None => None,
            Some(name) => match file.contexts.get(&name) {
                Some(context) => Some((name, context.clone())),
                None => {
                    let failure = Failure::usage(format!("Not found: context “{name}”."), "bursar context list");
                    return Err(if is_from_variable { with_variable("BURSAR_CONTEXT", failure) } else { failure });
                }
            },
        };
        let (context, stored) = context.map_or((None, Context::default()), |(name, context)| (Some(name), context));

        let stored_urls = parse_urls(&stored.urls)?;
        let given: Vec<_> = match environment.variable("BURSAR_URL") {
            Some(urls) if options.urls.is_empty() => urls.split(',').map(|url| url.trim().to_owned()).collect(),
            _ => options.urls.clone(),
        };
        let uses_context_urls = given.is_empty() && context.is_some();
        let nodes = if given.is_empty() { stored_urls.clone() } else { parse_urls(&given)? };

        let flag = options.token_file.clone().map(|path| TokenSource::Flag("--token-file", path));
        let given = flag.or_else(|| environment.variable(TOKEN_VARIABLE).map(|path| TokenSource::Variable(path.into())));
        // The token of a context is sent only to the nodes of that context, never to other URLs on the command line.
        let are_context_nodes = nodes.iter().all(|node| stored_urls.contains(node));
        let is_token_withheld = given.is_none() && stored.token.is_some() && !are_context_nodes;
        let token = match &given {
            Some(TokenSource::Flag(_, path)) => Some(read_secret(path)?),
            Some(TokenSource::Variable(path)) => {
                Some(read_secret(path).map_err(|failure| with_variable(TOKEN_VARIABLE, failure))?)
            }
            Some(TokenSource::Context(_)) | None => stored.token.filter(|_| are_context_nodes),
        };
        let token_source = given.or_else(|| context.clone().map(TokenSource::Context)).filter(|_| token.is_some());
        let allow_cleartext_token = match (options.allow_cleartext_token, environment.variable("BURSAR_ALLOW_CLEARTEXT_TOKEN")) {
            (Some(allow), _) => allow,
            (None, Some(text)) => {
                parse_switch(text).ok_or_else(|| invalid_variable("BURSAR_ALLOW_CLEARTEXT_TOKEN", text, "on or off"))?
            }
            // The permission of a context is valid only for the nodes of that context.
            (None, None) => stored.allow_cleartext_token && are_context_nodes,
        };
        let ca_file = options.ca_file.clone().or_else(|| environment.variable("BURSAR_CA_FILE").map(PathBuf::from));
        let timeout = match (options.timeout, environment.variable("BURSAR_TIMEOUT")) {
            (Some(seconds), _) => Some(seconds),
            (None, Some(text)) => {
                let invalid_variable =
                    |_| invalid_variable("BURSAR_TIMEOUT", text, "a whole number of seconds of at least 1, without a unit");
                Some(parse_timeout(text).map_err(invalid_variable)?)
            }
            (None, None) => None,
        };
        let format = match (options.output, environment.variable("BURSAR_OUTPUT")) {
            (Some(format), _) => format,
            (None, Some("table")) => Format::Table,
            (None, Some("json")) => Format::Json,
            (None, Some(text)) => return Err(invalid_variable("BURSAR_OUTPUT", text, "table or json")),
            (None, None) => file.output.unwrap_or_default(),
        };
        let uses_context_ca_file = ca_file.is_none() && stored.ca_file.is_some();
        let ca_file = ca_file.or(stored.ca_file);
        let timeout = timeout.map(Duration::from_secs);
        Ok(Self {
            context,
            uses_context_urls,
            is_token_withheld,
            nodes,
            token,
            token_source,
            allow_cleartext_token,
            ca_file,
            uses_context_ca_file,
            timeout,
            format,
        })
    }

    /// Fails if the context's token would be needed but must not be sent to these nodes.
    pub fn refuse_withheld_token(&self) -> Result<(), Failure> {
        if !self.is_token_withheld {
            return Ok(());
        }
        let name = self.context.as_deref().unwrap_or_default();
        let message = format!("The token of context “{name}” is sent only to the URLs of that context.");
        // The URL may be mistyped, so do not suggest saving it.
        Err(Failure::usage(message, "bursar context show")
            .with_hint("Check the URL, or set --token-file. The next command shows the URLs of the context."))
    }

    /// Fails if a secret would be sent unencrypted to another machine.
    pub fn refuse_cleartext(&self) -> Result<(), Failure> {
        let exposed = self.nodes.iter().find(|node| !is_safe_for_token(node));
        let Some(node) = exposed.filter(|_| !self.allow_cleartext_token) else { return Ok(()) };
        let message = format!("Refusing to send a secret to {node}: the connection is not encrypted.");
        let next = format!("bursar login --url https://{} --ca-file ca.crt --token-file FILE", node.address());
        Err(Failure::usage(message, next).with_hint(
            "Use the node's https:// URL. If the connection is encrypted by other means, add --allow-cleartext-token.",
        ))
    }

    /// Creates a client with these settings.
    pub fn client(&self) -> Result<Client, Failure> {
        if self.nodes.is_empty() {
            return Err(Failure::usage("No authority node URL is configured.", LOGIN)
                .with_hint("Set --url or BURSAR_URL, or log in with `bursar login`."));
        }
        if self.token.is_some() {
            self.refuse_cleartext()?;
        }
        let mut config = ClientConfig::new(self.nodes.clone(), self.token.clone());
        if let Some(timeout) = self.timeout {
            config.timeout = timeout;
        }
        Ok(Client::new(config, self.parts()?)?)
    }

    fn parts(&self) -> Result<ClientParts, Failure> {
        let Some(path) = &self.ca_file else { return Ok(ClientParts::real(None)) };
        let pem = fs::read(path).map_err(|error| self.unreadable_ca_file(path, &error))?;
        ClientParts::real_trusting(&pem).map_err(|error| invalid_ca_file(path, &error))
    }

    /// The failure for an unreadable certificate authority. The file of an old context is gone if its node was removed.
    fn unreadable_ca_file(&self, path: &Path, error: &io::Error) -> Failure {
        let failure = Failure::file("read", path, error);
        match &self.context {
            Some(name) if self.uses_context_ca_file => Failure {
                next: format!("bursar context edit {name} --ca-file ca.crt").into(),
                ..failure
                    .with_hint("Every authority node has this file as ca.crt in its data directory. Copy it from another node.")
            },
            _ => failure,
        }
    }
}

pub(crate) fn parse_urls(urls: &[String]) -> Result<Vec<NodeUrl>, Failure> {
    let parse = |url: &String| url.parse().map_err(|error| Failure::usage(format!("{error}."), "bursar login --help"));
    urls.iter().map(parse).collect()
}

/// Adds the environment variable that caused a failure, because it is not visible on the command line.
fn with_variable(variable: &str, failure: Failure) -> Failure {
    failure.with_detail(format!("set by environment variable {variable}"))
}

fn invalid_variable(variable: &str, text: &str, expected: &str) -> Failure {
    Failure::usage(format!("Invalid value “{text}” of {variable}: must be {expected}."), format!("unset {variable}"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::{
        Console,
        console::OutputTarget,
        failure::{Exit, Next},
    };

    fn environment(folder: &Path, variables: &[(&str, &str)]) -> CommandEnvironment {
        let config = folder.join("config.toml").display().to_string();
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        CommandEnvironment {
            variables: variables.chain([("BURSAR_CONFIG".to_owned(), config)]).collect(),
            console: Console {
                out: Box::new(io::sink()),
                err: Box::new(io::sink()),
                output_target: OutputTarget::Program,
                input: Box::new(io::empty()),
                interactive: false,
                hides_passwords: false,
                colored: false,
            },
        }
    }

    fn secret_file(folder: &Path, name: &str, secret: &str) -> PathBuf {
        let path = folder.join(name);
        fs::write(&path, format!("{secret}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        path
    }

    fn context(urls: &[&str], token: &str) -> Context {
        let urls = urls.iter().map(ToString::to_string).collect();
        Context { urls, token: Some(Secret::new(token)), ..Context::default() }
    }

    fn with_contexts() -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        let file = ConfigFile {
            current: Some("home".into()),
            output: Some(Format::Json),
            contexts: [
                ("home".into(), context(&["http://h1:1", "http://h2:1"], "home-token")),
                ("away".into(), context(&["http://a1:1"], "away-token")),
            ]
            .into(),
        };
        file.save(&folder.path().join("config.toml")).unwrap();
        folder
    }

    fn urls(settings: &Settings) -> Vec<String> {
        settings.nodes.iter().map(ToString::to_string).collect()
    }

    fn token(settings: &Settings) -> Option<&str> {
        settings.token.as_ref().map(Secret::expose)
    }

    #[test]
    fn current_context_takes_precedence_over_defaults() {
        let folder = with_contexts();
        let settings = Settings::resolve(&Options::default(), &environment(folder.path(), &[])).unwrap();
        assert_eq!(urls(&settings), ["http://h1:1", "http://h2:1"]);
        assert_eq!((token(&settings), settings.format), (Some("home-token"), Format::Json));
        assert_eq!(settings.timeout, None);
    }

    #[test]
    fn flags_override_variables_which_override_the_context() {
        let folder = with_contexts();
        let from_environment = secret_file(folder.path(), "environment", "environment-token");
        let variables = [
            ("BURSAR_CONTEXT", "away"),
            ("BURSAR_TOKEN_FILE", from_environment.to_str().unwrap()),
            ("BURSAR_TIMEOUT", "7"),
            ("BURSAR_OUTPUT", "table"),
        ];
        let environment = environment(folder.path(), &variables);
        let settings = Settings::resolve(&Options::default(), &environment).unwrap();
        assert_eq!((urls(&settings), token(&settings)), (vec!["http://a1:1".to_owned()], Some("environment-token")));
        assert_eq!((settings.timeout, settings.format), (Some(Duration::from_secs(7)), Format::Table));

        let flags = Options {
            context: Some("home".into()),
            token_file: Some(secret_file(folder.path(), "flag", "flag-token")),
            timeout: Some(9),
            output: Some(Format::Json),
            ..Options::default()
        };
        let settings = Settings::resolve(&flags, &environment).unwrap();
        assert_eq!((settings.context.as_deref(), token(&settings)), (Some("home"), Some("flag-token")));
        assert_eq!((settings.timeout, settings.format), (Some(Duration::from_secs(9)), Format::Json));
    }

    #[test]
    fn context_token_is_sent_only_to_nodes_of_the_context() {
        let folder = with_contexts();
        let environment = environment(folder.path(), &[("BURSAR_URL", "http://h2:1, http://h1:1")]);
        let settings = Settings::resolve(&Options::default(), &environment).unwrap();
        assert_eq!(token(&settings), Some("home-token"));
        let flags = Options { urls: vec!["http://h1:1".into(), "http://other:1".into()], ..Options::default() };
        let settings = Settings::resolve(&flags, &environment).unwrap();
        assert_eq!((urls(&settings).len(), token(&settings)), (2, None));
        let refused = settings.refuse_withheld_token().unwrap_err();
        assert_eq!(refused.next, Next::from("bursar context show"));
        let own = Options { token_file: Some(secret_file(folder.path(), "own", "own-token")), ..flags };
        let settings = Settings::resolve(&own, &environment).unwrap();
        assert!(settings.refuse_withheld_token().is_ok() && token(&settings) == Some("own-token"));
    }

    /// Fails if the client refuses to send a token to the URL. No request is sent.
    fn sends_token(url: &str, options: Options, variables: &[(&str, &str)]) -> Result<(), Failure> {
        let folder = tempfile::tempdir().unwrap();
        let token_file = Some(secret_file(folder.path(), "token", "a-token"));
        let options = Options { urls: vec![url.into()], token_file, ..options };
        Settings::resolve(&options, &environment(folder.path(), variables)).unwrap().client().map(drop)
    }

    #[test]
    fn token_is_not_sent_unencrypted_to_other_machines() {
        for url in ["http://authority-1.example:4285", "http://192.0.2.1", "http://[2001:db8::1]:80"] {
            let refused = sends_token(url, Options::default(), &[]).unwrap_err();
            assert!(refused.exit == Exit::Usage && refused.to_string().contains(url), "{refused}");
            let secure = url.replace("http://", "bursar login --url https://");
            assert!(refused.next.to_string().starts_with(&secure), "{}", refused.next);
        }
        for url in ["http://127.0.0.1:4285", "http://localhost:4285", "http://[::1]:4285"] {
            sends_token(url, Options::default(), &[]).unwrap();
        }
    }

    #[test]
    fn cleartext_token_can_be_allowed() {
        let url = "http://authority-1.example:4285";
        let allowed = Options { allow_cleartext_token: Some(true), ..Options::default() };
        sends_token(url, allowed, &[]).unwrap();
        sends_token(url, Options::default(), &[("BURSAR_ALLOW_CLEARTEXT_TOKEN", "true")]).unwrap();
        let forbidden = Options { allow_cleartext_token: Some(false), ..Options::default() };
        sends_token(url, forbidden, &[("BURSAR_ALLOW_CLEARTEXT_TOKEN", "true")]).unwrap_err();
    }

    #[test]
    fn context_allows_cleartext_only_for_its_own_nodes() {
        let folder = tempfile::tempdir().unwrap();
        let proxied = Context { allow_cleartext_token: true, ..context(&["http://proxy.example:80"], "a-token") };
        let contexts = [("proxied".to_owned(), proxied)].into();
        let file = ConfigFile { current: Some("proxied".into()), output: None, contexts };
        file.save(&folder.path().join("config.toml")).unwrap();
        let environment = environment(folder.path(), &[]);
        Settings::resolve(&Options::default(), &environment).unwrap().client().unwrap();
        let elsewhere = Options {
            urls: vec!["http://other.example:80".into()],
            token_file: Some(secret_file(folder.path(), "token", "a-token")),
            ..Options::default()
        };
        assert!(Settings::resolve(&elsewhere, &environment).unwrap().client().is_err());
    }

    #[test]
    fn invalid_setting_is_reported_with_the_next_command() {
        let folder = with_contexts();
        let refused = |options: &Options, variables: &[(&str, &str)]| {
            let failure = Settings::resolve(options, &environment(folder.path(), variables)).unwrap_err();
            assert_eq!(failure.exit, Exit::Usage, "{failure}");
            failure.next.to_string()
        };
        let context = Options { context: Some("nowhere".into()), ..Options::default() };
        assert_eq!(refused(&context, &[]), "bursar context list");
        let url = Options { urls: vec!["authority-1".into()], ..Options::default() };
        assert_eq!(refused(&url, &[]), "bursar login --help");
        assert_eq!(refused(&Options::default(), &[("BURSAR_OUTPUT", "xml")]), "unset BURSAR_OUTPUT");
        for timeout in ["soon", "0", "5s"] {
            assert_eq!(refused(&Options::default(), &[("BURSAR_TIMEOUT", timeout)]), "unset BURSAR_TIMEOUT");
        }
    }

    #[test]
    fn missing_node_url_is_reported_with_the_login_command() {
        let folder = tempfile::tempdir().unwrap();
        let settings = Settings::resolve(&Options::default(), &environment(folder.path(), &[])).unwrap();
        assert_eq!(settings.client().err().map(|failure| failure.next), Some(LOGIN.into()));
    }
}
