use quorate_model::snapshot::{NodeConstraint, Obstacle};
use serde::de::DeserializeOwned;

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
        pods: vec![parse(pod)],
        ..Objects::default()
    }
}

fn summarize(objects: &Objects) -> Snapshot {
    snapshot(objects, &BTreeSet::new())
}

fn obstacles_of(snapshot: Snapshot) -> Vec<Obstacle> {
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
        assert_eq!(summarize(&objects).pods[0].tie, expected, "{spec}");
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
        let objects = cluster(pod);
        for namespace in ["shop", "other"] {
            let snapshot = snapshot(&objects, &BTreeSet::from([namespace]));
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
    let snapshot = summarize(&Objects {
        pods: parse(json!([mirror("x", "private1"), mirror("y", "private2")])),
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
fn no_other_node_respects_cordons_taints_and_selectors() {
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
        let expected = Vec::from_iter(is_alone.then_some(Obstacle::NoOtherNode));
        assert_eq!(obstacles_of(summarize(&objects)), expected, "{spec}");
    }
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
        let expected = Vec::from_iter(is_obstacle.then(|| Obstacle::LocalImage(image.to_owned())));
        assert_eq!(obstacles_of(summarize(&objects)), expected);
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
        let expected = is_obstacle.then(|| Obstacle::AttachedVolume("data".to_owned()));
        assert_eq!(obstacles_of(summarize(&objects)), Vec::from_iter(expected));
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
        objects.webhooks = vec![json!({
            "name": "policy.test",
            "clientConfig": { "service": { "namespace": "shop", "name": "web" } },
            "rules": [{ "apiGroups": [""], "resources": ["*"], "operations": ["CREATE"] }],
            "namespaceSelector": { "matchExpressions": [{ "key": "name", "operator": "NotIn", "values": [excluded] }] },
        })];
        let expected = is_obstacle.then(|| Obstacle::OwnWebhook("policy.test".to_owned()));
        assert_eq!(obstacles_of(summarize(&objects)), Vec::from_iter(expected));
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
    let mut snapshot = summarize(&objects);
    let existing = BTreeSet::from(["shop/present".to_owned(), "other/deleted".to_owned()]);
    dry_run::add_missing_config_maps(&objects, &existing, &mut snapshot);
    assert_eq!(
        obstacles_of(snapshot),
        [Obstacle::MissingConfigMap("deleted".to_owned())]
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
