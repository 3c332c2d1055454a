//! The account of the signed-in user.

use bursar_wire::Password;
use hyper::Method;

use crate::{
    context::Context,
    dialog::{Dialog, Field},
    error::Result,
    routes::{Action, Area},
};

pub(super) const AREA: Area = Area { routes: &[], actions: &[&CHANGE_PASSWORD] };

pub(crate) const CHANGE_PASSWORD: Action =
    Action::new("change-password", "Change password", |context| Box::pin(change_password(context)))
        .covers(&[("change_password", "user password")]);

async fn change_password(_: &Context) -> Result<Dialog> {
    // A dry run while the user is still typing would count as a failed sign-in.
    Ok(Dialog::new("Change password", Method::POST, "session/password", "/")
        .description("All your other sessions end.")
        .field(Field::password("/password", "Current password").required().refused_as(&["sign_in_refused"]))
        .field(password_field("/new_password", "New password").required())
        .without_preview())
}

/// A field for a new password.
pub(super) fn password_field(pointer: &str, label: &str) -> Field {
    Field::password(pointer, label).help(format!("{} to {} characters.", Password::CHARACTERS_MIN, Password::CHARACTERS_MAX))
}
