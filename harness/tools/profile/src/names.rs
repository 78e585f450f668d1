//! Names of functions as people say them.

/// The name of a function without its path and its types: `<raft::raft::Raft<T> as raft::Step>::step::{{closure}}` is
/// Raft::step, and `step<protocol_raft_rs::LogStore>`, as inlined functions are called, is step.
pub(super) fn short_name(name: &str) -> String {
    let bare = without_types(name.trim_start_matches('_'));
    let mut parts: Vec<&str> = bare.split("::").filter(|part| !part.starts_with("{{")).collect();
    // A crate and its modules are told beside the name; a type is not.
    let is_type = |part: &str| part.starts_with(char::is_uppercase);
    let from = parts.len().saturating_sub(2);
    let from =
        if parts.get(from).is_some_and(|part| is_type(part)) { from } else { parts.len().saturating_sub(1) };
    let short = parts.split_off(from).join("::");
    if short.is_empty() { "(unnamed)".into() } else { short }
}

/// `<A<T> as B>::f<U>` is `A::f`.
fn without_types(name: &str) -> String {
    let mut bare = String::new();
    let mut rest = name;
    if let Some(inner) = name.strip_prefix('<') {
        let end = end_of_brackets(inner);
        let (implemented, after) = inner.split_at(end);
        let own = top_level(implemented, " as ");
        bare = without_types(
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
    // What stood before types that were named on their own: `f::<T>`.
    bare.trim_end_matches("::").replace("::::", "::")
}

/// Where the bracket ends that began before this text.
fn end_of_brackets(text: &str) -> usize {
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

/// The text before a mark that is in no brackets.
fn top_level<'a>(text: &'a str, mark: &str) -> &'a str {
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
