use std::path::Path;

use quorate_engine::scenario::{Scenario, load, load_topology};
use quorate_model::{Adaptation, Recipe};
use quorate_syntax::{Problems, Rendering};

/// A scenario whose topology has these `kubernetes` settings, in a folder with these files.
fn scenario(kubernetes: &str, files: &[(&str, &str)]) -> Result<Scenario, Problems> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("patches")).unwrap();
    let text = format!(
        "name: a\ntopology: {{ extends: single, workload: {{ command: install }}, kubernetes: {{ {kubernetes} }} }}\nsteps: [kill: master1]\n"
    );
    for (name, text) in files.iter().chain([&("a.yaml", text.as_str())]) {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    load(&folder.path().join("a.yaml"), &Default::default()).map(|it| it.scenario)
}

fn recipe(kubernetes: &str) -> Recipe {
    let scenario = scenario(kubernetes, &[]).unwrap();
    scenario.topology.recipe().unwrap().clone()
}

#[test]
fn every_setting_of_a_file_is_accounted_for_without_secrets() {
    let file = Path::new("../../tests/fixtures/kubeadm/topology.yaml");
    let topology = load_topology(Some(file), &Default::default()).unwrap();
    let recipe = topology.recipe().unwrap();
    assert_eq!(recipe.kubernetes.pod_subnet.to_string(), "10.32.0.0/16");
    let text = Adaptation::lines(&recipe.adaptations).join("\n");
    assert!(!text.contains("secret.0") && !text.contains("MDEy"));
    insta::assert_snapshot!(text);
}

#[test]
fn settings_that_would_break_the_cluster_or_leave_it_do_not_reach_it() {
    for (lines, treatment) in [
        (
            "etcd: { external: { endpoints: ['https://192.0.2.1:2379'] } }",
            "replaced",
        ),
        (
            "etcd: { local: { extraArgs: { initial-cluster: 'a=https://192.0.2.1' } } }",
            "replaced",
        ),
        (
            "apiServer: { extraArgs: { etcd_servers: 'https://192.0.2.1' } }",
            "replaced",
        ),
        (
            "apiServer: { extraArgs: { authorization-mode: 'Node,Webhook' } }",
            "replaced",
        ),
        (
            "apiServer: { extraArgs: [{ name: audit-webhook-config-file, value: /a }] }",
            "left out",
        ),
        (
            "apiServer: { extraArgs: { audit-policy-file: /etc/kubernetes/pki/a } }",
            "left out",
        ),
        (
            "apiServer: { extraArgs: { tracing-config-file: /a } }",
            "left out",
        ),
        (
            "apiServer: { extraEnvs: [{ name: HTTPS_PROXY, value: proxy }] }",
            "left out",
        ),
        (
            "scheduler: { extraArgs: { bind-address: 192.0.2.1 } }",
            "replaced",
        ),
        ("networking: { serviceSubnet: 172.16.0.0/12 }", "replaced"),
        ("proxy: { disabled: true }", "left out"),
        (
            "kind: InitConfiguration, skipPhases: [addon/kube-proxy]",
            "left out",
        ),
        (
            "kind: JoinConfiguration, discovery: { file: { kubeConfigPath: /a } }",
            "replaced",
        ),
        (
            "kind: ClusterConfiguration, apiserver: { a: b }",
            "left out",
        ),
        (
            "kind: KubeletConfiguration, tracing: { endpoint: 'a:4317' }",
            "left out",
        ),
        (
            "kind: KubeletConfiguration, kubeReserved: { cpu: 1500m }",
            "left out",
        ),
        ("kind: KubeProxyConfiguration, mode: nftables", "replaced"),
    ] {
        let recipe = recipe(&format!("kubeadm: {{ {lines} }}"));
        let [adaptation] = &recipe.adaptations[..] else {
            panic!("{lines}: {:?}", recipe.adaptations)
        };
        assert!(
            adaptation.to_string().starts_with(treatment),
            "{adaptation}"
        );
        let it = &recipe.kubernetes.kubeadm;
        let documents = [
            &it.cluster,
            &it.kubelet,
            &it.proxy,
            &it.masters,
            &it.workers,
        ];
        assert!(documents.iter().all(|it| it.is_null()), "{lines}");
    }
}

