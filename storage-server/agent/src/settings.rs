//! The settings of a storage server: `bursar.toml` in its data directory. Operators may edit them.

use std::{
    num::{NonZeroU32, NonZeroU64},
    time::Duration,
};

use bursar_archives::scheduler::ScrubPace;
use bursar_domain::text::{self, Name};
use bursar_installer::UpgradeSettings;
use bursar_net::{Address, CheckedSettings};
use serde::{Deserialize, Serialize};

/// The settings of a storage server, without those of upgrades and of the certificate for devices. Unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The name that the server proposes when it joins.
    pub name: String,
    /// The listening addresses.
    pub listen: Listen,
    /// The addresses under which other machines reach this server.
    pub advertised: Advertised,
    #[serde(default, skip_serializing_if = "AuthoritySettings::is_empty")]
    pub authority: AuthoritySettings,
    #[serde(default, skip_serializing_if = "ScrubSettings::is_default")]
    pub scrub: ScrubSettings,
}

impl Settings {
    /// The address under which devices reach the device port, if the server has one.
    pub fn device_address(&self) -> Option<Address> {
        let port = self.listen.devices.as_ref()?.port();
        self.advertised.devices.clone().or_else(|| Address::new(self.advertised.primary.host(), port).ok())
    }
}

/// The verification of stored objects in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ScrubSettings {
    /// The read rate on each store point.
    pub rate_bytes_per_second: NonZeroU64,
    /// The time from the start of one round to the start of the next.
    pub interval_seconds: NonZeroU32,
}

impl Default for ScrubSettings {
    fn default() -> Self {
        Self {
            rate_bytes_per_second: const { NonZeroU64::new(8 << 20).expect("it is not 0") },
            interval_seconds: const { NonZeroU32::new(7 * 86_400).expect("it is not 0") },
        }
    }
}

impl ScrubSettings {
    pub(crate) fn pace(&self) -> ScrubPace {
        ScrubPace {
            interval: Duration::from_secs(self.interval_seconds.get().into()),
            bytes_per_second: self.rate_bytes_per_second.get(),
            is_rate_fixed: self.rate_bytes_per_second != Self::default().rate_bytes_per_second,
        }
    }

    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// How a storage server finds the authority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AuthoritySettings {
    /// Control addresses of authority nodes, tried in turn with those that the server has received.
    pub addresses: Vec<Address>,
}

impl AuthoritySettings {
    fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }
}

/// The listening addresses of a storage server, each with its own port. Other machines reach `peer` and `transfer` with these
/// port numbers at the hosts of the advertised addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listen {
    /// Port for probes of the port that authority nodes use among themselves, by default 4283.
    pub peer: Address,
    /// Port for archive transfers, by default 4286.
    pub transfer: Address,
    /// Port for requests from the authority, by default 4288.
    pub control: Address,
    /// Port for devices, conventionally 4287. Without it, devices use the transfer port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub devices: Option<Address>,
}

/// The addresses under which other machines reach a storage server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Advertised {
    /// The address of the control port to try first.
    pub primary: Address,
    /// The address to try if the primary one does not answer.
    pub secondary: Option<Address>,
    /// The address of the device port, by default the host of `primary` with the port of [`Listen::devices`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub devices: Option<Address>,
}

/// Invalid or contradictory settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsFault {
    #[error("invalid server name {0:?}: use 1 to 128 characters without control characters or leading or trailing blanks")]
    Name(String),
    /// An advertised address that means all interfaces.
    #[error("invalid advertised address {0}: use the host name or IP address under which other machines reach this server")]
    Unspecified(Address),
    #[error("invalid port 0 in {0}: use a fixed port, by default 4283, 4286 and 4288")]
    NoPort(Address),
    /// Two of the listening addresses have the same port.
    #[error("{0} and {1} have the same port: the peer, transfer, control and device ports must differ")]
    SamePort(Address, Address),
    #[error("{0} is both the primary and the secondary address: change or remove the secondary address")]
    SameAddress(Address),
    #[error("cannot connect to {0} in authority.addresses: use advertised.control from the settings of an authority node")]
    AuthorityAddress(Address),
    #[error("{0} is advertised for devices, but there is no device port: set listen.devices, or remove advertised.devices")]
    NoDevicePort(Address),
}

impl CheckedSettings for Settings {
    type Fault = SettingsFault;

