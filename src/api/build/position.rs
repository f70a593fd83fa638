//! A server's position in one short text. Servers with the same transactions get the same text.

use conclave_core::model::GtidSet;

use crate::api::sentence;

/// The position of a replica whose primary answers.
pub(super) fn against_primary(missing: &GtidSet) -> String {
    match missing.is_empty() {
        true => "all received".into(),
        false => format!("{} not received", missing.counted()),
    }
}

/// The primary's part of the `received` transactions. `all` are those of all servers that answer.
pub(super) fn among(
    all: &GtidSet,
    primary: Option<&str>,
    (received, executed): (&GtidSet, &GtidSet),
) -> String {
    let part = received.of_origins(primary.as_slice());
    let mut text = match primary.and_then(|uuid| received.place_in(uuid)) {
        Some(place) => format!("at {}:{}", place.file, place.position),
        None if part.is_empty() => first_part(&sentence::short(received)),
        None => first_part(&sentence::short(&part)),
    };
    for (set, words) in
        [(all.beyond(received), "behind"), (received.beyond(executed), "not applied")]
    {
        if !set.is_empty() {
            text += &format!(", {} {words}", set.counted());
        }
    }
    text
}

/// The first of a set's parts, whole, and how many more there are: half a part misleads.
pub(crate) fn first_part(set: &str) -> String {
    let mut parts = set.split(' ');
    let first = parts.next().unwrap_or_default();
    // "no transaction" is no list of parts.
    match parts.filter(|part| part.contains([':', '-'])).count() {
        0 => set.to_owned(),
        more => format!("{first} +{more} more source(s)"),
    }
}

#[cfg(test)]
mod tests {
    use conclave_core::model::gtid::server_identity;

    use super::*;

    #[test]
    fn mariadb_shows_the_primarys_last_gtid_and_any_difference() {
        let set = |text: &str| text.parse::<GtidSet>().unwrap();
        let (all, primary) = (set("0-1-7,0-2-50,0-3-20"), server_identity(2));
        let shown = |text: &str| among(&all, Some(&primary), (&set(text), &set(text)));
        assert_eq!(shown("0-1-7,0-2-50,0-3-20"), "0-2-50");
        assert_eq!(shown("0-1-7,0-2-47,0-3-20"), "0-2-47, at most 3 behind");
    }
}
