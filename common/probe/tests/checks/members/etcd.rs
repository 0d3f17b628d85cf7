//! An etcd member with authentication.

use super::view;
use crate::{check, serve};
use quorate_probe::adapter::View;
use quorate_probe::reason;

const LOGIN: &str = "username = 'quorate'\npassword = 'secret'";

/// Wants a user for its status, and refuses the login with this gRPC code and message.
async fn member(code: &'static str, message: &'static str) -> String {
    let address = serve(move |stream| async move {
        let mut connection = h2::server::handshake(stream).await.unwrap();
        // Dropping a request before its body has arrived would reset its stream.
        let mut requests = Vec::new();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            let is_login = request.uri().path().ends_with("/Authenticate");
            let (code, message) =
                if is_login { (code, message) } else { ("3", "etcdserver: user name is empty") };
            let response = http::Response::builder()
                .header("content-type", "application/grpc")
                .header("grpc-status", code)
                .header("grpc-message", message);
            respond.send_response(response.body(()).unwrap(), true).unwrap();
            requests.push(request);
        }
    });
    format!("etcd://{}", address.await)
}

#[tokio::test]
async fn a_learner_that_refuses_the_login_is_a_learner() {
    // The codes of 3.5 and of 3.6.
    for code in ["14", "9"] {
        let url = member(code, "etcdserver: rpc not supported for learner").await;
        let problem = view(&url, LOGIN).await.problem.unwrap();
        assert!(problem.contains("it is a learner"), "{problem}");
    }
}

#[tokio::test]
async fn a_wrong_password_names_the_versions_that_need_root() {
    let url = member("3", "etcdserver: authentication failed, invalid user ID or password").await;
    let report = View::read(&check(&url, LOGIN)).await.unwrap_err();
    assert_eq!(report.reason, reason::AUTH);
    assert!(report.message.contains("3.5.28"), "{}", report.message);
}
