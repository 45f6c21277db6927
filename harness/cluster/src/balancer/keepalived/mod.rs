//! Adapts a configuration of keepalived. Only the instance for the API and the scripts that it
//! tracks stay, and of those only the directives that are known to reach no other machine.

mod script;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use quorate_model::event::names;
use quorate_model::source::Source;
use quorate_model::{
    API_PORT, KeepalivedFile, LoadBalancer, Machine, Service, Topology, Treatment,
};
use script::Scripts;

use super::blocks;
use super::blocks::{Dialect, Directive, is_among, look_up};
use super::draft::{ConfigFile, Draft, Refusal};

pub(super) const DEFAULT: &str = include_str!("default.conf");

/// Stands for the interface of the private network. Only the machine knows its name.
pub(crate) const INTERFACE: &str = "QUORATE_INTERFACE";

/// The directives that stay as they are. keepalived checks their places and values.
const TAKEN: &str = "virtual_router_id advert_int nopreempt preempt preempt_delay garp_* version \
                     down_timer_adverts lower_prio_no_advert higher_prio_send_advert accept \
                     dont_track_primary promote_secondaries skip_check_adv_addr \
                     interval timeout weight rise fall init_fail \
                     vrrp_garp_* vrrp_gna_interval vrrp_version vrrp_startup_delay \
                     vrrp_skip_check_adv_addr vrrp_lower_prio_no_advert \
                     vrrp_higher_prio_send_advert vrrp_down_timer_adverts";

const LEFT_OUT: [(&str, &str); 7] = [
    (
        "notify* notification_email* smtp_* snmp_* enable_snmp* enable_traps startup_script* \
         shutdown_script*",
        "it may reach your machines",
    ),
    (
        "user script_user enable_script_security",
        "scripts run as root on the test machines",
    ),
    (
        "unicast_* mcast_src_ip vrrp_mcast_group* check_unicast_src use_vmac vmac_* use_ipvlan \
         vrrp_strict strict_mode no_accept",
        "the balancers of the test cluster talk to each other by unicast",
    ),
    (
        "authentication",
        "its password is secret, and the test network is private",
    ),
    (
        "track_interface virtual_ipaddress_excluded virtual_routes virtual_rules static_* \
         lvs_sync_daemon* garp_group",
        "the test cluster has another network",
    ),
    (
        "vrrp_instance vrrp_sync_group virtual_server virtual_server_group",
        "it is not for the virtual address of the API",
    ),
    (
        "vrrp_script vrrp_track_process vrrp_track_file track_file debug",
        "the instance for the API does not use it",
    ),
];

/// The cluster that a file is adapted to.
pub(super) struct TargetCluster<'a> {
    pub(super) topology: &'a Topology,
    pub(super) settings: &'a LoadBalancer,
    /// The port on which clients reach the API.
    pub(super) port: u16,
    /// All ports on which HAProxy or nginx listens.
    pub(super) proxy_ports: &'a BTreeSet<u16>,
    /// The virtual address.
    pub(super) address: Ipv4Addr,
}

impl TargetCluster<'_> {
    /// The program that answers at the virtual address.
    pub(super) fn server(&self) -> Service {
        self.settings.program.unwrap_or(Service::KubeApiserver)
    }
}

/// The configuration of keepalived on one machine.
pub(super) struct Keepalived {
    /// `keepalived.conf`, and then its scripts.
    pub(super) files: Vec<ConfigFile>,
    pub(super) behavior: String,
    pub(super) settings: BTreeMap<String, String>,
}

/// The names of the files that the scripts in a configuration need.
pub fn script_names(source: &Arc<Source>) -> BTreeSet<String> {
    let top = blocks::parse(&source.text, Dialect::Keepalived, &Draft::new(source));
    let top = top.unwrap_or_default();
    let commands = top.iter().flat_map(|it| it.all("script"));
    commands
        .filter_map(script::file)
        .map(|path| script::file_name(path).to_owned())
        .collect()
}

