//! The deprecated paths of methods that have moved to another service. An alias has the messages of its method.

use axum::extract::Request;
use http::Uri;
use tonic::service::Routes;
use tower::ServiceExt;

/// Each alias, and its method.
const ALIASES: &[(&str, &str)] = &[
    ("/quorate.v1.AdminService/ListUsers", "/quorate.v1.UserService/ListUsers"),
    ("/quorate.v1.AdminService/RevokeUser", "/quorate.v1.UserService/RevokeUser"),
    ("/quorate.v1.LoginService/InviteUser", "/quorate.v1.UserService/InviteUser"),
    ("/quorate.v1.LoginService/RestoreUser", "/quorate.v1.UserService/RestoreUser"),
    ("/quorate.v1.AdminService/SetMaintenance", "/quorate.v1.MaintenanceService/SetMaintenance"),
    ("/quorate.v1.BuiltInRuleService/ListThresholds", "/quorate.v1.RuleService/ListThresholds"),
    ("/quorate.v1.BuiltInRuleService/ExportRule", "/quorate.v1.RuleService/ExportRule"),
    ("/quorate.v1.UptimeService/ListUptimes", "/quorate.v1.CheckService/ListUptimes"),
    ("/quorate.v1.UptimeService/ListOutages", "/quorate.v1.CheckService/ListOutages"),
    ("/quorate.v1.LogPatternService/ListLogPatterns", "/quorate.v1.LogService/ListLogPatterns"),
];

/// Also serves each moved method at its deprecated path.
pub fn with_aliases(routes: Routes) -> Routes {
    let services = routes.prepare();
    let mut router = services.clone().into_axum_router();
    for &(alias, method) in ALIASES {
        let rename = move |mut request: Request| {
            *request.uri_mut() = Uri::from_static(method);
            request
        };
        router = router.route_service(alias, ServiceExt::<Request>::map_request(services.clone(), rename));
    }
    router.into()
}

/// The method that a path calls.
pub(crate) fn resolve(path: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == path).map_or(path, |(_, method)| method)
}

/// The alias of a method, which aggregators of earlier releases serve too.
pub(crate) fn of(path: &str) -> Option<&'static str> {
    ALIASES.iter().find(|(_, method)| *method == path).map(|(alias, _)| *alias)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::grpc::server::auth::METHODS;
    use prost::Message;
    use prost_types::{FileDescriptorSet, MethodDescriptorProto};
    use std::collections::BTreeMap;

    /// The methods of the protocol, by path.
    pub(crate) fn methods() -> BTreeMap<String, MethodDescriptorProto> {
        let files = FileDescriptorSet::decode(quorate_proto::DESCRIPTORS).unwrap().file;
        let mut methods = BTreeMap::new();
        for service in files.iter().flat_map(|file| &file.service) {
            for method in &service.method {
                methods.insert(format!("/quorate.v1.{}/{}", service.name(), method.name()), method.clone());
            }
        }
        methods
    }

    #[test]
    fn an_alias_is_deprecated_and_has_the_messages_and_roles_of_its_method() {
        let methods = methods();
        let roles: BTreeMap<_, _> = METHODS.iter().copied().collect();
        for &(alias, method) in ALIASES {
            let mut descriptor = methods[alias].clone();
            assert!(descriptor.options.take().unwrap().deprecated(), "{alias}");
            assert_eq!(descriptor, methods[method]);
            assert_eq!(roles[alias], roles[method], "{alias}");
        }
    }
}
