//! Finds all refusals of a form. The API names one at a time, so further dry runs go without the inputs that are invalid.

use bursar_domain::FieldFault;

use super::{
    Dialog, Preview,
    flow::build_preview,
    input::{self, Input},
};
use crate::{context::Context, error::Error};

/// Adds the errors of the inputs that the first refusal has hidden.
pub(super) async fn explain_further(context: &Context, dialog: &Dialog, inputs: &mut [Input<'_>], unused_name: &str) {
    let mut is_reset: Vec<_> = inputs.iter().map(|input| input.error.is_some()).collect();
    if matches!(dialog.preview, Preview::None) || !is_reset.contains(&true) {
        return;
    }
    while inputs.iter().zip(&is_reset).any(|(input, is_reset)| input.is_changed() && !is_reset) {
        let mut rest = inputs.to_vec();
        rest.iter_mut().zip(&is_reset).filter(|(_, is_reset)| **is_reset).for_each(|(input, _)| input.reset(unused_name));
        // The API would only say that it is missing.
        if rest.iter().zip(&*inputs).any(|(reset, input)| reset.is_missing() && !input.is_changed()) {
            return;
        }
        let Some(error) = refusal(context, dialog, &mut rest).await else { return };
        let cause = inputs.iter().enumerate().find_map(|(index, input)| Some((index, input.field.refusal(&error)?)));
        let Some((index, message)) = cause.filter(|(index, _)| inputs[*index].is_changed() && !is_reset[*index]) else { return };
        is_reset[index] = true;
        inputs[index].error = (!depends_on_other_fields(&error)).then_some(message);
    }
}

async fn refusal(context: &Context, dialog: &Dialog, inputs: &mut [Input<'_>]) -> Option<Error> {
    let mut change = input::change(dialog, inputs);
    match dialog.adjust.as_ref().map_or(Ok(()), |adjust| adjust(&mut change)) {
        Ok(()) => build_preview(context, dialog, &change).await.err(),
        Err(error) => Some(error),
    }
}

/// Such a refusal may exist only because another input was reset.
fn depends_on_other_fields(error: &Error) -> bool {
    let faults = [
        FieldFault::ThresholdsCrossed,
        FieldFault::SecretRequired,
        FieldFault::ClientSecretRequired,
        FieldFault::Unencrypted,
        FieldFault::NotHttps,
    ];
    error.errors.iter().any(|error| faults.iter().any(|fault| error.detail == fault.to_string()))
}
