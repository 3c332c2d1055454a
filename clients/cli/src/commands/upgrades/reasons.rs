//! Checks and storage servers with a reason, as in `--accept server_online='its disk fails'`.

use crate::commands::parse_reason;

/// A check to accept or a storage server to exclude, with the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WithReason {
    pub subject: String,
    pub reason: String,
}

pub(super) fn parse(text: &str) -> Result<WithReason, String> {
    match text.split_once('=').map(|(subject, reason)| (subject.trim(), reason.trim())) {
        Some((subject, reason)) if !subject.is_empty() && !reason.is_empty() => {
            Ok(WithReason { subject: subject.to_owned(), reason: parse_reason(reason)? })
        }
        _ => Err("must contain a reason, which is recorded, as in NAME='the reason'".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_is_required() {
        let parsed = parse("store-1=disk = full").unwrap();
        assert_eq!((parsed.subject.as_str(), parsed.reason.as_str()), ("store-1", "disk = full"));
        for wrong in ["", "store-1", "store-1=", "store-1= ", "=full"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
