# Prints each finding of `quorate check` on one line: its trigger and summary, and then its details after tabs.
/^[^ ]/ { heading = $0 }
/^  (critical|warning) / { sub(/^  [a-z]+ +/, ""); printf "\n%s: %s", heading, $0 }
/^    / { sub(/^ +/, ""); printf "\t%s", $0 }
END { print "" }
