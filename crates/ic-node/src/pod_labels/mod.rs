//! Maintains the labels `ovn-ic-nb-leader` and `ovn-ic-sb-leader` of the pod in which the program runs. Tools such as
//! `kubectl ko` find the leaders by them.
//!
//! `plan` decides which request is next, and `api` sends it. Failures do not affect the databases.

mod api;
mod failure;
mod leader_labels;
mod plan;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ic_schemas::IcDatabase;
use ic_settings::PodSettings;
use ovsdb_server::database_handles::{DatabaseHandle, Databases};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use self::api::PodApi;
use self::failure::{Failure, FailureKind};
use self::leader_labels::LeaderLabels;
use self::plan::{LabelAction, LabelPlan};

/// Interval between two checks for a change of leadership.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Maximum time for resetting the labels before the program exits. Then they stay as they are.
const RESET_TIMEOUT: Duration = Duration::from_secs(2);

/// Handle of the task that maintains the labels.
pub struct PodLabels {
    task: JoinHandle<()>,
    stop: watch::Sender<bool>,
}

impl PodLabels {
    /// Starts the task, which reads the labels again after each `interval`. `databases` are those of the northbound and
    /// of the southbound server. Returns `None` and logs a warning outside of Kubernetes.
    pub fn start(
        pod: &PodSettings,
        interval: Duration,
        databases: [Arc<Databases>; 2],
    ) -> Option<PodLabels> {
        let missing = match &pod.api {
            None => Some("KUBERNETES_SERVICE_HOST is not set".to_owned()),
            Some(_) if !pod.account.is_dir() => {
                Some(format!("{}: no such directory", pod.account.display()))
            }
            Some(_) => None,
        };
        if let Some(missing) = missing {
            tracing::warn!(
                "POD_NAME is set, but updating pod labels needs a service account: {missing}"
            );
            return None;
        }
        let (stop, stopped) = watch::channel(false);
        let reconciler = LabelReconciler {
            name: pod.name.clone(),
            api: PodApi::new(pod.clone()),
            plan: LabelPlan::new(interval, Instant::now()),
            databases,
            logged_failures: BTreeSet::new(),
        };
        Some(PodLabels {
            // A panic is not contained, as Kube-OVN's Services find the databases by these labels.
            task: tokio::spawn(reconciler.run(stopped)),
            stop,
        })
    }

    /// Sets both labels to `false`, unless that takes longer than [`RESET_TIMEOUT`].
    pub async fn reset(mut self) {
        self.stop.send_replace(true);
        if tokio::time::timeout(RESET_TIMEOUT, &mut self.task)
            .await
            .is_err()
        {
            self.task.abort();
            tracing::warn!("pod labels not reset before exit: timeout");
        }
    }
}

struct LabelReconciler {
    name: String,
    api: PodApi,
    plan: LabelPlan,
    databases: [Arc<Databases>; 2],
    /// The kinds of failures that were logged since the last success.
    logged_failures: BTreeSet<FailureKind>,
}

impl LabelReconciler {
    async fn run(mut self, mut stop: watch::Receiver<bool>) {
        while !*stop.borrow() {
            self.step(self.current_leadership()).await;
            // Waits for the next check or for the exit of the program.
            if let Ok(Err(_)) = tokio::time::timeout(CHECK_INTERVAL, stop.changed()).await {
                return;
            }
        }
        self.plan.retry_now(Instant::now());
        while !self.plan.shows(LeaderLabels::NONE) {
            if self.plan.next(LeaderLabels::NONE, Instant::now()) == LabelAction::Wait {
                tokio::time::sleep(CHECK_INTERVAL / 10).await;
            }
            self.step(LeaderLabels::NONE).await;
        }
    }

    /// Returns the labels for the databases that this server leads now.
    fn current_leadership(&self) -> LeaderLabels {
        let [northbound, southbound] = &self.databases;
        let leads = |databases: &Databases, database: IcDatabase| {
            databases
                .get(database.database())
                .is_some_and(|handle| DatabaseHandle::leads(&handle))
        };
        LeaderLabels {
            northbound: leads(northbound, IcDatabase::Northbound),
            southbound: leads(southbound, IcDatabase::Southbound),
        }
    }

    async fn step(&mut self, wanted: LeaderLabels) {
        let step = self.plan.next(wanted, Instant::now());
        let outcome = match step {
            LabelAction::Wait => return,
            LabelAction::Read => self.api.request(None).await,
            LabelAction::Set(labels) => match self.api.request(Some(labels)).await {
                Ok(current) if current != Some(labels) => Err(Failure::ignored()),
                outcome => outcome,
            },
        };
        match outcome {
            Ok(current) => {
                self.plan.succeeded(current, Instant::now());
                self.log_success(step);
            }
            Err(failure) => {
                self.plan.failed(step, failure.retry_after, Instant::now());
                self.log_failure(&failure);
            }
        }
    }

    fn log_success(&mut self, step: LabelAction) {
        let was_failing = !std::mem::take(&mut self.logged_failures).is_empty();
        match step {
            LabelAction::Set(labels) => tracing::info!("pod {}: labels {labels}", self.name),
            _ if was_failing => tracing::info!("pod {}: labels can be read again", self.name),
            _ => {}
        }
    }

    fn log_failure(&mut self, failure: &Failure) {
        if self.logged_failures.insert(failure.kind) {
            tracing::warn!(
                "pod {}: updating leader labels failed, retrying: {failure}",
                self.name
            );
        }
    }
}