/// Adapts a file for one machine. `is_shared`: whether all other machines get the same file.
pub(super) fn adapt(
    own: &KeepalivedFile,
    is_shared: bool,
    machine: &Machine,
    cluster: &TargetCluster<'_>,
) -> Result<Keepalived, Refusal> {
    let mut draft = Draft::new(&own.file);
    let top = blocks::parse(&own.file.text, Dialect::Keepalived, &draft)?;
    top.iter().try_for_each(|it| check_block(it, &draft))?;
    let instance = api_instance(&top, &draft)?;
    let tracked = tracked_scripts(instance, &top, &draft)?;
    check_owner(instance, &tracked, &draft)?;
    let mut scripts = Scripts::new(own, instance, machine, cluster);
    for block in top.iter().filter(|it| it.range != instance.range) {
        if block.name() == "global_defs" {
            adapt_globals(block, &mut draft)?;
        } else if tracked.contains_key(&block.range.start) {
            for directive in &block.block {
                match directive.name() {
                    "script" => scripts.adapt(directive, &mut draft)?,
                    _ => adapt_one(directive, &mut draft)?,
                }
            }
        } else {
            adapt_one(block, &mut draft)?;
        }
    }
    adapt_instance(instance, machine, cluster, &mut draft)?;
    let is_first = cluster.topology.balancers().next().map(|it| it.ip) == Some(machine.ip);
    adapt_rank(instance, is_shared.then_some(is_first), &mut draft)?;
    let mut files = vec![draft.finish("/etc/keepalived/keepalived.conf")];
    files.extend(scripts.files);
    Ok(Keepalived::new(files, instance, &tracked, cluster))
}

/// Fails at a block without which the test would say nothing about the user's cluster.
fn check_block(block: &Directive<'_>, draft: &Draft) -> Result<(), Refusal> {
    let port = API_PORT.to_string();
    let is_api = |server: &Directive<'_>| server.words.get(2) == Some(&port.as_str());
    let (problem, fix) = match block.name() {
        "virtual_server" if block.all("real_server").any(is_api) => (
            "keepalived balances the API with IPVS here, which Quorate cannot build",
            "remove this block to test only how the address moves",
        ),
        "vrrp_sync_group" if block.block.iter().any(|it| it.name().starts_with("track_")) => (
            "Quorate keeps only one instance, so it cannot keep what this group tracks",
            "move `track_script` into the `vrrp_instance` for the API",
        ),
        "include" => (
            "Quorate does not follow `include`",
            "replace this line with the content of that file",
        ),
        _ => return Ok(()),
    };
    Err(draft.refuse(&block.range, problem, fix))
}

/// Fails if keepalived would ignore a script: the priority of the address's owner never changes.
fn check_owner(
    instance: &Directive<'_>,
    tracked: &BTreeMap<usize, &Directive<'_>>,
    draft: &Draft,
) -> Result<(), Refusal> {
    let has_weight = |it: &&Directive<'_>| it.get("weight").is_some_and(|weight| weight != "0");
    match instance.all("priority").find(|it| it.value() == "255") {
        Some(priority) if tracked.values().any(has_weight) => Err(draft.refuse(
            &priority.range,
            "with this priority, keepalived ignores scripts that have a `weight`",
            "write `priority 254`, on your own balancer too",
        )),
        _ => Ok(()),
    }
}

