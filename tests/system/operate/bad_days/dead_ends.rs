//! Known dead ends: stories in which the product's advice leads neither to a healthy ensemble nor to a person's choice.
//!
//! Each is an expected failure. The seeded search tolerates these violations and no others.

use super::day::{Rule, Violation};
use super::story::{Checkout, Disks, Event, Move, Verb};
use super::{in_world, play};

struct DeadEnd {
    /// The shortest story that leads there, as the search prints it.
    story: &'static [Move],
    rule: Rule,
    /// Parts of the text after `broken:`, which tell this dead end from others: the failed command, and its cause.
    signs: &'static [&'static str],
}

const DEAD_ENDS: &[DeadEnd] = &[
    // `deploy` advises completing the move, and `move` advises `deploy`.
    DeadEnd {
        story: &[
            Move::Interrupts(Verb::Move { keep_old: true }, 2),
            Move::Happens(Event::Lose(&[1, 2, 3], Disks::Both)),
            Move::Runs(Checkout::Main, Verb::Deploy),
        ],
        rule: Rule::StoryEndsWell,
        signs: &["`zkctl move ", "there is nothing to move"],
    },
];

impl DeadEnd {
    /// A violation of a rule that protects data never matches.
    fn matches(&self, rule: Rule, what: &str) -> bool {
        matches!(rule, Rule::AdviceLeadsSomewhere | Rule::StoryEndsWell)
            && rule == self.rule
            && !self.signs.is_empty()
            && self.signs.iter().all(|sign| what.contains(sign))
    }
}

pub(super) fn is_known(violation: &Violation) -> bool {
    DEAD_ENDS.iter().any(|dead_end| dead_end.matches(violation.rule, &violation.what))
}

#[test]
#[ignore = "restarts servers many times: make gate-bad-days"]
fn each_known_dead_end_is_still_one() {
    let mut outdated = Vec::new();
    in_world(|world| {
        for dead_end in DEAD_ENDS {
            let story = dead_end.story;
            match play(world, story) {
                Err(violation) if dead_end.matches(violation.rule, &violation.what) => {}
                Err(violation) => outdated.push(format!("{story:?} fails in another way:\n{violation}")),
                Ok(()) => outdated.push(format!("{story:?} is no dead end: move it to stories.rs")),
            }
        }
    });
    assert!(outdated.is_empty(), "{}", outdated.join("\n"));
}

#[test]
fn a_dead_end_matches_only_its_own_violation() {
    let what = "`zkctl deploy` fails: a move is unfinished";
    let known =
        DeadEnd { story: &[], rule: Rule::StoryEndsWell, signs: &["`zkctl deploy`", "is unfinished"] };
    assert!(known.matches(Rule::StoryEndsWell, what));
    assert!(!known.matches(Rule::AdviceLeadsSomewhere, what));
    assert!(!known.matches(Rule::StoryEndsWell, "`zkctl deploy` fails: its disk is full"));

    let without_signs = DeadEnd { signs: &[], ..known };
    assert!(!without_signs.matches(Rule::StoryEndsWell, what));
    for rule in [Rule::AdviceIsKnown, Rule::WritesStayOnADisk] {
        let intolerable = DeadEnd { rule, ..known };
        assert!(!intolerable.matches(rule, what));
    }
}
