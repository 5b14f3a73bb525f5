//! Loads that imitate an application. They choose the requests in place of `BenchOptions::mix`, which must be `Mix::Mixed`.

use super::BenchOptions;
use super::app::App;
use super::clickhouse::ClickHouse;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Application {
    /// Multis of small creates and deletes, child lists, watches, and sessions that come and go.
    Workers,
    /// Gets, long child lists, and multis of five operations.
    ClickHouse,
}

/// The state of an `Application`'s sessions.
pub(super) enum Script {
    Workers(App),
    ClickHouse(ClickHouse),
}

impl Script {
    pub(super) fn new(application: Application, root: &str, options: &BenchOptions) -> Script {
        match application {
            Application::Workers => Script::Workers(App::new(root, options.connections)),
            Application::ClickHouse => Script::ClickHouse(ClickHouse::new(root, options)),
        }
    }

    /// The name of the load in reports.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Script::Workers(_) => "app",
            Script::ClickHouse(_) => "clickhouse",
        }
    }

    /// The znodes that must exist before the first request, parents first.
    pub(super) fn znodes(&self) -> Box<dyn Iterator<Item = String> + '_> {
        match self {
            Script::Workers(app) => Box::new(app.parents()),
            Script::ClickHouse(clickhouse) => Box::new(clickhouse.znodes()),
        }
    }
}
