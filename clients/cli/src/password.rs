//! Passwords from a file, from standard input or from a prompt. There is no environment variable for them, because other programs
//! can read it.

use std::path::Path;

use bursar_wire::Password;

use crate::{
    Console,
    config::read_password,
    failure::{Failure, Next},
};

/// The current password of a user. `option` names the option for `file`.
pub(crate) fn current(file: Option<&Path>, option: &str, question: &str, console: &mut Console) -> Result<Password, Failure> {
    match from_file(file, console)? {
        Some(password) => Ok(password),
        None if console.interactive => console.password(question),
        None => Err(Failure::usage(format!("A password is required: set {option}."), Next::Help)),
    }
}

/// The password of a key, which can be empty. It is also empty if there is neither a file nor a terminal.
pub(crate) fn of_key(file: Option<&Path>, console: &mut Console) -> Result<Password, Failure> {
    match file.filter(|path| *path != Path::new("-")) {
        Some(path) if Password::new(&crate::config::read_private_text(path)?).expose().is_empty() => Ok(Password::new("")),
        Some(path) => read_password(path),
        None if console.interactive => console.password("Password of the key:"),
        None if file.is_some() => console.password_line(),
        None => Ok(Password::new("")),
    }
}

/// A new password, which is typed twice. `None` if nothing was typed, or if there is neither a file nor a terminal.
pub(crate) fn new(file: Option<&Path>, question: &str, console: &mut Console) -> Result<Option<Password>, Failure> {
    let password = match from_file(file, console)? {
        Some(password) => password,
        None if console.interactive => {
            let password = console.password(question)?;
            if password.expose().is_empty() {
                return Ok(None);
            }
            if console.password("Repeat the password:")? != password {
                return Err(Failure::usage("The two passwords differ.", Next::Help));
            }
            password
        }
        None => return Ok(None),
    };
    if !password.has_valid_length() {
        let (min, max) = (Password::CHARACTERS_MIN, Password::CHARACTERS_MAX);
        return Err(Failure::usage(format!("The new password must have {min} to {max} characters."), Next::Help));
    }
    Ok(Some(password))
}

/// The password in a file, or in the next line of standard input. On a terminal, `-` means a prompt.
fn from_file(file: Option<&Path>, console: &mut Console) -> Result<Option<Password>, Failure> {
    let Some(path) = file else { return Ok(None) };
    if path != Path::new("-") {
        return read_password(path).map(Some);
    }
    if console.interactive {
        return Ok(None);
    }
    let password = console.password_line()?;
    if password.expose().is_empty() {
        return Err(Failure::usage("The standard input contains no password.", Next::Help));
    }
    Ok(Some(password))
}
