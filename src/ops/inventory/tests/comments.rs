//! Edits leave each comment at its own node.

use super::*;

/// Expands `@N` to node N in flow style, and `%N` to its keys in block style.
fn listed(nodes: &str) -> String {
    let expand = |text: String, n: u8| {
        let joined = if n == 4 { "joined: 7" } else { "role: voter" };
        let keys = format!("name: zk{n}, id: {n}, host: h{n}, {joined}");
        text.replace(&format!("@{n}"), &format!("{{ {keys} }}"))
            .replace(&format!("%{n}"), &keys.replace(", ", "\n  "))
    };
    (1..=4).fold(format!("cluster: c\nnodes:{nodes}"), expand)
}

fn fourth() -> NewNode {
    NewNode { role: Role::Participant, ..observer("zk4", "h4") }
}

#[test]
fn a_removed_node_takes_its_own_comments_along() {
    let brackets = " [\n  @1,  # rack 1\n  @2,  # rack 2\n  @3,  # rack 3\n]\n";
    for (before, name, after) in [
        (brackets, "zk3", " [\n  @1,  # rack 1\n  @2,  # rack 2\n]\n"),
        (brackets, "zk2", " [\n  @1,  # rack 1\n  @3,  # rack 3\n]\n"),
        (brackets, "zk1", " [\n  @2,  # rack 2\n  @3,  # rack 3\n]\n"),
        (" [\n  @1,  # a, b\n  @2  # c\n]\n", "zk2", " [\n  @1  # a, b\n]\n"),
        (" [ @1,  # a\n  @2 ]  # b\n", "zk2", " [ @1  # a\n   ]\n"),
        (" [ @1,  # a\n  @2 ]  # b\n", "zk1", " [ \n  @2 ]  # b\n"),
        (" [\n  @1  # a\n  , @2  # b\n  , @3  # c\n]\n", "zk2", " [\n  @1  # a\n  , @3  # c\n]\n"),
        (" [\n  # a\n  @1,\n  # b\n  @2,\n]\n", "zk1", " [\n  # b\n  @2,\n]\n"),
        (" [@1, @2, @3] # all\n", "zk2", " [@1, @3] # all\n"),
        (" [@1, @2, @3] # all\n", "zk3", " [@1, @2] # all\n"),
        ("\n# a\n- %1\n# b\n- %2 # b\n  # bb\n# c\n- %3\n", "zk2", "\n# a\n- %1\n# c\n- %3\n"),
        ("\n# a\n- @1\n\n# b\n- @2\n\n# c\n- @3\n", "zk2", "\n# a\n- @1\n\n# c\n- @3\n"),
        ("\n- %1\n  # a\n- %2\n# tail\n", "zk2", "\n- %1\n  # a\n# tail\n"),
        ("\n# voters\n- @1\n- @2\n", "zk1", "\n# voters\n- @2\n"),
        ("\n# zk1 is old\n- @1\n- @2\n", "zk1", "\n- @2\n"),
        ("\n- @1\n# - @3\n- @2\n", "zk2", "\n- @1\n# - @3\n"),
        ("\n- # a-a\n  %1\n- # b-b\n  %2\n", "zk1", "\n- # b-b\n  %2\n"),
    ] {
        for end in ["\n", "\r\n"] {
            let edited = remove_node("f", &listed(before).replace('\n', end), Path::new("/"), name);
            assert_eq!(edited, Ok(listed(after).replace('\n', end)), "{name} of {before:?}");
        }
    }
}

#[test]
fn a_new_node_gets_no_comment_of_another() {
    for (before, after) in [
        (" [\n  @1,  # a\n  @2,  # b\n]\n", " [\n  @1,  # a\n  @2,  # b\n  @4,\n]\n"),
        (" [\n  @1,  # a\n  @2  # b\n]\n", " [\n  @1,  # a\n  @2,  # b\n  @4\n]\n"),
        (" [ @1,  # a\n  @2 ]  # b\n", " [ @1,  # a\n  @2,  # b\n  @4 ]\n"),
        (" [@1, @2] # all\n", " [@1, @2, @4] # all\n"),
        ("\n- %1 # a\n  # aa\n# tail\n", "\n- %1 # a\n  # aa\n- %4\n# tail\n"),
        ("\n  - @1 # a", "\n  - @1 # a\n  - @4"),
    ] {
        for end in ["\n", "\r\n"] {
            let edited = add_node("f", &listed(before).replace('\n', end), Path::new("/"), &fourth());
            assert_eq!(edited, Ok(listed(after).replace('\n', end)), "{before:?}");
        }
    }
}

