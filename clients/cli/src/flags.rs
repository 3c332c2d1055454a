//! Translates field names of the API into command line flags.

use bursar_wire::{durations, problem::FieldError, sizes};

/// Formats a field error with the flag that caused it.
pub(crate) fn describe_error(error: &FieldError) -> String {
    let flag = flag(&error.pointer);
    let range = range_with_unit(error).filter(|_| !flag.ends_with("-ms"));
    format!("{flag} {}", range.as_ref().unwrap_or(&error.detail))
}

/// A range in the unit of the option. The name of a field ends with its unit.
pub(crate) fn range_with_unit(error: &FieldError) -> Option<String> {
    let (min, max) = error.detail.strip_prefix("must be from ")?.split_once(" to ")?;
    let show: fn(u64) -> String = match error.pointer.rsplit_once('_')?.1 {
        "seconds" => durations::display,
        "ms" => |ms| durations::display(ms / 1_000),
        "bytes" => sizes::display,
        "second" => |bytes| format!("{}/s", sizes::display(bytes)),
        "percent" => |percent| format!("{percent} %"),
        "days" => |days| format!("{days} d"),
        _ => return None,
    };
    Some(format!("must be from {} to {}", show(min.parse().ok()?), show(max.parse().ok()?)))
}

/// The accepted forms of an option, as a hint after an invalid value.
pub(crate) fn accepted_forms(pointer: &str) -> Option<&'static str> {
    match pointer {
        "?as_of" => Some("--as-of accepts a revision (42 or 1-42), a time (2031-05-17T08:30:00Z) or an age (90m, 2h or 1d)."),
        "?filter" => Some("--filter accepts field=value, or field~value for a substring. The next command lists the fields."),
        "/expires_at" | "/expires_in_seconds" => Some("It must expire in the future, and not later than the token in use."),
        "/max_age_seconds" => Some("--max-age accepts 1 second to 100 years, as in 90d."),
        "/max_bytes" => Some("--max-size accepts 1 MiB to 1 PiB, as in 10GiB."),
        "/warning_seconds" => Some("--warn-after must not be later than --critical-after, unless that is 0."),
        "/delay_ms" => Some("--delay accepts 0 to 30 days, as in 60s."),
        "/reminder_ms" => Some("--reminder accepts 1 minute to 30 days, as in 4h, or 0 for never."),
        "/threshold_ms" => {
            Some("--threshold accepts 1 second to 30 days, for the kinds that `bursar alert settings` shows with one.")
        }
        _ => None,
    }
}

/// The flag for a JSON pointer into a request body, or for a query parameter after a `?`.
fn flag(pointer: &str) -> String {
    match pointer {
        "/name" => "the name".into(),
        "/level" => "the level".into(),
        "/revision" => "the revision".into(),
        "/manifest" => "the manifest".into(),
        "/signature" => "the signature".into(),
        "/provider" => "the provider".into(),
        "/reason" => "the reason".into(),
        "/check" => "the check".into(),
        "/groups" => "the group".into(),
        "/new_second_factor/code" => "the code".into(),
        "/client_secret" => "--client-secret-file".into(),
        "/device_client_secret" => "--device-client-secret-file".into(),
        "/confirmation_seconds" => "--confirmation".into(),
        "/parameters" => "--parameter".into(),
        "/options/pause_seconds" => "--pause".into(),
        "/options/finalize_after_seconds" => "--finalize-after".into(),
        "/expires_in_seconds" => "--expires-in".into(),
        "/balancing/allowed_variance_percent" => "--allowed-variance".into(),
        _ if pointer.split('/').any(|part| part == "window") => "--window".into(),
        "/balancing/rate_bytes_per_second" => "--rate".into(),
        "/target" => "--mirror-to".into(),
        "/rate_bytes_per_second" => "--mirror-rate".into(),
        "/lag_limit_seconds" => "--mirror-lag-limit".into(),
        "/balancing/enabled" => "--balancing".into(),
        "/free_space/warning_percent" => "--free-space-warning".into(),
        "/free_space/critical_percent" => "--free-space-critical".into(),
        "/connection_string" => "the connection string".into(),
        "/for_seconds" => "--for".into(),
        "/max_age_seconds" => "--max-age".into(),
        "/max_bytes" => "--max-size".into(),
        "/quota_bytes" => "--quota".into(),
        "/warning_seconds" => "--warn-after".into(),
        "/critical_seconds" => "--critical-after".into(),
        "/trash_seconds" => "--trash".into(),
        "/weeks" => "the weeks of --restore-points".into(),
        "/months" => "the months of --restore-points".into(),
        "/credential" => "the credential".into(),
        "/cleanup_delay_seconds" => "--cleanup-delay".into(),
        "/move_timeout_seconds" => "--move-timeout".into(),
        "/successor" | "/successor_store_point" | "/successor_server" => "the successor".into(),
        "/ids" => "the list of alerts".into(),
        "/delay_ms" | "/reminder_ms" | "/threshold_ms" => format!("--{}", pointer[1..].trim_end_matches("_ms")),
        "/addresses" => "--to".into(),
        "/roles" => "--role".into(),
        "/url" => "--webhook-url".into(),
        "/secret" => "the secret".into(),
        "/routing_key" | "/authorization" => format!("--{}-file", pointer[1..].replace('_', "-")),
        "/wave_ms" => "--wave-duration".into(),
        "/failure_percent" => "--failure-limit".into(),
        "/heartbeat_seconds" => "--heartbeat".into(),
        "/ca_certificate" => "the CA file".into(),
        "/channels" => "the list of channels".into(),
        "/grants" => "--grant".into(),
        "/password" | "/new_password" => "the password".into(),
        "/permissions" => "--allow or --deny".into(),
        "?permission" => "the permission".into(),
        _ if pointer.starts_with("/accept/") => "--accept".into(),
        _ => {
            let field = pointer.rsplit(['/', '?']).next().unwrap_or(pointer);
            format!("--{}", field.replace('_', "-"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_has_the_unit_of_the_option() {
        let described = |pointer, detail| describe_error(&FieldError::new(pointer, detail));
        assert_eq!(described("/heartbeat_seconds", "must be from 1 to 86400"), "--heartbeat must be from 1 s to 1 d");
        assert_eq!(
            described("/free_space/warning_percent", "must be from 1 to 99"),
            "--free-space-warning must be from 1 % to 99 %"
        );
    }

    #[test]
    fn field_error_names_the_flag() {
        for (pointer, expected) in [
            ("/expected_latency_ms", "--expected-latency-ms must be valid"),
            ("/balancing/window/from", "--window must be valid"),
            ("/balancing/concurrency", "--concurrency must be valid"),
            ("/free_space/critical_percent", "--free-space-critical must be valid"),
            ("/name", "the name must be valid"),
            ("/connection_string", "the connection string must be valid"),
            ("/quota_bytes", "--quota must be valid"),
            ("?as_of", "--as-of must be valid"),
            ("/grants", "--grant must be valid"),
            ("/signature", "the signature must be valid"),
            ("/options/parallel", "--parallel must be valid"),
            ("/options/pause_seconds", "--pause must be valid"),
            ("/accept/1/check", "--accept must be valid"),
        ] {
            assert_eq!(describe_error(&FieldError::new(pointer, "must be valid")), expected);
        }
    }
}
