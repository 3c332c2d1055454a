//! The state of a running command: API client, console and output settings.

mod changes;
mod display;
mod lookup;
mod operations;
pub(crate) mod polling;

use std::{path::PathBuf, time::Duration};

use bursar_wire::Client;

use crate::{
    CommandEnvironment, Console,
    config::{ConfigFile, copy_ca_file, is_copy},
    failure::Failure,
    member_urls,
    options::{Format, Options},
    settings::Settings,
    status::quorum,
};
pub(crate) use changes::{Confirmation, effect_of_edit};
pub(crate) use lookup::ambiguous;
pub(crate) use polling::Progress;

/// The state of a running command.
pub(crate) struct Session<'s> {
    pub client: Client,
    pub console: &'s mut Console,
    pub format: Format,
    /// The request timeout, if one was set explicitly.
    pub timeout: Option<Duration>,
    /// The maximum width of tables, if limited.
    pub width: Option<usize>,
    /// The number of lines that fit on the screen of a terminal, if it is known.
    pub screen_rows: Option<usize>,
    /// The given options that select the cluster, as text for another command.
    pub connection: String,
    /// The file with the trusted certificate authority.
    pub ca_file: Option<PathBuf>,
    context: Option<StoredContext>,
}

/// The context in use, as stored in the context file.
struct StoredContext {
    name: String,
    /// The context file.
    file: PathBuf,
    /// The certificate authority file, if the context refers to the original file, which may be deleted together with its node.
    original_ca_file: Option<PathBuf>,
}

/// Which nodes a command needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NeededNodes {
    /// A majority of the voters.
    Quorum,
    /// Any node, with failover to another one.
    Any,
    /// A single node: the response shows the data of that node.
    One,
}

impl<'s> Session<'s> {
    pub fn open(options: &Options, environment: &'s mut CommandEnvironment) -> Result<Self, Failure> {
        let settings = Settings::resolve(options, environment)?;
        settings.refuse_withheld_token()?;
        let stored = settings.context.clone().filter(|_| settings.uses_context_urls).zip(environment.config_path());
        let context = stored.map(|(name, file)| {
            let authority = settings.ca_file.clone().filter(|ca_file| settings.uses_context_ca_file && !is_copy(&file, ca_file));
            StoredContext { name, file, original_ca_file: authority }
        });
        let width = environment.width().filter(|_| !options.wide);
        let (client, format, timeout) = (settings.client()?, settings.format, settings.timeout);
        // The cursor is on the line after the text.
        let screen_rows = environment.height().map(|height| height.saturating_sub(1));
        let (console, connection) = (&mut environment.console, options.connection());
        Ok(Self { client, console, format, timeout, width, screen_rows, connection, ca_file: settings.ca_file, context })
    }

    /// The cluster in a sentence: its context, or the URL of a node if the URLs are not those of a context.
    pub fn described_cluster(&self) -> String {
        match &self.context {
            Some(StoredContext { name, .. }) => format!("cluster of context “{name}”"),
            None => format!("cluster at {}", self.client.last_node()),
        }
    }

    /// Opens a session for a command that needs these nodes. Without `--timeout`, the command does not wait for unreachable
    /// nodes: it reports a missing quorum within two seconds. With `--timeout`, it waits for a quorum for that time.
    pub async fn open_for(
        needed: NeededNodes,
        options: &Options,
        environment: &'s mut CommandEnvironment,
    ) -> Result<Self, Failure> {
        let mut session = Self::open(options, environment)?;
        match needed {
            NeededNodes::Quorum => {
                session.client = quorum::prepare(session.client, session.timeout).await?;
                session.remember_node();
            }
            NeededNodes::Any | NeededNodes::One if session.timeout.is_some() => {}
            NeededNodes::Any => drop(quorum::prefer_reachable_node(&session.client).await),
            NeededNodes::One => {
                if let Some(node) = quorum::prefer_reachable_node(&session.client).await {
                    session.client = session.client.for_single_node(node, session.client.timeout())?;
                }
            }
        }
        Ok(session)
    }

    /// Moves the node that has responded to the front of the context, so that the next command starts with it. If the context
    /// cannot be saved, that command only takes longer.
    fn remember_node(&self) {
        let (Some(StoredContext { name, file: path, .. }), node) = (&self.context, self.client.last_node()) else { return };
        if self.client.nodes().first() != Some(node)
            && let Ok(mut file) = ConfigFile::load(path)
            && let Some(context) = file.contexts.get_mut(name)
        {
            context.urls.sort_by_key(|url| url.parse().ok().as_ref() != Some(node));
            let _unsaved = file.save(path);
        }
    }

    /// Saves the members' URLs and a copy of the certificate authority in the context, so that the context keeps working after
    /// the nodes that it was created with are gone.
    pub fn save_member_urls<'a>(&mut self, addresses: impl IntoIterator<Item = &'a str>) -> Result<(), Failure> {
        let Some(StoredContext { name, file: path, original_ca_file }) = &self.context else { return Ok(()) };
        let updated = member_urls::updated(self.client.nodes(), addresses);
        let has_changed = updated != self.client.nodes();
        if !has_changed && original_ca_file.is_none() {
            return Ok(());
        }
        let urls: Vec<_> = updated.iter().map(ToString::to_string).collect();
        let saved = ConfigFile::load(path).and_then(|mut file| {
            if let Some(context) = file.contexts.get_mut(name) {
                context.urls.clone_from(&urls);
                if let Some(original) = original_ca_file {
                    context.ca_file = Some(copy_ca_file(path, original)?);
                }
            }
            file.save(path)
        });
        // The command itself has succeeded, even if the context cannot be saved.
        match saved {
            Ok(()) if !has_changed => Ok(()),
            Ok(()) => self.console.eprintln(&format!("updated the node URLs of context “{name}”: {}", urls.join(", "))),
            Err(failure) => self.console.eprintln(&format!("cannot save the node URLs in context “{name}”: {failure}")),
        }
    }
}
