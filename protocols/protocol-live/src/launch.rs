//! Launches a cluster from a plan, and waits until it accepts commands.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use protocol_core::{LaunchError, ReplicaId, locked, notices, patient};
use protocol_data_plane::allowance::{Allowance, in_mb};
use protocol_data_plane::members::Members;
use protocol_data_plane::refusals::Refusals;
use protocol_data_plane::running::Limit;
use protocol_data_plane::service::{Failure, Service};
use protocol_data_plane::serving::Serving;
use protocol_data_plane::tunables::{LIMIT, LIMIT_MB};

use crate::cluster::{LiveCluster, Owner};
use crate::short_limits::shortened_in_tests;
use crate::start::{ClusterResources, LaunchPlan, Origin, start};
use crate::watch::first_exit;

/// The interval at which the nodes are checked while they start.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The products for which the notice about writing to an externally managed cluster has been printed.
static ANNOUNCED: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

impl LiveCluster {
    pub(crate) async fn launch(plan: LaunchPlan) -> Result<Arc<LiveCluster>, LaunchError> {
        let product = plan.service.product();
        let failed =
            |error: io::Error| LaunchError::Library(format!("{} can't be started: {error}", product.name));
        let (resources, nodes) = start(&plan).map_err(failed)?;
        let members = Arc::new(Members::new(plan.service.clone(), nodes, plan.connections));
        for id in ReplicaId::all(members.nodes().count()) {
            resources.clients.handle().spawn(members.clone().watch(id));
        }
        let resubmissions = Arc::default();
        let refusals: Arc<Refusals> = Arc::default();
        let owner = match plan.origin {
            Origin::Program(_) => Owner::ThisProcess,
            Origin::Running(_) => Owner::External,
            Origin::Invited(_) => Owner::OtherProcess,
        };
        let settings = &plan.spec.settings;
        let limit = (owner == Owner::External).then(|| Arc::new(Limit::new(settings.get(&LIMIT))));
        let allowance = match owner {
            Owner::External => Some(
                check_external_cluster(
                    &*plan.service,
                    &resources,
                    &members,
                    settings.get(&LIMIT_MB),
                    &refusals,
                )
                .await?,
            ),
            _ => None,
        };
        let serving = Serving {
            limit: limit.clone(),
            allowance: allowance.clone(),
            refusals: refusals.clone(),
            members: members.clone(),
            operation: plan.operation,
            settings: plan.spec.settings,
            resubmissions: Arc::clone(&resubmissions),
        };
        let requests = serving.spawn(resources.clients.handle());
        let cluster = LiveCluster {
            members,
            service: plan.service,
            order: plan.order,
            graceful_shutdown: plan.graceful_shutdown,
            owner,
            limit,
            allowance,
            refusals,
            had_fault: Default::default(),
            requests,
            resubmissions,
            resources: Mutex::new(Some(Arc::new(resources))),
            last_poll: Mutex::default(),
            witness: Default::default(),
            submitted: Default::default(),
        };
        // Give up shortly before the caller's own timeout, so that the caller gets the cause.
        let ready =
            cluster.wait_until_ready(patient(shortened_in_tests(product.slowest_start)).mul_f64(0.95)).await;
        let ready = ready.and_then(|()| cluster.check_reach());
        if ready.is_err() && owner == Owner::External {
            cluster.clean_up().await;
        }
        ready.map(|()| Arc::new(cluster))
    }

    /// Waits until the cluster is ready, a node has exited, or `limit` has passed.
    async fn wait_until_ready(&self, limit: Duration) -> Result<(), LaunchError> {
        let name = self.service.product().name;
        let mut waits_for = String::from("it did not create the stream, queue or key space for the commands");
        tokio::select! {
            biased;
            (id, how) = first_exit(self, POLL_INTERVAL) => {
                return Err(LaunchError::Library(format!("{name}: node {id} exited during start-up: {how}")));
            }
            () = self.become_ready(&mut waits_for) => return Ok(()),
            () = tokio::time::sleep(limit) => {}
        }
        let why = self.out_of_space_message().or_else(|| self.describe_silent_nodes());
        let why = why.unwrap_or_else(|| self.with_output(ReplicaId(0), &waits_for));
        Err(LaunchError::Library(format!("{name} was not ready within {limit:?}: {why}")))
    }

    /// Waits until all nodes respond, and then prepares them. A stream or queue created earlier might get fewer
    /// replicas than configured. `waits_for` is set to the latest refusal.
    async fn become_ready(&self, waits_for: &mut String) {
        loop {
            if self.ids().all(|id| self.members.known(id).status.is_some()) {
                let prepared = if self.owner == Owner::OtherProcess { Ok(()) } else { self.prepare().await };
                let Err(failure) = prepared else { return };
                *waits_for = failure.why().into();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn prepare(&self) -> Result<(), Failure> {
        let members = self.members.clone();
        self.run_on_client_thread(async move { members.prepare().await }).await
    }
}

/// Checks every node of an externally managed cluster, and fails at once if one is unusable or full. Otherwise tells
/// the user how much the run may write, and returns that budget.
async fn check_external_cluster(
    service: &dyn Service,
    resources: &ClusterResources,
    members: &Arc<Members>,
    limit_mb: f64,
    refusals: &Arc<Refusals>,
) -> Result<Arc<Allowance>, LaunchError> {
    let name = service.product().name;
    let refused = |why: &str| LaunchError::Library(format!("{name}: {why}"));
    let tried = members.clone();
    let rooms = resources.clients.handle().spawn(async move { tried.try_all().await }).await;
    let rooms = rooms.map_err(|_| refused("the clients have ended"))?;
    let allowance = rooms
        .map_err(|failure| failure.why().to_owned())
        .and_then(|rooms| Allowance::new(rooms, limit_mb, refusals.clone()));
    let allowance = match allowance {
        Ok(allowance) => Arc::new(allowance),
        Err(why) => {
            // Clean up, because the nodes before the unusable one may already have been prepared.
            let members = members.clone();
            resources.clients.handle().spawn(async move { members.clean_up().await.ok() }).await.ok();
            return Err(refused(&why));
        }
    };
    if locked(&ANNOUNCED).insert(name) {
        let stays = service.stays().map_or_else(String::new, |stays| format!(", except for {stays}"));
        let most = in_mb(allowance.most());
        notices::print(format_args!(
            "{name}: a run writes at most {most}, and removes that data when it ends{stays}"
        ));
    }
    resources.clients.handle().spawn(allowance.clone().watch(members.clone()));
    Ok(allowance)
}
