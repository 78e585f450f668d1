//! Placeholders such as `{id}` in the arguments and files of a server.

/// Replaces each `{name}` by its value. `{{` and `}}` stand for braces. Values are not searched for placeholders.
pub(crate) fn fill(
    template: &str,
    mut value_of: impl FnMut(&str) -> Option<String>,
) -> Result<String, String> {
    let mut filled = String::new();
    let mut rest = template;
    while let Some(at) = rest.find(['{', '}']) {
        filled += &rest[..at];
        rest = &rest[at..];
        if rest.starts_with("{{") || rest.starts_with("}}") {
            filled += &rest[..1];
            rest = &rest[2..];
            continue;
        }
        let Some((name, after)) = rest.strip_prefix('{').and_then(|inner| inner.split_once('}')) else {
            return Err("unmatched brace: write `{{` or `}}` for a literal brace".into());
        };
        let shown = || name.escape_debug().take(40).collect::<String>();
        filled += &value_of(name).ok_or_else(|| format!("unknown placeholder `{{{}}}`", shown()))?;
        rest = after;
    }
    Ok(filled + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_are_filled_once_and_double_braces_stay() {
        let fill = |text| fill(text, |name| (name == "id").then(|| "{id}7".into()));
        assert_eq!(fill("é{id}={{{id}}}").unwrap(), "é{id}7={{id}7}");
        assert_eq!(fill("{x}").unwrap_err(), "unknown placeholder `{x}`");
        for text in ["{id", "id}"] {
            assert!(fill(text).unwrap_err().starts_with("unmatched brace"), "{text}");
        }
    }
}
