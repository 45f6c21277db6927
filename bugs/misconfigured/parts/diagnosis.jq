# Prints the explanation in a JSON report, one statement per line, the most important first.
def statements: .cause, .evidence[], .fix // empty;
.summary
| if .failure == null then
    .weaknesses[]? | statements
  else
    (select(.verdict != "failed") | .failure.actual),
    (.failure | (.diagnosis | (.findings[] | statements), .clues[]?), .crashes[]?)
  end
