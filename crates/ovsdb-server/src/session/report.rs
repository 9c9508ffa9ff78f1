//! The method `ovn_ic_db.status`, which reports on a database.

use ovsdb::json::Json;

use super::{Request, Session};
use crate::report::{CertificateReport, WITH_CHAINS};

impl Session {
    pub(super) fn report(&mut self, request: &Request<'_>) {
        let id = request.id.source();
        let found = self.find_database(request);
        let name = request.params.element(0).and_then(Json::string);
        let served = found.as_deref().ok();
        let report = name.and_then(|name| self.service.report(&name, served, self.id));
        let mut report = match (report, found) {
            (Some(report), _) => report,
            (None, Err(error)) => return self.error(id, &error),
            (None, Ok(_)) => return self.unknown_method(id),
        };
        if request.params.element(1).and_then(Json::string).as_deref() != Some(WITH_CHAINS) {
            for session in &mut report.sessions {
                session.certificate = session
                    .certificate
                    .take()
                    .map(CertificateReport::without_chain);
            }
        }
        match serde_json::to_vec(&report) {
            Ok(json) => self.result(id, &json),
            Err(error) => self.error_text(id, &error.to_string()),
        }
    }
}
