use quorate_model::snapshot::{NodeConstraint, PodObstacle, Resources};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::*;

fn parse<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn ready_node(name: &str) -> Value {
    json!({
        "metadata": { "name": name, "labels": { "kubernetes.io/hostname": name } },
        "status": {
            "conditions": [{ "type": "Ready", "status": "True" }],
            "images": [{ "names": ["docker.io/library/nginx:latest"] }],
        },
    })
}

/// Returns a ready pod on node `a` with the given spec.
fn web(mut spec: Value) -> Value {
    spec["nodeName"] = json!("a");
    json!({
        "metadata": { "name": "web", "namespace": "shop", "labels": { "app": "web" } },
        "spec": spec,
        "status": { "conditions": [{ "type": "Ready", "status": "True" }] },
    })
}

/// Returns a cluster with the nodes `a` and `b`, and one pod.
fn cluster(pod: Value) -> Objects {
    Objects {
        nodes: parse(json!([ready_node("a"), ready_node("b")])),
        pods: vec![record(pod, "other")],
        ..Objects::default()
    }
}

fn record(pod: Value, visible: &str) -> pods::PodRecord {
    pods::Reducer::new(
        &BTreeSet::from([visible]),
        &mentions::ServiceNames::default(),
    )
    .reduce(parse(pod))
}

fn obstacles_of(snapshot: Snapshot) -> Vec<PodObstacle> {
    snapshot.obstacles.into_values().flatten().collect()
}

fn mounts(claim: &str) -> Value {
    json!({ "volumes": [{ "name": "data", "persistentVolumeClaim": { "claimName": claim } }] })
}

#[test]
fn node_constraint_requires_a_single_eligible_node() {
    let on = |nodes: &[&str]| {
        let expression =
            json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": nodes });
        json!({ "nodeSelectorTerms": [{ "matchExpressions": [expression] }] })
    };
    let volume = |claim: &str, nodes: &[&str]| {
        let claim = json!({ "namespace": "shop", "name": claim });
        json!({ "spec": { "claimRef": claim, "nodeAffinity": { "required": on(nodes) } } })
    };
    let requires = |nodes: &[&str]| json!({ "affinity": { "nodeAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": on(nodes) } } });
    let field = |name: &str| Some(NodeConstraint::Field(name.to_owned()));
    for (spec, expected) in [
        (
            mounts("local"),
            Some(NodeConstraint::Claim("local".to_owned())),
        ),
        (mounts("shared"), None),
        (
            json!({ "nodeSelector": { "kubernetes.io/hostname": "a" } }),
            field("nodeSelector"),
        ),
        (json!({ "nodeSelector": { "disk": "ssd" } }), None),
        (requires(&["a"]), field("nodeAffinity")),
        (requires(&["a", "b"]), None),
    ] {
        let mut objects = cluster(web(spec.clone()));
        objects.volumes = parse(json!([
            volume("local", &["a"]),
            volume("shared", &["a", "b"])
        ]));
        assert_eq!(snapshot(&objects).pods[0].tie, expected, "{spec}");
    }
}

#[test]
fn snapshot_keeps_pod_details_only_for_visible_namespaces() {
    for status in [
        json!({ "conditions": [
            { "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no private volume" },
        ] }),
        json!({ "containerStatuses": [
            { "state": { "waiting": { "reason": "ErrImagePull", "message": "no private image" } } },
        ] }),
    ] {
        let mut pod = web(json!({ "nodeSelector": { "team": "private" } }));
        pod["status"] = status;
        for namespace in ["shop", "other"] {
            let snapshot = snapshot(&Objects {
                pods: vec![record(pod.clone(), namespace)],
                ..Objects::default()
            });
            assert!(snapshot.pods[0].trouble.is_some());
            assert_eq!(
                format!("{snapshot:?}").contains("private"),
                namespace == "shop"
            );
        }
    }
}

#[test]
fn needs_full_names_detects_ambiguous_short_names() {
    for (names, expected) in [
        (["a.east.test", "b.east.test"], false),
        (["a.east.test", "a.west.test"], true),
        (["10.0.0.1", "b"], true),
    ] {
        let nodes: Vec<Node> = parse(json!(names.map(ready_node)));
        assert_eq!(objects::needs_full_names(&nodes), expected, "{names:?}");
    }
}

