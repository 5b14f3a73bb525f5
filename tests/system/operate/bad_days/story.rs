//! What can happen on a bad day, and how a seed draws it.

use zkctl_proto::prng::Prng;

/// Hosts by their numbers. The target ensemble begins on 1 to 3, the bystander has its `zk3` on 4, and 5 is a spare.
pub(super) type Hosts = &'static [usize];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disks {
    Data,
    Log,
    Both,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The hosts reboot, and come up without these disks.
    Unmount(Hosts, Disks),
    /// The hosts reboot with empty disks in the place of these.
    Lose(Hosts, Disks),
    /// Both disks of a host get the content that they had in the morning.
    Revert(usize),
    Fill(usize, Disks),
    /// The hosts are switched off.
    Away(Hosts),
    /// All hosts are switched on, get their disks and have room on them.
    Mend,
    Reinstall(usize),
    /// The spare becomes a copy of this host.
    Clone(usize),
    /// Another machine takes the host's address. It has the data of a destroyed ensemble, with or without marks.
    Leftovers {
        host: usize,
        marked: bool,
    },
}

/// The inventory that a command is run with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Checkout {
    /// The one from which the ensemble is operated.
    Main,
    /// The current inventory, without `.zkctl`.
    Fresh,
    /// The morning's inventory, without `.zkctl`.
    Stale,
    /// A copy of the morning's inventory with another cluster name. Each flag says that it has that key of its own too.
    Copy { base: bool, ports: bool, data: bool, txlog: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Deploy,
    Start,
    Restart,
    /// Of the node at this position in the inventory.
    Stop(usize),
    Lead(usize),
    /// A voter on this host.
    Add(usize),
    Remove(usize),
    Observe(usize),
    Promote(usize),
    Replace {
        node: usize,
        host: usize,
    },
    Move {
        keep_old: bool,
    },
    Upgrade,
    Rollback,
    Backup,
    Restore,
    Prune,
    Import,
    /// A deploy with `tls: auto`, and a CA rotation unless that is interrupted.
    Certificates,
    /// To Apache ZooKeeper, and back unless that is interrupted.
    Migrate(usize),
    Destroy {
        data: bool,
    },
    /// The manual's procedure for hosts that are away for ever.
    GiveUp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    Happens(Event),
    Runs(Checkout, Verb),
    /// The command is killed when it announces this step.
    Interrupts(Verb, usize),
}

struct Dice(Prng);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    fn coin(&mut self) -> bool {
        self.0.chance(1, 2)
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    fn hosts(&mut self) -> Hosts {
        self.pick::<Hosts>(&[&[1], &[2], &[3], &[1, 2], &[2, 3], &[1, 3], &[1, 2, 3]])
    }

    fn event(&mut self) -> Event {
        let (disks, host) = (self.pick(&[Disks::Data, Disks::Log, Disks::Both]), 1 + self.below(3));
        match self.below(16) {
            0..3 => Event::Unmount(self.hosts(), disks),
            3..5 => Event::Lose(self.hosts(), disks),
            5 => Event::Revert(host),
            6 => Event::Fill(host, disks),
            7..10 => Event::Away(self.hosts()),
            10..12 => Event::Mend,
            12 => Event::Reinstall(host),
            13 => Event::Clone(host),
            _ => Event::Leftovers { host: self.pick(&[host, 5]), marked: self.coin() },
        }
    }

    fn verb(&mut self) -> Verb {
        let node = self.below(3);
        match self.below(30) {
            0..5 => Verb::Deploy,
            5..7 => Verb::Start,
            7..9 => Verb::Restart,
            9 => Verb::Stop(node),
            10 => Verb::Lead(node),
            11..13 => Verb::Add(self.pick(&[4, 5, 5])),
            13 => Verb::Remove(node),
            14 => Verb::Observe(node),
            15 => Verb::Promote(node),
            16..19 => Verb::Replace { node, host: self.pick(&[4, 5]) },
            19..21 => Verb::Move { keep_old: self.coin() },
            21 => self.pick(&[Verb::Upgrade, Verb::Rollback]),
            22 => self.pick(&[Verb::Prune, Verb::Import]),
            23..25 => Verb::Restore,
            25 => Verb::Destroy { data: self.coin() },
            26 => Verb::Certificates,
            27 => Verb::Migrate(node),
            _ => Verb::GiveUp,
        }
    }

    /// What is run in the wrong place.
    fn misplaced_verb(&mut self) -> Verb {
        let destroy = Verb::Destroy { data: true };
        let on_znodes = self.pick(&[Verb::Prune, Verb::Import]);
        self.pick(&[Verb::Deploy, Verb::Deploy, destroy, destroy, Verb::Restart, Verb::Backup, on_znodes])
    }

    fn next(&mut self) -> Move {
        match self.below(22) {
            0..7 => Move::Happens(self.event()),
            7..13 => Move::Runs(Checkout::Main, self.verb()),
            13..15 => Move::Interrupts(self.verb(), 1 + self.below(4)),
            15..17 => Move::Runs(Checkout::Fresh, Verb::Deploy),
            17..19 => Move::Runs(Checkout::Stale, self.misplaced_verb()),
            _ => {
                let copy = Checkout::Copy {
                    base: self.coin(),
                    ports: self.coin(),
                    data: self.coin(),
                    txlog: self.coin(),
                };
                Move::Runs(copy, self.misplaced_verb())
            }
        }
    }
}

/// Each day ends with an attempt to get the ensemble into shape.
pub(super) fn draw(seed: u64) -> Vec<Move> {
    let mut dice = Dice(Prng::new(seed));
    let mut story: Vec<Move> = (0..2 + dice.below(3)).map(|_| dice.next()).collect();
    story.extend(dice.coin().then_some(Move::Happens(Event::Mend)));
    story.push(Move::Runs(Checkout::Main, Verb::Deploy));
    story
}
