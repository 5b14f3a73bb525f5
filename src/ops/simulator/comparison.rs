//! The simulator's half of the stories that also run on real hosts.

use super::events::{Disks, Event};
use super::moves::{Move, Start};
use super::network::{address, host_name};
use super::world::World;

const STORIES: &str = include_str!("../../../tests/fixtures/stories.txt");

fn with_addresses(line: &str) -> String {
    (1..=5).fold(line.to_owned(), |line, host| {
        line.replace(&format!("{{{host}}}"), &address(host))
            .replace(&format!("{{{host}:new}}"), &address(host).replace(".0.0.", ".0.1."))
            .replace(&format!("{{{host}:name}}"), &host_name(host))
    })
}

fn events(verb: &str, words: &'static [&'static str]) -> Event {
    let hosts = &*Vec::from_iter(words.iter().filter_map(|word| word.parse().ok())).leak();
    let disks = if words.contains(&"data") { Disks::Data } else { Disks::Both };
    match verb {
        "away" => Event::Away(hosts),
        "mend" => Event::Mend,
        "unmount" => Event::Unmount(hosts, disks),
        "lose" => Event::Lose(hosts, disks),
        "reinstall" => Event::Reinstall(hosts),
        "readdress" => Event::Readdress(hosts),
        "swap" => Event::SwapAddresses(hosts[0], hosts[1]),
        "move" => Event::MoveFiles(words[0], words[1]),
        other => panic!("no story has a line `{other}`"),
    }
}

fn play_line(world: &mut World, line: &'static str) {
    let (verb, rest) = line.split_once(' ').unwrap_or((line, ""));
    let (left, right) = rest.split_once(" -> ").unwrap_or((rest, ""));
    let text = world.checkout.text();
    match verb {
        "$" => {
            let (code, part) = right.split_once(' ').unwrap_or((right, ""));
            let said = world.expect(left, code.parse().unwrap());
            assert!(said.contains(part), "{line}\n{}", world.transcript());
        }
        "edit" => world.checkout.replace_text(&text.replace(left, right)),
        "append" => world.checkout.replace_text(&format!("{text}- {rest}\n")),
        "drop" => {
            let kept = text.split_inclusive('\n').filter(|node| !node.contains(&format!("name: {rest},")));
            world.checkout.replace_text(&kept.collect::<String>());
        }
        "first-branch" => world.play(Move::StaleBranch).unwrap(),
        "fresh-clone" => world.play(Move::FreshClone).unwrap(),
        "whole" => {
            let leader = world.network.rightful_leader();
            let has_all =
                leader.is_some_and(|leader| world.network.kept.is_subset(&world.network.writes_of(leader)));
            assert!(has_all, "{}", world.transcript());
        }
        _ => world.play(Move::Happens(events(verb, Vec::from_iter(rest.split(' ')).leak()))).unwrap(),
    }
}

#[test]
fn the_shared_stories_end_as_written() {
    let healthy = Start::Healthy.world();
    let is_red = |story: &&str| {
        let mut world = healthy.clone();
        let lines = story.lines().skip(1).filter(|line| !line.is_empty());
        let play = std::panic::AssertUnwindSafe(|| {
            lines.for_each(|line| play_line(&mut world, with_addresses(line).leak()))
        });
        std::panic::catch_unwind(play).is_err()
    };
    let red: Vec<_> =
        STORIES.split("\n# ").skip(1).filter(is_red).filter_map(|story| story.lines().next()).collect();
    assert_eq!(red, [""; 0]);
}
