//! The fake aggregator's `AdminService`.

use super::{Fake, at, invalid, user};
use prost_types::Timestamp;
use quorate_proto::v1::admin_service_server::AdminService;
use quorate_proto::v1::{backup_response::Part, create_token_request::Subject, *};
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl AdminService for Fake {
    async fn create_token(
        &self,
        request: Request<CreateTokenRequest>,
    ) -> Result<Response<CreateTokenResponse>, Status> {
        let request = request.into_inner();
        let lifetime = request.lifetime.map(|lifetime| lifetime.seconds);
        let other = |kind, name, role| format!("create {kind} {name} role={role} lifetime={lifetime:?}");
        self.note(match request.subject.ok_or_else(|| invalid("subject", "is missing"))? {
            Subject::Node(node) => format!(
                "create node {} cluster={} role={} zone={} weight={} replace={} lifetime={lifetime:?}",
                node.name, node.cluster, node.role, node.zone, node.weight, node.replace
            ),
            Subject::Join(join) => format!("create {join:?} lifetime={lifetime:?}"),
            Subject::User(user) => other("user", user.name, user.role),
            Subject::Http(http) => other("http", http.name, http.role),
        });
        Ok(Response::new(CreateTokenResponse {
            token_id: "0123".into(),
            token: "q1.secret".into(),
            command: "quorate-agent enroll --token q1.secret".into(),
            expires: at(0),
            warnings: Vec::new(),
        }))
    }

    async fn create_web_link(
        &self,
        _: Request<CreateWebLinkRequest>,
    ) -> Result<Response<CreateWebLinkResponse>, Status> {
        let url = "http://127.0.0.1:7444/#link=qrl_1".into();
        Ok(Response::new(CreateWebLinkResponse { url, expires: at(0) }))
    }

    async fn list_tokens(
        &self,
        _: Request<ListTokensRequest>,
    ) -> Result<Response<ListTokensResponse>, Status> {
        let token = Token {
            token_id: "0123".into(),
            subject: "n1".into(),
            role: "agent".into(),
            created: at(0),
            expires: None,
            state: "unused".into(),
            kind: "enrolment".into(),
            ..Token::default()
        };
        Ok(Response::new(ListTokensResponse { tokens: vec![token] }))
    }

    async fn revoke_token(
        &self,
        request: Request<RevokeTokenRequest>,
    ) -> Result<Response<RevokeTokenResponse>, Status> {
        self.note(format!("revoke token {}", request.into_inner().token_id));
        Ok(Response::new(RevokeTokenResponse::default()))
    }

    async fn list_users(&self, _: Request<ListUsersRequest>) -> Result<Response<ListUsersResponse>, Status> {
        Ok(Response::new(user::list()))
    }

    async fn revoke_user(
        &self,
        request: Request<RevokeUserRequest>,
    ) -> Result<Response<RevokeUserResponse>, Status> {
        let RevokeUserRequest { name, dry_run, .. } = request.into_inner();
        self.note(format!("revoke user {name} dry_run={dry_run}"));
        Ok(Response::new(user::revocation()))
    }

    async fn revoke_node(
        &self,
        request: Request<RevokeNodeRequest>,
    ) -> Result<Response<RevokeNodeResponse>, Status> {
        let RevokeNodeRequest { name, reason } = request.into_inner();
        self.note(format!("revoke {name} {reason}"));
        Ok(Response::new(RevokeNodeResponse {}))
    }

    async fn update_node(
        &self,
        request: Request<UpdateNodeRequest>,
    ) -> Result<Response<UpdateNodeResponse>, Status> {
        self.note(format!("{:?}", request.into_inner()));
        Ok(Response::new(UpdateNodeResponse::default()))
    }

    async fn forget_node(
        &self,
        request: Request<ForgetNodeRequest>,
    ) -> Result<Response<ForgetNodeResponse>, Status> {
        let name = request.into_inner().name;
        if name == "forbidden" {
            return Err(Status::permission_denied("role viewer may not call ForgetNode"));
        }
        self.note(format!("forget {name}"));
        Ok(Response::new(ForgetNodeResponse {}))
    }

    async fn set_maintenance(
        &self,
        request: Request<SetMaintenanceRequest>,
    ) -> Result<Response<SetMaintenanceResponse>, Status> {
        let SetMaintenanceRequest { name, maintenance, reason, lasts } = request.into_inner();
        let (state, lasts) = (if maintenance { "on" } else { "off" }, lasts.map(|lasts| lasts.seconds));
        self.note(format!("maintenance {name} {state} reason={reason} lasts={lasts:?}"));
        Ok(Response::new(SetMaintenanceResponse {}))
    }

    async fn set_rate(&self, request: Request<SetRateRequest>) -> Result<Response<SetRateResponse>, Status> {
        let SetRateRequest { node, interval_ms, seconds, .. } = request.into_inner();
        self.note(format!("rate {node} every {interval_ms} ms for {seconds} s"));
        Ok(Response::new(SetRateResponse {}))
    }

    async fn list_audit(
        &self,
        request: Request<ListAuditRequest>,
    ) -> Result<Response<ListAuditResponse>, Status> {
        let request = request.into_inner();
        let seconds = |moment: &Option<Timestamp>| moment.as_ref().map(|moment| moment.seconds);
        let ListAuditRequest { since, until, actor, subject, action, page_size, page_token } = &request;
        let (since, until) = (seconds(since), seconds(until));
        self.note(format!(
            "audit since={since:?} until={until:?} actor={actor} subject={subject} action={action} \
             size={page_size} token={page_token}"
        ));
        let line = |ago, actor: &str, action: &str, subject: &str, detail: &str| AuditLine {
            at: at(ago),
            actor: actor.into(),
            action: action.into(),
            subject: subject.into(),
            detail: detail.into(),
        };
        let method = "/quorate.v1.AdminService/SetRate";
        let all = [
            line(0, "ada", "revoke_node", "n1", "stolen"),
            line(10, "vera", "refused", method, "role viewer\u{1b}"),
        ];
        let first: usize = page_token.parse().unwrap_or(0);
        let next = first + self.page;
        let next_page_token = if next < all.len() { next.to_string() } else { String::new() };
        let lines = all.into_iter().skip(first).take(self.page).collect();
        Ok(Response::new(ListAuditResponse { lines, next_page_token }))
    }

    type BackupStream = tokio_stream::Iter<std::vec::IntoIter<Result<BackupResponse, Status>>>;

    async fn backup(&self, request: Request<BackupRequest>) -> Result<Response<Self::BackupStream>, Status> {
        let has_keys = !request.into_inner().without_keys;
        let begin = BackupBegin {
            aggregator: "agg".into(),
            version: "0.1.0".into(),
            created: at(0),
            has_keys,
            files: 2,
            bytes: 9,
        };
        let file = |name: &str, bytes| Part::File(BackupFile { name: name.into(), bytes });
        let data = |text: &str| Part::Data(text.as_bytes().to_vec().into());
        let all = [
            Part::Begin(begin),
            file("registry.db", 4),
            data("rows"),
            file("history/log-a.qj1", 5),
            data("fra"),
            data("me"),
            Part::End(BackupEnd { files: 2, bytes: 9, unread: self.backup_unread.clone() }),
        ];
        let parts = all.into_iter().map(|part| Ok(BackupResponse { part: Some(part) }));
        let parts: Vec<_> = parts.take(self.backup_parts).collect();
        Ok(Response::new(tokio_stream::iter(parts)))
    }
}
