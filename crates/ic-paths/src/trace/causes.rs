//! Finds the issue that explains a trace.

use ic_rows::row::RowId;
use ic_view::finding::Issue;
use ic_view::view::{FindingKind, Subject};

use super::ends::End;
use super::journey::Direction;
use crate::analysis::Analysis;
use crate::walk::Fault;

/// Returns the issue that is about the missing link of a direction.
pub fn cause<'a>(
    analysis: &Analysis,
    direction: &Direction,
    to: &End,
    issues: &'a [Issue],
) -> Option<&'a Issue> {
    use FindingKind::*;
    let (kinds, zones, switch): (&[FindingKind], Vec<RowId>, Option<&str>) = match direction
        .walk
        .fault()
    {
        None => {
            let zones = to.owners.iter().copied().chain([direction.start.zone]);
            (
                &[NoPort, NoPath, NoSubnet, NoGateway],
                zones.collect(),
                None,
            )
        }
        Some((step, fault)) => match fault {
            Fault::Overlap(rivalry) => (&[SubnetOverlap], vec![rivalry.zone], None),
            Fault::Table => return None,
            Fault::Hop(_) => (&[UnknownNextHop], vec![step.zone], None),
            Fault::Family | Fault::Network => (&[NoPath], vec![step.zone, step.from.zone], None),
            Fault::Exit(_) => (&[NoPath], vec![step.from.zone], None),
            Fault::Clash(_, port, _) => (&[AddressTwice, TunnelKeyTwice], vec![port.zone], None),
            Fault::Switch(_) => (
                &[SwitchMismatch, TunnelKeyTwice],
                Vec::new(),
                Some(&step.from.switch),
            ),
            Fault::Gateway(_, port) => (&[NoGateway], vec![port.zone], None),
            Fault::Tunnel | Fault::LongKey(_) => {
                (&[TunnelMismatch], vec![step.zone, step.from.zone], None)
            }
        },
    };
    let zones: Vec<String> = zones
        .into_iter()
        .map(|zone| analysis.zone_name(zone))
        .collect();
    let is_about = |subject: &Subject| match subject {
        Subject::Switch(name) => switch == Some(name),
        subject => zones.iter().any(|zone| subject.zone() == Some(zone)),
    };
    // A zone's issue can be limited to the switches of other tenants.
    let tenant = analysis.topology.tenant_of(direction.start);
    let is_of_tenant = |issue: &Issue| {
        let mut tenants = issue
            .switches
            .iter()
            .map(|switch| analysis.topology.joined.tenant(switch));
        issue.switches.is_empty() || tenant.is_none_or(|own| tenants.any(|other| other == own))
    };
    kinds.iter().find_map(|kind| {
        let mut issues = issues
            .iter()
            .filter(|issue| issue.kind == *kind && is_of_tenant(issue));
        issues.find(|issue| issue.subjects.iter().any(is_about))
    })
}
