//! The configuration of the cluster at one revision.

use std::collections::{BTreeMap, BTreeSet};

use bursar_domain::text::comparison_key;
use bursar_wire::{
    Client, ClientError,
    page::{PAGE_ITEMS_MAX, Page},
    query::{ListQuery, ReadQuery},
};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde_json::Value;

use super::{
    file::{FleetFile, describe},
    schema::{Kind, Part},
};
use crate::failure::Failure;

pub(super) const CONCURRENT_REQUESTS: usize = 8;

pub(super) struct Fleet {
    pub revision: String,
    /// Ordered by kind, server and name.
    pub objects: Vec<Object>,
    pub names: Names,
    /// The kinds that the caller may not read.
    pub unreadable: Vec<Kind>,
}

pub(super) struct Object {
    pub kind: Kind,
    /// 0 for the settings of an alert.
    pub id: u64,
    pub name: String,
    /// The server of a store point.
    pub server: Option<String>,
    /// The responses. A part is missing if it was not needed, is not set, or the node is too old for it.
    parts: BTreeMap<Part, Value>,
}

/// The objects that keys can refer to.
#[derive(Clone, Default)]
pub(super) struct Names {
    ids: BTreeMap<(Kind, String), u64>,
    names: BTreeMap<(Kind, u64), String>,
}

impl Fleet {
    /// With a file, it reads only the parts that the file has keys for.
    pub async fn read(client: &Client, as_of: Option<String>, file: Option<&FleetFile>) -> Result<Self, Failure> {
        // Each response names its revision.
        let revision = client.get("whoami", &ReadQuery::default()).await?.revision;
        let as_of = as_of.or(revision);
        let mut fleet = Self { revision: String::new(), objects: Vec::new(), names: Names::default(), unreadable: Vec::new() };
        for kind in Kind::ALL {
            let is_needed = file.is_some_and(|file| file.entries.iter().any(|entry| entry.kind == kind));
            let as_of = if fleet.revision.is_empty() { as_of.clone() } else { Some(fleet.revision.clone()) };
            match fleet.read_list(client, kind, as_of).await {
                // The operator of a site may not read everything.
                Err(ClientError::Problem { problem, .. }) if problem.status == 403 && !is_needed => fleet.unreadable.push(kind),
                read => read?,
            }
        }
        fleet.objects.sort_by_cached_key(|object| (object.kind, object.server.clone(), comparison_key(&object.name)));
        fleet.read_parts(client, file).await?;
        Ok(fleet)
    }

    async fn read_list(&mut self, client: &Client, kind: Kind, as_of: Option<String>) -> Result<(), ClientError> {
        let limit = (kind != Kind::Alert).then_some(PAGE_ITEMS_MAX);
        let mut query = ListQuery { as_of, limit, ..ListQuery::default() };
        loop {
            let answer = client.get(&kind.path(), &query).await?;
            // Its list has no pages.
            if kind == Kind::Alert {
                self.add_all(kind, answer.json::<Value>()?["items"].as_array().cloned().unwrap_or_default());
                return Ok(());
            }
            let page: Page<Value> = answer.json()?;
            self.revision = answer.revision.unwrap_or_default();
            self.add_all(kind, page.items);
            query.page_token = page.next_page_token;
            if query.page_token.is_none() {
                return Ok(());
            }
        }
    }

    fn add_all(&mut self, kind: Kind, items: Vec<Value>) {
        for item in items {
            let has_ended = item["intent"] == "retired" || item["intent"]["state"] == "removed" || item["present"] == false;
            // The identity provider says which grants its users have.
            if has_ended || item["external"].is_object() {
                continue;
            }
            let id = item["id"].as_u64().unwrap_or_default();
            let name = item[if kind == Kind::Alert { "kind" } else { "name" }].as_str().unwrap_or_default().to_owned();
            let server = item["server_name"].as_str().map(str::to_owned);
            let mirror = item["mirror"].as_object().map(|mirror| (Part::Mirror, mirror.clone().into()));
            self.names.insert(kind, id, &name);
            self.objects.push(Object {
                kind,
                id,
                name,
                server,
                parts: mirror.into_iter().chain([(Part::Object, item)]).collect(),
            });
        }
    }