#[test]
fn snapshot_stores_only_failover_flag_values() {
    let mirror = |node: &str, token: &str| {
        let owner = json!({ "apiVersion": "v1", "kind": "Node", "name": node, "uid": "" });
        let command = json!([
            "etcd",
            "--election-timeout=2500",
            format!("--token={token}")
        ]);
        json!({
            "metadata": { "name": "etcd", "ownerReferences": [owner] },
            "spec": { "nodeName": node, "containers": [{ "name": "etcd", "command": command }] },
            "status": { "hostIP": "192.0.2.1" },
        })
    };
    let snapshot = snapshot(&Objects {
        pods: Vec::from(
            [mirror("x", "private1"), mirror("y", "private2")].map(|it| record(it, "")),
        ),
        ..Objects::default()
    });
    assert_eq!(
        snapshot.control_plane[1].flags["--election-timeout"],
        "2500"
    );
    assert_eq!(snapshot.differences.len(), 1);
    assert_eq!(snapshot.differences[0].flag, "--token");
    assert!(!format!("{snapshot:?}").contains("private"));
}

#[test]
fn eligible_nodes_respect_cordons_taints_and_selectors() {
    let tainted = json!({ "taints": [{ "key": "gpu", "value": "yes", "effect": "NoSchedule" }] });
    for (other_node, spec, is_alone) in [
        (json!({}), json!({}), false),
        (json!({ "unschedulable": true }), json!({}), true),
        (
            json!({}),
            json!({ "nodeSelector": { "disk": "ssd" } }),
            true,
        ),
        (tainted.clone(), json!({}), true),
        (
            tainted,
            json!({ "tolerations": [{ "key": "gpu", "value": "yes" }] }),
            false,
        ),
    ] {
        let mut objects = cluster(web(spec.clone()));
        objects.nodes[1].spec = parse(other_node);
        assert_eq!(may_move(&snapshot(&objects)), !is_alone, "{spec}");
    }
}

fn may_move(snapshot: &Snapshot) -> bool {
    let key = snapshot.pods[0].eligible_nodes.as_ref().unwrap();
    snapshot.node_sets[key].contains(&"b".into())
}

#[test]
fn zonal_volume_allows_only_nodes_in_its_zone() {
    for (zone, expected) in [("east", true), ("west", false)] {
        let mut objects = cluster(web(mounts("data")));
        let labels = objects.nodes[1].labels_mut();
        labels.insert(ZONE_LABEL.to_owned(), zone.to_owned());
        let east = json!({ "key": ZONE_LABEL, "operator": "In", "values": ["east"] });
        objects.volumes = parse(json!([{ "spec": {
            "claimRef": { "namespace": "shop", "name": "data" },
            "nodeAffinity": { "required": { "nodeSelectorTerms": [{ "matchExpressions": [east] }] } },
        } }]));
        let snapshot = snapshot(&objects);
        assert_eq!(may_move(&snapshot), expected);
        let volume = snapshot.pods[0].volume.clone().unwrap();
        assert_eq!(volume.zone.as_deref(), Some("east"));
        assert_eq!(snapshot.nodes[1].topology[ZONE_LABEL], zone);
    }
}

#[test]
fn requests_add_sidecars_but_not_other_init_containers() {
    let container = |cpu: &str, memory: &str, policy: Option<&str>| {
        let resources = json!({ "requests": { "cpu": cpu, "memory": memory } });
        json!({ "name": "a", "resources": resources, "restartPolicy": policy })
    };
    let pod = web(json!({
        "initContainers": [container("2", "1Ki", None), container("0.1", "2Ki", Some("Always"))],
        "containers": [container("250m", "4Ki", None)],
    }));
    let expected = Resources {
        cpu: 2000,
        memory: 6 * 1024,
        pods: 1,
    };
    assert_eq!(record(pod, "").summary.requests, expected);
}

#[test]
fn budgets_select_pods_by_labels_and_expressions() {
    let budget = |name: &str, namespace: &str, selector: Value| {
        let metadata = json!({ "name": name, "namespace": namespace });
        json!({ "metadata": metadata, "spec": { "selector": selector } })
    };
    let exists = json!({ "matchExpressions": [{ "key": "app", "operator": "Exists" }] });
    let mut objects = cluster(web(json!({})));
    objects.budgets = parse(json!([
        budget("a", "shop", json!({ "matchLabels": { "app": "web" } })),
        budget("b", "shop", exists.clone()),
        budget(
            "c",
            "shop",
            json!({ "matchLabels": { "app": "web", "tier": "db" } })
        ),
        budget("d", "other", exists),
    ]));
    assert_eq!(snapshot(&objects).pods[0].budgets, ["shop/a", "shop/b"]);
}

