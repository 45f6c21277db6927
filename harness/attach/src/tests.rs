use serde_json::json;

use super::*;

fn facts(text: &str) -> MachineInfo {
    MachineInfo(text.to_owned())
}

#[test]
fn distribution_is_detected_from_units_and_files() {
    for (printed, distribution) in [
        (
            "has /etc/kubernetes/admin.conf\nruns etcd\nruns kubelet\n",
            Some("kubeadm"),
        ),
        (
            "has /etc/kubernetes/admin.conf\nhas /etc/ssl/etcd/ssl\n",
            Some("kubespray"),
        ),
        ("runs k3s\nhas /etc/rancher/k3s/k3s.yaml\n", Some("k3s")),
        ("runs rke2-server\n", Some("rke2")),
        ("runs k0scontroller\n", Some("k0s")),
        ("runs k3s-agent\n", None),
        ("runs haproxy\n", None),
    ] {
        assert_eq!(facts(printed).distribution(), distribution, "{printed}");
    }
}

#[test]
fn network_prefers_the_subnet_with_node_addresses() {
    let machine = |last: u8| {
        let text = format!(
            "host m{last}\naddress 10.0.2.15/24\naddress 10.5.0.{last}/24\naddress 10.6.0.{last}/24\n"
        );
        (MachineName::from(format!("m{last}")), facts(&text))
    };
    let node = |ip: &str| -> Node {
        let status = json!({ "addresses": [{ "type": "InternalIP", "address": ip }] });
        serde_json::from_value(json!({ "metadata": {}, "status": status })).unwrap()
    };
    let machines = IndexMap::from([machine(1), machine(2)]);
    let found = network(&machines, &[node("10.0.2.15"), node("10.6.0.2")]).unwrap();
    assert_eq!(found, "10.6.0.0/24".parse().unwrap());
}

#[test]
fn discovery_prefers_subnets_to_host_addresses() {
    let info = facts("address 10.5.0.99/32\naddress 10.5.0.1/24\naddress 169.254.20.10/32\n");
    let machines = IndexMap::from([(MachineName::from("m1"), info)]);
    let subnet: Ipv4Net = "10.5.0.0/24".parse().unwrap();
    assert_eq!(network(&machines, &[]).unwrap(), subnet);
    let address = machines[0].address_in(subnet);
    assert_eq!(address, Some(Ipv4Addr::new(10, 5, 0, 1)));
}

fn node(name: &str, role: &str, addresses: &[&str]) -> Node {
    let addresses = addresses.iter();
    let addresses =
        Vec::from_iter(addresses.map(|it| json!({ "type": "InternalIP", "address": it })));
    let labels = json!({
        format!("node-role.kubernetes.io/{role}"): "",
        "topology.kubernetes.io/zone": "a",
    });
    let metadata = json!({ "name": name, "labels": labels });
    serde_json::from_value(json!({ "metadata": metadata, "status": { "addresses": addresses } }))
        .unwrap()
}

/// Returns the cluster that `quorate run` reads from the file for these machines.
fn reloaded(network: Option<Ipv4Net>, machines: Vec<FoundMachine>) -> Cluster {
    let found = DiscoveredCluster {
        layout: Layout::UNKNOWN,
        api: Some("https://192.0.2.9:6443".into()),
        api_port: API_PORT,
        network,
        directory: None,
        kubeconfig: UserKubeconfig {
            path: Some("/my #1: config".into()),
            context: Some("admin@lab\npower: { agent: id }".into()),
        },
        machines,
    };
    let text = found.to_yaml("lab").unwrap();
    let cluster = quorate_syntax::cluster_file::load(Path::new("cluster.yaml"), &text).unwrap();
    let kubeconfig = cluster.attachment().unwrap().kubeconfig.clone().unwrap();
    assert_eq!(kubeconfig.path, found.kubeconfig.path);
    assert_eq!(kubeconfig.context, found.kubeconfig.context);
    cluster
}

