//! The options of `bursar destination edit` for mirrors.

use bursar_wire::{
    client::{Answer, Change},
    destinations::{Destination, EditDestination},
    durations,
    mirrors::{MirrorSettings, SetMirror},
    page::DryRun,
    sizes::SizeLimit,
};
use clap::Args;

use super::{parse_rate, rate_text, window_text};
use crate::{
    commands::{archives::views::name_or_id, parse_span},
    failure::{Exit, Failure, Next},
    object::ApiObject,
    options::EditOptions,
    session::{Session, effect_of_edit},
    window::TypedWindow,
};

#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
pub struct MirrorOptions {
    /// ID or name of the destination that keeps a second copy of each archive
    #[arg(long, value_name = "DESTINATION")]
    mirror_to: Option<String>,
    /// Stop mirroring; the mirrors expire
    #[arg(long, conflicts_with_all = ["mirror_to", "mirror_rate", "mirror_window", "mirror_lag_limit"])]
    no_mirror: bool,
    /// Rate limit for all mirrors together per second, for instance 50MB, or unlimited; a number without a unit means bytes
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    mirror_rate: Option<SizeLimit>,
    /// Daily time window for copying to the mirrors, as in 22:00-06:00 (UTC) or "9-17 Europe/Berlin", or always
    #[arg(long, value_name = "SPAN", value_parser = TypedWindow::parse)]
    mirror_window: Option<TypedWindow>,
    /// Lag of a mirror at which an alert fires, for instance 6h
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    mirror_lag_limit: Option<u32>,
}

impl MirrorOptions {
    /// Changes the mirroring, and then the `other` settings. These are two requests.
    pub(super) async fn edit(
        &self,
        session: &mut Session<'_>,
        reference: &str,
        other: &EditDestination,
        mut options: EditOptions,
    ) -> Result<(), Failure> {
        if *self == Self::default() {
            return session.edit::<Destination>(reference, other, &options).await;
        }
        let before: Destination = session.find(reference).await?;
        let answer = self.change(session, &before, &options).await?;
        let has_other = *other != EditDestination::default();
        if options.change.dry_run {
            session.show_dry_run(&answer)?;
        } else if !has_other {
            let after = session.client.get(&before.api_path(), &()).await?;
            return session.show_changed::<Destination>(&after, false, effect_of_edit(&before, &after, "changed"));
        } else {
            // The first request has checked it, and changed the ETag.
            options.if_match = None;
        }
        if !has_other {
            return Ok(());
        }
        options.change.idempotency_key.iter_mut().for_each(|key| key.push_str("/2"));
        let edited = session.edit_found(&before, other, &options).await;
        edited.map_err(|failure| if options.change.dry_run { failure } else { failure.with_detail("The mirroring was changed.") })
    }

    async fn change(&self, session: &mut Session<'_>, before: &Destination, options: &EditOptions) -> Result<Answer, Failure> {
        let request = if self.no_mirror { None } else { Some(self.request(session, before).await?) };
        let (path, client) = (format!("{}/mirror", before.api_path()), session.client.clone());
        let send = async |change| match &request {
            Some(request) => client.put(&path, request, change).await,
            None => client.delete(&path, change).await,
        };
        // The request repeats the other settings, so it must not undo a concurrent change. With a key, a repetition must be the
        // same request.
        let is_computed = request.is_some() && before.mirror.is_some() && options.change.idempotency_key.is_none();
        let if_match = options.if_match.clone().or_else(|| is_computed.then(|| before.etag.clone()));
        let change = Change { if_match, ..options.change() };
        if change.dry_run {
            return Ok(send(change).await?);
        }
        let preview = send(Change { dry_run: true, ..change.clone() }).await?.json::<DryRun>()?;
        let answer = send(change).await.map_err(Failure::from).map_err(|failure| match failure.exit {
            Exit::OutcomeUnknown if is_computed => failure.with_hint("Repeat the command without --idempotency-key."),
            _ => failure,
        })?;
        session.show_warnings(&preview.warnings)?;
        Ok(answer)
    }

    async fn request(&self, session: &Session<'_>, before: &Destination) -> Result<SetMirror, Failure> {
        let (named, former) = (session.find_optional::<Destination>(self.mirror_to.as_deref()).await?, before.mirror.as_ref());
        let target = named.or(former.map(|former| former.target)).ok_or_else(|| {
            Failure::usage(format!("The {} is not mirrored.", before.described()), Next::Help).with_hint("Add --mirror-to.")
        })?;
        Ok(SetMirror {
            target,
            rate_bytes_per_second: self.mirror_rate.map_or(former.and_then(|it| it.rate_bytes_per_second), |limit| limit.0),
            window: self.mirror_window.as_ref().map_or_else(|| former?.window.clone(), TypedWindow::restriction),
            lag_limit_seconds: self.mirror_lag_limit.or(former.map(|former| former.lag_limit_seconds)),
        })
    }
}

pub(super) fn target(settings: &MirrorSettings) -> String {
    format!("to {}", name_or_id(settings.target, &settings.target_name))
}

pub(super) fn details(settings: Option<&MirrorSettings>) -> Vec<(&'static str, String)> {
    let Some(settings) = settings else { return vec![("mirror", "none".to_owned())] };
    vec![
        ("mirror", target(settings)),
        ("  window", window_text(settings.window.as_ref())),
        ("  rate", rate_text(settings.rate_bytes_per_second)),
        ("  lag limit", durations::display(settings.lag_limit_seconds.into())),
    ]
}
