//! Assembles an agent's response from its parts.

use super::RequestFailure;
use quorate_common::model::session::{Response, ResponseBody};

/// Maximum rows per response. A longer table is truncated.
const ROWS_MAX: usize = 65_536;

/// Maximum recorder samples per response. Parts beyond it are dropped with their series.
const SAMPLES_MAX: usize = 100_000;

/// Merges the parts of a response.
pub(super) fn whole(parts: Vec<Response>) -> Result<ResponseBody, RequestFailure> {
    let mut rows = Vec::new();
    let mut series = Vec::new();
    let mut samples = 0;
    let mut body = ResponseBody::Done;
    for part in parts {
        match part.body {
            ResponseBody::Failed(reason) => return Err(RequestFailure::Failed(reason)),
            ResponseBody::Done => {}
            ResponseBody::Evidence(evidence) => body = ResponseBody::Evidence(evidence),
            ResponseBody::Processes(more) => {
                rows.extend(more);
                rows.truncate(ROWS_MAX);
                body = ResponseBody::Processes(Vec::new());
            }
            ResponseBody::Recording(more) => {
                samples += more.iter().map(|one| one.samples.len()).sum::<usize>();
                if samples <= SAMPLES_MAX {
                    series.extend(more);
                }
                body = ResponseBody::Recording(Vec::new());
            }
        }
    }

    Ok(match body {
        ResponseBody::Processes(_) => ResponseBody::Processes(rows),
        ResponseBody::Recording(_) => ResponseBody::Recording(series),
        body => body,
    })
}
