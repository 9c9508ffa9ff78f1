//! Turns the path that `ovn-trace` reports within one zone into the next step of a journey, or into a fault.

use ic_view::text::{Text, text};
use ic_view::view::LinkKind;

use super::{Exit, Outcome, Position, Walk};
use crate::fault::{Fault, Kind, Scope};
use crate::ovn_trace::{Course, End};
use crate::routing::{Branch, Decision};
use crate::ways_out;
use crate::zone::Zone;

impl<'a> Walk<'a, '_, '_> {
    /// Returns what `ovn-trace` has shown. `None` if the routes have to tell.
    pub(super) fn judge(
        &mut self,
        at: &mut Position<'a>,
        course: &Course,
        branch: &Branch,
    ) -> Option<Exit<'a>> {
        let zone = at.zone;
        let kind = if self.is_reply {
            "the reply"
        } else {
            "an echo"
        };
        let packet = text!(
            "{} from {:address} to {:address}",
            kind,
            at.source,
            self.to.address
        );
        let lost = |what, remedy: &str| Fault::new(Kind::PacketLost, zone, what, remedy.into());
        // A reply belongs to a connection that SNAT has not translated.
        if let Some((address, flow)) = course.snat.filter(|_| !self.is_reply) {
            let what = text!(
                "{} gives {} the source {:address}, to which {:name} has no route",
                flow.nat_rule(),
                packet,
                address,
                self.to.zone
            );
            let remedy = "Exempt the subnets of other zones from this rule, or give those zones a route to the NAT address.";
            at.snat = Some(Fault {
                scope: Scope::Pods,
                ..lost(what, remedy)
            });
            at.source = address;
            at.link(
                LinkKind::Zone,
                false,
                text!(
                    "in {:name}, NAT changes the source to {:address}",
                    zone,
                    address
                ),
            );
        }
        let ports = &self.evidence.interconnection.ports;
        let transit = |name: &str| ports.iter().find(|it| it.name == name);
        if let End::Output(port) = course.end {
            let crossing = transit(course.last_entry).zip(transit(port));
            if crossing.is_some()
                || (zone == self.to.zone && self.to.port.is_some_and(|it| it.0 == port))
            {
                at.link(
                    LinkKind::Zone,
                    false,
                    text!(
                        "in {:name}, it is sent to port {:name} (ovn-trace)",
                        zone,
                        port
                    ),
                );
                return Some(crossing.ok_or(Outcome::Arrived));
            }
        }
        if let Some(why) = self.way_out(zone, course) {
            return Some(Err(Outcome::Unknown(why)));
        }
        let is_routed = matches!(
            branch.decision,
            Decision::Transit { .. } | Decision::Connected
        );
        // A packet from a tunnel has passed the transit switch's ingress pipeline in the zone that it comes from. Only
        // `ovn-trace` runs it here again.
        let is_from_tunnel = transit(course.last_entry).is_some_and(|it| it.zone != zone);
        let fault = match (course.end, course.reroute) {
            _ if course.is_redirected || !is_routed => return None,
            _ if is_from_tunnel && course.is_dropped_at_ingress() => return None,
            (End::Dropped(flow), _) => {
                let fault = course.drop_fault(zone, flow, &packet);
                let sample = [self.from, self.to]
                    .into_iter()
                    .find(|it| it.zone == zone && it.is_sample);
                let port = sample
                    .and_then(|it| it.port)
                    .filter(|_| transit(course.last_entry).is_none());
                if port.is_some_and(|(name, _)| course.is_isolated(name)) {
                    self.journey.isolation.get_or_insert(fault);
                    return None;
                }
                fault
            }
            (End::Output(_) | End::Unresolved, Some(policy))
                if transit(course.last_entry).is_none() || course.end != End::Unresolved =>
            {
                lost(
                    text!("{} sends {} to another next hop", policy.policy(), packet),
                    "Add a higher-priority policy that allows the packets. Kube-OVN adds such a \
                     policy for each learned route, but not for static routes.",
                )
            }
            (End::Output(port), None) => lost(
                text!(
                    "{} is sent to port {:name}, against the routes of the northbound database",
                    packet,
                    port
                ),
                "Check that ovn-northd is running and can reach both databases, and that no two ports share this address.",
            ),
            (End::Unresolved, None) if !branch.agrees_with(&course.hops) => lost(
                text!(
                    "{} is sent to the next hop {:address}, against the routes of the northbound database",
                    packet,
                    course.hops.last()?
                ),
                "Check that ovn-northd is running and can reach both databases.",
            ),
            _ => return None,
        };
        Some(Err(Outcome::lost(fault)))
    }

    /// Returns why the path is unknown, if the trace leaves the zone other than from router to router. A policy can
    /// send a packet there against the routes.
    fn way_out(&self, zone: &str, course: &Course) -> Option<Text> {
        let zone: &Zone = self.evidence.zone(zone)?;
        match course.end {
            End::Output(port) if zone.ports.get(port).is_some_and(|it| it.kind == "remote") => {
                Some(ways_out::by_port(port))
            }
            End::Output(_) | End::Unresolved => {
                let mut ports = zone.router_ports();
                let (router, _) = ports.find(|(_, it)| it.name == course.last_entry)?;
                let is_transit = self.evidence.is_transit_router(zone, router);
                is_transit.then(|| ways_out::by_transit_router(zone, router))
            }
            End::Dropped(_) | End::Unreadable => None,
        }
    }
}
