//! Commands as someone types them.

/// An argument of a command as a shell takes it.
pub fn as_typed(argument: &str) -> String {
    let plain = argument.chars().all(|c| c.is_ascii_alphanumeric() || "-_./=,:~^@".contains(c));
    if plain { argument.into() } else { format!("'{}'", argument.replace('\'', "'\\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_shell_would_change_is_quoted() {
        assert_eq!(as_typed("--patch"), "--patch");
        assert_eq!(as_typed("raft=../it's mine"), "'raft=../it'\\''s mine'");
    }
}
