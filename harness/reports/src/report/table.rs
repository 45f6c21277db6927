//! Layout helpers: aligned text tables and Markdown code blocks.

use console::{Alignment, measure_text_width, pad_str, strip_ansi_codes};

/// Formats rows as indented lines. The first and last columns are left-aligned, and all others are
/// right-aligned.
pub fn aligned<const N: usize>(rows: impl IntoIterator<Item = [String; N]>) -> Vec<String> {
    let rows: Vec<[String; N]> = rows.into_iter().collect();
    let width = |column: usize| {
        rows.iter()
            .map(|row| measure_text_width(&row[column]))
            .max()
            .unwrap_or(0)
    };
    let widths: [usize; N] = std::array::from_fn(width);
    let line = |row: &[String; N]| {
        let cells = row
            .iter()
            .zip(widths)
            .enumerate()
            .map(|(column, (cell, width))| {
                let side = if column == 0 || column == N - 1 {
                    Alignment::Left
                } else {
                    Alignment::Right
                };
                format!("  {}", pad_str(cell, width, side, None))
            });
        cells.collect::<String>().trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// Wraps lines in a Markdown code block, stripping colors.
pub fn block(lines: &[String]) -> String {
    let text = lines.join("\n").replace("```", "'''");
    format!(
        "```text\n{}\n```\n",
        strip_ansi_codes(&text).trim_matches('\n')
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aligned_pads_columns() {
        let rows = [
            ["METRIC", "NOW", "RESULT"],
            ["bring-up", "9.0 s", "same"],
            ["api", "10.0 s", ""],
        ];
        let lines = aligned(rows.map(|row| row.map(str::to_owned)));
        assert_eq!(
            lines,
            [
                "  METRIC       NOW  RESULT",
                "  bring-up   9.0 s  same",
                "  api       10.0 s"
            ]
        );
    }
}
