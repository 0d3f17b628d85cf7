//! `BuiltInRuleService`: lists thresholds by label, and exports built-in rules.

use super::RuleHandler;
use quorate_alerting::rule_manager::ListedThreshold;
use quorate_alerting::rule_notes::Checker;
use quorate_proto::v1::built_in_rule_service_server::BuiltInRuleService;
use quorate_proto::{status, v1};
use tonic::{Request, Response, Status};

impl RuleHandler {
    /// All thresholds by label. One that matches no series has a note, because a label may be misspelt.
    pub(crate) async fn thresholds(&self) -> Vec<ListedThreshold> {
        let (store, now, manager) =
            (self.planner.store.clone(), self.planner.clock.now().wall, self.book.clone());
        let listed = self.book.thresholds().await;
        let mut checked = listed.clone();
        let check = move || {
            let fleet = manager.fleet();
            let nodes = fleet.iter().flat_map(|snapshot| &snapshot.nodes);
            let members: Vec<_> = nodes.map(|node| node.member.clone()).collect();
            let mut checker = Checker::new(&*store, (fleet.as_deref(), &members), now);
            for ListedThreshold { threshold, note, .. } in checked.iter_mut().filter(|it| it.note.is_empty())
            {
                if manager.find(&threshold.rule).is_ok_and(|(_, rule)| !checker.has_series(&rule, threshold))
                {
                    *note = format!("no series of the rule match {}", threshold.selector());
                }
            }
            checked
        };
        tokio::task::spawn_blocking(check).await.unwrap_or(listed)
    }
}

#[tonic::async_trait]
impl BuiltInRuleService for RuleHandler {
    async fn list_thresholds(
        &self,
        _: Request<v1::ListThresholdsRequest>,
    ) -> Result<Response<v1::ListThresholdsResponse>, Status> {
        let mut response = v1::ListThresholdsResponse::default();
        for ListedThreshold { threshold, recover, origin, note, .. } in self.thresholds().await {
            let mut message = v1::RuleThreshold::default();
            (message.rule, message.r#match) = (threshold.rule, threshold.labels.into_iter().collect());
            (message.value, message.recover) = (threshold.value, recover);
            (message.origin, message.note) = (origin.to_owned(), note);
            response.thresholds.push(message);
        }
        Ok(Response::new(response))
    }

    async fn export_rule(
        &self,
        request: Request<v1::ExportRuleRequest>,
    ) -> Result<Response<v1::ExportRuleResponse>, Status> {
        let mut response = v1::ExportRuleResponse::default();
        let text = self.book.export(&request.into_inner().rule_id).await;
        response.text = text.map_err(|error| status::field("rule_id", error.to_string()))?;
        Ok(Response::new(response))
    }
}
