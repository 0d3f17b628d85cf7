//! What the provider says about a user, and the account that follows from it. Pure.

use super::{Account, OidcError};
use crate::config::OidcConfig;
use quorate_common::tls::sha256;
use serde_json::{Map, Value};

const NAME_CHARS_MAX: usize = 120;
const TOO_MANY_GROUPS: &str =
    "the groups are too many for a token: have the provider send only those of this application";
const UNVERIFIED: &str = "the provider has not verified the email address: it must send `email_verified` as true \
    (in Authentik, from a scope mapping) or, in Entra ID, the optional claim `xms_edov`";

/// The claims of an ID token or of the userinfo endpoint.
#[derive(Debug, serde::Deserialize)]
pub(super) struct Claims(Map<String, Value>);

impl Claims {
    /// The claim with this name or, since names can be URLs with dots, otherwise the nested claim with this path.
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        let mut path = name.split('.');
        let value = self.0.get(name).or_else(|| {
            let first = self.0.get(path.next()?)?;
            path.try_fold(first, |value, key| value.get(key))
        });
        value.filter(|value| !value.is_null())
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    /// The strings of a claim that is one string or a list.
    pub(super) fn list(&self, name: &str) -> Vec<&str> {
        let values =
            self.get(name).map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
        values.unwrap_or_default().iter().filter_map(Value::as_str).collect()
    }

    /// Adds the claims of the userinfo endpoint that the ID token lacks.
    pub(super) fn with(self, mut userinfo: Claims) -> Result<Claims, OidcError> {
        if userinfo.text("sub") != self.text("sub") {
            return Err(OidcError::Refused(
                "the userinfo endpoint describes another user than the ID token".into(),
            ));
        }
        userinfo.0.extend(self.0.into_iter().filter(|(_, value)| !value.is_null()));
        Ok(userinfo)
    }

    pub(super) fn account(&self, config: &OidcConfig) -> Result<Account, OidcError> {
        let names = [&*config.name_claim, "preferred_username", "email", "sub"];
        let name = names.iter().find_map(|claim| self.text(claim)).unwrap_or_default();
        let plain = |it: char| if it.is_ascii_alphanumeric() || "@._-+".contains(it) { it } else { '_' };
        let name: String = name.chars().take(NAME_CHARS_MAX).map(plain).collect();
        let claim = &*config.groups_claim;
        let groups = self.list(&config.groups_claim);

        // At many providers, users can enter any address.
        let proof = self.get("email_verified").or_else(|| self.get("xms_edov"));
        let is_verified = proof.is_some_and(|it| *it == true || *it == "true" || *it == "1");
        let is_unproven = claim == "email" && !is_verified;
        let id =
            sha256(format!("oidc\0{}\0{}", config.issuer, self.text("sub").unwrap_or_default()).as_bytes());
        let role = config.role(if is_unproven { &[] } else { &groups });

        // The groups are unknown, not lost. The role of `*` would demote a user who has a higher one.
        let has_higher_roles = !config.admin_groups.is_empty() || !config.operator_groups.is_empty();
        let is_omitted = groups.is_empty() && self.get(&format!("_claim_names.{claim}")).is_some();
        if is_omitted && (role.is_none() || has_higher_roles) {
            let reason = format!("{name} has no role: {TOO_MANY_GROUPS}");
            return Err(OidcError::GroupsOmitted { reason, account: id });
        }

        let Some(role) = role else {
            let found = match &groups[..] {
                [] if self.get(claim).is_some() => "the user is in no group".to_owned(),
                [] => format!(
                    "the provider sent no `{claim}` claim: check its settings, and `login.oidc.scopes`"
                ),
                _ if is_unproven => UNVERIFIED.to_owned(),
                groups => format!("no role in `[login.oidc]` has the groups {:.400}", groups.join(", ")),
            };
            return Err(OidcError::Unmapped { reason: format!("{name} has no role: {found}"), account: id });
        };

        Ok(Account { id, name, role })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use serde_json::json;

    #[test]
    fn maps_groups_to_the_highest_role() {
        for (claim, claims, expect) in [
            ("groups", json!({"groups": ["staff", "sre"], "email": "a@b.example"}), "a@b.example admin"),
            ("groups", json!({"groups": "staff", "preferred_username": "token:é x"}), "token___x viewer"),
            ("realm.roles", json!({"realm": {"roles": ["staff"]}}), "7 viewer"),
            ("https://a.example/g", json!({"https://a.example/g": ["sre"]}), "7 admin"),
            (
                "groups",
                json!({"groups": ["SRE", "*"]}),
                "7 has no role: no role in `[login.oidc]` has the groups SRE, *",
            ),
            ("groups", json!({}), "7 has no role: the provider sent no `groups` claim"),
            ("groups", json!({"groups": []}), "7 has no role: the user is in no group"),
            ("groups", json!({"_claim_names": {"groups": "src1"}}), "7 has no role: the groups are too many"),
            ("email", json!({"email": "sre", "email_verified": true}), "sre admin"),
            ("email", json!({"email": "Sre", "xms_edov": true}), "Sre admin"),
            ("email", json!({"email": "sre", "xms_edov": false}), "sre has no role: the provider has not"),
            ("email", json!({"email": "sre"}), "sre has no role: the provider has not verified"),
        ] {
            let (admin_groups, viewer_groups) = (vec!["sre".into()], vec!["staff".into()]);
            let config = OidcConfig {
                groups_claim: claim.into(),
                admin_groups,
                viewer_groups,
                ..OidcConfig::default()
            };
            let mut claims = Claims::deserialize(claims).unwrap();
            claims.0.insert("sub".into(), "7".into());
            let account = claims.account(&config);
            let demotes = matches!(account, Err(OidcError::Unmapped { .. }));
            assert_eq!(demotes, expect.contains("no role") && !expect.contains("too many"), "{expect}");
            let found = account.map_or_else(|it| it.to_string(), |it| format!("{} {}", it.name, it.role));
            assert!(found.starts_with(expect), "{found}");
        }
    }

    #[test]
    fn omitted_groups_do_not_make_an_admin_a_viewer() {
        let claims = Claims::deserialize(json!({"sub": "7", "_claim_names": {"groups": "src1"}})).unwrap();
        let mut config = OidcConfig { viewer_groups: vec!["*".into()], ..OidcConfig::default() };
        let viewer = claims.account(&config).unwrap();
        assert_eq!(viewer.role.to_string(), "viewer", "no group could give another role");
        config.admin_groups = vec!["sre".into()];
        let refusal = claims.account(&config).unwrap_err();
        assert!(
            matches!(refusal, OidcError::GroupsOmitted { account, .. } if account == viewer.id),
            "{refusal}"
        );
    }

    #[test]
    fn userinfo_adds_claims_of_the_same_subject_only() {
        let with = |userinfo| {
            let token = Claims::deserialize(json!({"sub": "7", "groups": ["a"]})).unwrap();
            token.with(Claims::deserialize(userinfo).unwrap()).map(|claims| Value::Object(claims.0)).ok()
        };
        let merged = json!({"sub": "7", "groups": ["a"], "email": "e"});
        assert_eq!(with(json!({"sub": "7", "groups": ["b"], "email": "e"})), Some(merged));
        assert_eq!(with(json!({"sub": "8"})), None);
    }
}
