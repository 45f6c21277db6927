# Computes the differences that stopwatch-upgrade.sh prints. The input is the run's events.
def seconds: capture("(?<whole>[^.Z]*)(?<rest>[.0-9]*)") | (.whole + "Z" | fromdate) + ("0" + .rest | tonumber);
# The distance from the input to the nearest time in a sorted list.
def distance($times): . as $at | ($times | bsearch($at) | if . < 0 then -1 - . else . end) as $next
  | [$times[$next - 1, $next] | values | . - $at | fabs] | min;
def line($name): map(. * 1000 | round) | sort
  | "\(length) \($name): median \(.[length / 2 | floor]) ms, at most \(.[-1]) ms, \(map(select(. > 300)) | length) above 300 ms";

(.[0] | (.wall | seconds) - .at) as $zero
| def times($kind): $measured / "\n" | map(. / " " | select(.[1] == $kind)) | group_by(.[0])
    | map({ key: .[0][0], value: (map((.[2] | tonumber) - $zero) | unique) }) | from_entries;
  times("changed") as $changes
| times("200") as $answers
| [$report[0].summary.steps[].restarts[]?] as $restarts
| map(select(.kind == "api-sample" and .server and .at > $restarts[0].start and .at < $restarts[-1].end)) as $requests
| ($restarts | map($changes[.machine] as $times | .start | distance($times)) | line("restarts")),
  # Whenever a master responded to Quorate, it should also have responded to curl.
  ($requests | map(select(.ok) | $answers[.server] as $times | .at | distance($times)) | line("answered requests")),
  # While one of Quorate's requests was failing, curl should have failed too.
  ($requests | map(select(.ok | not) | $answers[.server] as $times | (.["latency-ms"] / 2000) as $half
    | [$half - (.at - $half | distance($times)), 0] | max) | line("failed requests"))