/// The instance whose name suggests the API, or else the first one.
fn api_instance<'a, 'b>(
    top: &'a [Directive<'b>],
    draft: &Draft,
) -> Result<&'a Directive<'b>, Refusal> {
    let instances = top.iter().filter(|it| it.name() == "vrrp_instance");
    let instance = instances.min_by_key(|instance| {
        let name = instance.value().to_lowercase();
        let hints = ["api", "kube", "k8s"];
        hints
            .iter()
            .position(|it| name.contains(it))
            .unwrap_or(hints.len())
    });
    let Some(instance) = instance else {
        let fix = "name the file with the instance that moves the address of the API";
        return Err(draft.refuse(&(0..0), "this file has no `vrrp_instance`", fix));
    };
    for (name, example) in [
        ("virtual_ipaddress", "virtual_ipaddress { 10.0.0.100 }"),
        ("virtual_router_id", "virtual_router_id 51"),
    ] {
        if instance.get(name).is_none() {
            let problem = format!("this instance has no `{name}`");
            return Err(draft.refuse(&instance.range, problem, format!("add `{example}`")));
        }
    }
    Ok(instance)
}

/// The blocks `vrrp_script` that an instance tracks, by their offsets.
fn tracked_scripts<'a, 'b>(
    instance: &Directive<'_>,
    top: &'a [Directive<'b>],
    draft: &Draft,
) -> Result<BTreeMap<usize, &'a Directive<'b>>, Refusal> {
    let scripts = top.iter().filter(|it| it.name() == "vrrp_script");
    let scripts: BTreeMap<_, _> = scripts.map(|it| (it.value(), it)).collect();
    let find = |entry: &Directive<'_>| match scripts.get(entry.name()) {
        Some(script) if script.get("script").is_some() => Ok((script.range.start, *script)),
        _ => {
            let name = entry.name();
            let problem = format!("there is no `vrrp_script {name}` with a `script`");
            Err(draft.refuse(
                &entry.range,
                problem,
                "correct the name, or remove this line",
            ))
        }
    };
    let entries = instance.all("track_script").flat_map(|it| &it.block);
    entries.map(find).collect()
}

fn adapt_globals(globals: &Directive<'_>, draft: &mut Draft) -> Result<(), Refusal> {
    for directive in &globals.block {
        let name = directive.name();
        if name.ends_with("_interval") && directive.value() == "0" {
            let because = "0 is the default, and keepalived no longer accepts it";
            draft.leave_out(&directive.setting(), because);
        } else if is_among(name, TAKEN) || look_up(name, &LEFT_OUT).is_some() {
            adapt_one(directive, draft)?;
        } else {
            let because = "it does not decide when the address moves";
            draft.leave_out(&directive.keyword(), because);
        }
    }
    Ok(())
}

fn adapt_one(directive: &Directive<'_>, draft: &mut Draft) -> Result<(), Refusal> {
    let name = directive.name();
    if is_among(name, TAKEN) {
        return directive.take(draft);
    }
    let Some(because) = look_up(name, &LEFT_OUT) else {
        let problem = format!("Quorate does not know the directive `{name}` here");
        return Err(draft.refuse(&directive.range, problem, "correct or remove it"));
    };
    let setting = match name.starts_with("notify") {
        true => directive.keyword(),
        false => directive.setting(),
    };
    draft.leave_out(&setting, because);
    Ok(())
}

/// Adapts everything in the instance but its state and its priority.
fn adapt_instance(
    instance: &Directive<'_>,
    machine: &Machine,
    cluster: &TargetCluster<'_>,
    draft: &mut Draft,
) -> Result<(), Refusal> {
    const PEERS: &str = "the addresses of the test cluster's balancers";
    for directive in &instance.block {
        let setting = directive.setting();
        match directive.name() {
            "state" | "priority" => {}
            "interface" => draft.replace(&setting, "", "the interface of the test network"),
            "unicast_src_ip" | "unicast_peer" => draft.replace(&setting, "", PEERS),
            "virtual_ipaddress" => {
                draft.replace(&setting, "", "the virtual address of the topology");
            }
            "track_script" => directive.take(draft)?,
            name @ ("track_process" | "track_file") => {
                let problem = format!("`{name}` does not work on the machines of a test cluster");
                let fix = format!(
                    "use `track_script`, with a `vrrp_script` that runs `pgrep -x {}`",
                    cluster.server()
                );
                return Err(draft.refuse(&directive.range, problem, fix));
            }
            _ => adapt_one(directive, draft)?,
        }
    }
    // A partition does not stop multicast in both directions.
    let peers = cluster
        .topology
        .balancers()
        .filter(|it| it.ip != machine.ip);
    let peers: String = peers.map(|it| format!("        {}\n", it.ip)).collect();
    let own = format!(
        "\n    interface {INTERFACE}\n    unicast_src_ip {}\n    unicast_peer {{\n{peers}    }}\n    \
         virtual_ipaddress {{\n        {}/{}\n    }}\n",
        machine.ip,
        cluster.address,
        cluster.topology.network.prefix_len()
    );
    let end = instance.range.end - 1;
    draft.edit(end..end, &own);
    Ok(())
}

