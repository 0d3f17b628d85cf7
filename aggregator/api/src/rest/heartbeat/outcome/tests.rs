//! The outcomes of heartbeat bodies.

use super::*;

fn run(in_url: Option<i32>, text: &str, is_whole: bool) -> Result<JobRun, String> {
    let content_type = if text.starts_with("--") { "multipart/form-data; boundary=b" } else { "" };
    let url = Outcome { has_failed: in_url.map(|code| code != 0), exit_code: in_url, message: None };
    url.with_body(&Payload { text, end: "", content_type, is_whole, is_encoded: false })
}

#[test]
fn finds_a_failure_in_any_body() {
    let multipart = "--b\r\nContent-Disposition: form-data; name=\"exit_code\"\r\n\r\n4\r\n\
                     --b\r\nContent-Disposition: form-data; name=\"log\"; filename=\"a\"\r\n\r\nfull\r\n--b--\r\n";
    for (in_url, text, exit_code, message) in [
        (Some(3), "disk full", Some(3), "disk full"),
        (Some(3), "exit_code=0", Some(3), ""),
        (None, "exit_code=1", Some(1), ""),
        (None, "message=100%25+full, 5%&exit_code=-1\n", Some(-1), "100% full, 5%"),
        (None, "exit_code=2&exit_code=0", Some(2), ""),
        (Some(0), "status=failure", None, ""),
        (None, r#"{"status":"FAILED","message":"full"}"#, None, "full"),
        (None, r#"{"status":"success","exitCode":"7"}"#, Some(7), ""),
        (None, r#"{"success":false}"#, None, ""),
        (None, r#"{"ok":true} {"ok":false}"#, None, ""),
        (None, r#"{"exit_code":1,"log":"a"b"}"#, Some(1), r#"{"exit_code":1,"log":"a"b"}"#),
        (None, multipart, Some(4), "full"),
    ] {
        for is_whole in [true, false] {
            assert_eq!(run(in_url, text, is_whole), Ok(JobRun::new(true, exit_code, message)), "{text}");
        }
    }
}

#[test]
fn a_doubtful_body_needs_an_outcome_in_the_url() {
    for (text, is_whole, expect) in [
        ("exit_code=", true, "`exit_code` in the body is ``"),
        ("status=maybe", true, "`status` in the body is `maybe`"),
        ("job=a exit_code=1", true, "inside another field"),
        ("exit_code=0&log=a", false, "too long"),
        (r#"[{"status":"failure"}]"#, true, "inside another field"),
        ("[\n  {\"exit_code\": 1}\n]", true, "inside another field"),
        ("tar: done&exit_code=", true, "`exit_code` in the body is ``"),
        (r#"{"status":1}"#, true, "is `1`"),
        (r#"{"result":{"status":"failure"}}"#, true, "inside another field"),
        (r#"{"log":"a"b","exit_code":1}"#, true, "not a valid JSON object"),
        ("{status:failure}", true, "not a valid JSON object"),
        (r#"{"exit_code":null}"#, true, "`exit_code` in the body is `null`"),
        ("message=a\nb&status=timeout", true, "is `timeout`"),
        ("exit_code=&log=a\nb", true, "`exit_code` in the body is ``"),
    ] {
        let error = run(None, text, is_whole).unwrap_err();
        assert!(error.contains(expect), "{text}: {error}");
        assert_eq!(run(Some(0), text, is_whole), Ok(JobRun::default()), "{text}");
    }
}

#[test]
fn other_bodies_are_a_success() {
    for text in ["", "exit_code=0", "rows=3", r#"{"status":"ok","failed":0}"#, "GET /?a=1&status=failed"] {
        assert_eq!(run(None, text, true), Ok(JobRun::default()), "{text}");
    }
    assert_eq!(run(None, "a long log", false), Ok(JobRun::default()));
}

#[test]
fn reads_the_fields_that_curl_appends_to_a_log() {
    for log in [
        "tar: no space left",
        "a\nb & c\n",
        "level=error a=1\nlevel=info\n",
        "{\"a\":1}\n{\"a\":2}\n",
        "[1] x",
    ] {
        let failed = run(None, &format!("{log}&exit_code=1&host=a"), true);
        assert_eq!(failed, Ok(JobRun::new(true, Some(1), log)), "{log}");
        assert_eq!(
            run(None, &format!("{log}&status=failure"), true),
            Ok(JobRun::new(true, None, log)),
            "{log}"
        );
        assert_eq!(run(None, &format!("{log}&exit_code=0"), true), Ok(JobRun::default()), "{log}");
        let cut = Payload {
            text: log,
            end: "z\n&exit_code=2",
            content_type: "",
            is_whole: false,
            is_encoded: false,
        };
        assert_eq!(Outcome::default().with_body(&cut), Ok(JobRun::new(true, Some(2), log)), "{log}");
    }
}

#[test]
fn reads_appended_fields_whatever_the_text_around_them() {
    for (text, exit_code, message) in [
        ("accepting connections?&status=failure", None, "accepting connections?"),
        ("tar: full&exit_code=1&message=failed [rc 1]", Some(1), "failed [rc 1]"),
        ("tar: full\n&exit_code=1&message=a\nb", Some(1), "a\nb"),
    ] {
        assert_eq!(run(None, text, true), Ok(JobRun::new(true, exit_code, message)), "{text}");
    }
    let long = format!("a b&exit_code=1&message=x{}", "&=".repeat(131_000));
    assert_eq!(run(None, &long, true), Ok(JobRun::new(true, Some(1), "x")));
    assert_eq!(run(None, "POST a&status=error&id=7\ndone", true), Ok(JobRun::default()));
    assert_eq!(run(Some(0), "POST a&status=error&message=b\ndone", true), Ok(JobRun::default()));
}

#[test]
fn a_log_is_only_output_beside_a_stated_outcome() {
    for log in [
        "{\"status\":\"failed\"}\n{\"status\":\"ok\"}\n",
        "{\"status\":\"failed\"} {\"status\":\"ok\"}\n",
        "status=failed\nstatus=ok\n",
    ] {
        assert_eq!(run(Some(0), log, true), Ok(JobRun::default()), "{log}");
        assert_eq!(run(None, &format!("{log}&exit_code=0"), true), Ok(JobRun::default()), "{log}");
        assert_eq!(run(Some(2), log, true), Ok(JobRun::new(true, Some(2), log.trim())), "{log}");
        assert_eq!(run(None, log, true), Ok(JobRun::new(true, None, "")), "{log}");
    }
}

#[test]
fn accepts_the_usual_bodies_of_a_successful_job() {
    for (text, is_whole) in [
        (r#"{"status":"success","exit_code":null}"#, true),
        (r#"{"status":"completed","message":null}"#, true),
        (r#"{"url":"/a&exit_code=1"}"#, true),
        (r#"[{"status":"ok"}]"#, true),
        ("status=Done", true),
        ("level=info url=/a?b=1&status=200\nlevel=info", true),
        ("GET /a?b=1&exit_code=1&c=2\ndone", true),
        ("{\"a\":1}\n{\"q\":\"a&exit_code=1&b=2\"}\n{}", true),
        ("level=info status=200\nlevel=info msg=b", false),
        ("{\"status\":200}\n{\"stat", false),
    ] {
        assert_eq!(run(None, text, is_whole), Ok(JobRun::default()), "{text}");
    }
}
