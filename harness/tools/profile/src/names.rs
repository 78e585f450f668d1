//! Shortens function names for display.

/// Returns a function's name without its module path and generics.
/// `<raft::raft::Raft<T> as raft::Step>::step::{{closure}}` becomes `Raft::step`, and the inlined
/// `step<protocol_raft_rs::LogStore>` becomes `step`.
pub(super) fn short_name(name: &str) -> String {
    let bare = strip_generics(name.trim_start_matches('_'));
    let mut parts: Vec<&str> = bare.split("::").filter(|part| !part.starts_with("{{")).collect();
    // Keep the type, but not the crate and modules, which are shown separately.
    let is_type = |part: &str| part.starts_with(char::is_uppercase);
    let from = parts.len().saturating_sub(2);
    let from =
        if parts.get(from).is_some_and(|part| is_type(part)) { from } else { parts.len().saturating_sub(1) };
    let short = parts.split_off(from).join("::");
    if short.is_empty() { "(unnamed)".into() } else { short }
}

/// Removes generics and trait qualifiers: `<A<T> as B>::f<U>` becomes `A::f`.
fn strip_generics(name: &str) -> String {
    let mut bare = String::new();
    let mut rest = name;
    if let Some(inner) = name.strip_prefix('<') {
        let end = find_closing_bracket(inner);
        let (implemented, after) = inner.split_at(end);
        let own = before_top_level(implemented, " as ");
        bare = strip_generics(
            own.trim_start_matches(['&', '*', ' ']).trim_start_matches("mut ").trim_start_matches("dyn "),
        );
        rest = after.get(1..).unwrap_or_default();
    }
    let mut depth = 0_usize;
    let mut before = ' ';
    for letter in rest.chars() {
        match letter {
            '<' => depth += 1,
            '>' if before != '-' => depth = depth.saturating_sub(1),
            _ if depth == 0 => bare.push(letter),
            _ => {}
        }
        before = letter;
    }
    // Remove the `::` that a turbofish such as `f::<T>` leaves behind.
    bare.trim_end_matches("::").replace("::::", "::")
}

/// Returns the position of the `>` that closes a bracket opened just before `text`.
fn find_closing_bracket(text: &str) -> usize {
    let mut depth = 1_usize;
    let mut before = ' ';
    for (at, letter) in text.char_indices() {
        match letter {
            '<' => depth += 1,
            '>' if before != '-' => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return at;
        }
        before = letter;
    }
    text.len()
}

/// Returns the text before the first `mark` that is outside angle brackets.
fn before_top_level<'a>(text: &'a str, mark: &str) -> &'a str {
    let is_outside = |at: &usize| {
        let before = &text[..*at];
        before.matches('<').count() == before.matches('>').count() - before.matches("->").count()
    };
    text.match_indices(mark).map(|(at, _)| at).find(is_outside).map_or(text, |at| &text[..at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_but_keep_their_types() {
        for (name, short) in [
            ("step<protocol_raft_rs::storage::LogStore>", "step"),
            ("raft::raft::Raft<T>::step", "Raft::step"),
            ("raft::raft::Raft<T>::step::{{closure}}::{{closure}}", "Raft::step"),
            (
                "<raft_proto::protos::eraftpb::Entry as protobuf::message::Message>::compute_size",
                "Entry::compute_size",
            ),
            ("<&mut a::B<fn() -> u8> as c::D<E>>::f::<u8>", "B::f"),
            ("hotstuff_rs::keys::decode", "decode"),
            ("{closure#0}<a::B>", "{closure#0}"),
            ("", "(unnamed)"),
        ] {
            assert_eq!(short_name(name), short, "{name}");
        }
    }
}
