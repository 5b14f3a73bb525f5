//! Hosts that hold what an earlier release made of the inventory.

use super::*;

fn with_password(value: &str) -> String {
    inventory("zk1 zk2 zk3", &format!("config:\n  ssl.keyStore.password: {value}\n"))
}

fn deployed_password(world: &World) -> String {
    let zoo_cfg = world.hosts.node("zk2").unwrap().zoo_cfg.unwrap();
    zoo_cfg.lines().find_map(|line| line.strip_prefix("ssl.keyStore.password=")).unwrap().to_owned()
}

#[test]
fn a_deployed_secret_changes_only_when_the_operator_has_chosen() {
    let world = World::new("reread-secret", "zk1 zk2 zk3");
    for (typed, earlier) in [("4711e2", "471100.0"), ("0x1F", "31"), ("True", "true")] {
        world.write(&with_password(&format!("'{earlier}'")));
        world.run(&Invocation::Deploy).unwrap();
        world.write(&with_password(typed));
        let refusal = world.run(&Invocation::Deploy).unwrap_err().what.clone();
        assert!(
            refusal.starts_with("zk1, zk2, zk3: the secret `ssl.keyStore.password` would change"),
            "{refusal}"
        );
        assert!(refusal.contains("to keep") && refusal.contains("to use"), "{refusal}");
        assert!(!refusal.contains(typed) && !refusal.contains(earlier), "{refusal}");
        let findings = world.block_on(check(&world.context(), &[])).unwrap().findings;
        assert!(refusal.contains(&findings[0].what) && findings[0].severity == Severity::Error);
        assert_eq!(deployed_password(&world), earlier);

        world.write(&with_password(&format!("'{typed}'")));
        world.run(&Invocation::Deploy).unwrap();
        assert_eq!(deployed_password(&world), typed);
        world.write(&with_password(typed));
        assert!(world.run(&Invocation::Deploy).unwrap().plan.is_empty());
    }
}

#[test]
fn a_secret_that_was_deployed_with_a_byte_order_mark_stays() {
    let world = World::new("reread-file", "zk1 zk2 zk3");
    let file = world.place.join("inventories/secret");
    std::fs::write(&file, "\u{feff}tulip\r\n").unwrap();
    let as_before = format!("\"cmd:cat '{}'\"", file.display());
    world.write(&with_password(&as_before));
    world.run(&Invocation::Deploy).unwrap();
    assert_eq!(deployed_password(&world), "\\ufefftulip");
    world.write(&with_password("file:secret"));
    world.refuses(&Invocation::Deploy, &format!("to keep the deployed value, write {as_before}"));
    std::fs::write(&file, "tulip\r\n").unwrap();
    world.run(&Invocation::Deploy).unwrap();
    assert_eq!(deployed_password(&world), "tulip");
}

#[test]
fn a_deployed_name_stays() {
    let world = World::new("reread-name", "zk1 zk2 zk3");
    let named = |cluster: &str| inventory("zk1 zk2 zk3", "").replace("prod", cluster);
    world.write(&named("'2024.1'"));
    world.run(&Invocation::Deploy).unwrap();
    world.write(&named("2024.10"));
    assert!(world.run(&Invocation::Deploy).unwrap().plan.is_empty());
    assert!(world.told().contains("`2024.10` is read as the name `2024.1`"));
    // In another checkout, only the hosts know.
    std::fs::remove_dir_all(world.place.join(".zkctl")).unwrap();
    world.refuses(&Invocation::Deploy, "to keep that name, write `cluster: \"2024.1\"`");
}
