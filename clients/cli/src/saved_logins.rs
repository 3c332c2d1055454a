//! The saved contexts, for `bursar setup`. An error is a message for people.

use std::path::{Path, PathBuf};

use bursar_wire::{Secret, client::NodeUrl};

use crate::{
    CommandEnvironment,
    config::{ConfigFile, Context, copy_ca_file},
    failure::Failure,
    login::{DEFAULT_CONTEXT, config_path},
};

/// The names and tokens of the contexts that have this node, the current one first.
pub fn tokens_for(environment: &CommandEnvironment, node: &NodeUrl) -> Result<Vec<(String, Secret)>, String> {
    let (_, ConfigFile { current, contexts, .. }) = load(environment).map_err(|failure| failure.to_string())?;
    let mut tokens = Vec::new();
    for (name, Context { urls, token, .. }) in contexts {
        if let Some(token) = token.filter(|_| urls.contains(&node.to_string())) {
            tokens.push((name, token));
        }
    }
    tokens.sort_by_key(|(name, _)| Some(name) != current.as_ref());
    Ok(tokens)
}

/// Saves a new context, selects it, and returns its name. It replaces no other one, whose token may be stored nowhere else.
pub fn add(environment: &CommandEnvironment, node: &NodeUrl, ca_file: &Path, token: Secret) -> Result<String, String> {
    let save = || -> Result<String, Failure> {
        let (path, mut file) = load(environment)?;
        let mut names = [DEFAULT_CONTEXT.to_owned()].into_iter().chain((2..).map(|number| format!("fleet-{number}")));
        let name = names.find(|name| !file.contexts.contains_key(name)).expect("the names do not end");
        let ca_file = Some(copy_ca_file(&path, ca_file)?);
        let context = Context { urls: vec![node.to_string()], ca_file, token: Some(token), allow_cleartext_token: false };
        file.contexts.insert(name.clone(), context);
        file.current = Some(name.clone());
        file.save(&path)?;
        Ok(name)
    };
    save().map_err(|failure| failure.to_string())
}

fn load(environment: &CommandEnvironment) -> Result<(PathBuf, ConfigFile), Failure> {
    let path = config_path(environment)?;
    let file = ConfigFile::load(&path)?;
    Ok((path, file))
}
