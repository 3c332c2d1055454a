//! The replacement of the master license key.

use bursar_domain::{
    Command, Effect, Event, Level, ObjectRef, Rejection, cluster,
    server::{self, Introduction},
    would_change,
};

use super::{fleet::*, notation::*};

fn replace(byte: u8) -> Command {
    cluster::Command::ReplaceLicenseKey { license_key: [byte; 32] }.into()
}

fn add(introduction: Introduction) -> Command {
    server_command(server::Command::Add { destination: DESTINATION, name: "ark-1".into(), introduction })
}

rules! {
    fn new_servers_need_the_new_license_key() {
        let replaced = Event::from(cluster::Event::LicenseKeyReplaced { license_key: [2; 32] });
        let given = a_destination().at_level(Level::FIFTH).when(ADMINISTRATOR, replace(2)).then([replaced]);
        let given = given.returns(Effect::Changed, ObjectRef::Cluster);
        let refused = given.when(ADMINISTRATOR, add(introduction(1))).with_key("former").refused("license_foreign");
        let state = refused.because(Rejection::LicenseForeign).into_state();
        let mut current = Introduction { license_key: vec![2; 32], ..introduction(1) };
        current.facts.program.supported = Level::FIFTH;
        assert!(would_change(&state, ADMINISTRATOR, &add(current)));
    }

    fn same_license_key_changes_nothing() {
        a_cluster().at_level(Level::FIFTH).when(ADMINISTRATOR, replace(1)).then([]).returns(Effect::Unchanged, ObjectRef::Cluster);
    }
}
