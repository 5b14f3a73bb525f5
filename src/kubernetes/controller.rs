//! What the chart runs in the place of its hooks, with `hooks: false`. It takes their steps, and between them sets the
//! StatefulSet's `replicas`, which the chart then leaves out.
//!
//! A Job could not do this work, because a Job's name derives from the chart's values. If the user reverted to earlier values,
//! the Job of that name would already be complete, and would not run again.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::thread;
use std::time::Duration;

use super::cluster::{Cluster, Kubernetes};
use super::release::Release;
use super::scaling::{Hook, Scaling};
use super::steps::{Halt, Log, Progress, repeat};
use zkctl_ops::base::failure::{Failure, exit};

/// Open while the ensemble has the size that the values ask for. The readiness probe connects to it.
const READY_PORT: u16 = 8081;
/// How often a StatefulSet that has its size is looked at.
const WATCH_INTERVAL: Duration = Duration::from_secs(3);

pub(super) fn step(scaling: &mut Scaling, cluster: &dyn Cluster) -> Result<Progress, Halt> {
    let running = cluster.replicas()?.ok_or_else(|| "the StatefulSet does not exist".to_owned())?;
    scaling.hook = if running == scaling.replicas { Hook::Grow } else { Hook::Shrink };
    match scaling.step(cluster).map_err(Halt::patient)? {
        Progress::Finished(_) if scaling.hook == Hook::Shrink => {
            cluster.set_replicas(scaling.replicas)?;
            Ok(Progress::Changed(format!(
                "scaled the StatefulSet from {running} to {} pods",
                scaling.replicas
            )))
        }
        step => Ok(step),
    }
}

/// Keeps the pods and the voters at `replicas`. Returns only if it cannot.
pub fn control(release: &Release, (replicas, generation): (usize, u32), log: Log) -> Result<(), Failure> {
    let failed = |why: String| Failure::new(exit::FAILED, why);
    let cluster = Kubernetes::of_this_pod(release).map_err(failed)?;
    let mut scaling = Scaling::of_this_pod(Hook::Shrink, replicas, generation);
    let any = [Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::UNSPECIFIED.into()]
        .map(|ip| SocketAddr::new(ip, READY_PORT));
    loop {
        repeat(Duration::MAX, log, || step(&mut scaling, &cluster))?;
        let ready = TcpListener::bind(&any[..]).and_then(|port| port.set_nonblocking(true).map(|()| port));
        let ready = ready.map_err(|e| failed(format!("port {READY_PORT}: {e}")))?;
        while !cluster.replicas().is_ok_and(|running| running != Some(replicas)) {
            while ready.accept().is_ok() {}
            thread::sleep(WATCH_INTERVAL);
        }
    }
}
