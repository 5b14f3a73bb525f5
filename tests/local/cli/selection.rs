//! No command ignores an argument or flag that selects what it acts on.

use std::fs;

use super::other_ensemble::single_node;
use harness::project::{INVENTORY, Project};

#[test]
fn status_and_check_take_several_inventories() {
    let (project, staging) = (single_node("several"), single_node("several-staging"));
    let text = fs::read_to_string(staging.path.join(INVENTORY)).unwrap();
    project.write(
        "inventories/staging.yaml",
        &text.replace("cluster: local", "cluster: staging").replace("zkctl/local", "zkctl/staging"),
    );
    project.expect("deploy -i local --yes", 0);

    for line in
        ["status inventories/local.yaml inventories/staging.yaml", "status -i local inventories/staging.yaml"]
    {
        let said = project.expect(line, 11);
        let rows: Vec<Vec<&str>> =
            said.lines().map(|row| row.split_whitespace().skip(1).take(2).collect()).collect();
        assert_eq!(rows, [["CLUSTER", "SUMMARY"], ["local", "healthy:"], ["staging", "NO"]], "{said}");
    }
    let all = project.json("status inventories/local.yaml missing.yaml");
    let [own, missing] = [0, 1].map(|at| &all["inventories"][at]);
    assert_eq!((&own["health"], &own["exit"]), (&"healthy".into(), &0.into()), "{all}");
    assert_eq!(
        (&missing["inventory"], &missing["error"]["exit"]),
        (&"missing.yaml".into(), &2.into()),
        "{all}"
    );

    let said = project.expect("check missing.yaml inventories/local.yaml", 2);
    assert!(said.contains("error: ") && said.contains("ready: 1 host checked"), "{said}");
}

#[test]
fn a_selection_that_would_be_ignored_is_refused() {
    let project = Project::new("selection");
    let server = format!("127.0.0.1:{}", project.ports[0]);
    let refuses = |line: &str, why: &str| {
        let line = line.replace("ONE", INVENTORY).replace("SERVER", &server);
        let said = project.expect(&line, 2);
        assert!(said.contains(why), "{line}: {said}");
    };
    for command in
        "upgrade|rollback|start|stop|restart|audit|logs|top|words ruok|log-level info|snapshot take|migrate --finish".split('|')
    {
        refuses(&format!("{command} ONE two.yaml"), "two inventories are named");
    }
    for line in ["exec ONE two.yaml -- true", "-i two.yaml ls -i ONE", "data -qi two.yaml du --inventory=ONE"]
    {
        refuses(line, "two inventories are named");
    }
    for line in [
        "bench SERVER -i ONE",
        "bench --null -i ONE",
        "top --run-dir . -i ONE",
        "health -i ONE",
        "lint -i two.yaml ONE",
        "purge . -n 3 -i ONE",
        "txnlog dump log.1 -i ONE",
        "data du zk://SERVER/a -i ONE",
        "data du zk://SERVER/a --server SERVER",
        "data import a.zk --to zk://127.0.0.1:1/a -i ONE",
    ] {
        refuses(line, "would be ignored");
    }
    for line in [
        "shell -i ONE --server SERVER ls /",
        "shell -i ONE -server SERVER ls /",
        "shell --server SERVER -server SERVER ls /",
        "status ONE two.yaml --server SERVER",
        "recover -i ONE --server SERVER",
    ] {
        refuses(line, "--server");
    }
    project.write("two.yaml", "");
    for command in ["set /x -i", "create /x -i", "set /x -qi", "create -p /x --inventory"] {
        refuses(&format!("{command} ONE two.yaml"), "as if a pattern had matched several inventories");
    }
    refuses("bench --null SERVER", "cannot be used with");
    refuses("status ONE two.yaml zk1", "the node zk1 cannot be named");
    refuses("data copy /a zk://SERVER --path /b", "--path is for files");
    // The space stands before an empty argument.
    refuses("restart ", "it names no node");
}
