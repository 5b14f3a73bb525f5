//! Reboots that a command on a host asks for. They advance each time that the operator asks for a boot id or tries to connect.

use super::events;
use super::locks::Locks;
use super::machine::Machine;
use super::network::Network;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RebootStage {
    #[default]
    None,
    /// As after `shutdown -r 02:00`. It does not advance.
    Scheduled,
    /// `systemctl reboot` has returned, and the host still answers.
    Requested,
    Stopping,
    Down,
    Booting,
}

/// The output of `boot.sh`.
pub(super) fn print_boot(network: &Network, at: usize, _: &[String]) -> Result<String, String> {
    let Machine { boots, reboot, .. } = &network.machines[at];
    let phase = match reboot {
        RebootStage::None => "",
        RebootStage::Booting => "phase booting\n",
        _ => "phase shutdown\n",
    };
    Ok(format!("id {at}-{boots}\n{phase}"))
}

pub(super) fn request(machine: &mut Machine, _: &[String]) -> Result<(), String> {
    machine.reboot = RebootStage::Requested;
    Ok(())
}

pub(super) fn schedule(machine: &mut Machine, _: &[String]) -> Result<(), String> {
    machine.reboot = RebootStage::Scheduled;
    Ok(())
}

/// Takes the reboot of the machine at a position to its next stage.
pub(super) fn advance(network: &mut Network, locks: &mut Locks, at: usize) {
    let machine = &mut network.machines[at];
    match machine.reboot {
        RebootStage::None | RebootStage::Scheduled => {}
        RebootStage::Requested => machine.reboot = RebootStage::Stopping,
        RebootStage::Stopping => {
            machine.reboot = RebootStage::Down;
            machine.boots += 1;
            locks.release_on(&machine.ip);
            locks.release_on(&machine.name);
            events::switch_off(network, &[at + 1]);
        }
        RebootStage::Down => {
            machine.reboot = RebootStage::Booting;
            events::switch_on(network, [at + 1]);
        }
        RebootStage::Booting => machine.reboot = RebootStage::None,
    }
}
