//! What `deploy`, `check` and `import` plan from: templates, binaries and the goal.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Context, Job, apache_archive};
use crate::base::failure::{Failure, exit};
use crate::hosts::facts::{self, NodeView};
use crate::hosts::transport::{Program, binaries};
use crate::identity::{DeployRequest, cluster_id};
use crate::inventory::{Ensemble, secrets};
use crate::planner::goal::Goal;
use crate::planner::render::{RenderError, Renderer};

/// Loads templates and secrets, and checks that every node's files render.
pub(crate) fn renderer(
    ensemble: &mut Ensemble,
    templates: Option<&std::path::Path>,
) -> Result<Renderer, Failure> {
    let keys = secrets::look_up(ensemble).map_err(|why| Failure::new(exit::INVALID, why))?;
    let invalid = |e: RenderError| Failure::new(exit::INVALID, e.to_string());
    let renderer = Renderer::new(templates).map_err(invalid)?.hide(keys);
    for node in &ensemble.nodes {
        renderer.render(ensemble, node, &ensemble.members()).map_err(invalid)?;
    }
    Ok(renderer)
}

/// The goal for the job's ensemble, without archive and certificates.
pub(crate) fn goal(
    job: &Job<'_>,
    renderer: Arc<Renderer>,
    program: Arc<Program>,
    request: Arc<DeployRequest>,
    views: &[NodeView],
) -> Goal {
    Goal {
        cluster_id: job
            .project
            .pin
            .clone()
            .or_else(|| cluster_id(&job.ensemble.name, views))
            .unwrap_or_else(facts::new_id),
        ensemble: Goal::with_join_times(&job.ensemble, views),
        renderer,
        program,
        archive: None,
        request,
        certificates: BTreeMap::new(),
        adopted: BTreeMap::new(),
        secret: None,
        withheld: BTreeMap::new(),
    }
}

/// The archive of Apache ZooKeeper, if nodes of this ensemble get it.
pub(crate) fn archive(context: &Context, ensemble: &Ensemble) -> Result<Option<Arc<Program>>, Failure> {
    let Some(node) = ensemble.nodes.iter().find(|node| node.needs_archive()) else { return Ok(None) };
    let downloading = |url: &str| context.note(format!("downloading {url}"));
    let program = apache_archive::read(&node.apache, downloading)
        .map_err(|refused| refused.into_failure(exit::INVALID).state("nothing was changed"))?;
    Ok(Some(Arc::new(program)))
}

/// The running binary; or the first of those at `path`, among which `binaries` chooses for each host.
pub(crate) fn program(path: Option<&std::path::Path>) -> Result<Arc<Program>, Failure> {
    let Some(path) = path else {
        return Program::own().map_err(|e| Failure::new(exit::USAGE, e.to_string()));
    };
    let found = binaries::read(path).map_err(|error| {
        Failure::new(exit::USAGE, error.to_string()).next(
            "--binary (or `binary` in the inventory) must point to a zkctl binary, an intact \
             zkctl-VERSION-linux-ARCH.tar.gz, or a directory of such archives",
        )
    })?;
    Ok(Arc::clone(&found[0]))
}
