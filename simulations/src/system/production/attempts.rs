//! Requests of an operator, whose caller decides what a failure means.

use std::error::Error;

use bursar_wire::client::Client;
use bursar_wire::query::ListQuery;
use serde::de::DeserializeOwned;

pub(super) type Attempt<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// The objects of a list. A simulated fleet needs only one page.
pub(super) async fn list<T: DeserializeOwned>(client: &Client, path: &str, filter: Option<&str>) -> Attempt<Vec<T>> {
    let query = ListQuery { filter: filter.map(str::to_owned), limit: Some(1_000), ..ListQuery::default() };
    Ok(client.page(path, &query).await?.items)
}