    const OTHER_TABLES: &'static [&'static str] = &[UpgradeSettings::TABLE, "device_certificate"];

    fn check(&self) -> Result<(), SettingsFault> {
        let Self { name, listen, advertised: Advertised { primary, secondary, devices }, authority, scrub: _ } = self;
        let listening: Vec<_> = [&listen.peer, &listen.transfer, &listen.control].into_iter().chain(&listen.devices).collect();
        if Name::parse("name", name).is_err() {
            return Err(SettingsFault::Name(name.clone()));
        }
        let advertised = || [primary].into_iter().chain(secondary).chain(devices);
        if let Some(address) = advertised().find(|address| address.is_unspecified()) {
            return Err(SettingsFault::Unspecified(address.clone()));
        }
        if let Some(address) = advertised().chain(listening.iter().copied()).find(|address| address.port() == 0) {
            return Err(SettingsFault::NoPort(address.clone()));
        }
        for (index, &one) in listening.iter().enumerate() {
            if let Some(&other) = listening[index + 1..].iter().find(|other| other.port() == one.port()) {
                return Err(SettingsFault::SamePort(one.clone(), other.clone()));
            }
        }
        if let (Some(address), None) = (devices, &listen.devices) {
            return Err(SettingsFault::NoDevicePort(address.clone()));
        }
        // The ledger would ignore it, and no archive could be created.
        if let Some(address) = self.device_address().filter(|address| text::Address::parse("", &address.to_string()).is_err()) {
            return Err(SettingsFault::Unspecified(address));
        }
        if secondary.as_ref() == Some(primary) {
            return Err(SettingsFault::SameAddress(primary.clone()));
        }
        if let Some(address) = authority.addresses.iter().find(|address| address.is_unspecified() || address.port() == 0) {
            return Err(SettingsFault::AuthorityAddress(address.clone()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "a panic shows the failing line")]

    use bursar_net::settings_to_toml;

    use super::*;

    fn settings() -> Settings {
        let address = |text: &str| text.parse().unwrap();
        Settings {
            name: "store-7".into(),
            listen: Listen {
                peer: address("[::]:4283"),
                transfer: address("[::]:4286"),
                control: address("[::]:4288"),
                devices: None,
            },
            advertised: Advertised {
                primary: address("store-7.example:4288"),
                secondary: Some(address("10.0.0.7:4288")),
                devices: None,
            },
            authority: Default::default(),
            scrub: Default::default(),
        }
    }

    #[test]
    fn valid_settings_are_accepted() {
        assert_eq!(settings().check(), Ok(()));
        let mut alone = settings();
        alone.advertised.secondary = None;
        assert_eq!(alone.check(), Ok(()));
        assert_eq!(toml::from_str::<Settings>(&settings_to_toml(&alone)).unwrap(), alone);
    }

    #[test]
    fn device_address_defaults_to_the_primary_host() {
        let (address, mut settings) = (|text: &str| -> Address { text.parse().unwrap() }, settings());
        assert_eq!(settings.device_address(), None);
        settings.listen.devices = Some(address("[::]:4287"));
        assert_eq!(settings.device_address(), Some(address("store-7.example:4287")));
        settings.advertised.devices = Some(address("backup.example:443"));
        assert_eq!((settings.device_address(), settings.check()), (Some(address("backup.example:443")), Ok(())));

        settings.listen.devices = Some(address("10.0.0.7:4286"));
        assert_eq!(settings.check(), Err(SettingsFault::SamePort(address("[::]:4286"), address("10.0.0.7:4286"))));
        settings.listen.devices = None;
        assert_eq!(settings.check(), Err(SettingsFault::NoDevicePort(address("backup.example:443"))));
    }

    #[test]
    fn scrub_settings_are_optional_and_positive() {
        let parse = |line| toml::from_str::<Settings>(&format!("{}\n[scrub]\n{line}", settings_to_toml(&settings())));
        let scrub = parse("interval_seconds = 1").unwrap().scrub;
        assert_eq!(scrub, ScrubSettings { interval_seconds: NonZeroU32::MIN, ..ScrubSettings::default() });
        assert!(parse("interval_seconds = 0").is_err() && parse("rate_bytes_per_second = 0").is_err());
    }

    #[test]
    fn invalid_settings_are_refused_with_a_remedy() {
        let address = |text: &str| -> Address { text.parse().unwrap() };
        let refused = |change: &dyn Fn(&mut Settings)| {
            let mut settings = settings();
            change(&mut settings);
            settings.check().unwrap_err()
        };
        for name in ["", " a", "a\n", &"n".repeat(129)] {
            assert_eq!(refused(&|settings| settings.name = name.into()), SettingsFault::Name(name.into()));
        }
        for any in ["0.0.0.0:4288", "[::]:4288", "[::ffff:0.0.0.0]:4288"].map(address) {
            assert_eq!(refused(&|settings| settings.advertised.primary = any.clone()), SettingsFault::Unspecified(any.clone()));
            let secondary = refused(&|settings| settings.advertised.secondary = Some(any.clone()));
            assert_eq!(secondary, SettingsFault::Unspecified(any));
        }
        let none = address("10.0.0.8:0");
        let unbound: [fn(&mut Settings, Address); 5] = [
            |settings, none| settings.advertised.primary = none,
            |settings, none| settings.advertised.secondary = Some(none),
            |settings, none| settings.listen.peer = none,
            |settings, none| settings.listen.transfer = none,
            |settings, none| settings.listen.control = none,
        ];
        for unbind in unbound {
            assert_eq!(refused(&|settings| unbind(settings, none.clone())), SettingsFault::NoPort(none.clone()));
        }
        for (port, other) in [(4286, "[::]:4286"), (4288, "[::]:4288")] {
            let peer = Address::new("127.0.0.1", port).unwrap();
            let same = SettingsFault::SamePort(peer.clone(), address(other));
            assert_eq!(refused(&|settings| settings.listen.peer = peer.clone()), same);
        }
        let transfer = address("127.0.0.1:4288");
        let same = SettingsFault::SamePort(transfer.clone(), address("[::]:4288"));
        assert_eq!(refused(&|settings| settings.listen.transfer = transfer.clone()), same);
        for wrong in ["0.0.0.0:4288", "auth-1.example:0"].map(address) {
            let fault = refused(&|settings| settings.authority.addresses = vec![wrong.clone()]);
            assert_eq!(fault, SettingsFault::AuthorityAddress(wrong));
        }
        let primary = settings().advertised.primary;
        let same = refused(&|settings| settings.advertised.secondary = Some(settings.advertised.primary.clone()));
        assert_eq!(same, SettingsFault::SameAddress(primary));
    }
}