#[test]
fn local_image_requires_never_pull_and_no_other_copy() {
    for (image, policy, is_obstacle) in [
        ("web:local", "Never", true),
        ("web:local", "IfNotPresent", false),
        ("nginx", "Never", false),
    ] {
        let container = json!({ "name": "web", "image": image, "imagePullPolicy": policy });
        let objects = cluster(web(json!({ "containers": [container] })));
        let expected =
            Vec::from_iter(is_obstacle.then(|| PodObstacle::LocalImage(image.to_owned())));
        assert_eq!(obstacles_of(snapshot(&objects)), expected);
    }
}

#[test]
fn attached_volume_is_an_obstacle_unless_shared() {
    for (mode, is_obstacle) in [("ReadWriteOnce", true), ("ReadWriteMany", false)] {
        let mut objects = cluster(web(mounts("data")));
        let attached = json!([{ "name": "kubernetes.io/csi/disk^7", "devicePath": "" }]);
        objects.nodes[0].status = parse(json!({ "volumesAttached": attached }));
        objects.volumes = parse(json!([{ "spec": {
            "accessModes": [mode],
            "claimRef": { "namespace": "shop", "name": "data" },
            "csi": { "driver": "disk", "volumeHandle": "7" },
        } }]));
        let expected = is_obstacle.then(|| PodObstacle::AttachedVolume("data".to_owned()));
        assert_eq!(obstacles_of(snapshot(&objects)), Vec::from_iter(expected));
    }
}

#[test]
fn own_webhook_is_an_obstacle_unless_namespace_is_excluded() {
    for (excluded, is_obstacle) in [("kube-system", true), ("shop", false)] {
        let mut objects = cluster(web(json!({})));
        objects.namespaces =
            parse(json!([{ "metadata": { "name": "shop", "labels": { "name": "shop" } } }]));
        objects.services = parse(json!([{
            "metadata": { "name": "web", "namespace": "shop" },
            "spec": { "selector": { "app": "web" } },
        }]));
        let webhook = json!({
            "name": "policy.test",
            "failurePolicy": "Fail",
            "clientConfig": { "service": { "namespace": "shop", "name": "web" } },
            "rules": [{ "apiGroups": [""], "resources": ["*"], "operations": ["CREATE"] }],
            "namespaceSelector": { "matchExpressions": [{ "key": "name", "operator": "NotIn", "values": [excluded] }] },
        });
        objects.webhooks =
            webhooks::failing_closed(parse(json!([{ "webhooks": [webhook] }])), vec![]);
        assert_eq!(snapshot(&objects).pod_webhooks.is_empty(), !is_obstacle);
        let expected = is_obstacle.then(|| PodObstacle::OwnWebhook("policy.test".to_owned()));
        assert_eq!(obstacles_of(snapshot(&objects)), Vec::from_iter(expected));
    }
}

#[test]
fn missing_config_maps_ignores_optional_references() {
    let objects = cluster(web(json!({
        "containers": [{ "name": "web", "envFrom": [{ "configMapRef": { "name": "deleted" } }] }],
        "volumes": [
            { "name": "one", "configMap": { "name": "present" } },
            { "name": "two", "configMap": { "name": "extra", "optional": true } },
        ],
    })));
    let mut snapshot = snapshot(&objects);
    let existing = BTreeSet::from(["shop/present".to_owned(), "other/deleted".to_owned()]);
    dry_run::add_missing_config_maps(&objects, &existing, &mut snapshot);
    assert_eq!(
        obstacles_of(snapshot),
        [PodObstacle::MissingConfigMap("deleted".to_owned())]
    );
}

