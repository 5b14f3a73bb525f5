//! `zkctl top`: its flags, its keys, and when it asks.

use std::time::Duration;

use serde_json::Value;
use tokio::time::sleep;

use super::prelude::*;
use crate::cli::invocation::time;
use crate::cli::output::full_screen::FullScreen;
use crate::cli::output::top::{Column, Layout, List};
use zkctl_ops::features::top::{Top as Viewer, of_ports};
use zkctl_ops::inventory::locate_if_any;
use zkctl_proto::container;

/// How often keys and the terminal's size are read.
const KEY_POLL_INTERVAL: Duration = Duration::from_millis(50);
const KEYS: &str = "q quit  < > sort  r reverse  p c o s one list  a all  - + depth";
/// `-` begins at this depth, and `+` leads from it to whole paths.
const DEEPEST: usize = 4;
const CTRL_C: u8 = 3;

/// Show the busiest paths, clients and operations, live
#[derive(Parser)]
#[command(name = "top", args = ignores(&["yes"]))]
#[command(after_help = "\
Examples
  zkctl top
  zkctl top -n 1 --sort bytes --depth 2
  zkctl top -d 10 -o json | jq '.clients[0]'
  zkctl top --server zk1:2181
  docker exec -it zk1 zkctl top

Keys: q quits; < and > choose the column to sort by, and r reverses the order;
p, c, o and s show only paths, clients, operations or sessions, and a shows all
lists; - and + change the depth. Without a terminal, or with -o json, the
command prints one update.

Servers count requests only while this command runs. /app/* stands for the paths
below /app that have no row of their own, and lock-* for sequential znodes. In a
container, the command needs no inventory, and shows the container's server.
Exit code 4: some servers could not be asked.

With --server, the command needs no inventory or ssh. It then shows the data
that the members report through four-letter words.")]
pub(super) struct Top {
    #[command(flatten)]
    nodes: Nodes,
    /// Exit after printing this many updates
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// The interval between updates: seconds, or a duration such as 1m
    #[arg(short, long, value_name = "SECONDS", default_value = "2", value_parser = delay)]
    delay: Duration,
    /// Sort by this column, in every list that has it
    #[arg(short, long, value_name = "COLUMN", value_enum, default_value_t = Column::Requests)]
    sort: Column,
    /// Reverse the order
    #[arg(short, long)]
    reverse: bool,
    /// Show only this list, with all its rows
    #[arg(long, value_name = "LIST", value_enum)]
    only: Option<List>,
    /// Group paths by their first N components; 0 groups them by their share of the load
    #[arg(long, value_name = "N", default_value_t = 0)]
    depth: usize,
    /// Ask the server whose control socket is in this directory
    #[arg(long, value_name = "DIR", conflicts_with_all = ["nodes", "server"])]
    run_dir: Option<PathBuf>,
    #[command(flatten)]
    client: ClientFlags,
}

fn delay(text: &str) -> Result<Duration, String> {
    let delay = time::seconds(text)?;
    let is_possible = (Duration::from_millis(100)..=Duration::from_secs(3600)).contains(&delay);
    if is_possible { Ok(delay) } else { Err("write a time from 0.1 seconds to 1 hour".into()) }
}

impl Run for Top {
    fn run(self, cli: Invocation) -> u8 {
        let (inventories, names) = self.nodes.split();
        let cli = cli.on(inventories);
        cli.operate(async |context, screen| {
            if self.run_dir.is_some() {
                cli.refuse_inventory("--run-dir names the server")?;
            }
            let Context { directory, argument, environment, .. } = context;
            let is_alone = || {
                names.is_empty()
                    && locate_if_any(directory, argument.as_deref(), environment.as_deref()) == Ok(None)
            };
            let run_dir = self.run_dir.clone().or_else(|| container::run_dir().filter(|_| is_alone()));
            let direct = self.client.only_with_server(context, &names)?.filter(|_| self.run_dir.is_none());
            let mut viewer = match (direct, run_dir) {
                (Some(direct), _) => of_ports(&direct.survey(false).await, &direct.login, self.delay),
                (None, Some(dir)) => Viewer::of_socket(dir, self.delay),
                (None, None) => Viewer::of_inventory(context, &names, self.delay).await?,
            };
            let layout = Layout { sort: self.sort, is_reversed: self.reverse, only: self.only };
            let result = if self.count.is_none() && !screen.json && can_redraw(std::io::stdout()) {
                self.show_live(&mut viewer, layout, screen).await
            } else {
                self.print(&mut viewer, layout, screen).await
            };
            viewer.end().await;
            result
        })
    }
}

impl Top {
    async fn print(&self, viewer: &mut Viewer, layout: Layout, screen: Screen) -> Result<u8, Failure> {
        let (count, mut code) = (self.count.unwrap_or(1), 0);
        viewer.next(self.depth).await?;
        for round in 0..count {
            sleep(self.delay).await;
            let view = viewer.next(self.depth).await?;
            code = if view.is_whole() { code } else { exit::PARTIAL };
            let view = json!(view);
            match (screen.json, count) {
                (true, 1) => print_json(&layout.sorted(view)),
                (true, _) => out(&format!("{}\n", layout.sorted(view))),
                (false, _) => {
                    let lines = layout.lines(&view, None, screen.colour_out);
                    out(&format!("{}{}\n", if round > 0 { "\n" } else { "" }, lines.join("\n")));
                }
            }
        }
        Ok(code)
    }

    async fn show_live(
        &self,
        viewer: &mut Viewer,
        mut layout: Layout,
        screen: Screen,
    ) -> Result<u8, Failure> {
        let (mut view, mut depth): (Value, _) = (json!(viewer.next(self.depth).await?), self.depth);
        let terminal = FullScreen::enter();
        loop {
            let asked_depth = depth;
            let mut next = std::pin::pin!(async {
                sleep(self.delay).await;
                viewer.next(asked_depth).await
            });
            let mut drawn = None;
            view = loop {
                for key in terminal.keys() {
                    if matches!(key, b'q' | CTRL_C) {
                        return Ok(0);
                    }
                    press(key, &mut layout, &mut depth);
                }
                let (width, height) = terminal.size();
                if drawn.replace((layout, depth, width, height)) != Some((layout, depth, width, height)) {
                    let footer = if depth > 0 { format!("{KEYS} {depth}") } else { KEYS.to_owned() };
                    let lines = layout.lines(&view, Some((width, height - 1)), screen.colour_out);
                    terminal.draw(&lines, &paint(screen.colour_out, "2", &footer));
                }
                tokio::select! {
                    next = &mut next => break json!(next?),
                    () = sleep(KEY_POLL_INTERVAL) => {}
                }
            };
        }
    }
}

fn press(key: u8, layout: &mut Layout, depth: &mut usize) {
    match key {
        b'<' | b',' => layout.step(false),
        b'>' | b'.' => layout.step(true),
        b'r' => layout.is_reversed ^= true,
        b'p' => layout.only = Some(List::Paths),
        b'c' => layout.only = Some(List::Clients),
        b'o' => layout.only = Some(List::Operations),
        b's' => layout.only = Some(List::Sessions),
        b'a' => layout.only = None,
        b'-' => *depth = if *depth == 0 { DEEPEST } else { (*depth - 1).max(1) },
        b'+' | b'=' => *depth = if (1..DEEPEST).contains(depth) { *depth + 1 } else { 0 },
        _ => {}
    }
}
