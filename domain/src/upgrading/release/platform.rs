//! Which file of a release fits a machine.

/// The platform of files that work everywhere.
pub const ALL_OPERATING_SYSTEMS: &str = "all operating systems";

/// Selects the platform that fits a machine best among the `platforms` that a release has files for. `machine` is the platform as
/// machines report it, `ARCH-OS`, for example `x86_64-linux`.
///
/// Publishers choose the names, so case is ignored. Architecture and operating system, in either order, take precedence over the
/// operating system alone, and that over [`ALL_OPERATING_SYSTEMS`].
pub fn matching_platform<'p>(machine: &str, platforms: impl IntoIterator<Item = &'p str>) -> Option<&'p str> {
    let (architecture, system) = machine.rsplit_once('-').unwrap_or(("", machine));
    let alias = if system.eq_ignore_ascii_case("macos") { "mac" } else { system };
    let accepted = [machine, &format!("{system}-{architecture}"), system, alias, ALL_OPERATING_SYSTEMS];
    let rank = |platform: &str| accepted.iter().position(|accepted| accepted.eq_ignore_ascii_case(platform));
    let ranked = platforms.into_iter().filter_map(|platform| Some((rank(platform)?, platform)));
    ranked.min_by_key(|(rank, _)| *rank).map(|(_, platform)| platform)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_specific_platform_takes_precedence() {
        // Each name fits better than those before it.
        let names = ["Windows", "aarch64-linux", "all operating systems", "Linux", "Linux-x86_64", "X86_64-Linux"];
        for count in 3..=names.len() {
            let offered = names[..count].iter().copied();
            assert_eq!(matching_platform("x86_64-linux", offered), Some(names[count - 1]));
        }
        assert_eq!(matching_platform("x86_64-linux", ["Windows", "aarch64-linux"]), None);
    }

    #[test]
    fn macos_is_also_called_mac() {
        assert_eq!(matching_platform("aarch64-macos", ["Linux", "Mac"]), Some("Mac"));
    }

    #[test]
    fn platform_without_architecture_is_accepted() {
        assert_eq!(matching_platform("linux", ["all operating systems", "Linux"]), Some("Linux"));
        assert_eq!(matching_platform("Mac", ["Linux", "All operating systems"]), Some("All operating systems"));
        assert_eq!(matching_platform("linux", ["x86_64-linux"]), None);
    }
}
