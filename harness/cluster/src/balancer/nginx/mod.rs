//! Adapts a configuration of nginx. Only the `server` for the API and its `upstream` stay, and of
//! those only the directives that are known to reach no other machine.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_model::source::Source;
use quorate_model::{API_PORT, Machine, Role, Topology};

use super::blocks::{Dialect, Directive, is_among, look_up};
use super::draft::{Draft, Refusal};
use super::{Proxy, blocks, default_port, listens_on, masters_for, port};

pub(super) const DEFAULT: &str = include_str!("default.conf");

/// What Debian's nginx needs, and a log that becomes evidence.
const PREAMBLE: &str = "load_module /usr/lib/nginx/modules/ngx_stream_module.so;\n\
                        pid /run/nginx.pid;\n\
                        error_log syslog:server=unix:/dev/log warn;\n";

/// The directives that stay as they are. nginx checks their places and values.
const TAKEN: &str = "worker_processes worker_rlimit_nofile worker_shutdown_timeout \
                     worker_connections multi_accept use accept_mutex* timer_resolution \
                     proxy_timeout proxy_connect_timeout proxy_next_upstream* \
                     proxy_socket_keepalive proxy_buffer_size proxy_half_close \
                     proxy_download_rate proxy_upload_rate tcp_nodelay preread_* ssl_preread \
                     least_conn hash random zone";

const LEFT_OUT: [(&str, &str); 7] = [
    (
        "user pid daemon master_process load_module env working_directory lock_file pcre_jit \
         thread_pool worker_cpu_affinity worker_priority worker_rlimit_core",
        "the test machine starts nginx in its own way",
    ),
    (
        "access_log error_log log_format open_log_file_cache debug_connection",
        "nginx logs to the journal of the test machine",
    ),
    ("resolver*", "it would ask your DNS servers"),
    (
        "allow deny limit_conn* proxy_bind set_real_ip_from",
        "the test cluster has other addresses",
    ),
    (
        "server upstream http mail",
        "it is not for the API, and may reach your machines",
    ),
    (
        "map map_hash_* geo set split_clients variables_hash_* server_name* ssl_* proxy_ssl_* \
         status_zone",
        "the server for the API does not need it",
    ),
    ("include", "Quorate copies only this file"),
];

/// The directives that decide how nginx treats a dead master.
struct ApiUpstream<'a, 'b> {
    /// The block `stream`.
    stream: &'a [Directive<'b>],
    server: &'a Directive<'b>,
    proxy_pass: &'a Directive<'b>,
    /// Absent if `proxy_pass` has the address of one API server.
    upstream: Option<&'a Directive<'b>>,
}

pub(super) fn adapt(source: &Arc<Source>, topology: &Topology) -> Result<Proxy, Refusal> {
    let mut draft = Draft::new(source);
    let top = blocks::parse(&source.text, Dialect::Nginx, &draft)?;
    let named = |name: &str| top.iter().find(|it| it.name() == name);
    let stream = named("stream");
    let api = ApiUpstream::find(stream.map_or(&top, |it| &it.block), &top, &draft)?;
    let port = api.adapt(topology, &mut draft)?;
    let mut ports = BTreeSet::from([port]);
    draft.edit(0..0, PREAMBLE);
    if named("events").is_none() {
        draft.edit(0..0, "events {}\n");
    }
    let Some(stream) = stream else {
        // The file is made to be included in this block.
        draft.edit(0..0, "stream {\n");
        draft.edit(source.text.len()..source.text.len(), "\n}\n");
        return Ok(api.proxy(draft, port, ports));
    };
    for directive in top.iter().filter(|it| it.range != stream.range) {
        match directive.name() {
            "events" => adapt_all(&directive.block, &[], &mut draft)?,
            "http" => replace_http(directive, &mut ports, &mut draft),
            _ => adapt_one(directive, &mut draft)?,
        }
    }
    Ok(api.proxy(draft, port, ports))
}

