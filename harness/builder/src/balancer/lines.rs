//! Keyword searches in load balancer configuration files. These functions recognize only words and
//! comments, not the full grammar of HAProxy, nginx or keepalived.

/// Removes a `#` comment and the surrounding whitespace from a line.
pub(super) fn without_comment(line: &str) -> &str {
    let line = line.trim();
    let starts_word =
        |offset: &usize| *offset == 0 || line[..*offset].ends_with(char::is_whitespace);
    let comment = line
        .match_indices('#')
        .map(|(offset, _)| offset)
        .find(starts_word);
    line[..comment.unwrap_or(line.len())].trim_end()
}

/// Splits a line into words, dropping quotes and separators.
pub(super) fn words(line: &str) -> Vec<&str> {
    line.split([' ', '\t', ';', ',', '"', '\''])
        .filter(|word| !word.is_empty())
        .collect()
}

/// Returns the zero-based index and the text of each line that is not empty or a comment. In
/// keepalived's files, `!` also starts a comment.
pub(super) fn directives(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = text.lines().map(without_comment).enumerate();
    lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('!'))
}

/// Returns the absolute paths in the `script` and `notify` directives of a `keepalived.conf`, each
/// with the zero-based index of its line. Arguments are skipped, except the file that a shell runs.
pub(crate) fn script_paths(text: &str) -> impl Iterator<Item = (usize, &str)> {
    directives(text).filter_map(|(index, line)| {
        let mut command = words(line)
            .into_iter()
            .skip_while(|word| *word != "script" && !word.starts_with("notify"))
            .skip(1);
        let is_shell = |word: &str| matches!(word.rsplit('/').next(), Some("sh" | "bash"));
        let path = command.find(|word| !is_shell(word))?;
        path.starts_with('/').then_some((index, path))
    })
}

/// Returns whether a proxy deliberately keeps each client on one server, for example through backup
/// servers or source affinity.
pub(super) fn prefers_one_server(text: &str) -> bool {
    directives(text).any(|(_, line)| {
        let words = words(line);
        words.contains(&"backup")
            || matches!(
                words[..],
                ["balance", "source" | "first" | "hash", ..] | ["stick" | "hash", ..]
            )
    })
}

/// Whether an `nginx.conf` loads the `stream` module, directly or through Debian's includes.
pub(super) fn loads_stream_module(text: &str) -> bool {
    directives(text)
        .any(|(_, line)| line.contains("ngx_stream_module") || line.contains("modules-enabled"))
}