#[test]
fn a_changed_value_keeps_its_comment() {
    let text = listed(
        "\n- @1\n- @2\n- name: zk3\n  id: '3'\n  host: \"root@h3:2222\"  # it's old\n  role: 'voter' # r\n",
    );
    let edited = set_role("f", &text, Path::new("/"), "zk3", Role::Observer);
    assert_eq!(edited, Ok(text.replace("'voter'", "observer")));
    let edited = set_host("f", &text, Path::new("/"), "zk3", ("op@[::9]:23", None, [None; 3]), 7).unwrap();
    assert_eq!(edited, text.replace("root@h3:2222\"  # it's old", "op@[::9]:23\"  # it's old\n  joined: 7"));
    assert_eq!(
        read(&set_joined("f", &edited, Path::new("/"), "zk3", 8).unwrap()).nodes[2].ssh.port,
        Some(23)
    );
    let added =
        add_node("f", &text, Path::new("/"), &NewNode { host: "op@h4:23".into(), ..fourth() }).unwrap();
    let node = read(&added).nodes.remove(3);
    assert_eq!(
        (node.address.as_str(), node.ssh.user.as_deref(), node.ssh.port),
        ("h4", Some("op"), Some(23))
    );
}

#[test]
fn an_edit_does_not_reach_the_nodes_that_merge_this_one() {
    let text = "cluster: c\nnodes:\n- &a {name: a, id: 1, host: h}\n- {<<: *a, name: b, id: 2, host: i}\n\
                - {<<: *a, name: c, id: 3, host: j}\n";
    let nodes = read(&set_role("f", text, Path::new("/"), "a", Role::Observer).unwrap()).nodes;
    assert_eq!(
        Vec::from_iter(nodes.iter().map(|node| node.role)),
        [Role::Observer, Role::Participant, Role::Participant]
    );
    let nodes = read(&set_host("f", text, Path::new("/"), "a", ("k", None, [None; 3]), 7).unwrap()).nodes;
    assert_eq!(Vec::from_iter(nodes.iter().map(|node| node.joined)), [Some(7), None, None]);
    let error = remove_node("f", text, Path::new("/"), "a").unwrap_err().to_string();
    assert!(error.contains("move the anchors of node a"), "{error}");
}

proptest::proptest! {
    /// Node N's comments say `ofN`. Lists in all styles, with comments in all places.
    #[test]
    fn comments_stay_with_their_nodes(
        style in 0..4, places in proptest::array::uniform3(0..4), gone in 1..=3_u8, gap in "\n?", above: bool,
    ) {
        let item = |n: u8| {
            let place = places[usize::from(n) - 1];
            let above = if above { format!("# of{n} – é\n") } else { String::new() };
            let beside = if place & 1 == 1 { format!(" # of{n}, [x]") } else { String::new() };
            let below = if place & 2 == 2 { format!("     # of{n}\n") } else { String::new() };
            let node = match style {
                0 => format!("- %{n}"),
                1 => format!("- @{n}"),
                2 if n == 3 => format!("  @{n}"),
                _ => format!("  @{n},"),
            };
            format!("{above}{node}{beside}\n{below}{gap}")
        };
        let items = [1, 2, 3].map(item).concat();
        let text = listed(&if style < 2 { format!("\n{items}") } else { format!(" [\n{items}]\n") });
        let lines = |text: &str, n: u8| -> Vec<String> {
            let is_own = |line: &&str| line.contains(&format!("of{n}")) || line.contains(&format!("zk{n}"));
            text.lines().filter(is_own).map(|line| line.replace("},", "}")).collect()
        };
        let removed = remove_node("f", &text, Path::new("/"), &format!("zk{gone}")).unwrap();
        let added = add_node("f", &text, Path::new("/"), &fourth()).unwrap();
        for n in 1..=3 {
            proptest::prop_assert_eq!(lines(&removed, n), if n == gone { Vec::new() } else { lines(&text, n) });
            proptest::prop_assert_eq!(lines(&added, n), lines(&text, n));
        }
        proptest::prop_assert!(!added.split_once("zk4").unwrap().1.contains('#'), "{}", added);
    }
}

#[test]
fn a_node_that_was_bound_to_its_old_host_is_bound_to_the_new_one() {
    for (old, new) in [("10.0.0.1", "10.0.0.9"), ("127.0.0.1", "127.0.0.1")] {
        let text = format!("cluster: c\nnodes:\n- {{ name: a, id: 1, host: 10.0.0.1, bind: {old} }}\n");
        let edited = set_host("f", &text, Path::new("/"), "a", ("10.0.0.9", None, [None; 3]), 7).unwrap();
        assert_eq!(read(&edited).nodes[0].bind.as_deref(), Some(new));
    }
}