/// Adapts the state and the priority. If all machines share the file, `is_first` says whether this
/// machine is the one that it was written for. The others rank just below it.
fn adapt_rank(
    instance: &Directive<'_>,
    is_first: Option<bool>,
    draft: &mut Draft,
) -> Result<(), Refusal> {
    // keepalived complains about this word, and then does the same.
    let is_misnamed = |it: &&Directive<'_>| it.value().eq_ignore_ascii_case("slave");
    for directive in instance.all("state").filter(is_misnamed) {
        draft.replace(&directive.setting(), "state BACKUP", "BACKUP");
    }
    let states = instance.all("state").filter(|it| !is_misnamed(it));
    let mut directives = states.chain(instance.all("priority"));
    let Some(is_first) = is_first else {
        return directives.try_for_each(|directive| directive.take(draft));
    };
    for directive in directives {
        // A placeholder gets the value of kubeadm's guide.
        let (first, others) = match (directive.name(), directive.value()) {
            ("state", "BACKUP") => {
                draft.report(&directive.setting(), Treatment::Taken);
                continue;
            }
            ("state", _) => ("MASTER".to_owned(), "BACKUP".to_owned()),
            (_, priority) => {
                let priority = priority.parse::<u8>().unwrap_or(101).max(2);
                (priority.to_string(), (priority - 1).to_string())
            }
        };
        let text = format!(
            "{} {}",
            directive.name(),
            if is_first { &first } else { &others }
        );
        let by = format!("{first} on the first balancer, and {others} on the others");
        draft.replace(&directive.setting(), &text, by);
    }
    Ok(())
}

impl Keepalived {
    fn new(
        files: Vec<ConfigFile>,
        instance: &Directive<'_>,
        tracked: &BTreeMap<usize, &Directive<'_>>,
        cluster: &TargetCluster<'_>,
    ) -> Self {
        let describe = |script: &&Directive<'_>| {
            let [interval, fall] = ["interval", "fall"].map(|it| script.get(it).unwrap_or("1"));
            let weight = script.get("weight").unwrap_or("0");
            let name = script.value();
            format!("{name} every {interval}s (fall {fall}, weight {weight})")
        };
        let scripts: Vec<String> = tracked.values().map(describe).collect();
        let advert = instance.get("advert_int").unwrap_or("1");
        let (tracks, consequence) = match scripts.is_empty() {
            true if cluster.settings.program.is_none() => (
                names::NOTHING.to_owned(),
                ", so the address stays on a master whose API server has stopped",
            ),
            true => (
                names::NOTHING.to_owned(),
                ", so the address stays on a machine whose balancer has stopped",
            ),
            false => (scripts.join(" and "), ""),
        };
        Self {
            files,
            behavior: format!(
                "keepalived advertises every {advert}s. It tracks {tracks}{consequence}"
            ),
            settings: BTreeMap::from([
                ("keepalived.advert_int".to_owned(), advert.to_owned()),
                (names::KEEPALIVED_TRACKS.to_owned(), tracks),
            ]),
        }
    }
}
