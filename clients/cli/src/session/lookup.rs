//! Reads objects and finds them by ID or name.

use std::fmt::Display;

use bursar_domain::text::comparison_key;
use bursar_wire::{
    ClientError,
    query::{ListQuery, ReadQuery},
};
use serde::de::DeserializeOwned;

use super::Session;
use crate::{
    failure::{Exit, Failure},
    object::{ApiObject, ObjectKind},
    options::{ListOptions, VersionOptions},
};

impl Session<'_> {
    pub async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T, Failure> {
        Ok(self.client.get(path, &ReadQuery::default()).await?.json()?)
    }

    /// The default if the node is of an older release, and lacks the route.
    pub(crate) async fn read_if_supported<T: DeserializeOwned + Default>(
        &self,
        path: &str,
        version: &VersionOptions,
    ) -> Result<T, Failure> {
        match self.client.get(path, &version.query()).await.map_err(Failure::from) {
            Err(failure) if failure.exit == Exit::NotFound => Ok(T::default()),
            answer => Ok(answer?.json()?),
        }
    }

    /// Reads an object and its subresource `part`.
    pub async fn read_part<N: ApiObject, T: DeserializeOwned>(&self, reference: &str, part: &str) -> Result<(N, T), Failure> {
        let read = async {
            let object: N = self.find_in(&VersionOptions::default(), reference).await?;
            let value = self.read(&format!("{}/{part}", object.api_path())).await?;
            Ok((object, value))
        };
        read.await.map_err(|failure: Failure| failure.for_lookup(&format!("read {} “{reference}”", N::NOUN)))
    }

    /// Finds an object by ID or name, usually to change it. Without a quorum, the failure reports that nothing was changed.
    pub async fn find<N: ApiObject>(&self, reference: &str) -> Result<N, Failure> {
        let found = self.find_in(&VersionOptions::default(), reference).await;
        found.map_err(|failure| failure.for_lookup(&format!("look up {} “{reference}”", N::NOUN)))
    }

    /// Finds the object of an optional argument and returns its ID.
    pub async fn find_optional<N: ApiObject>(&self, reference: Option<&str>) -> Result<Option<u64>, Failure> {
        match reference {
            Some(reference) => Ok(Some(self.find::<N>(reference).await?.id())),
            None => Ok(None),
        }
    }

    /// Finds an object in a version by ID or name. If the reference is the ID of one object and the name of another one, a prefix
    /// `id:` or `name:` is required.
    pub async fn find_in<N: ApiObject>(&self, version: &VersionOptions, reference: &str) -> Result<N, Failure> {
        let (by_id, by_name) = match reference.split_once(':') {
            Some(("id", id)) => (Some(id), None),
            Some(("name", name)) => (None, Some(name)),
            _ => (Some(reference), Some(reference)),
        };
        let with_id = match by_id.and_then(|text| text.parse::<u64>().ok()) {
            Some(id) => self.find_by_id::<N>(version, id).await?,
            None => None,
        };
        let (with_name, has_more) = match (by_name, N::NAME_FIELD) {
            (Some(name), Some(field)) => self.find_by_name::<N>(version, field, name).await?,
            _ => (Vec::new(), false),
        };
        let mut found: Vec<N> = with_id.into_iter().collect();
        found.extend(
            with_name.into_iter().filter(|object| found.iter().all(|other| other.id() != object.id())).collect::<Vec<_>>(),
        );
        if found.len() > 1 {
            return Err(ambiguous(reference, &found, has_more));
        }
        let missing = || Failure::new(Exit::NotFound, format!("Not found: {} “{reference}”.", N::NOUN), N::LIST);
        found.pop().ok_or_else(missing)
    }

    /// Like [`find`](Self::find), and falls back to the last name of a removed object.
    pub async fn find_even_removed<N: ApiObject>(&self, reference: &str) -> Result<N, Failure> {
        let version = VersionOptions::default();
        match self.find(reference).await {
            Err(failure) if failure.exit == Exit::NotFound => match self.find_removed::<N>(&version, reference).await? {
                Some(id) => self.find_by_id(&version, id).await?.ok_or(failure),
                None => Err(failure),
            },
            found => found,
        }
    }

    /// Finds a removed object by its last name and returns its ID. Lists contain removed objects only with this filter.
    pub async fn find_removed<N: ApiObject>(&self, version: &VersionOptions, name: &str) -> Result<Option<u64>, Failure> {
        let filter = Some("present=false".to_owned());
        let options = ListOptions { filter, version: version.clone(), ..ListOptions::default() };
        let (mut found, _) = self.list::<N>(&options).await?;
        let key = comparison_key(name.strip_prefix("name:").unwrap_or(name));
        found.retain(|object| comparison_key(object.name()) == key);
        if found.len() > 1 {
            return Err(ambiguous(name, &found, false));
        }
        Ok(found.pop().map(|object| object.id()))
    }

    /// `id` becomes a segment of the path, so it must be a number or a GUID.
    pub async fn find_by_id<N: ApiObject>(&self, version: &VersionOptions, id: impl Display) -> Result<Option<N>, Failure> {
        match self.client.get(&format!("{}/{id}", N::PATH), &version.query()).await {
            Ok(answer) => Ok(Some(answer.json()?)),
            Err(ClientError::Problem { problem, .. }) if problem.status == 404 => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// The objects with this name, and whether there are more of them.
    async fn find_by_name<N: ApiObject>(
        &self,
        version: &VersionOptions,
        field: &str,
        name: &str,
    ) -> Result<(Vec<N>, bool), Failure> {
        let filter = Some(format!("{field}={name}"));
        let query = ListQuery { filter, limit: Some(CANDIDATES_MAX), ..version.list_query() };
        let page = self.client.page::<N>(N::PATH, &query).await?;
        let key = comparison_key(name);
        let mut found: Vec<N> = page.items.into_iter().filter(|object| comparison_key(object.name()) == key).collect();
        if found.iter().any(|object| !object.is_removed()) {
            found.retain(|object| !object.is_removed());
        }
        Ok((found, page.next_page_token.is_some()))
    }
}

/// The maximum number of candidates to show for an ambiguous name.
const CANDIDATES_MAX: u32 = 10;

/// The failure for an ambiguous reference. It lists the candidates and the command that shows the first of them.
pub(crate) fn ambiguous<N: ApiObject>(reference: &str, candidates: &[N], has_more: bool) -> Failure {
    let value = |object: &N| {
        let location = object.location().map_or_else(String::new, |location| format!(" {location}"));
        format!("id:{}  “{}”{location}", object.id(), object.name())
    };
    let more = has_more.then(|| format!("and more: {}", N::LIST));
    let details = candidates.iter().map(value).chain(more).collect();
    let next = ObjectKind::of::<N>().show_command(format!("id:{}", candidates[0].id()));
    let message = format!("“{reference}” matches more than one {}.", N::NOUN);
    Failure { details, ..Failure::usage(message, next) }.with_hint("Select one of them by ID, as in the next command.")
}
