//! Checks that membership changes are safe after every move, under interruptions and injected faults.

use super::super::model::Majorities;
use super::*;
use zkctl_proto::prng::Prng;

/// The true state of all servers, including those that the operator cannot reach.
#[derive(Clone)]
struct World {
    truth: Model,
    unreachable: Set,
    gone: Set,
    outdated: Set,
    goal: Arc<List>,
    /// The quorums that may have acknowledged the last write. A server that has this write has all earlier ones.
    written: Option<Majorities>,
    /// Whether the servers support dynamic reconfiguration.
    live: bool,
    /// Whether the servers are Apache ZooKeeper.
    apache: bool,
}

fn list(count: usize, voters: Set, observers: Set) -> Arc<List> {
    let place = |i: usize| u8::from((voters | observers) & bit(i) != 0);
    Arc::new(List { voters, places: (0..count).map(place).collect(), votes: Vec::new() })
}

impl World {
    /// An ensemble in which all members of `now` run with that list.
    fn new(count: usize, now: &Arc<List>, goal: &Arc<List>) -> World {
        let mut truth = Model::new(count);
        truth.restart_together(now.members(), |_| Arc::clone(now));
        World {
            truth,
            unreachable: 0,
            gone: 0,
            outdated: 0,
            goal: Arc::clone(goal),
            written: None,
            live: false,
            apache: false,
        }
    }

    /// The state as the operator sees it.
    fn seen(&self) -> Change {
        let mut model = self.truth.clone();
        each(self.unreachable).for_each(|i| model.forget(i));
        let World { unreachable, gone, outdated, live, apache, .. } = *self;
        let leads_alone = |leader| model.list(leader).is_some_and(|list| list.members() == bit(leader));
        let alone = !live && model.leader().is_some_and(leads_alone);
        let goal = Arc::clone(&self.goal);
        Change { model, unreachable, gone, outdated, goal, live, kept: 0, alone, apache }.infer_leader()
    }

    /// With dynamic reconfiguration, every server learns the leader's list.
    fn learn(&mut self) {
        let Some(list) = self.truth.leader().and_then(|leader| self.truth.list(leader)).cloned() else {
            return;
        };
        for i in each(self.truth.configured()) {
            let life = self.truth.life(i);
            self.truth.set(i, Arc::clone(&list), life);
        }
    }

    /// Asserts that any two majorities intersect, including those that acknowledged the last write. Then counts the
    /// current leader as having written: it leads only once a majority has its whole history.
    fn check(&mut self, story: &str) {
        let leaders = self.truth.possible_leaders();
        for (written, next) in self.written.iter().flat_map(|w| leaders.iter().map(move |next| (w, next))) {
            assert!(!written.can_miss(next), "{story}\nwhat {written:?} wrote may be missing when {next:?}");
        }
        assert_eq!(self.truth.split(), None, "{story}");
        let leader = self.truth.leader();
        self.written = leaders.into_iter().find(|l| Some(l.leader) == leader).or(self.written);
    }

    /// Plans and applies one move. Returns false if there is none.
    fn step(&mut self, story: &mut String) -> bool {
        let seen = self.seen();
        let Some(step) = seen.next() else { return false };
        story.push_str(&format!("{step:?}\n"));
        let led = self.truth.leader().is_some();
        let mut now = Change { model: self.truth.clone(), ..seen };
        if step.servers.count_ones() == 1 && led && matches!(step.act, Act::Start | Act::Restart) {
            let server = step.servers.trailing_zeros() as usize;
            let effect = now.model.clone().restart(server, Arc::clone(&step.list));
            // An unreachable server may have a different list, so the planner cannot predict its effect.
            let leader = self.truth.leader().map_or(0, bit);
            let hidden = self.unreachable & leader != 0 || (self.unreachable != 0 && effect > Effect::Gap);
            assert!(effect <= step.effect || hidden, "{story}{effect:?} was not announced");
        }
        now.apply(&step);
        self.truth = now.model;
        if self.live {
            // A reconfig is committed by majorities of both lists, which then have all earlier writes.
            self.written = self.written.filter(|_| step.act != Act::Reconfigure);
            self.learn();
        }
        self.outdated = now.outdated;
        self.check(story);
        true
    }

