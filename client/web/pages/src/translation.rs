//! Helpers that the translated sites share. Internal and unstable.

/// Whether an `Accept-Language` header ranks Chinese above English.
pub fn prefers_chinese(header: &str) -> bool {
    // `max_by_key` returns the last maximum, so reversing lets the first language win a tie.
    let ranked = header.split(',').rev().filter_map(|item| {
        let (tag, weight) = item.split_once(';').unwrap_or((item, "q=1"));
        let weight = (weight.trim().strip_prefix("q=")?.parse::<f32>().ok()? * 1000.0) as u16;
        let language = tag.trim().split('-').next()?.to_ascii_lowercase();
        (weight > 0 && ["en", "zh"].contains(&language.as_str())).then_some((weight, language))
    });
    ranked
        .max_by_key(|(weight, _)| *weight)
        .is_some_and(|(_, language)| language == "zh")
}

/// Replaces the `{}` placeholders of a template with `values`. A translation can reorder them by
/// number, starting at `{0}`.
pub fn fill_placeholders(template: &str, values: &[String]) -> String {
    let piece = |(at, piece): (usize, &str)| match piece.split_once('}') {
        Some((number, rest)) => {
            values
                .get(number.parse().unwrap_or(at - 1))
                .cloned()
                .unwrap_or_default()
                + rest
        }
        None => piece.into(),
    };
    template.split('{').enumerate().map(piece).collect()
}
