# Prints one line per `quorate check` finding: trigger and summary, then tab-separated details.
/^[^ ]/ { heading = $0 }
/^  (critical|warning) / { sub(/^  [a-z]+ +/, ""); printf "\n%s: %s", heading, $0 }
/^    / { sub(/^ +/, ""); printf "\t%s", $0 }
END { print "" }
