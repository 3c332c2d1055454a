//! Notification channels, their faults, and an operator who changes the settings of alerts.

use super::{DURATION_MS, FAULTS_FROM_MS, FAULTS_UNTIL_MS, faults::any_node_host, random_times};
use crate::{
    faults::points::{Crash, NOTIFICATION_SENT},
    plan::{Action, Fault, FaultKind, Operation, Plan, Topology, clients::NOTIFICATION_OPERATOR},
    runtime::random::{CERTAIN, RandomStream},
    system::receivers::{ChannelFaultEffect, Receiver},
};

/// Operators mute the alerts up to this number. Some do not exist.
const MUTED_ALERTS: u64 = 8;
/// The longest delay before a notification, and the highest threshold for nodes that are down, in seconds. With the defaults,
/// no fault would last long enough.
const DELAY_S_MAX: u64 = 5;

pub(super) fn add_to(plan: &mut Plan, rng: &mut RandomStream) {
    // An acknowledged alert needs no notification, so the last check would find nothing to miss.
    plan.operations.retain(|operation| operation.action != Action::AcknowledgeAlerts || operation.at_ms <= DURATION_MS / 2);
    plan.operations.extend(operations(rng, plan.knobs.clients + NOTIFICATION_OPERATOR));
    plan.faults.extend(faults(rng, &plan.topology));
}

/// Both channels exist from the beginning. At the end they exist again, and are enabled.
fn operations(rng: &mut RandomStream, client: u32) -> Vec<Operation> {
    /// Each with the range of its subject.
    const ACTIONS: [(Action, u64, u64); 12] = [
        (Action::MuteAlert, 1, MUTED_ALERTS),
        (Action::MuteAlert, 1, MUTED_ALERTS),
        (Action::UnmuteAlert, 1, MUTED_ALERTS),
        (Action::SetAlertDelay, 0, DELAY_S_MAX),
        (Action::RouteAlerts, 0, 2),
        (Action::ReadOutbox, 0, 0),
        (Action::DisableChannel, 0, 1),
        (Action::EnableChannel, 0, 1),
        (Action::EnableChannel, 0, 1),
        (Action::RemoveChannel, 0, 1),
        (Action::AddChannel, 0, 1),
        (Action::AddChannel, 0, 1),
    ];
    let operation =
        |at_ms, action, subject: u64| Operation { at_ms, client, action, subject: u32::try_from(subject).expect("few") };
    let mut operations = vec![
        operation(0, Action::AddChannel, 0),
        operation(0, Action::AddChannel, 1),
        operation(0, Action::SetAlertDelay, rng.within(0..=DELAY_S_MAX)),
        operation(0, Action::SetNodeThreshold, rng.within(1..=DELAY_S_MAX)),
    ];
    for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 1_000..=4_000) {
        let (action, first, last) = *rng.one_of(&ACTIONS);
        operations.push(operation(at_ms, action, rng.within(first..=last)));
    }
    for action in [Action::AddChannel, Action::EnableChannel] {
        operations.extend([0, 1].map(|channel| operation(DURATION_MS - 1, action, channel)));
    }
    operations
}

/// Both receivers fail in all ways, and the leader is killed, also between an attempt and its record.
fn faults(rng: &mut RandomStream, fleet: &Topology) -> Vec<Fault> {
    const EFFECTS: [ChannelFaultEffect; 6] = [
        ChannelFaultEffect::Lost,
        ChannelFaultEffect::Unanswered,
        ChannelFaultEffect::Slow,
        ChannelFaultEffect::Refused,
        ChannelFaultEffect::Down,
        ChannelFaultEffect::Deferred,
    ];
    let mut faults = Vec::new();
    for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 2_000..=8_000) {
        let (receiver, effect) = (*rng.one_of(&[Receiver::Mail, Receiver::Webhook]), *rng.one_of(&EFFECTS));
        let kind = FaultKind::FaultyChannel { receiver, effect, per_mille: *rng.one_of(&[300, 700, 1_000]) };
        faults.push(Fault { at_ms, for_ms: rng.within(1_000..=30_000), kind });
    }
    for at_ms in random_times(rng, FAULTS_FROM_MS..FAULTS_UNTIL_MS, 5_000..=20_000) {
        let kind = if rng.happens(CERTAIN / 2) {
            FaultKind::KillLeader
        } else {
            let (host, crash) = (any_node_host(rng, fleet), *rng.one_of(&[Crash::Exit, Crash::PowerLoss]));
            FaultKind::CrashAtPoint { host, point: NOTIFICATION_SENT.to_owned(), nth: rng.within(1..=3), crash }
        };
        faults.push(Fault { at_ms, for_ms: rng.within(100..=10_000), kind });
    }
    faults
}