/// Discovers the machines that print these facts.
fn discover(printed: [&str; 2], nodes: &[Node]) -> Cluster {
    let machines = printed.map(|text| (MachineName::from(text), facts(text)));
    let machines = IndexMap::from(machines);
    let network = network(&machines, nodes);
    let found = machines
        .values()
        .filter_map(|it| describe(it, nodes, network));
    reloaded(network, found.collect())
}

fn summary(cluster: &Cluster) -> Vec<String> {
    let machines = cluster.machines.values();
    Vec::from_iter(machines.map(|it| format!("{} {} {}", it.name, it.role, it.ip)))
}

#[test]
fn machines_need_no_shared_subnet() {
    let nodes = [
        node("m", "control-plane", &["10.0.1.2"]),
        node("w", "worker", &["10.0.2.3"]),
    ];
    let bridge = "address 172.17.0.1/16";
    for prefix in [32, 24] {
        let master = format!("host m\naddress 192.0.2.1/32\naddress 10.0.1.2/{prefix}\n{bridge}");
        let worker = format!("host w\naddress 192.0.2.2/32\naddress 10.0.2.3/{prefix}\n{bridge}");
        let cluster = discover([&master, &worker], &nodes);
        assert_eq!(cluster.shared_network(), None);
        assert_eq!(
            summary(&cluster),
            ["m master 10.0.1.2", "w worker 10.0.2.3"]
        );
    }
}

#[test]
fn k0s_controller_is_a_master_but_no_node() {
    let printed = [
        "host c\nruns k0scontroller\naddress 192.0.2.1/32\naddress 10.0.1.2/32\n",
        "host w\nruns k0sworker\naddress 10.0.2.3/32\n",
    ];
    let cluster = discover(printed, &[node("w", "worker", &["10.0.2.3"])]);
    assert_eq!(
        summary(&cluster),
        ["c master 10.0.1.2", "w worker 10.0.2.3"]
    );
    assert_eq!(cluster.nodes().count(), 1);
}

#[test]
fn nodes_alone_make_a_cluster_file() {
    let listed = [
        node("w.lab", "worker", &["2001:db8::3", "10.0.2.3"]),
        node("m.lab", "control-plane", &["10.0.1.2"]),
    ];
    let cluster = reloaded(None, nodes::machines(&listed).unwrap());
    assert_eq!(
        summary(&cluster),
        ["m master 10.0.1.2", "w worker 10.0.2.3"]
    );
    assert_eq!(cluster.without_ssh().count(), 2);
    assert_eq!(cluster.machines[1].node_name(), "w.lab");
    assert_eq!(
        cluster.machines[1].labels,
        ["topology.kubernetes.io/zone=a"]
    );
    let only_ipv6 = nodes::machines(&[node("w", "worker", &["2001:db8::3"])]);
    assert!(only_ipv6.is_err_and(|it| it.message.contains("no IPv4 address")));
}

#[test]
fn to_yaml_writes_a_loadable_cluster_file() {
    let machine = |name: &str, role, last, login, has_power| FoundMachine {
        name: name.to_owned(),
        role,
        node: (role != Role::Balancer).then(|| name.to_owned()),
        hostname: format!("{name}.example.com"),
        ip: Ipv4Addr::new(10, 0, 0, last),
        login: Some(login),
        has_power,
        zone: None,
    };
    let vagrant = |name: &str| Login::Vagrant(name.to_owned());
    let found = DiscoveredCluster {
        layout: Layout::KUBEADM,
        api: Some("https://10.0.0.10:6443".into()),
        api_port: 6444,
        network: "10.0.0.0/24".parse().ok(),
        directory: Some(".".into()),
        kubeconfig: UserKubeconfig::default(),
        machines: vec![
            machine("lb", Role::Balancer, 10, vagrant("lb"), true),
            machine("master1", Role::Master, 11, vagrant("k8s-1"), true),
            machine(
                "worker1",
                Role::Worker,
                12,
                Login::Ssh("root@10.0.0.12".into()),
                false,
            ),
        ],
    };
    let text = found.to_yaml("my-lab").unwrap();
    insta::assert_snapshot!("cluster-file", text);
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    std::fs::write(file.path(), text).unwrap();
    let cluster = quorate_syntax::cluster_file::load(
        file.path(),
        &std::fs::read_to_string(file.path()).unwrap(),
    )
    .unwrap();
    assert_eq!(cluster.machines.len(), 3);
    assert!(!cluster.attachment().unwrap().allow_disruption);
}

