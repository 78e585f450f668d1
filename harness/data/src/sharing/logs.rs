//! Removes what failed servers and programs printed from messages. It may hold a password that they echoed.

/// The marks between which a message quotes a node's log. `ChildOutput::as_log` writes them.
const LOG_START: &str = "its log: «";
const LOG_END: char = '»';
/// The text that takes the place of a log.
const LEFT_OUT: &str = "its log is left out";

/// The beginnings of output that is quoted without marks: that of replica programs, and of nodes in older results.
const OUTPUT_STARTS: [&str; 4] = ["; it printed: ", "; first line: ", "; first error: ", "; last lines: "];

/// Removes the logs of nodes from plain text, Markdown, JSON or markup.
pub(super) fn remove_logs(text: &str) -> String {
    let mut parts = text.split(LOG_START);
    let mut kept = String::from(parts.next().unwrap_or_default());
    for part in parts {
        let line = part.lines().next().unwrap_or_default();
        let end = match line.find(LOG_END) {
            Some(end) => end + LOG_END.len_utf8(),
            // The message was cut short, so the log ends with its string, its element or its line.
            None => line.find(['"', '<']).unwrap_or(line.len()),
        };
        kept += LEFT_OUT;
        kept += &part[end..];
    }
    kept
}

/// Removes all output of children from one message. Output without marks goes on to the message's end.
pub(super) fn remove_output(message: &str) -> String {
    let message = remove_logs(message);
    match OUTPUT_STARTS.iter().filter_map(|start| message.find(start)).min() {
        Some(start) => format!("{}; {LEFT_OUT}", &message[..start]),
        None => message,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_logs_are_removed_from_a_text() {
        for (text, expected) in [
            (
                "node 0 is silent; its log: «<\"key\">»; node 1 too; its log: «key». Try again",
                "node 0 is silent; its log is left out; node 1 too; its log is left out. Try again",
            ),
            (
                "<td>its log: «key…</td><td>its log: «key»",
                "<td>its log is left out</td><td>its log is left out",
            ),
            ("its log: «key…\n« Bonjour »", "its log is left out\n« Bonjour »"),
        ] {
            assert_eq!(remove_logs(text), expected);
        }
    }

    #[test]
    fn output_without_marks_ends_its_message() {
        for output in ["it printed: key", "first error: key; last lines: a | key", "last lines: a | key"] {
            assert_eq!(remove_output(&format!("it ended; {output}")), "it ended; its log is left out");
        }
    }
}
