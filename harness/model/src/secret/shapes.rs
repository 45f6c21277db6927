//! Finds secrets by what they look like, and by the words around them.

use std::ops::Range;
use std::sync::LazyLock;

use regex::bytes::{Regex, RegexBuilder};

/// How the name of a secret ends.
const NAME: &str = r"(?:(?i:passw(?:or)?d|pass_?phrase|[_.-](?:pass|pwd?)|token|secret|credentials?|(?:api|access|secret|private|certificate|encryption|license|signing|account|master|hmac|session)[_-]?key|key-data|key_base|;pwd)|(?:PASSWORD|SECRET_KEY|TOKEN)_[A-Z_]+|(?:\b|DB)PASS|CLI_AUTH|[A-Z]_KEY)";
/// A value in quotes, or else a word.
const VALUE: &str = r#"(?:\\"([^"\n]+?)\\"|"((?:[^"\\\n]|\\.)+)"|'([^'\n]+)'|([^\s"'`\\{\[|<>=&](?:(?:[^\s"'`<]|<\w)*[^\s"'`<,;}\]\\])?))"#;
/// The other arguments of a command, which may go on in the next line.
const ARGUMENTS: &str = r"(?:.|\\\n)*?\s";

/// Each group is a secret. The first pattern that matches counts, so one without a group is an
/// exception.
const SHAPES: &[&str] = &[
    // The names of Secrets.
    r"password:\s+(?:\{[^}\n]*\}|secret: [a-z0-9./-]+)|(?i:existing\w*|pull)Secret:",
    // Prose, such as `cannot get token: connection refused`.
    r" [a-z]+ (?:token|secret|credentials): [A-Z]?[a-z]+ ",
    // Files, variables and options.
    r#"<NAME>(?:\\?["']|\x1b\[0m)?(?:=|[ \t]+=>?[ \t]+|:[ \t]+)<VALUE>"#,
    r#"<NAME>\\?":<VALUE>"#,
    r#"<NAME>"?,?\s*"?value"?: ?<VALUE>"#,
    r"(?i:password):<VALUE>",
    r"--(?:[\w-]*<NAME>|pass|requirepass|masterauth)[ \t]+<VALUE>",
    r#"--(?:password|token)"?(?:, *|\n +(?:- )?)<VALUE>"#,
    r"--from-literal[= ][\w.-]+=<VALUE>",
    r"-pass(?:in|out)? pass:<VALUE>",
    r"<NAME>(?:>([^<\n]+)</|: [|>][-+]?\n +(\S.*))",
    // SQL, and the addresses of Go's driver for MySQL.
    r"(?i:password|identified by) '([^'\n]+)'",
    r#":([^\s:@"']+)@tcp\("#,
    // HTTP.
    r#"://[^\s/:@"']*:([^\s/"']+|\d*[^\s\d/"',;)][^\s@"']*|/[^\s@"']*)@|https?://([^\s/:@"']+)@"#,
    r#"[?&](?i:[\w-]*sig(?:nature)?|key)=([^\s&"'`]+)"#,
    r#"(?i:authorization)[\\"':= ]+\w+\\? ([\w.~+/=-]{6,})|Bearer\\? ([\w.~+/=-]{8,})"#,
    r"Authorization: ([\w.~+/=-]{12,})",
    // HAProxy, nginx, keepalived, Redis and `.netrc`.
    r"stats[ \t]+auth[ \t]+[^\s:]+:<VALUE>",
    r"(?:auth_pass|insecure-password|requirepass|masterauth|(?:user|login)[ \t]+\S+[ \t]+password)[ \t]+<VALUE>",
    r"(?:header|hdr|setenv|set)[ \t]+\S*(?:<NAME>|(?i:auth|key|cookie))[ \t]+<VALUE>",
    // Private keys: whole, line by line, and in base64.
    r"PRIVATE KEY-----([A-Za-z0-9\s+/=\\]+)-----END",
    r"(?m:(?:^|[ \t])([A-Za-z0-9+/]{64,76})$)",
    r"(?m:(?:^|[ \t])([A-Za-z0-9+/=]+)\n.*-----END [A-Z ]*PRIVATE KEY)",
    r"(LS0tLS1CRUdJTi[\w+/=]+)",
    // Tokens of kubeadm, k3s, service accounts, GitHub, GitLab, Slack, Vault and AWS.
    r"\b[a-z0-9]{6}\.([a-z0-9]{16})(?:[^\w./-]|$)",
    r"K10[0-9a-f]{64}::(\S+)",
    r"(eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*)",
    r"\b((?:gh[pousr]_|github_pat_|glpat-|xox[abprs]-|hv[sb]\.|AKIA)[\w-]{16,})",
];

/// These are searched for separately, because they may overlap with other shapes.
const OVERLAPPING: &[&str] = &[
    // The default of a variable, and a password of several words.
    r"\$\{\w*<NAME>:?[-=]([^}\n]+)\}",
    r"(?m:^ *pass(?:word|phrase): +(\w[\w-]*(?: [\w-]+)+)$)",
    // Programs with a short option for a password.
    r"ipmitool<ARGUMENTS>-P[ \t]*<VALUE>",
    r"(?:sshpass|mongosh|ipmipower|racadm|redfishtool|fence_\w+|(?:docker|registry) login)\b<ARGUMENTS>-p[ \t]*<VALUE>",
    r"(?:redis|valkey)-cli<ARGUMENTS>-a[ \t]+<VALUE>",
    r#"(?:curl|etcdctl)<ARGUMENTS>(?:-\w*u|--user)[ =]?["']?[^\s:"']+:<VALUE>"#,
    r"(?:mysql|mariadb)<ARGUMENTS>-p<VALUE>",
];

/// Values that only say where a secret is, or whether there is one.
const PLACEHOLDER: &str = r"^(?:true|false|null|--.*|\$[{(].*|\$[A-Z_]+|\$[a-z_]+|\{\{.*|\(secret\).*|/(?:etc|run|var)/.*)$";

/// The most memory, in bytes, that a pattern may use for its lazily built DFA. Ordinary logs overflow the
/// default of 2 MiB. The regex engine then falls back to an NFA, which needs minutes for a few megabytes.
const DFA_SIZE_LIMIT: usize = 64 << 20;

fn compile(pattern: &str) -> Regex {
    let pattern = pattern
        .replace("<NAME>", NAME)
        .replace("<VALUE>", VALUE)
        .replace("<ARGUMENTS>", ARGUMENTS);
    RegexBuilder::new(&pattern)
        .unicode(false)
        .dfa_size_limit(DFA_SIZE_LIMIT)
        .build()
        .expect("the pattern is valid")
}

/// Where a text has secrets.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    static ALL: LazyLock<[Regex; 2]> =
        LazyLock::new(|| [SHAPES, OVERLAPPING].map(|it| compile(&it.join("|"))));
    static IGNORED: LazyLock<Regex> = LazyLock::new(|| compile(PLACEHOLDER));
    ALL.iter()
        .flat_map(|it| it.captures_iter(text.as_bytes()))
        .filter_map(|groups| groups.iter().skip(1).flatten().next())
        .filter(|value| !IGNORED.is_match(value.as_bytes()))
        .map(|value| value.range())
        .collect()
}

/// Whether a key or a variable with this name holds a secret, as `adminPassword` does.
pub fn is_name(name: &str) -> bool {
    static SECRET: LazyLock<Regex> = LazyLock::new(|| compile("<NAME>$|^pass$"));
    SECRET.is_match(name.as_bytes())
}
