# Prints the diagnosis from a JSON report, one statement per line, most important first.
def statements: .cause, .evidence[], .fix // empty;
.summary
| if .failure == null then
    .weaknesses[]? | statements
  else
    (select(.verdict != "failed") | .failure.actual),
    (.failure | (.diagnosis | (.findings[] | statements), .clues[]?), .crashes[]?)
  end
