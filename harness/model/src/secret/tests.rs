use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::*;
use crate::event::Verdict;

#[test]
fn a_secret_is_found_by_the_words_around_it() {
    for text in [
        "password: §",
        "STRIPE_KEY=§ JWT_SIGNING_KEY: §",
        "AccountName=shop;AccountKey=§",
        "<td>token=§</td>",
        "{ adminPassword: §, replicas: 3 }",
        "DB_PASS='§' ./load",
        r#"{"k8s_auth_token":"§","mtu":1}"#,
        r#"msg="{\"password\":\"§\"}""#,
        "- name: API_KEY\n  value: §\n",
        "`helm --set=auth.password=§` failed",
        "kubeadm join --token § --control-plane --certificate-key §",
        "map[password:§] SECRET_KEY_BASE=§ PASS=§",
        "curl https://ada:§@example.com -u bob:§",
        "postgres://app:§@db/app",
        "https://example.com/a.yaml?X-Amz-Signature=§&b=1",
        "  stats auth admin:§",
        "  user ada insecure-password §",
        "  auth_pass §",
        "proxy_set_header X-Api-Key §;",
        "{ off: ipmitool -H bmc -U admin -P § chassis power off, on: ipmitool -P'§' power on }",
        "CREATE ROLE app PASSWORD '§'; CREATE USER app IDENTIFIED BY '§';",
        "<password>§</password> 'password' => '§'",
        "machine db login app password §",
        "password: >-\n  §\n",
        "PGPASSWORD=${PGPASSWORD:-§}",
        "app:§@tcp(db:3306) Uid=app;Pwd=§; DBPASS=§ REDISCLI_AUTH=§ GITHUB_TOKEN_RO=§",
        "args: [--password, §]",
        "kubectl create secret generic a --from-literal=b=§",
        "docker login \\\n  -p §",
        "curl -sku root:§ https://bmc/redfish",
    ] {
        for secret in ["calvin", "Tr0ub4dor!ä"] {
            assert_eq!(mask(&text.replace('§', secret)), text.replace('§', MASK));
        }
    }
}

#[test]
fn tokens_and_keys_are_found_by_their_shape() {
    for (text, masked) in [
        ("with abcdef.0123456789abcdef", "with abcdef.(secret)"),
        ("password: correct horse\n", "password: (secret)\n"),
        ("redis://a:7x/y@db", "redis://a:(secret)@db"),
        ("a eyJhbGciOiJSUzI1.eyJpc3MiOiJr.c2ln b", "a (secret) b"),
        (
            "Authorization: Basic YTpiYw==",
            "Authorization: Basic (secret)",
        ),
        (
            "-----BEGIN EC PRIVATE KEY-----\nMHcC\nAQEE\n-----END",
            "-----BEGIN EC PRIVATE KEY-----(secret)\n\n\n-----END",
        ),
        (
            "10:01 stdout F AQEE9w==\n10:01 stdout F -----END EC PRIVATE KEY-----",
            "10:01 stdout F (secret)\n10:01 stdout F -----END EC PRIVATE KEY-----",
        ),
    ] {
        assert_eq!(mask(text), masked);
        assert_eq!(mask(masked), masked);
    }
}

#[test]
fn evidence_without_secrets_stays_as_it_is() {
    for text in [
        "password: { secret: db-app }",
        "existingSecret: db-app",
        "automountServiceAccountToken: false",
        "ipmitool -P \"$IPMI_PASSWORD\" power on",
        "failed to fetch token: connection refused",
        "--tls-private-key-file=/etc/kubernetes/pki/apiserver.key",
        "oci://example.com:5000/a@sha256:1",
        "kubectl patch sts mysql -p x",
        "proxy_pass masters;",
        "ssh://root@10.0.0.11",
    ] {
        assert_eq!(mask(text), text);
    }
}

#[test]
fn a_known_secret_is_masked_in_any_spelling_and_a_word_is_not() {
    learn("password: 'k9/\"Zebra crossing'\ntoken: postgres");
    let secret = "k9/\"Zebra crossing";
    for text in [secret, "k9/\\\"Zebra crossing", "k9%2F%22Zebra%20crossing"] {
        assert_eq!(mask(&format!("postgres: {text}")), "postgres: (secret)");
    }
    for before in ["", "a", "a:", "ab:"] {
        let masked = mask(&STANDARD.encode(format!("{before}{secret}\n")));
        assert!(masked.contains(MASK) && masked.len() <= 16, "{masked}");
    }
}

#[test]
fn json_stays_valid() {
    let json = r#"{"a":"password=","b":"token: \"x\"\nmore"}"#;
    assert_eq!(mask_output(json), json.replace('x', MASK));
    let value = (Verdict::Failed, "token=x".to_owned());
    assert_eq!(masked(&value).1, "token=(secret)");
}

#[test]
fn a_key_is_masked_in_a_log() {
    let line = format!("12:00 stdout F {}\n", "MIIE".repeat(16));
    assert_eq!(mask(&line), "12:00 stdout F (secret)\n");
}

#[test]
fn a_name_is_no_secret_even_if_a_chart_gets_it() {
    let names = ["master7", "kube-apiserver", "ClusterIP", "172.27.11.200"];
    names.into_iter().for_each(remember);
    make_public("master7");
    assert_eq!(names.map(mask), names);
}

#[test]
fn a_password_within_a_secret_file_is_masked_alone() {
    remember("postgres-0:5432:shop:app:Xk29d?Lq0wZ");
    assert_eq!(
        mask("Xk29d?Lq0wZ for postgres-0"),
        "(secret) for postgres-0"
    );
}

#[test]
fn a_token_within_a_url_of_a_secret_file_is_masked_alone() {
    remember("to: ops\nurl: https://shop-production-alerting-0/hooks/Zq81LmXw93Kd?v=2");
    assert_eq!(
        mask("POST shop-production-alerting-0 /hooks/Zq81LmXw93Kd failed"),
        "POST shop-production-alerting-0 /hooks/(secret) failed"
    );
}
