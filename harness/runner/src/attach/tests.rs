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
            "has /etc/kubernetes/admin.conf\nhas etcd.env\n",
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
        (MachineName(format!("m{last}")), facts(&text))
    };
    let node = |ip: &str| -> Node {
        let status = serde_json::json!({ "addresses": [{ "type": "InternalIP", "address": ip }] });
        serde_json::from_value(serde_json::json!({ "metadata": {}, "status": status })).unwrap()
    };
    let machines = IndexMap::from([machine(1), machine(2)]);
    let found = network(&machines, &[node("10.0.2.15"), node("10.6.0.2")]).unwrap();
    assert_eq!(found, "10.6.0.0/24".parse().unwrap());
}

#[test]
fn discovery_prefers_subnets_to_host_addresses() {
    let info = facts("address 10.5.0.99/32\naddress 10.5.0.1/24\naddress 169.254.20.10/32\n");
    let machines = IndexMap::from([(MachineName("m1".into()), info)]);
    let subnet: Ipv4Net = "10.5.0.0/24".parse().unwrap();
    assert_eq!(network(&machines, &[]).unwrap(), subnet);
    let (address, _) = facts::reachable_machines(&machines).next().unwrap();
    assert_eq!(address, Ipv4Addr::new(10, 5, 0, 1));
}

#[test]
fn to_yaml_writes_a_loadable_cluster_file() {
    let machine = |name: &str, role, last, login, has_power| FoundMachine {
        name: name.to_owned(),
        role,
        ip: Ipv4Addr::new(10, 0, 0, last),
        login,
        has_power,
        zone: None,
    };
    let vagrant = |name: &str| Login::Vagrant(name.to_owned());
    let found = DiscoveredCluster {
        layout: Layout::KUBEADM,
        api: Some("https://10.0.0.10:6443".into()),
        api_port: 6444,
        network: "10.0.0.0/24".parse().unwrap(),
        directory: Some(".".into()),
        kubeconfig: None,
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
        network: "10.0.0.0/24".parse().unwrap(),
        directory: None,
        kubeconfig: None,
        machines: vec![FoundMachine {
            name,
            role: Role::Master,
            ip: Ipv4Addr::new(10, 0, 0, 1),
            login,
            has_power: true,
            zone: None,
        }],
    };
    let error = found.to_yaml("my-lab").unwrap_err().to_string();
    assert!(error.contains("not a valid host name"), "{error}");
}
