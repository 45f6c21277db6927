//! Identifies the API server behind the load balancer by its serving certificate.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_model::MachineName;

use crate::lock;

/// The certificate of each API server, by machine.
#[derive(Clone, Default)]
pub(super) struct ServerCertificates(Arc<Mutex<BTreeMap<MachineName, Vec<u8>>>>);

impl ServerCertificates {
    pub(super) fn learn(&self, machine: &MachineName, certificate: &[u8]) {
        let mut known = lock(&self.0);
        known.insert(machine.clone(), certificate.to_vec());
    }

    /// The machine whose API server has this certificate, or `None` unless exactly one does.
    pub(super) fn machine(&self, certificate: &[u8]) -> Option<MachineName> {
        let known = lock(&self.0);
        let mut same = known
            .iter()
            .filter(|(_, known)| !known.is_empty() && known.as_slice() == certificate);
        let (machine, _) = same.next()?;
        same.next().is_none().then(|| machine.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machine_requires_a_unique_certificate() {
        let certificates = ServerCertificates::default();
        for (machine, certificate) in [
            ("master1", "one"),
            ("master2", "two"),
            ("master3", "two"),
            ("master4", ""),
        ] {
            certificates.learn(&machine.into(), certificate.as_bytes());
        }
        for (certificate, machine) in [
            ("one", Some("master1")),
            ("two", None),
            ("three", None),
            ("", None),
        ] {
            assert_eq!(
                certificates.machine(certificate.as_bytes()).as_deref(),
                machine,
                "{certificate}"
            );
        }
    }
}