#[test]
fn replacement_mounts_stateful_set_claims() {
    let pod = dry_run::replacement(&json!({
        "kind": "StatefulSet",
        "metadata": { "name": "db" },
        "spec": {
            "volumeClaimTemplates": [{ "metadata": { "name": "data" } }],
            "template": { "spec": { "volumes": [{ "name": "data" }, { "name": "scratch" }] } },
        },
    }));
    let volumes = &pod["spec"]["volumes"];
    let names = Vec::from_iter(items(volumes).map(|volume| text(&volume["name"])));
    assert_eq!(names, ["data", "scratch"]);
    assert!(volumes[0].get("persistentVolumeClaim").is_some());
}

#[test]
fn without_values_masks_environment_and_arguments() {
    let container =
        json!({ "args": ["--key=private1"], "env": [{ "name": "A", "value": "private2" }] });
    let pod = web(json!({ "containers": [container] }));
    let message = "denied:\n  --key=private1 and private2".to_owned();
    assert_eq!(
        dry_run::without_values(message, &pod),
        "denied: (secret) and (secret)"
    );
}

#[test]
fn earlier_sidecars_count_towards_the_peak_of_an_init_container() {
    let container = |cpu: &str, policy: Option<&str>| json!({ "name": "a", "resources": { "requests": { "cpu": cpu } }, "restartPolicy": policy });
    let pod = web(json!({
        "initContainers": [container("1", Some("Always")), container("2", None)],
        "containers": [container("1", None)],
    }));
    assert_eq!(record(pod, "").summary.requests.cpu, 3000);
}

/// Returns the snapshot of a pod with `annotations` that names the Services `db` and `cache`.
fn with_calls(annotations: &Value) -> (Snapshot, crate::dependencies::Dependencies) {
    let service = |name: &str, address: &str| json!({ "metadata": { "name": name, "namespace": "shop" }, "spec": { "clusterIP": address } });
    let services: Vec<_> = parse(json!([
        service("db", "10.96.0.2"),
        service("cache", "10.96.0.3"),
        service("login", "10.96.0.4")
    ]));
    let names = mentions::ServiceNames::new(&services);
    let mut pod = web(json!({
        "containers": [{ "name": "web", "env": [{ "name": "DSN", "value": "pg://u:hunter2@db/x" }] }],
        "volumes": [{ "name": "one", "configMap": { "name": "web", "optional": true } }],
    }));
    pod["metadata"]["annotations"] = annotations.clone();
    pod["status"]["podIP"] = json!("10.244.0.9");
    let map = parse(
        json!({ "metadata": { "name": "web", "namespace": "shop" }, "data": { "a.ini": "key=hunter2\nhost=cache\n" } }),
    );
    let objects = Objects {
        pods: vec![pods::Reducer::new(&BTreeSet::new(), &names).reduce(parse(pod))],
        config_maps: Some(
            [(
                full_name(&map),
                settings::reduce_config_map(&map, true, &names),
            )]
            .into(),
        ),
        services,
        ..Objects::default()
    };
    let mut snapshot = snapshot(&objects);
    let dependencies = applications::describe(&objects, &mut snapshot);
    (snapshot, dependencies)
}

fn listed(dependencies: &crate::dependencies::Dependencies) -> Vec<String> {
    let calls = dependencies.list().into_iter();
    calls
        .map(|call| format!("{} {}", call.service, call.evidence))
        .collect()
}

#[test]
fn dependencies_keep_the_match_but_no_value() {
    let (snapshot, mut dependencies) = with_calls(&json!({}));
    assert_eq!(
        listed(&dependencies),
        [
            "shop/cache named in ConfigMap web",
            "shop/db named in `DSN`"
        ]
    );
    assert!(!format!("{snapshot:?}{dependencies:?}").contains("hunter2"));

    let connections = [("10.244.0.9", "10.96.0.2"), ("10.244.7.7", "10.96.0.4")];
    dependencies.add_connections(
        &snapshot,
        &connections
            .map(|(from, to)| (from.to_owned(), to.to_owned()))
            .into(),
    );
    assert_eq!(listed(&dependencies)[1..], ["shop/db connections observed"]);
}

#[test]
fn annotations_confirm_and_dismiss_dependencies() {
    let (snapshot, dependencies) = with_calls(
        &json!({ "quorate/needs": "db, shop/login,typo", "quorate/does-not-need": "cache" }),
    );
    assert_eq!(
        listed(&dependencies),
        ["shop/db declared", "shop/login declared"]
    );
    assert_eq!(snapshot.gaps[0].id, "dependency:pod/shop/web:shop/typo");
}
