//! What happens to each field of kubeadm's documents. A field is named by its path, with dots.
//!
//! The fields of kubeadm's own documents are all listed. Those of kubelet and kube-proxy are taken
//! unless they are listed, and these programs check them.

use quorate_model::Program;

use super::rule::{
    DEFAULT, HARDWARE, NO_APPROVER, NO_CLOUD, OUTSIDE, OWN_ADDRESS, OWN_CERTIFICATES, OWN_CGROUPS,
    OWN_DNS, OWN_ETCD, OWN_IMAGES, OWN_NAME, OWN_RESOLVER, OWN_RUNTIME, Rule, RuleContext, Section,
    TAINTS, listening,
};

/// The kind of a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DocumentKind {
    Cluster,
    /// Some lines of a ClusterConfiguration, without `kind`.
    Unnamed,
    Init,
    Join,
    Kubelet,
    Proxy,
}

const OWN_TIMEOUTS: Rule = Rule::Replace("timeouts that suit this host");
const NEEDS_PROXY: &str = "the network plugin of the topology needs kube-proxy";

impl DocumentKind {
    /// The program that reads such a document.
    pub(super) fn program(self) -> Program {
        match self {
            Self::Kubelet => Program::Kubelet,
            Self::Proxy => Program::Proxy,
            Self::Cluster | Self::Unnamed | Self::Init | Self::Join => Program::Kubeadm,
        }
    }

    /// The section at this path, if there is one.
    pub(super) fn section(self, path: &str) -> Option<Section> {
        match self {
            Self::Cluster | Self::Unnamed => cluster_section(path),
            Self::Init | Self::Join => match path {
                "nodeRegistration" | "localAPIEndpoint" => Some(Section::Fields),
                "nodeRegistration.kubeletExtraArgs" => Some(Section::Flags(Program::Kubelet)),
                "patches" => Some(Section::Patches),
                "skipPhases" => Some(Section::SkippedPhases),
                _ => None,
            },
            Self::Kubelet | Self::Proxy => None,
        }
    }

    /// The rule for any other field. `value` is empty for a list or a mapping. The fields of a
    /// mapping that is taken have rules of their own.
    pub(super) fn rule(self, path: &str, value: &str, surroundings: &RuleContext) -> Rule {
        match self {
            Self::Cluster | Self::Unnamed => cluster(path, value, surroundings),
            Self::Init | Self::Join => node(path, value),
            Self::Kubelet => kubelet(path, value, surroundings),
            Self::Proxy => proxy(path, value),
        }
    }
}

/// The rule for a request to do without kube-proxy.
pub(super) fn without_proxy(surroundings: &RuleContext) -> Rule {
    Rule::LeaveOut(NEEDS_PROXY).unless(!surroundings.needs_proxy)
}

fn cluster_section(path: &str) -> Option<Section> {
    let program = |component| match component {
        "apiServer" => Some(Program::ApiServer),
        "controllerManager" => Some(Program::ControllerManager),
        "scheduler" => Some(Program::Scheduler),
        "etcd.local" => Some(Program::Etcd),
        _ => None,
    };
    if program(path).is_some() || matches!(path, "etcd" | "networking" | "dns" | "proxy") {
        return Some(Section::Fields);
    }
    if path == "kubernetesVersion" {
        return Some(Section::KubernetesVersion);
    }
    match path.rsplit_once('.')? {
        ("etcd.local", "imageTag") => Some(Section::EtcdVersion),
        ("networking", "podSubnet") => Some(Section::PodSubnet),
        ("networking", "serviceSubnet") => Some(Section::ServiceSubnet),
        (component, "extraArgs") => program(component).map(Section::Flags),
        (component, "extraEnvs") => program(component).map(|_| Section::Variables),
        ("apiServer" | "controllerManager" | "scheduler", "extraVolumes") => Some(Section::Volumes),
        _ => None,
    }
}

fn cluster(path: &str, value: &str, surroundings: &RuleContext) -> Rule {
    match path {
        "controlPlaneEndpoint" => Rule::Replace("the address of the balancer"),
        "apiServer.certSANs" | "etcd.local.serverCertSANs" | "etcd.local.peerCertSANs" => {
            Rule::Replace("the names and addresses of the machines")
        }
        "etcd.external" => OWN_ETCD,
        "imageRepository"
        | "useHyperKubeImage"
        | "dns.type"
        | "dns.imageRepository"
        | "dns.imageTag"
        | "etcd.local.imageRepository" => OWN_IMAGES,
        "apiServer.timeoutForControlPlane" => OWN_TIMEOUTS,
        "certificatesDir" => DEFAULT.unless(value == "/etc/kubernetes/pki"),
        "etcd.local.dataDir" => DEFAULT.unless(value == "/var/lib/etcd"),
        "dns.disabled" => Rule::LeaveOut("Quorate's checks need CoreDNS").unless(value == "false"),
        "proxy.disabled" if value != "false" => without_proxy(surroundings),
        "featureGates.RootlessControlPlane" => {
            Rule::LeaveOut("Quorate's images run as root").unless(value == "false")
        }
        "proxy.disabled"
        | "clusterName"
        | "networking.dnsDomain"
        | "encryptionAlgorithm"
        | "certificateValidityPeriod"
        | "caCertificateValidityPeriod"
        | "featureGates" => Rule::Take,
        _ => Rule::Unknown.unless(path.starts_with("featureGates.")),
    }
}

