//! Finds the known word that a mistyped one resembles most, for "did you mean".

/// The closest candidate; `None` if it differs in more than one to three characters, by the length of `word`.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.to_lowercase();
    let length = word.chars().count();
    let allowed = match length {
        0..=2 => 1,
        3..=5 => 2,
        _ => 3,
    };
    candidates
        .into_iter()
        .filter(|candidate| candidate.chars().count().abs_diff(length) <= allowed)
        .map(|candidate| (strsim::osa_distance(&word, &candidate.to_lowercase()), candidate))
        .filter(|(far, _)| *far <= allowed)
        .min_by_key(|(far, _)| *far)
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_words_are_found_and_far_ones_are_not() {
        let keys = ["clientPort", "dataDir", "tickTime"];
        assert_eq!(nearest("cleintPort", keys), Some("clientPort"));
        assert_eq!(nearest("datadir", keys), Some("dataDir"));
        assert_eq!(nearest("ticktimes", keys), Some("tickTime"));
        assert_eq!(nearest("nothing-like-it", keys), None);
    }
}
