//! Patterns for the names of transit switches.

/// Returns whether a name matches a pattern, in which `*` stands for any text and `?` for one character.
pub fn matches_pattern(pattern: &str, name: &str) -> bool {
    let (mut pattern, mut name) = (pattern.chars(), name.chars());
    // Only the last `*` ever needs to take more text, so the time is bounded by the product of the lengths.
    let mut after_star = None;
    loop {
        let name_before = name.clone();
        match (pattern.next(), name.next()) {
            (None, None) => return true,
            (Some('*'), _) => {
                name = name_before;
                after_star = Some((pattern.clone(), name.clone()));
            }
            (Some(wanted), Some(found)) if wanted == '?' || wanted == found => {}
            _ => {
                let Some((rest_of_pattern, rest_of_name)) = &mut after_star else {
                    return false;
                };
                if rest_of_name.next().is_none() {
                    return false;
                }
                (pattern, name) = (rest_of_pattern.clone(), rest_of_name.clone());
            }
        }
    }
}
