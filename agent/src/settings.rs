//! The settings of a storage server: `bursar.toml` in its data directory. Operators may edit them.

use bursar_domain::text::Name;
use bursar_installer::UpgradeSettings;
use bursar_net::{Address, CheckedSettings};
use serde::{Deserialize, Serialize};

/// The settings of a storage server, without those of upgrades. Unknown fields are refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The name that the server proposes when it joins.
    pub name: String,
    /// The listening addresses.
    pub listen: Listen,
    /// The addresses under which other machines reach the control port.
    pub advertised: Advertised,
    #[serde(default, skip_serializing_if = "AuthoritySettings::is_empty")]
    pub authority: AuthoritySettings,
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
}

/// The addresses under which other machines reach a storage server's control port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Advertised {
    /// The address to try first.
    pub primary: Address,
    /// The address to try if the primary one does not answer.
    pub secondary: Option<Address>,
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
    #[error("{0} and {1} have the same port: the peer, transfer and control ports must differ")]
    SamePort(Address, Address),
    #[error("{0} is both the primary and the secondary address: change or remove the secondary address")]
    SameAddress(Address),
    #[error("cannot connect to {0} in authority.addresses: use advertised.control from the settings of an authority node")]
    AuthorityAddress(Address),
}

impl CheckedSettings for Settings {
    type Fault = SettingsFault;

    const OTHER_TABLES: &'static [&'static str] = &[UpgradeSettings::TABLE];

    fn check(&self) -> Result<(), SettingsFault> {
        let Self { name, listen: Listen { peer, transfer, control }, advertised: Advertised { primary, secondary }, authority } =
            self;
        if Name::parse("name", name).is_err() {
            return Err(SettingsFault::Name(name.clone()));
        }
        let advertised = || [primary].into_iter().chain(secondary);
        if let Some(address) = advertised().find(|address| address.is_unspecified()) {
            return Err(SettingsFault::Unspecified(address.clone()));
        }
        if let Some(address) = advertised().chain([peer, transfer, control]).find(|address| address.port() == 0) {
            return Err(SettingsFault::NoPort(address.clone()));
        }
        let pairs = [(peer, transfer), (peer, control), (transfer, control)];
        if let Some((one, other)) = pairs.into_iter().find(|(one, other)| one.port() == other.port()) {
            return Err(SettingsFault::SamePort(one.clone(), other.clone()));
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
            listen: Listen { peer: address("[::]:4283"), transfer: address("[::]:4286"), control: address("[::]:4288") },
            advertised: Advertised { primary: address("store-7.example:4288"), secondary: Some(address("10.0.0.7:4288")) },
            authority: Default::default(),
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