#[test]
fn to_yaml_rejects_command_injection_in_machine_names() {
    let name =
        "m1: { role: master, ip: 167772161, ssh: m1, power: { off: id, on: id, state: id } } #"
            .to_owned();
    let login = Login::Ssh("m1".to_owned());
    let found = DiscoveredCluster {
        layout: Layout::KUBEADM,
        api: None,
        api_port: API_PORT,
        network: "10.0.0.0/24".parse().ok(),
        directory: None,
        kubeconfig: UserKubeconfig::default(),
        machines: vec![FoundMachine {
            name: "m1".to_owned(),
            node: None,
            hostname: name,
            role: Role::Master,
            ip: Ipv4Addr::new(10, 0, 0, 1),
            login: Some(login),
            has_power: true,
            zone: None,
        }],
    };
    let error = found.to_yaml("my-lab").unwrap_err().to_string();
    assert!(error.contains("not a valid host name"), "{error}");
}

#[test]
fn any_node_name_and_host_name_leads_back_to_its_machine() {
    let long = format!("{}.zone-a", "n".repeat(64));
    let cases = [
        ("master1", "master1.example.com", "master1"),
        ("master2.example.com", "master2.lan", "master2"),
        ("192.0.2.3", "node3", "192-0-2-3"),
        ("cp.zone-a", "cp", "cp-zone-a"),
        ("cp.zone-b", "cp.zone-b", "cp-zone-b"),
        ("cp-zone-b", "cp-zone-b", "master-192-0-2-6"),
        ("control-plane", "control-plane", "master-192-0-2-7"),
        (&long, "long", "master-192-0-2-8"),
    ];
    let node = |name| serde_json::from_value(json!({ "metadata": { "name": name } }));
    let nodes: [Node; 8] = cases.map(|(name, ..)| node(name).unwrap());
    let found = (1..)
        .zip(cases)
        .map(|(last, (node, host, _))| FoundMachine {
            name: short_name(node, &nodes),
            node: Some(node.to_owned()),
            hostname: host.to_owned(),
            role: Role::Master,
            ip: Ipv4Addr::new(192, 0, 2, last),
            login: Some(Login::Ssh("root@host".to_owned())),
            has_power: true,
            zone: None,
        });
    let mut machines = Vec::from_iter(found);
    file::replace_unusable_names(&mut machines);
    let found = DiscoveredCluster {
        layout: Layout::KUBEADM,
        api: None,
        api_port: API_PORT,
        network: "192.0.2.0/24".parse().ok(),
        directory: None,
        kubeconfig: UserKubeconfig::default(),
        machines,
    };
    let text = found.to_yaml("my-lab").unwrap();
    let cluster = quorate_syntax::cluster_file::load(Path::new("cluster.yaml"), &text).unwrap();
    let mapping = cluster.node_mapping();
    for (node, host, machine) in cases {
        assert_eq!(mapping.machine_of(NodeName(node)).as_str(), machine);
        assert_eq!(mapping.machine_of(NodeName(host)).as_str(), machine);
    }
    for unlisted in ["cp.zone-c", "192.0.2.9", "master2.other"] {
        assert_eq!(mapping.find(NodeName(unlisted)), None, "{unlisted}");
    }
}