/// The rule for a field of an InitConfiguration or a JoinConfiguration.
fn node(path: &str, value: &str) -> Rule {
    match path {
        "bootstrapTokens" | "certificateKey" => Rule::Replace("a new secret"),
        "discovery" => Rule::Replace("the address of the balancer and a new token"),
        "controlPlane" | "localAPIEndpoint.advertiseAddress" => OWN_ADDRESS,
        "localAPIEndpoint.bindPort" if value == "6443" => Rule::Replace("the same port"),
        "localAPIEndpoint.bindPort" => Rule::Replace("6443"),
        "caCertPath" => OWN_CERTIFICATES,
        "timeouts" => OWN_TIMEOUTS,
        "dryRun" => Rule::LeaveOut("Quorate builds the cluster"),
        "nodeRegistration.name" => OWN_NAME,
        "nodeRegistration.criSocket" => OWN_RUNTIME,
        "nodeRegistration.taints" => TAINTS,
        "nodeRegistration.ignorePreflightErrors" => Rule::Replace("those that the machines need"),
        "nodeRegistration.imagePullPolicy" | "nodeRegistration.imagePullSerial" => OWN_IMAGES,
        _ => Rule::Unknown,
    }
}

fn kubelet(path: &str, value: &str, surroundings: &RuleContext) -> Rule {
    match path.split_once('.') {
        Some(("evictionHard", "nodefs.available" | "nodefs.inodesFree" | "imagefs.available")) => {
            return Rule::TakeUnlessContainer;
        }
        Some(("kubeReserved" | "systemReserved" | "evictionHard" | "evictionSoft", resource)) => {
            return surroundings.reservation(resource, value);
        }
        _ => {}
    }
    match path {
        "cgroupDriver"
        | "cgroupRoot"
        | "cgroupsPerQOS"
        | "kubeletCgroups"
        | "systemCgroups"
        | "kubeReservedCgroup"
        | "systemReservedCgroup"
        | "enforceNodeAllocatable"
        | "failCgroupV1"
        | "singleProcessOOMKill" => OWN_CGROUPS,
        "containerRuntimeEndpoint" | "imageServiceEndpoint" => OWN_RUNTIME,
        "clusterDNS" | "clusterDomain" | "podCIDR" => OWN_DNS,
        "resolvConf" => OWN_RESOLVER,
        "tlsCertFile" | "tlsPrivateKeyFile" | "authentication.x509" => OWN_CERTIFICATES,
        "serverTLSBootstrap" => NO_APPROVER.unless(value == "false"),
        "staticPodURL" | "staticPodURLHeader" | "tracing" => OUTSIDE,
        "providerID" => NO_CLOUD,
        "registerWithTaints" => TAINTS,
        "address" => OWN_ADDRESS.unless(value == "0.0.0.0"),
        "healthzBindAddress" => listening(value),
        "port" => DEFAULT.unless(value == "10250"),
        "healthzPort" => DEFAULT.unless(value == "10248"),
        "staticPodPath" => DEFAULT.unless(value == "/etc/kubernetes/manifests"),
        "podLogsDir" => DEFAULT.unless(value == "/var/log/pods"),
        "registerNode" | "enableServer" => DEFAULT.unless(value == "true"),
        "protectKernelDefaults" => HARDWARE.unless(value == "false"),
        "cpuManagerPolicy" | "memoryManagerPolicy" | "topologyManagerPolicy" => {
            HARDWARE.unless(value.eq_ignore_ascii_case("none"))
        }
        "cpuManagerPolicyOptions"
        | "topologyManagerPolicyOptions"
        | "reservedSystemCPUs"
        | "reservedMemory"
        | "memorySwap"
        | "userNamespaces" => HARDWARE,
        "failSwapOn" | "imageGCHighThresholdPercent" => Rule::TakeUnlessContainer,
        _ => Rule::Take,
    }
}

fn proxy(path: &str, value: &str) -> Rule {
    match path {
        "mode" => Rule::Replace("iptables, the only mode of Quorate's kube-proxy")
            .unless(value == "iptables"),
        "ipvs" | "nftables" | "winkernel" => Rule::LeaveOut("kube-proxy uses iptables"),
        "clusterCIDR" => OWN_DNS,
        "hostnameOverride" => OWN_NAME,
        "clientConnection.kubeconfig" => OWN_CERTIFICATES,
        "bindAddress" | "healthzBindAddress" | "metricsBindAddress" => listening(value),
        "nodePortAddresses" | "detectLocal" | "detectLocalMode" => {
            Rule::LeaveOut("it depends on your network")
        }
        "conntrack.maxPerCore" | "conntrack.min" => Rule::TakeUnlessContainer,
        // Lowering it needs a capability that containers may lack.
        "oomScoreAdj" => HARDWARE,
        _ => Rule::Take,
    }
}