    /// Applies moves until none is left.
    fn finish(&mut self, story: &mut String) {
        for _ in 0..400 {
            if !self.step(story) {
                return;
            }
        }
        panic!("{story}it never ends");
    }

    /// Makes all hosts reachable again, and asserts that a final run reaches the goal.
    fn heal(&mut self, story: &mut String) {
        (self.unreachable, self.gone) = (0, 0);
        story.push_str("all hosts can be reached\n");
        self.finish(story);
        let wanted = self.goal.members();
        assert_eq!(self.truth.configured(), wanted, "{story}");
        assert_eq!(self.truth.serving(), wanted, "{story}");
        assert!(each(wanted).all(|i| self.truth.list(i) == Some(&self.goal)), "{story}");
    }

    fn fault(&mut self, kind: u64, server: usize, story: &mut String) {
        if self.truth.configured() & bit(server) == 0 {
            return;
        }
        story.push_str(&format!("fault {kind} of {server}\n"));
        match kind {
            0 => {
                self.truth.stop(bit(server));
            }
            1 => self.unreachable |= bit(server),
            // The host is permanently lost. Its replacement at the same address is empty.
            2 => {
                let mut without = self.truth.clone();
                without.stop(bit(server));
                if without.leader().is_none() {
                    return;
                }
                self.truth = without;
                self.truth.forget(server);
                self.unreachable |= bit(server);
                self.gone |= bit(server);
            }
            // The server restarts on its own.
            3 => {
                let own = self.truth.list(server).map(Arc::clone);
                self.truth.restart(server, own.unwrap());
            }
            4 => {
                self.unreachable &= !bit(server);
                self.gone &= !bit(server);
            }
            _ => self.outdated |= bit(server),
        }
        if self.live {
            self.learn();
        }
        self.check(story);
    }
}

/// Every set of voters and observers among `count` servers, with at least one voter.
fn lists(count: usize) -> Vec<Arc<List>> {
    let pairs = (1..1 << count)
        .flat_map(|voters: Set| (0..1 << count).map(move |observers: Set| (voters, observers)));
    let disjoint = pairs.filter(|(voters, observers)| voters & observers == 0);
    disjoint.map(|(voters, observers)| list(count, voters, observers)).collect()
}

#[test]
fn every_change_among_four_servers_is_safe_after_every_move() {
    let all = lists(4);
    // `make soak` tries every change.
    let stride = std::env::var("FAULT_STRIDE").map_or(21, |n| n.parse().unwrap());
    let mut cases = 0;
    for (now, goal) in all.iter().flat_map(|now| all.iter().map(move |goal| (now, goal))).step_by(stride) {
        for live in [false, true] {
            let whole = World { live, ..World::new(4, now, goal) };
            for fault in 0..=3 * 4 {
                let mut world = whole.clone();
                let mut story = format!("live: {live}, {now:?} to {goal:?}\n");
                world.check(&story);
                if let Some(fault) = (fault as usize).checked_sub(1) {
                    world.fault(fault as u64 / 4, fault % 4, &mut story);
                }
                world.finish(&mut story);
                world.heal(&mut story);
                cases += 1;
            }
        }
    }
    assert!(cases * stride > 50_000, "{cases}");
}

#[test]
fn changes_among_seven_servers_are_safe_whatever_interrupts_them() {
    // `MEMBERSHIP_CASES` overrides the number of random changes.
    let cases = std::env::var("MEMBERSHIP_CASES").ok().and_then(|n| n.parse().ok()).unwrap_or(5_000u64);
    (0..cases).for_each(one_story);
}

/// Runs random changes with interruptions, new goals and faults, and asserts that the last goal is reached.
fn one_story(seed: u64) {
    let mut random = Prng::new(seed);
    let count = 3 + random.below(5) as usize;
    let any = |random: &mut Prng| loop {
        let (voters, observers) = (random.below(1 << count), random.below(1 << count));
        if voters != 0 {
            return list(count, voters, observers & !voters);
        }
    };
    let now = any(&mut random);
    let mut story = format!("seed {seed}: {now:?}\n");
    let mut world = World { live: random.below(2) == 0, ..World::new(count, &now, &now) };
    world.check(&story);
    for _ in 0..1 + random.below(3) {
        world.goal = any(&mut random);
        story.push_str(&format!("wanted: {:?}\n", world.goal));
        for _ in 0..random.below(12) {
            if random.below(4) == 0 {
                world.fault(random.below(6), random.below(count as u64) as usize, &mut story);
            }
            if !world.step(&mut story) {
                break;
            }
        }
    }
    world.finish(&mut story);
    world.heal(&mut story);
}