/// Keeps the ports of the web servers open, because the scripts of keepalived may check them.
fn replace_http(http: &Directive<'_>, ports: &mut BTreeSet<u16>, draft: &mut Draft) {
    let listens = http.all("server").flat_map(|server| server.all("listen"));
    let servers: String = listens
        .filter(|listen| !listen.words.contains(&"ssl"))
        .filter_map(listen_port)
        .filter(|port| *port != API_PORT && ports.insert(*port))
        .map(|port| format!(" server {{ listen {port}; return 200; }}"))
        .collect();
    let text = format!("http {{ access_log off;{servers} }}");
    draft.replace(
        &http.setting(),
        &text,
        "servers that only answer with status 200",
    );
}

fn listen_port(listen: &Directive<'_>) -> Option<u16> {
    port(listen.value()).or_else(|| listen.value().parse().ok())
}

/// Adapts all directives but those with the names `except`.
fn adapt_all(all: &[Directive<'_>], except: &[&str], draft: &mut Draft) -> Result<(), Refusal> {
    let mut others = all.iter().filter(|it| !except.contains(&it.name()));
    others.try_for_each(|directive| adapt_one(directive, draft))
}

fn adapt_one(directive: &Directive<'_>, draft: &mut Draft) -> Result<(), Refusal> {
    let name = directive.name();
    let is_switch = is_among(name, "proxy_ssl proxy_protocol");
    if is_among(name, TAKEN) || is_switch && directive.value() == "off" {
        return directive.take(draft);
    }
    if let Some(because) = look_up(name, &LEFT_OUT) {
        let setting = match name {
            "env" | "set" | "log_format" => directive.keyword(),
            _ => directive.setting(),
        };
        draft.leave_out(&setting, because);
        return Ok(());
    }
    let problem = match name {
        "proxy_ssl" => "nginx would wrap the TLS of its clients in its own".to_owned(),
        "proxy_protocol" => "API servers do not understand the PROXY protocol".to_owned(),
        "health_check" | "check" | "match" => {
            "the free nginx of the test cluster has no active health checks".to_owned()
        }
        _ => format!("Quorate does not know the directive `{name}` here"),
    };
    let fix = "correct or remove this directive";
    Err(draft.refuse(&directive.range, problem, fix))
}

impl<'a, 'b> ApiUpstream<'a, 'b> {
    /// Finds the server that passes connections to the usual port of API servers, or the only one.
    fn find(
        stream: &'a [Directive<'b>],
        top: &[Directive<'_>],
        draft: &Draft,
    ) -> Result<Self, Refusal> {
        let upstreams = stream.iter().filter(|it| it.name() == "upstream");
        let upstreams: BTreeMap<_, _> = upstreams.map(|it| (it.value(), it)).collect();
        let for_api: BTreeSet<&str> = upstreams
            .iter()
            .filter(|(_, it)| {
                it.all("server")
                    .any(|it| port(it.value()) == Some(API_PORT))
            })
            .map(|(name, _)| *name)
            .collect();
        let servers = stream.iter().filter(|it| it.name() == "server");
        let mut all: Vec<Self> = servers
            .filter_map(|server| {
                let proxy_pass = server.all("proxy_pass").next()?;
                Some(Self {
                    stream,
                    server,
                    proxy_pass,
                    upstream: upstreams.get(proxy_pass.value()).copied(),
                })
            })
            .collect();
        let usual = all.iter().position(|it| {
            let target = it.proxy_pass.value();
            for_api.contains(target) || port(target) == Some(API_PORT)
        });
        match usual.or((all.len() == 1).then_some(0)) {
            Some(index) => Ok(all.swap_remove(index)),
            None => Err(not_found(stream, top, draft)),
        }
    }

    /// Adapts the block `stream`. Returns the port for the clients of the API.
    fn adapt(&self, topology: &Topology, draft: &mut Draft) -> Result<u16, Refusal> {
        for directive in self.stream {
            let mut own = [self.server].into_iter().chain(self.upstream);
            if !own.any(|it| it.range == directive.range) {
                adapt_one(directive, draft)?;
            } else if let Some(include) = directive.all("include").next() {
                let problem = "Quorate copies only this file, but the API needs another one";
                let fix = "replace this line with the content of that file";
                return Err(draft.refuse(&include.range, problem, fix));
            }
        }
        adapt_all(&self.server.block, &["listen", "proxy_pass"], draft)?;
        match self.upstream {
            Some(upstream) => {
                self.proxy_pass.take(draft)?;
                adapt_upstream(upstream, topology, draft)?;
            }
            None => self.pass_to_one(topology, draft)?,
        }
        self.listen(topology, draft)
    }

    fn pass_to_one(&self, topology: &Topology, draft: &mut Draft) -> Result<(), Refusal> {
        let target = self.proxy_pass.value();
        let master = topology.masters().next().filter(|_| port(target).is_some());
        let Some(master) = master else {
            let problem = format!("this file has no upstream `{target}`");
            let fix = "write `proxy_pass` with the name of the upstream that has the API servers";
            return Err(draft.refuse(&self.proxy_pass.range, problem, fix));
        };
        let text = format!("proxy_pass {}:{API_PORT};", master.ip);
        draft.replace_server(&self.proxy_pass.setting(), &text, &[master]);
        Ok(())
    }

    /// Makes the server listen on one address of this cluster. Returns its port.
    fn listen(&self, topology: &Topology, draft: &mut Draft) -> Result<u16, Refusal> {
        let fix = format!("write `listen {};`", default_port(topology));
        let listens = self.server.all("listen");
        let with_ports = listens
            .clone()
            .filter_map(|it| Some((it, listen_port(it)?)));
        let Some((listen, own)) = with_ports.min_by_key(|(_, port)| *port != API_PORT) else {
            let at = listens.clone().next().unwrap_or(self.server);
            return Err(draft.refuse(&at.range, "the server for the API has no port", fix));
        };
        let options = &listen.words[2..];
        if let Some(option) = options
            .iter()
            .find(|it| is_among(it, "ssl proxy_protocol udp"))
        {
            let problem = format!("with `{option}`, clients cannot talk TLS to the API servers");
            return Err(draft.refuse(&listen.range, problem, format!("remove `{option}`")));
        }
        let port = match topology.roles().balancer {
            Role::Master if own == API_PORT => {
                let problem =
                    format!("nginx runs on the masters, whose API servers use port {own}");
                return Err(draft.refuse(&listen.range, problem, fix));
            }
            // The masters use the same address for their own API servers.
            Role::Worker => API_PORT,
            _ => own,
        };
        let (address, in_words) = listens_on(topology);
        let options = options.iter().filter(|it| !it.starts_with("ipv6only"));
        let options: String = options.map(|option| format!(" {option}")).collect();
        let text = format!("listen {address}:{port}{options};");
        draft.replace(&listen.setting(), &text, format!("{in_words}, port {port}"));
        for other in listens.filter(|other| other.range != listen.range) {
            draft.leave_out(&other.setting(), "clients use one address and port");
        }
        Ok(port)
    }

    fn proxy(&self, draft: Draft, port: u16, ports: BTreeSet<u16>) -> Proxy {
        let of_upstream = self.upstream.map_or(&[][..], |it| &it.block);
        let method = of_upstream
            .iter()
            .find(|it| is_among(it.name(), "least_conn hash random"));
        let balance = method.map_or("round robin".to_owned(), |it| it.words.join(" "));
        let inherited = |name| {
            let mut all = self.stream.iter().chain(&self.server.block);
            all.rfind(|it| it.name() == name).map(Directive::value)
        };
        let option = |name| {
            let server = of_upstream.iter().find(|it| it.name() == "server")?;
            let mut options = server.words.iter().filter_map(|it| it.split_once('='));
            options
                .find(|(key, _)| *key == name)
                .map(|(_, value)| value)
        };
        let directives = [
            ("proxy_connect_timeout", "60s"),
            ("proxy_timeout", "10m"),
            ("proxy_next_upstream", "on"),
        ];
        let directives = directives.map(|(name, usual)| (name, inherited(name).unwrap_or(usual)));
        let options = [("max_fails", "1"), ("fail_timeout", "10s")];
        let options = options.map(|(name, usual)| (name, option(name).unwrap_or(usual)));
        let settings = [&[("balance", balance.as_str())][..], &directives, &options].concat();
        let listed: Vec<String> = settings
            .iter()
            .map(|(it, is)| format!("{it} {is}"))
            .collect();
        let consequence = match self.upstream {
            Some(_) => {
                "It does not check servers: only a client's connection shows that one is dead"
            }
            None => "It passes all connections to the first master",
        };
        Proxy {
            file: draft.finish("/etc/nginx/nginx.conf"),
            port,
            ports,
            behavior: format!("nginx with {}. {consequence}", listed.join(", ")),
            settings: settings
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            balance,
        }
    }
}

/// Explains why a file has no server for the API.
fn not_found(stream: &[Directive<'_>], top: &[Directive<'_>], draft: &Draft) -> Refusal {
    let may_have_it =
        |it: &&Directive<'_>| it.name() == "include" && !it.value().contains("modules");
    if let Some(include) = stream.iter().chain(top).find(may_have_it) {
        let problem = "this file has no server for the API, and Quorate does not follow `include`";
        let fix = "name the included file that has this server in the topology";
        return draft.refuse(&include.range, problem, fix);
    }
    let problem = format!("no `server` in `stream` passes connections to port {API_PORT}");
    let fix = format!(
        "write `stream {{ upstream api {{ server 10.0.0.11:{API_PORT}; }} \
         server {{ listen {API_PORT}; proxy_pass api; }} }}`. In `http`, nginx would hide the \
         certificates of clients from the API servers"
    );
    let block = stream.iter().find(|it| is_among(it.name(), "server http"));
    draft.refuse(block.map_or(&(0..0), |it| &it.range), problem, fix)
}

fn adapt_upstream(
    upstream: &Directive<'_>,
    topology: &Topology,
    draft: &mut Draft,
) -> Result<(), Refusal> {
    adapt_all(&upstream.block, &["server"], draft)?;
    let (down, mut servers): (Vec<_>, Vec<_>) = upstream
        .all("server")
        .partition(|server| server.words.contains(&"down"));
    for server in down {
        draft.leave_out(&server.setting(), "it is marked as down");
    }
    if servers.is_empty() {
        let fix = format!("add a line such as `server 10.0.0.11:{API_PORT};`");
        return Err(draft.refuse(&upstream.range, "this upstream has no server", fix));
    }
    // Backup servers get the masters that are left.
    servers.sort_by_key(|server| server.words.contains(&"backup"));
    for (index, server) in servers.iter().enumerate() {
        let options = server.words.get(2..).unwrap_or_default();
        let known = "weight=* max_fails=* fail_timeout=* max_conns=* backup";
        if let Some(option) = options.iter().find(|option| !is_among(option, known)) {
            let problem = format!("the nginx of the test cluster does not know `{option}`");
            let fix = "remove it, or add the `;` that is missing before it";
            return Err(draft.refuse(&server.range, problem, fix));
        }
        let options: String = options.iter().map(|option| format!(" {option}")).collect();
        let line = |master: &&Machine| format!("server {}:{API_PORT}{options};", master.ip);
        let masters = masters_for(index, servers.len(), topology);
        let lines: Vec<String> = masters.iter().map(line).collect();
        draft.replace_server(&server.setting(), &lines.join(" "), &masters);
    }
    Ok(())
}
