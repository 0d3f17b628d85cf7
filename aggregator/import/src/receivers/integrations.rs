//! Converts one integration, by its kind.

use super::resources::{Setting, literal, missing};
use super::{Integration, Unconverted};
use crate::report::Level;
use crate::set;
use quorate_common::quantity::Period;
use toml::{Table, Value};

const POST_MESSAGE: &str = "/chat.postMessage";
const TIMEOUTS: [Period; 2] = [Period::from_secs(1), Period::from_secs(600)];

/// Keys that only shape a message. Any other unread key may decide whether it arrives.
const PRESENTATION: &str = "actions avatar_url callback_id class client client_url color component content \
    description details fallback fields footer group headers html icon_emoji icon_url image_url images link_names \
    links message message_text mrkdwn_in parse_mode pretext severity short_fields source summary text threading \
    thumb_url title title_link update_message username";

impl Integration<'_, '_> {
    /// Fills in the receiver's section.
    pub(super) fn convert(&mut self, kind: &str) -> Result<(), Unconverted> {
        let convert = match kind {
            "email" => Self::email,
            "slack" => Self::slack,
            "pagerduty" => Self::pagerduty,
            "webhook" => Self::webhook,
            "telegram" => Self::telegram,
            "discord" => Self::discord,
            "msteams" | "msteamsv2" => Self::teams,
            _ => {
                return Err(
                    "Quorate has no such receiver; use the service's email or webhook integration".into()
                );
            }
        };

        let fields = self.fields;
        if kind != "email" {
            self.http_config()?;
        }

        let section = convert(self)?;
        let key = match kind {
            "email" => "smtp",
            "msteams" | "msteamsv2" => "teams",
            same => same,
        };
        set(&mut self.table, key, section);

        if !fields.flag("send_resolved").unwrap_or(!matches!(kind, "email" | "slack")) {
            set(&mut self.table, "send_resolved", false);
        }

        if let Some(timeout) = fields.period("timeout").filter(|timeout| !timeout.duration().is_zero()) {
            let nearest = timeout.clamp(TIMEOUTS[0], TIMEOUTS[1]);
            if nearest != timeout {
                fields.report("timeout", Level::Note, format_args!("becomes {nearest}, the nearest allowed"));
            }
            set(&mut self.table, "timeout", nearest.to_string());
        }

        if kind == "msteams" {
            fields.report_whole(
                Level::Note,
                "is for a connector, which Microsoft retires: use a workflow's URL",
            );
        }

        self.template = self.templates(kind)?;
        let is_presentation = |key: &str| PRESENTATION.split_whitespace().any(|known| known == key);
        fields.report_unread(
            is_presentation,
            Level::Note,
            "is not converted: only a title and a text can be set, in the service's default markup",
        );

        fields.finish(
            Level::Action,
            "is not converted: check the spelling, and that the receiver works without",
        );
        Ok(())
    }

    fn slack(&mut self) -> Result<Table, Unconverted> {
        let mut table = Table::new();
        let url = self.setting("api_url", "slack_api_url");
        let has_own_url = std::ptr::eq(url.0, self.fields);
        let app_token =
            if has_own_url { None } else { self.secret(self.setting("app_token", "slack_app_token"))? };
        let bot_url = match app_token {
            Some(_) => Some(self.setting("app_url", "slack_app_url")),
            None => Some(url)
                .filter(|(fields, key)| fields.text(key).is_some_and(|url| url.ends_with(POST_MESSAGE))),
        };
        if let Some((fields, key)) = bot_url {
            let token = app_token
                .map(Value::from)
                .or_else(|| self.http.remove("authorization")?.get("credentials_file").cloned());
            set(&mut table, "token_file", token.ok_or_else(|| missing("http_config.authorization"))?);
            if let Some(url) = self.base_url((fields, key))? {
                set(&mut table, "api_url", url.trim_end_matches(POST_MESSAGE));
            }
        } else {
            set(&mut table, "url_file", self.url_file(url)?);
        }

        match self.fields.text("channel").map(|channel| literal("channel", channel)) {
            Some(Ok(channel)) => set(&mut table, "channel", channel),
            Some(Err(why)) if bot_url.is_some() => return Err(why),
            Some(Err(why)) => self
                .fields
                .report_whole(Level::Action, format_args!("posts to the webhook's own channel: {why}")),
            None => {}
        }
        Ok(table)
    }

    fn pagerduty(&mut self) -> Result<Table, Unconverted> {
        let mut table = Table::new();
        let fields = self.fields;
        let key = match self.secret((fields, "routing_key"))? {
            Some(key) => key,
            None => {
                let key = self.secret((fields, "service_key"))?.ok_or_else(|| missing("routing_key"))?;
                fields.report("service_key", Level::Note, "is now sent to the Events API v2: send a test");
                key
            }
        };
        set(&mut table, "routing_key_file", key);

        let url = self.base_url(self.setting("url", "pagerduty_url"))?;
        if let Some(url) = url {
            set(&mut table, "url", url);
        }
        Ok(table)
    }

    fn webhook(&mut self) -> Result<Table, Unconverted> {
        if let Some(count) = self.number("max_alerts")?.filter(|count| *count != 0) {
            set(&mut self.table, "max_alerts", count);
        }
        self.only_url("url")
    }

    fn telegram(&mut self) -> Result<Table, Unconverted> {
        let mut table = Table::new();
        set(&mut table, "token_file", self.required_secret(self.setting("bot_token", "telegram_bot_token"))?);
        set(&mut table, "chat_id", self.number("chat_id")?.ok_or_else(|| missing("chat_id"))?);

        if let Some(id) = self.number("message_thread_id")? {
            set(&mut table, "message_thread_id", id);
        }

        if self.fields.flag("disable_notifications") == Some(true) {
            set(&mut table, "disable_notifications", true);
        }

        let url = self.base_url(self.setting("api_url", "telegram_api_url"))?;
        if let Some(url) = url {
            set(&mut table, "api_url", url);
        }
        Ok(table)
    }

    fn discord(&mut self) -> Result<Table, Unconverted> {
        let mut table = self.only_url("webhook_url")?;
        for key in ["content", "username", "avatar_url"] {
            match self.fields.text(key).map(|text| literal(key, text)) {
                Some(Ok(text)) => set(&mut table, key, text),
                Some(Err(_)) => self.fields.report(key, Level::Note, "is a template, and is not converted"),
                None => {}
            }
        }
        Ok(table)
    }

    fn teams(&mut self) -> Result<Table, Unconverted> {
        self.only_url("webhook_url")
    }

    fn only_url(&mut self, key: &str) -> Result<Table, Unconverted> {
        let setting: Setting<'_, '_> = (self.fields, key);
        Ok(Table::from_iter([("url_file".to_owned(), self.url_file(setting)?.into())]))
    }

    fn number(&self, key: &str) -> Result<Option<i64>, Unconverted> {
        self.fields
            .text(key)
            .map(|text| text.parse().map_err(|_| format!("`{key}` is not a number")))
            .transpose()
    }
}
