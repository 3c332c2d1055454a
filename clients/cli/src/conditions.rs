//! Filter conditions. The API compares referenced objects by ID, and switches as `true` and `false`. The command line also
//! accepts the names of objects and other spellings of a switch.

use crate::{
    commands::{alerts, find_id, find_removed_id, parse_switch},
    failure::{Exit, Failure, Next},
    fields::{Values, values_of},
    object::ApiObject,
    options::VersionOptions,
    session::Session,
};

impl Session<'_> {
    /// Converts a condition on the list of `N` for the API. Unknown fields and values stay as they are, so that the API reports
    /// the error.
    pub async fn condition<N: ApiObject>(
        &self,
        version: &VersionOptions,
        condition: Option<String>,
    ) -> Result<Option<String>, Failure> {
        let Some(condition) = condition else { return Ok(None) };
        // Only a condition on mirrors can be followed by another one.
        let Some((first, second)) = condition.split_once(',').filter(|(first, _)| first.starts_with("is_mirror")) else {
            return self.single_condition::<N>(version, condition).await.map(Some);
        };
        let first = self.single_condition::<N>(version, first.to_owned()).await?;
        Ok(Some(format!("{first},{}", self.single_condition::<N>(version, second.to_owned()).await?)))
    }

    async fn single_condition<N: ApiObject>(&self, version: &VersionOptions, condition: String) -> Result<String, Failure> {
        let equals = condition.split_once('=').filter(|(field, _)| !field.contains('~'));
        let Some((field, value)) = equals else { return Ok(condition) };
        let value = match values_of(N::FIELDS, field) {
            Some(Values::Reference) => self.number_of(version, field, value).await?,
            Some(Values::Switch) => parse_switch(value).map_or_else(|| value.to_owned(), |is_on| is_on.to_string()),
            // Tables show some values with spaces.
            Some(Values::OneOf(values)) if values.contains(&value.replace(' ', "_").as_str()) => value.replace(' ', "_"),
            _ if field == "subject" => {
                check_alert_subject(value)?;
                self.subject(version, value).await?
            }
            _ => return Ok(condition),
        };
        Ok(format!("{field}={value}"))
    }

    /// Converts the subject of an alert, for instance `server:ark` to `server:3`.
    pub async fn subject(&self, version: &VersionOptions, subject: &str) -> Result<String, Failure> {
        let Some((kind, reference)) = subject.split_once(':') else { return Ok(subject.to_owned()) };
        Ok(format!("{kind}:{}", self.number_of(version, kind, reference).await?))
    }

    /// Like [`subject`](Self::subject), for an object that may have been removed.
    pub async fn past_object(&self, version: &VersionOptions, object: &str) -> Result<String, Failure> {
        let Some((kind, reference)) = object.split_once(':') else { return Ok(object.to_owned()) };
        let current = self.number_of(version, kind, reference).await;
        let failure = match current {
            Err(failure) if failure.exit == Exit::NotFound => failure,
            current => return Ok(format!("{kind}:{}", current?)),
        };
        let removed = find_removed_id(self, version, kind, reference).await?;
        removed.map(|id| format!("{kind}:{id}")).ok_or(failure)
    }

    /// The ID of a referenced object. A number is always an ID, even if an object has it as its name.
    async fn number_of(&self, version: &VersionOptions, kind: &str, reference: &str) -> Result<String, Failure> {
        if reference.is_empty() || reference.parse::<u64>().is_ok() {
            return Ok(reference.to_owned());
        }
        let id = find_id(self, version, kind, reference).await?;
        Ok(id.map_or_else(|| reference.to_owned(), |id| id.to_string()))
    }
}

/// Rejects a subject that no alert can have. The API compares subjects as text, and would return an empty list.
fn check_alert_subject(subject: &str) -> Result<(), Failure> {
    let is_valid = |(kind, name): (&str, &str)| alerts::SUBJECTS.contains(&kind) && !name.is_empty();
    if subject.split_once(':').is_some_and(is_valid) {
        return Ok(());
    }
    let message = format!("Invalid filter “subject={subject}”: the subject must be KIND:NAME, for example server:store-1.");
    Err(Failure::usage(message, Next::Help).with_hint(format!("KIND is one of {}.", alerts::SUBJECTS.join(", "))))
}