#[test]
fn what_cannot_work_is_refused_at_its_line() {
    let flag = |component: &str, name: &str| {
        format!(
            "{component}:\n  extraArgs: {{ {name}: /a/b.yaml }}\n  extraVolumes: [{{ name: a, hostPath: /a, mountPath: /a }}]"
        )
    };
    let encryption = &flag("apiServer", "encryption-provider-config");
    let admission = &flag("apiServer", "admission-control-config-file");
    let scheduler = &flag("scheduler", "config");
    let patches = "kind: InitConfiguration\npatches: { directory: /etc/patches }";
    let none = ("other", "");
    for (config, file, line, message) in [
        ("name: chart", none, 1, "has no field `name`"),
        ("kind: Pod", none, 1, "not a document of kubeadm"),
        (
            "kind: InitConfiguration\napiVersion: kubeadm.k8s.io/v1alpha3",
            none,
            2,
            "the version",
        ),
        (
            "apiServer:\n  extraArgs: { new: 'https://a.example' }",
            none,
            2,
            "another machine",
        ),
        (
            "apiServer:\n  extraArgs: { --v: 2 }",
            none,
            2,
            "not the name of a flag",
        ),
        (
            "apiServer:\n  extraArgs: { audit-policy-file: /a }",
            none,
            2,
            "no volume",
        ),
        (
            "etcd: { local: { extraArgs: { election-timout: 1 } } }",
            none,
            1,
            "flag",
        ),
        (
            "etcd: { local: { extraArgs: { election-timeout: 5s } } }",
            none,
            1,
            "whole number",
        ),
        (
            "etcd: { local: { extraArgs: { heartbeat-interval: 500 } } }",
            none,
            1,
            "does not start",
        ),
        (
            "scheduler: { extraArgs: { leader-elect-lease-duration: 5s } }",
            none,
            1,
            "does not start",
        ),
        (
            "etcd: { local: { extraArgs: { max-request-bytes: 10MB } } }",
            none,
            1,
            "does not start",
        ),
        (
            "etcd: { local: { extraArgs: { auto-compaction-retention: 1d } } }",
            none,
            1,
            "does not start",
        ),
        (
            "etcd: { local: { extraArgs: { log-level: verbose } } }",
            none,
            1,
            "does not start",
        ),
        (
            patches,
            (
                "patches/etcd.yaml",
                "env:\n- { name: HTTPS_PROXY, value: squid }",
            ),
            2,
            "proxy",
        ),
        (
            patches,
            (
                "patches/etcd.yaml",
                "env:\n- { name: ETCD_DISCOVERY_SRV, value: a }",
            ),
            2,
            "configures etcd",
        ),
        (encryption, none, 2, "not here"),
        (
            encryption,
            ("b.yaml", "kind: Policy"),
            1,
            "kind: EncryptionConfiguration",
        ),
        (
            encryption,
            ("b.yaml", "kind: EncryptionConfiguration\na: [kms: {}]"),
            2,
            "KMS",
        ),
        (
            encryption,
            ("b.yaml", "kind: EncryptionConfiguration\nsecret: TODO"),
            2,
            "not a key",
        ),
        (
            admission,
            ("b.yaml", "kind: AdmissionConfiguration\nkubeConfigFile: /a"),
            2,
            "webhook",
        ),
        (
            scheduler,
            (
                "b.yaml",
                "kind: KubeSchedulerConfiguration\nextenders: []\nclientConnection: { kubeconfig: /etc/kubernetes/scheduler.conf }",
            ),
            2,
            "outside",
        ),
        (
            scheduler,
            ("b.yaml", "kind: KubeSchedulerConfiguration"),
            1,
            "would not find",
        ),
        (
            patches,
            ("patches/etcd.yaml", "requests:\n  memory: 1Ti"),
            2,
            "than any machine",
        ),
        (
            patches,
            ("patches/etcd.yaml", "spec:\n  hostAliases: [ip: 192.0.2.1]"),
            2,
            "another",
        ),
        (
            patches,
            ("patches/etcd.yaml", "spec:\n  containers: [image: a]"),
            2,
            "`image`",
        ),
        (
            patches,
            ("patches/etcd+json.json", r#"[{"value": "--name=a"}]"#),
            1,
            "sets a flag",
        ),
    ] {
        let problems = scenario("kubeadm: k.yaml", &[("k.yaml", config), file]).unwrap_err();
        let first = problems.iter().next().unwrap();
        assert!(first.message().contains(message), "{config}: {first:?}");
        assert_eq!(first.position().unwrap().0, line, "{config}");
        assert!(first.help().is_some());
    }
}

#[test]
fn a_network_plugin_of_the_workload_can_do_without_kube_proxy() {
    for (lines, has_proxy) in [
        ("proxy: { disabled: false }", true),
        ("proxy: { disabled: true }", false),
        (
            "kind: InitConfiguration, skipPhases: [addon/kube-proxy]",
            false,
        ),
    ] {
        let kubernetes = format!("network-plugin: workload, kubeadm: {{ {lines} }}");
        let scenario = scenario(&kubernetes, &[]).unwrap();
        let recipe = scenario.topology.recipe().unwrap();
        assert_eq!(recipe.kubernetes.kube_proxy(), has_proxy, "{lines}");
    }
}

#[test]
fn pods_and_services_never_share_a_network() {
    let networking = "networking: { podSubnet: 172.16.0.0/12, serviceSubnet: 10.244.0.0/16 }";
    let problems = scenario(&format!("kubeadm: {{ {networking} }}"), &[]).unwrap_err();
    assert!(problems.brief().contains("overlaps"), "{problems:?}");
    recipe(&format!(
        "pod-subnet: 10.1.0.0/16, kubeadm: {{ {networking} }}"
    ));
}

#[test]
fn the_pod_subnet_of_the_topology_wins() {
    let recipe =
        recipe("pod-subnet: 10.1.0.0/16, kubeadm: { networking: { podSubnet: 10.2.0.0/16 } }");
    assert_eq!(recipe.kubernetes.pod_subnet.to_string(), "10.1.0.0/16");
}

#[test]
fn a_patch_for_kubelet_wins_over_its_configuration() {
    let config = "kind: InitConfiguration\npatches: { directory: patches }\n---\nkind: KubeletConfiguration\nmaxPods: 1";
    let patch = ("patches/kubeletconfiguration.yaml", "maxPods: 2");
    let scenario = scenario("kubeadm: k.yaml", &[("k.yaml", config), patch]).unwrap();
    assert_eq!(scenario.topology.kubeadm().unwrap().kubelet["maxPods"], 2);
}

#[test]
fn an_error_about_an_encryption_file_shows_no_key() {
    let config =
        "apiServer: { extraArgs: { encryption-provider-config: /etc/kubernetes/pki/b.yaml } }";
    for text in [
        "kind: EncryptionConfiguration\nsecret: hunter2",
        "kind: Other\nsecret: hunter2",
        "secret: [hunter2",
    ] {
        let files = [("k.yaml", config), ("b.yaml", text)];
        let problems = scenario("kubeadm: k.yaml", &files).unwrap_err();
        let shown = problems.render(Rendering::Plain);
        assert!(
            shown.contains("b.yaml:") && !shown.contains("hunter2"),
            "{shown}"
        );
    }
}
