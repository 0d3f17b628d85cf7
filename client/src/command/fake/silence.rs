//! The fake aggregator's silences.

use super::{Fake, at};
use quorate_proto::v1::silence_service_server::SilenceService;
use quorate_proto::v1::*;
use tonic::{Request, Response, Status};

fn silence(id: &str, state: SilenceState, matchers: &[&str]) -> Silence {
    Silence {
        id: id.into(),
        state: state.into(),
        matchers: matchers.iter().map(|text| (*text).to_owned()).collect(),
        start: at(3600),
        end: at(-3600),
        created_by: "ada".into(),
        comment: "new disk".into(),
    }
}

#[tonic::async_trait]
impl SilenceService for Fake {
    async fn list_silences(
        &self,
        request: Request<ListSilencesRequest>,
    ) -> Result<Response<ListSilencesResponse>, Status> {
        let cron = Silence {
            start: at(-3600),
            end: at(-7200),
            created_by: "otto".into(),
            comment: String::new(),
            ..silence("0b0b", SilenceState::Pending, &["team=\"db\"", "job=\"cron\""])
        };
        let mut silences = vec![silence("0a0a", SilenceState::Active, &["node=\"db-3\""]), cron];
        if request.into_inner().with_ended {
            silences.push(silence("0000", SilenceState::Ended, &[]));
        }
        Ok(Response::new(ListSilencesResponse { silences, ..Default::default() }))
    }

    async fn create_silence(
        &self,
        request: Request<CreateSilenceRequest>,
    ) -> Result<Response<CreateSilenceResponse>, Status> {
        let CreateSilenceRequest { matchers, start, lasts, comment, everything, .. } = request.into_inner();
        let (start, lasts) = (start.map(|start| start.seconds), lasts.unwrap_or_default().seconds);
        let which = if everything { "everything".to_owned() } else { matchers.join(",") };
        self.note(format!("silence {which} from {start:?} for {lasts} s: {comment}"));
        let silence = Silence { matchers, ..silence("0c0c", SilenceState::Active, &[]) };
        Ok(Response::new(CreateSilenceResponse { silence: Some(silence), ..Default::default() }))
    }

    async fn end_silence(
        &self,
        request: Request<EndSilenceRequest>,
    ) -> Result<Response<EndSilenceResponse>, Status> {
        self.note(format!("end silence {}", request.into_inner().silence_id));
        Ok(Response::new(EndSilenceResponse::default()))
    }
}
