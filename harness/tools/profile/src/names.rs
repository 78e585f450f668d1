//! Shortens the names of functions for display.

/// Returns a function's name without its module path and generics.
/// `<raft::raft::Raft<T> as raft::Step>::step::{{closure}}` becomes `Raft::step`, and the inlined
/// `step<protocol_raft_rs::LogStore>` becomes `step`.
pub(crate) fn short_name(name: &str) -> String {
    let bare = strip_generics(name.trim_start_matches('_'));
    // A closure or an async body is `{{closure}}` in legacy symbols, and `{closure#0}` in those of version 0. It keeps that
    // name only if it has no path.
    let is_unnamed = |part: &&str| part.starts_with("{{") || part.starts_with('{') && *part != bare;
    let mut parts: Vec<&str> = bare.split("::").filter(|part| !is_unnamed(part)).collect();
    // Keep the type, but not the crate and modules, which are shown separately.
    let is_type = |part: &str| part.starts_with(char::is_uppercase);
    let from = parts.len().saturating_sub(2);
    let from =
        if parts.get(from).is_some_and(|part| is_type(part)) { from } else { parts.len().saturating_sub(1) };
    let short = parts.split_off(from).join("::");
    if short.is_empty() { "(unnamed)".into() } else { short }
}

/// Returns the type that the head of an `impl` block names, or the name of a trait that is being declared. Returns
/// `None` for any other block.
pub fn implementing_type(head: &str) -> Option<String> {
    let is_qualifier = |word: &&str| word.starts_with("pub") || *word == "unsafe";
    let head = head.split_whitespace().skip_while(is_qualifier).collect::<Vec<_>>().join(" ");
    let rest = match head.strip_prefix("impl<") {
        Some(generics) => generics.get(find_closing_bracket(generics) + 1..)?,
        None => head.strip_prefix("impl ").or_else(|| head.strip_prefix("trait "))?,
    };
    let bare = strip_generics(rest.trim_start());
    let bare =
        [" where ", "{", ": "].iter().fold(bare.as_str(), |text, end| text.split(end).next().unwrap_or(text));
    // The type comes last, after a trait and words such as `&mut` and `dyn`.
    let name =
        bare.split(" + ").next()?.split_whitespace().last()?.trim_start_matches('&').rsplit("::").next()?;
    (!name.is_empty() && name.chars().all(|letter| letter.is_alphanumeric() || letter == '_'))
        .then(|| name.into())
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
    fn head_of_a_block_gives_its_type() {
        for (head, expected) in [
            ("impl Authenticator {", Some("Authenticator")),
            ("impl<K: Hash + Eq, F: Fn() -> u8> Cache<K, F> where K: Clone, {", Some("Cache")),
            ("unsafe impl<'a> From<Vec<u8>> for &'a mut log::Log<u8> {", Some("Log")),
            ("pub(crate) trait Storage<T>: Send + Sync {", Some("Storage")),
            ("impl Wire for $name {", None),
            ("impl<A, B> Wire for (A, B) {", None),
            ("mod tests {", None),
            ("fn make() -> impl Store {", None),
        ] {
            assert_eq!(implementing_type(head).as_deref(), expected, "{head}");
        }
    }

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
            ("<openraft::core::RaftCore<a::B, a::C>>::run::{closure#0}::{closure#1}", "RaftCore::run"),
            ("openraft::replicate::<a::B>::{closure#0}", "replicate"),
            ("hotstuff_rs::keys::decode", "decode"),
            ("{closure#0}<a::B>", "{closure#0}"),
            ("", "(unnamed)"),
        ] {
            assert_eq!(short_name(name), short, "{name}");
        }
    }
}
