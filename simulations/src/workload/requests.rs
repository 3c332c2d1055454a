//! The requests that all clients build their operations from.

use bursar_wire::client::{self, Answer, Client, ClientError};
use bursar_wire::page::Page;
use bursar_wire::query::ListQuery;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Claim, OperationOutcome, Worker, request};

impl Worker {
    /// Sends an invalid write, which must be refused and leave no record.
    pub(super) async fn send_refused(
        &mut self,
        send: impl AsyncFnOnce(&Client, client::Change) -> Result<Answer, ClientError>,
    ) -> OperationOutcome {
        let key = self.next_key();
        self.shared.claims().push(Claim::Invalid { request: request(&key) });
        let outcome = self.send_write(send).await;
        self.must_be_refused(&key, outcome)
    }

    pub(super) fn must_be_refused(&self, key: &str, outcome: OperationOutcome) -> OperationOutcome {
        self.shared.claims().push(Claim::MustBeRefused { request: request(key), outcome: outcome.clone() });
        outcome
    }

    pub(super) async fn delete(&mut self, path: &str) -> OperationOutcome {
        self.send_write(async |client, change| client.delete(path, change).await).await
    }

    pub(super) async fn act(&mut self, path: &str) -> Result<(), OperationOutcome> {
        self.send_write(async |client, change| client.act(path, change).await).await.into_result()
    }

    pub(super) async fn list<T: DeserializeOwned>(&self, path: &str, filter: &str) -> Result<Page<T>, ClientError> {
        let response = self.client.get(path, &ListQuery { filter: Some(filter.to_owned()), ..ListQuery::default() }).await;
        self.shared.check_response(&response);
        response?.json()
    }

    /// Sends a write that the checks know from the journal alone.
    pub(super) async fn send_write(
        &mut self,
        send: impl AsyncFnOnce(&Client, client::Change) -> Result<Answer, ClientError>,
    ) -> OperationOutcome {
        let change = self.next_change();
        let response = send(&self.client, change).await;
        self.outcome_of(response)
    }

    /// The options of the next write, with its own idempotency key.
    pub(super) fn next_change(&mut self) -> client::Change {
        let request_id = Some(self.next_key());
        self.writes_sent += 1;
        client::Change { request_id, ..client::Change::default() }
    }

    pub(super) fn next_name(&self) -> String {
        format!("of client {}, {}", self.number, self.writes_sent)
    }

    pub(super) fn next_key(&self) -> String {
        format!("client-{}-write-{}", self.number, self.writes_sent)
    }

    pub(super) fn outcome_of(&self, response: Result<Answer, ClientError>) -> OperationOutcome {
        self.shared.check_response(&response);
        response.map_or_else(OperationOutcome::of, |_| OperationOutcome::Done)
    }

    /// Creates an object, and returns it as the response shows it.
    pub(super) async fn create_object<T: DeserializeOwned>(
        &mut self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, OperationOutcome> {
        let client = self.client.clone();
        self.create_object_with(&client, path, body).await
    }

    /// Like [`create_object`](Self::create_object), with another client.
    pub(super) async fn create_object_with<T: DeserializeOwned>(
        &mut self,
        client: &Client,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, OperationOutcome> {
        let change = self.next_change();
        let response = client.post(path, body, change).await;
        self.shared.check_response(&response);
        response.and_then(|answer| answer.json()).map_err(OperationOutcome::of)
    }

    pub(super) async fn put(&mut self, path: &str, body: Value) -> Result<(), OperationOutcome> {
        self.send_write(async |client, change| client.put(path, &body, change).await).await.into_result()
    }

    pub(super) async fn patch(&mut self, path: &str, body: Value) -> Result<(), OperationOutcome> {
        self.send_write(async |client, change| client.patch(path, &body, change).await).await.into_result()
    }
}
