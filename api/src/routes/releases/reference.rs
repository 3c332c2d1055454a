//! References to releases and their files in paths.

use axum::{
    extract::{FromRequestParts, RawPathParams},
    http::request::Parts,
};
use bursar_domain::{
    ReleaseId, State, Version,
    release::{File, Release},
};
use bursar_wire::FieldError;

use crate::http::{failure::Failure, parsing::abridged};

/// A release in a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::routes) enum ReleaseRef {
    Number(ReleaseId),
    /// Written with at least one dot, so that it differs from a number.
    Version(Version),
}

/// A file of a release in a path.
pub(super) struct FileRef {
    release: ReleaseRef,
    name: String,
}

impl ReleaseRef {
    pub(in crate::routes) fn parse(text: &str) -> Option<Self> {
        if text.contains('.') {
            return text.parse().ok().map(Self::Version);
        }
        text.parse().ok().map(ReleaseId).map(Self::Number)
    }

    pub(super) fn look_up<'s>(&self, state: &'s State) -> Option<&'s Release> {
        let found = match self {
            Self::Number(id) => state.releases().get(*id),
            Self::Version(version) => state.releases().find(version),
        };
        found.map(|release| &**release)
    }

    /// The release, or an error if it does not exist.
    pub(in crate::routes) fn find<'s>(&self, state: &'s State) -> Result<&'s Release, Failure> {
        self.look_up(state).ok_or_else(|| match self {
            Self::Number(id) => Failure::not_found((*id).into(), state),
            Self::Version(version) => Failure::no_such_version(version, state),
        })
    }
}

impl FileRef {
    /// The file, or an error if it does not exist.
    pub(super) fn find<'s>(&self, state: &'s State) -> Result<&'s File, Failure> {
        let release = self.release.find(state)?;
        let file = release.terms.files.iter().find(|file| file.name.as_str() == self.name);
        file.ok_or_else(|| Failure::no_such_file(&self.name, release))
    }
}

impl<S: Send + Sync> FromRequestParts<S> for ReleaseRef {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Failure> {
        let text = parameter("id", parts, state).await?;
        Self::parse(&text).ok_or_else(|| {
            let reason = format!("is “{}”; it must be a number or a version, for example 7 or 4.3.5", abridged(&text));
            Failure::malformed_part(FieldError::new("/id", reason))
        })
    }
}

impl<S: Send + Sync> FromRequestParts<S> for FileRef {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Failure> {
        let release = ReleaseRef::from_request_parts(parts, state).await?;
        Ok(Self { release, name: parameter("name", parts, state).await? })
    }
}

/// A parameter of the path, decoded.
async fn parameter<S: Send + Sync>(name: &str, parts: &mut Parts, state: &S) -> Result<String, Failure> {
    let parameters = RawPathParams::from_request_parts(parts, state).await.ok();
    let value = parameters.as_ref().and_then(|parameters| parameters.iter().find(|(known, _)| *known == name));
    value.map(|(_, value)| value.to_owned()).ok_or_else(|| Failure::no_such_path(&abridged(parts.uri.path())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_is_a_number_or_a_version_with_a_dot() {
        assert_eq!(ReleaseRef::parse("12"), Some(ReleaseRef::Number(ReleaseId(12))));
        let version = |text: &str| ReleaseRef::Version(text.parse().expect("a version"));
        assert_eq!(ReleaseRef::parse("4.3.5"), Some(version("4.3.5")));
        assert_eq!(ReleaseRef::parse("12.0"), Some(version("12")));
        for wrong in ["", "x", "-1", " 4.3.5", "4.3. 5", "4.3.x", "v4.3"] {
            assert_eq!(ReleaseRef::parse(wrong), None, "{wrong}");
        }
    }
}
