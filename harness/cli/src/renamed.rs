//! Commands and options that no longer exist or that people guess, and what to write instead.

use clap::error::ContextKind;
use quorate_model::problem::Problem;

/// A better error than that of clap, if the command line has such a word.
pub(crate) fn explain(error: &clap::Error) -> Option<Problem> {
    let word = error
        .get(ContextKind::InvalidSubcommand)
        .or(error.get(ContextKind::InvalidArg))?
        .to_string();
    let guessed = match word.as_str() {
        "kill" | "watch" => Some("run `quorate console`, and type `kill: master2` there"),
        "shell" => Some("write `quorate ssh MACHINE`, or `quorate console`"),
        "kubectl" => Some("run `eval \"$(quorate up)\"`, and then use `kubectl` itself"),
        _ => None,
    };
    if let Some(fix) = guessed {
        return Some(Problem::new(format!("there is no command `{word}`"), fix));
    }
    let replacement = match word.as_str() {
        "baseline" => "quorate compare --save FILE RUN…",
        "fetch" => "quorate setup fetch",
        "generate" => "quorate setup",
        "ls" => "quorate runs --machines",
        "serve" | "--reuse" => "quorate up",
        "--keep" => "--console`, or first run `quorate up SCENARIO",
        "schema" => "quorate setup schema",
        "series" => "quorate report --series",
        "--kubernetes-from" => "--source kubernetes=SOURCE",
        "--etcd-from" => "--source etcd=SOURCE",
        "--containerd-from" => "--source containerd=SOURCE",
        "--coredns-from" => "--source coredns=SOURCE",
        "--crictl-from" => "--source crictl=SOURCE",
        "--calico-from" => "--source calico=SOURCE",
        _ => return None,
    };
    Some(Problem::new(
        format!("`{word}` no longer exists"),
        format!("write `{replacement}`"),
    ))
}
