//! The commands that remedies suggest for Kube-OVN.
//!
//! If the ConfigMap changes while Kube-OVN's controller is running, the controller rebuilds the zone, using the old
//! database addresses. A controller that has just started removes nothing and leaves existing ports unchanged, so those
//! ports are fixed with OVN's own commands.
//!
//! Those run through `kubectl exec`. Kube-OVN's plugin for `kubectl` has no form that works both before and after v1.17.

use std::fmt::Display;

use ovsdb_util::text::{is_invisible, shell_word};

use crate::view::{Command, Finding};

/// `ovn-nbctl` in a zone. `kubectl` chooses any of these pods, and a follower forwards writes to its leader.
pub const NBCTL: &str =
    "kubectl -n kube-system exec deploy/ovn-central -c ovn-central -- ovn-nbctl --no-leader-only";

/// Where `ping` can run on a gateway without a shell. From v1.17 on, `kube-ovn-cni` does not run as root, so a program
/// that is copied there gets no `CAP_NET_RAW`.
pub const POD_FOR_PING: &str =
    "the gateway's pod ovn-ic-db-publisher, or its pod kube-ovn-cni only before v1.17";

/// The command that shows the static routes of the default VPC. The controller removes those that it lacks.
pub const SHOW_ROUTES: &str = "kubectl get vpc ovn-cluster -o jsonpath={.spec.staticRoutes}";

const KUBECTL: &str = "kubectl -n kube-system";
const CONTROLLER: &str = "deploy/ovn-ic-controller";

/// Returns the note about older Kube-OVN releases, or `None` if no command of these findings names the controller.
pub fn note<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Option<&'static str> {
    let mut commands = findings.into_iter().flat_map(|it| &it.commands);
    commands.any(|it| it.line.contains(CONTROLLER)).then_some(
        "In older Kube-OVN versions (v1.10, v1.11 before v1.11.15, and v1.12 before v1.12.5), \
         ovn-ic-controller is called kube-ovn-controller, and may have more than one replica.",
    )
}

/// Returns the command that runs one of Open vSwitch's tools for a node. They are only in that node's pod.
pub fn on_node(at: &str, node: &str, line: &str) -> Command {
    // A field selector gives these characters a meaning of their own.
    let node = node
        .replace('\\', r"\\")
        .replace(',', r"\,")
        .replace('=', r"\=");
    let selector = shell_word(format!("spec.nodeName={node}"));
    let pod =
        format!("{KUBECTL} get pod -l 'app in (ovs,ovs-dpdk)' --field-selector {selector} -o name");
    Command::new(
        at,
        format!("{KUBECTL} exec \"$({pod})\" -c openvswitch -- {line}"),
    )
}

/// Returns a text as a value for the ConfigMap, in YAML's double quotes.
pub fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        '"' | '\\' => format!("\\{c}"),
        _ if is_invisible(c) => format!("\\U{:08x}", u32::from(c)),
        _ => c.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

pub fn in_controller(at: &str, line: &str) -> Command {
    Command::new(at, format!("{KUBECTL} exec {CONTROLLER} -- {line}"))
}

/// Returns the line that runs this program in an `ovn-central` pod. It is one command, because `kubectl` may choose
/// another of these pods each time.
pub fn run_in_central(arguments: &str) -> String {
    let script = r#"f=$(mktemp); trap "rm $f" 0; cat >$f; chmod +x $f; $f "$@""#;
    format!(
        "{KUBECTL} exec -i deploy/ovn-central -c ovn-central -- sh -c '{script}' sh {arguments} <\"$(command -v ovn-ic-db)\""
    )
}

pub fn log(at: &str) -> Command {
    Command::new(at, format!("{KUBECTL} logs --tail=20 {CONTROLLER}"))
}

pub fn restart(at: &str) -> Command {
    Command::new(at, format!("{KUBECTL} rollout restart {CONTROLLER}"))
}

/// Returns the command that creates the ConfigMap with these keys and values.
pub fn create(at: &str, settings: &[(&str, &str)]) -> Command {
    let mut words = vec![format!("{KUBECTL} create cm ovn-ic-config")];
    for (key, value) in settings {
        words.push(format!("--from-literal={key}={}", shell_word(value)));
    }
    Command::new(at, words.join(" "))
}

/// Returns the command that edits the ConfigMap, with what to look for.
pub fn edit(at: &str, setting: impl Display) -> Command {
    Command::new(at, format!("{KUBECTL} edit cm ovn-ic-config  # {setting}"))
}

/// Returns `commands` between those that stop and start the controller.
pub fn while_stopped(at: &str, commands: impl IntoIterator<Item = Command>) -> Vec<Command> {
    let scale = |n: u8| Command::new(at, format!("{KUBECTL} scale {CONTROLLER} --replicas={n}"));
    let wait = format!("{KUBECTL} wait --for=delete pod -l app=ovn-ic-controller");
    let stop = [scale(0), Command::new(at, wait)].into_iter();
    stop.chain(commands).chain([scale(1)]).collect()
}

/// Returns the commands that make a zone's ports anew. All traffic of the zone stops meanwhile.
pub fn rejoin(at: &str) -> [Command; 2] {
    ["false", "true"].map(|value| edit(at, format_args!("enable-ic: \"{value}\"")))
}

/// Returns the commands that correct the gateways. The controller compares with the last ConfigMap that has worked, so
/// without the restart it ignores a return to that one.
pub fn correct_gateways(at: &str) -> [Command; 2] {
    [edit(at, "gw-nodes"), restart(at)]
}

/// Returns the command that takes prefixes out of the deny list. The others have to stay: they hide the subnet `join`,
/// the nodes and private subnets, which would overlap in turn.
pub fn allow(at: &str, prefixes: impl IntoIterator<Item = impl Display>) -> Command {
    let list = "NB_Global . options:ic-route-blacklist";
    let entries: String = prefixes.into_iter().map(|it| format!(" -e {it}")).collect();
    let rest = format!(
        "{NBCTL} --if-exists get {list} | xargs | tr , '\\n' | grep -vxF{entries} | paste -sd,"
    );
    Command::new(at, format!("{NBCTL} set {list}=\"\\\"$({rest})\\\"\""))
}

/// Returns the same command with a placeholder. It removes nothing unless that is filled in.
pub fn allow_unknown(at: &str) -> Command {
    allow(at, ["SUBNET"])
}
