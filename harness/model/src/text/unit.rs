//! Parses and formats integers with a unit, such as `2GiB` and `500kbit`.

/// Unit suffixes with their multipliers, largest first.
pub type Units = [(&'static str, u64)];

/// Parses an integer with a unit suffix, and returns its value in base units.
pub fn parse(text: &str, units: &Units) -> Option<u64> {
    let (number, factor) = units
        .iter()
        .find_map(|(unit, factor)| Some((text.strip_suffix(unit)?, *factor)))?;
    number.parse::<u64>().ok()?.checked_mul(factor)
}

/// Formats `number` in the largest unit that divides it evenly, or else truncated in the smallest.
pub fn format(number: u64, units: &Units) -> String {
    let divides = |(_, factor): &&(&str, u64)| number >= *factor && number.is_multiple_of(*factor);
    let (unit, factor) = units
        .iter()
        .find(divides)
        .or(units.last())
        .unwrap_or(&("", 1));
    format!("{}{unit}", number / factor)
}
