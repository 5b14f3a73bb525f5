//! The time of `status` and of an idle `deploy` over ssh, beside an earlier release that is built with the same profile.

use std::time::Duration;

use super::prod;
use harness::command::program;
use harness::wait::setting;

fn median(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times[times.len() / 2].as_secs_f64()
}

/// Each binary operates an ensemble of its own on the same hosts. Their commands take turns.
#[test]
#[ignore = "measures beside an earlier release: ZKCTL_BEFORE"]
fn status_and_an_idle_deploy_beside_an_earlier_release() {
    let earlier = std::env::var("ZKCTL_BEFORE").expect("ZKCTL_BEFORE names an earlier release");
    let world = prod();
    let inventory = world.read("inventories/prod.yaml");
    let other = inventory
        .replace("prod", "earlier")
        .replace("/data/server", "/data/earlier")
        .replace(": 218", ": 318");
    world.write("inventories/earlier.yaml", &other);
    let operators = [(program(), "prod"), (earlier, "earlier")];
    let run = |at: usize, command: &str| {
        let (binary, name) = &operators[at];
        world.shell(&format!("'{binary}' {command} -i inventories/{name}.yaml")).expect(0).took
    };
    for at in [0, 1] {
        run(at, "deploy --yes");
    }
    for command in ["status", "deploy --yes"] {
        let mut times = [Vec::new(), Vec::new()];
        for round in 0..setting("ROUNDS", 9) {
            for at in if round % 2 == 0 { [0, 1] } else { [1, 0] } {
                times[at].push(run(at, command));
            }
        }
        let [own, earlier] = times.map(median);
        println!(
            "FIGURE | {command} | {own:.3} s | earlier release: {earlier:.3} s | ratio {:.2} |",
            own / earlier
        );
    }
}
