//! The time of a plan for the whole fleet, and from the end of one turn until the next host has its first step.

use crate::report::{Figure, median, percentile};
use anyhow::{Context, ensure};
use quorate_common::clock::{Clock, SystemClock};
use quorate_common::model::time::WallTime;
use quorate_proto::connect::{Options, channel};
use quorate_proto::convert::wall_time;
use quorate_proto::current::rollout_service_client::RolloutServiceClient;
use quorate_proto::current::turn_service_client::TurnServiceClient;
use quorate_proto::current::{self, StepOutcome, TurnStep};
use quorate_tests::cluster::{Cluster, now};
use quorate_tests::swarm::Identity;
use quorate_tests::wait::WAIT_MAX;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::transport::Channel;

const ACTION: &str = "restart";
const PLANS: usize = 5;
const PLAN_LIMIT: u32 = 100;
const TURNS: usize = 11;

pub async fn measure(cluster: &Cluster, identities: &[Identity]) -> anyhow::Result<Vec<Figure>> {
    let (prepared, mut begins) = mpsc::channel(TURNS);
    let mut hosts = JoinSet::new();
    for identity in identities {
        let channel = channel(&cluster.ports.grpc, identity.tls.clone(), Options::CALL).await?;
        hosts.spawn(take_steps(channel, prepared.clone()));
    }

    let mut service = RolloutServiceClient::new(cluster.channel.clone());
    let mut plans_ms = Vec::new();
    for _ in 0..PLANS {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let mut request = current::PlanRolloutRequest::default();
        request.spec = Some(spec(PLAN_LIMIT));
        let began = now();
        let plan = service.plan_rollout(request).await?.into_inner().plan.unwrap_or_default();
        plans_ms.push(now().since(began).as_secs_f64() * 1e3);
        ensure!(plan.ready, "the plan is blocked: {:?}", plan.nodes.first());
    }

    let mut start = current::StartRolloutRequest::default();
    start.spec = Some(spec(1));
    let mut get = current::GetRolloutRequest::default();
    get.id = service.start_rollout(start).await?.into_inner().rollout.context("it has not started")?.id;
    let mut times = Vec::new();
    for _ in 0..TURNS {
        times.extend(tokio::time::timeout(WAIT_MAX, begins.recv()).await?);
    }

    let turns = service.get_rollout(get).await?.into_inner().rollout.unwrap_or_default().turns;
    let ends = turns.iter().filter_map(|turn| turn.end_time.as_ref()).map(wall_time);
    let passes_ms: Vec<f64> =
        ends.zip(&times[1..]).map(|(end, next)| (next.0 - end.0) as f64 / 1e6).collect();
    Ok(vec![
        Figure::new("rollout.plan_ms_median", median(plans_ms), "ms").goal(1000.0),
        Figure::new("rollout.pass_ms_median", median(passes_ms.clone()), "ms").goal(2000.0),
        Figure::new("rollout.pass_ms_p95", percentile(passes_ms, 95), "ms").goal(2000.0),
    ])
}

fn spec(limit: u32) -> current::RolloutSpec {
    let mut spec = current::RolloutSpec::default();
    spec.action = ACTION.to_owned();
    spec.all = true;
    spec.limit = limit;
    spec.soak = Some(Default::default());
    spec
}

/// A host whose steps succeed at once.
async fn take_steps(channel: Channel, prepared: mpsc::Sender<WallTime>) -> anyhow::Result<()> {
    let mut service = TurnServiceClient::new(channel);
    let mut request = current::PollTurnRequest::default();
    request.actions.insert(ACTION.to_owned(), false);
    request.set_outcome(StepOutcome::Succeeded);
    loop {
        let response = service.poll_turn(request.clone()).await?.into_inner();
        let step = response.step();
        if !matches!(step, TurnStep::Prepare | TurnStep::Run) || response.step_id == request.step_id {
            tokio::time::sleep(Duration::from_millis(response.pause_ms.into())).await;
            continue;
        }

        request.step_id = response.step_id;
        if step == TurnStep::Prepare {
            prepared.send(SystemClock.now().wall).await?;
        }
    }
}