/// The moves of a change by dynamic reconfiguration, as text.
fn live_moves(now: (Set, Set), goal: (Set, Set), change: impl Fn(&mut World)) -> String {
    let [now, goal] = [now, goal].map(|(voters, observers)| list(6, voters, observers));
    let mut world = World { live: true, ..World::new(6, &now, &goal) };
    change(&mut world);
    let moves = world.seen().moves();
    let text = |step: &Move| match step.act {
        Act::Reconfigure => format!("{:b}+{:b}", step.list.voters, step.list.members() & !step.list.voters),
        act => format!("{act:?} {:b}", step.servers),
    };
    moves.iter().map(text).collect::<Vec<_>>().join(", ")
}

/// An Apache leader does not count a new server towards the majority of the new voters.
#[test]
fn voters_of_apache_are_exchanged_one_by_one_where_that_is_needed() {
    let apache = |world: &mut World| world.apache = true;
    assert_eq!(live_moves((0b111, 0), (0b11111, 0), apache), "Start 11000, 11111+0");
    assert_eq!(live_moves((0b111, 0b1000), (0b1111, 0), apache), "1111+0");
    assert_eq!(live_moves((0b111, 0), (0b1011, 0), apache), "Start 1000, 1011+0, Retire 100");
    let all = "Start 111000, 1111+0, 11111+0, 111000+0, Retire 111";
    assert_eq!(live_moves((0b111, 0), (0b111000, 0), apache), all);
    // With a voter down, a fourth one has to wait.
    let one_is_away = |world: &mut World| {
        world.apache = true;
        world.fault(1, 2, &mut String::new());
        world.truth.stop(0b100);
    };
    assert_eq!(live_moves((0b111, 0b1000), (0b1111, 0), one_is_away), "");
}

#[test]
fn any_number_of_voters_changes_at_once_without_a_restart() {
    let as_it_is = |_: &mut World| {};
    assert_eq!(live_moves((0b111, 0), (0b11111, 0), as_it_is), "Start 11000, 11111+0");
    assert_eq!(live_moves((0b11111, 0), (0b111, 0), as_it_is), "111+0, Retire 11000");
    assert_eq!(live_moves((0b1, 0), (0b111, 0), as_it_is), "Start 110, 111+0");
    assert_eq!(live_moves((0b111, 0b1000), (0b1110, 0b1), as_it_is), "1110+1");
    assert_eq!(live_moves((0b111, 0), (0b111000, 0), as_it_is), "Start 111000, 111000+0, Retire 111");
    // One host is permanently lost, and a new one is added.
    let is_gone = |world: &mut World| world.fault(2, 2, &mut String::new());
    assert_eq!(live_moves((0b111, 0), (0b1011, 0), is_gone), "Start 1000, 1011+0");
    // A new voter cannot be reached: the others keep their votes.
    let is_away = |world: &mut World| world.unreachable = 0b1000;
    assert_eq!(live_moves((0b111, 0), (0b11011, 0), is_away), "Start 10000, 111+10000");
    // A server moves to another host, and has no vote until it has the data.
    let moves_to_another_host = |world: &mut World| {
        world.truth.stop(0b100);
        let mut places = world.goal.places.clone();
        places[2] = 2;
        world.goal = Arc::new(List { voters: 0b111, places, votes: Vec::new() });
    };
    assert_eq!(live_moves((0b111, 0), (0b111, 0), moves_to_another_host), "11+0, Start 100, 111+0");
    // The new host still runs an old instance of that server, which cannot join.
    let moves_back = |world: &mut World| {
        moves_to_another_host(world);
        let own = world.truth.list(2).map(Arc::clone);
        world.truth.set(2, own.unwrap(), Life::Looking);
    };
    assert_eq!(live_moves((0b111, 0), (0b111, 0), moves_back), "11+0, Restart 100, 111+0");
    // The leader is unreachable, so no reconfig is possible.
    let leader_is_away = |world: &mut World| world.unreachable = 0b100;
    assert_eq!(live_moves((0b111, 0), (0b1111, 0), leader_is_away), "Start 1000");
}
