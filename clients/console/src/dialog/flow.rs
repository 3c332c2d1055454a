//! Responds to the requests of a dialog: open it, preview the change, make it.

use bursar_domain::{Hash, hash::hex};
use bursar_wire::Fate;
use hyper::StatusCode;
use maud::{Markup, html};
use serde_json::Value;

use super::{
    Change, Dialog, Outcome, Preview, effects,
    form::{self, Form},
    input::{self, Input},
    refusals,
};
use crate::{
    context::Context,
    error::{Error, Result},
    response::{self, Response},
    routes::{Action, object_url},
    url::Parameters,
    view::frame,
};

const EARLIER_ATTEMPT: &str = "An earlier attempt from this dialog has reached the cluster, and may have made the change. Check \
    the history before you send it again. A secret from that attempt cannot be shown: create a new one.";

/// `submitted` is `None` if the dialog is being opened. The script gets only the dialog, other clients a whole page.
pub(crate) async fn respond(
    context: &Context,
    action: &'static Action,
    submitted: Option<&Parameters>,
    is_script: bool,
) -> Result<Response> {
    let show = |title: &str, content: Markup| {
        response::html(StatusCode::OK, if is_script { content } else { frame::around(context, title, &content) })
    };
    let dialog = build(context, action).await?;
    let mut inputs = Input::all(&dialog, submitted);
    let mut change = input::change(&dialog, &mut inputs);
    let is_valid = inputs.iter().all(|input| input.error.is_none());
    let adjusted = dialog.adjust.as_ref().map_or(Ok(()), |adjust| adjust(&mut change));
    // A command without an invalid value would do something else than the form says.
    let has_command = adjusted.is_ok() && inputs.iter().all(|input| input.error.is_none() || input.is_missing());
    let conflict = conflict(&inputs);
    let hidden = |name: &str| submitted.and_then(|form| form.get(name));
    // A change over that of another user needs a form that has shown it.
    let applies =
        hidden(form::STEP) == Some(form::APPLY) && conflict.as_deref().is_none_or(|shown| hidden(form::SEEN) == Some(shown));
    let new_key = hex::encode(&context.entropy.array::<16>());
    // With the same key, another attempt cannot make the change twice.
    let (mut key, mut preview) = (hidden(form::KEY).unwrap_or(&new_key), None);

    let error = match adjusted {
        _ if !is_valid => None,
        Err(error) => Some(error),
        Ok(()) if applies => match change.apply(context, key).await {
            Ok(response) => {
                let mut result = change.result.unwrap_or(response);
                if let Some(kept) = change.kept {
                    result["kept"] = kept;
                }
                return finish(context, &dialog, result, is_script, show);
            }
            Err(error) => {
                if is_final(&error) {
                    key = &new_key;
                }
                if error.code == "plan_stale" {
                    preview = build_preview(context, &dialog, &change).await.ok().flatten();
                }
                Some(if error.code == "request_key_reused" { Error::not_possible(EARLIER_ATTEMPT) } else { error })
            }
        },
        Ok(()) => match build_preview(context, &dialog, &change).await {
            Ok(built) => {
                preview = built;
                None
            }
            Err(error) => Some(error),
        },
    };
    let problem = error.filter(|error| !explain_at_field(error, &mut inputs));
    refusals::explain_further(context, &dialog, &mut inputs, &new_key).await;
    // An input that the user has not reached yet is no error.
    for input in inputs.iter_mut().filter(|input| !applies && input.is_missing() && !input.is_changed()) {
        input.error = None;
    }
    let command = Some(action.command()).filter(|name| has_command && !name.is_empty()).map(|name| change.command.text(name));
    let form = Form { context, action, dialog: &dialog, inputs, conflict, problem, preview, command, key };
    Ok(show(&dialog.title, form.render()))
}

/// Whether the ledger has answered, so that the same key would get the same refusal again.
fn is_final(error: &Error) -> bool {
    error.status().is_client_error() && error.fate.is_none_or(|fate| fate == Fate::Done)
}

async fn build(context: &Context, action: &Action) -> Result<Dialog> {
    context.require(action.permission)?;
    if !context.has_quorum {
        return Err(Error::not_possible("The cluster has no quorum, so the console is read-only. Nothing was sent."));
    }
    (action.build)(context).await
}

pub(super) async fn build_preview(context: &Context, dialog: &Dialog, change: &Change) -> Result<Option<Markup>> {
    Ok(match dialog.preview {
        Preview::DryRun => Some(effects(context, &change.dry_run(context).await?)),
        Preview::Custom(build) => Some(build(context, change).await?),
        Preview::None => None,
    })
}

/// A digest of the values that have changed since the dialog was opened, if there are any.
fn conflict(inputs: &[Input<'_>]) -> Option<String> {
    let outdated = inputs.iter().filter(|input| input.is_outdated());
    let values: Vec<_> = outdated.map(|input| (&input.field.pointer, input.field.initial_text())).collect();
    (!values.is_empty()).then(|| hex::encode(&Hash::of(format!("{values:?}").as_bytes()).0[..8]))
}

/// Shows a refusal at the input that has caused it. Returns `false` if there is none.
fn explain_at_field(error: &Error, inputs: &mut [Input<'_>]) -> bool {
    let cause = inputs.iter_mut().find_map(|input| Some((input.field.refusal(error)?, input)));
    cause.map(|(message, input)| input.error = Some(message)).is_some()
}

fn finish(
    context: &Context,
    dialog: &Dialog,
    body: Value,
    is_script: bool,
    show: impl Fn(&str, Markup) -> Response,
) -> Result<Response> {
    let next = match &dialog.outcome {
        Outcome::Stay => None,
        Outcome::Go(url) => Some(url.clone()),
        Outcome::Open(kind) => body["id"].as_u64().and_then(|id| object_url(kind, id)),
        Outcome::Show(result) => return Ok(show(&dialog.title, form::result(dialog, &result(context, body)?))),
    };
    if !is_script {
        return Ok(response::redirect(&next.as_ref().unwrap_or(&dialog.back).href()));
    }
    Ok(show("", html! { div #done data-next=[next.map(|url| url.href())] { "Done: " (dialog.title) } }))
}