    async fn read_parts(&mut self, client: &Client, file: Option<&FleetFile>) -> Result<(), ClientError> {
        let mut mentioned = BTreeSet::new();
        for entry in file.into_iter().flat_map(|file| &file.entries) {
            for name in [Some(&entry.name), entry.renamed_from.as_ref()].into_iter().flatten() {
                mentioned.extend(entry.settings.iter().map(|setting| (entry.kind, comparison_key(name), setting.key.part)));
                // The warning about a lock names the delay of the trash.
                if entry.settings.iter().any(|setting| setting.key.part == Part::TrashLock) {
                    mentioned.insert((entry.kind, comparison_key(name), Part::Restic));
                }
            }
        }
        let query = ReadQuery { as_of: Some(self.revision.clone()), ..ReadQuery::default() };
        let read = async |object: &mut Object| {
            let parts: BTreeSet<_> = object.kind.keys().iter().map(|key| key.part).collect();
            for part in parts.into_iter().filter(|part| !matches!(part, Part::Object | Part::Mirror)) {
                if file.is_none() || mentioned.contains(&(object.kind, comparison_key(&object.name), part)) {
                    let response = read_part(client, &object.path(), part, &query).await?;
                    object.parts.extend(response.map(|response| (part, response)));
                }
            }
            Ok(())
        };
        stream::iter(&mut self.objects).map(read).buffer_unordered(CONCURRENT_REQUESTS).try_collect().await
    }
}

/// `None` if the object has no such part.
pub(super) async fn read_part(
    client: &Client,
    object: &str,
    part: Part,
    query: &ReadQuery,
) -> Result<Option<Value>, ClientError> {
    match client.get(&format!("{object}{}", part.route()), query).await {
        Err(ClientError::Problem { problem, .. }) if problem.status == 404 => Ok(None),
        answer => answer?.json().map(Some),
    }
}

impl Object {
    pub fn path(&self) -> String {
        match self.kind {
            Kind::Alert => format!("{}/{}", self.kind.path(), self.name),
            kind => format!("{}/{}", kind.path(), self.id),
        }
    }

    /// Null if it is missing.
    pub fn part(&self, part: Part) -> &Value {
        self.parts.get(&part).unwrap_or(&Value::Null)
    }

    pub fn described(&self) -> String {
        describe(self.kind, &self.name, self.server.as_deref())
    }

    /// Whether someone has configured it, so that it belongs into a file.
    pub fn is_configured(&self) -> bool {
        match self.kind {
            Kind::Server => false,
            Kind::Alert => !super::export::has_default_settings(self),
            _ => self.part(Part::Object)["built_in"] != true,
        }
    }
}

impl Names {
    pub fn insert(&mut self, kind: Kind, id: u64, name: &str) {
        self.ids.insert((kind, comparison_key(name)), id);
        self.names.insert((kind, id), name.to_owned());
    }

    pub fn rename(&mut self, object: &Object, name: &str) {
        self.ids.remove(&(object.kind, comparison_key(&object.name)));
        self.insert(object.kind, object.id, name);
    }

    pub fn id(&self, kind: Kind, name: &str) -> Option<u64> {
        let by_id = || name.strip_prefix("id:")?.parse().ok();
        self.ids.get(&(kind, comparison_key(name))).copied().or_else(by_id)
    }

    /// An object that the caller may not read is named by its ID.
    pub fn name(&self, kind: Kind, id: u64) -> String {
        self.names.get(&(kind, id)).cloned().unwrap_or_else(|| format!("id:{id}"))
    }
}
