//! Tests that a violation names the lines of the file and shows their operations.

use super::histories::Expected::Unsafe;
use super::histories::{assert_verdict, options};
use super::*;

const STALE: &str = "INFO db: started\nINFO db: started\nINFO - 0 :invoke :write \"<b>\"\nINFO - 0 :ok :write \"<b>\"\n\
                     INFO - :nemesis :info :kill nil\nINFO - 0 :invoke :write 2\nINFO - 0 :ok :write 2\n\
                     INFO - 1 :invoke :read nil\nINFO - 1 :ok :read \"<b>\"\n";

#[test]
fn violations_cite_line_numbers_of_the_file() {
    assert_verdict(STALE, Unsafe("invoked in line 3, line 6, line 8 show"));
    let entries = [
        (0, "invoke", "add", "1"),
        (0, "ok", "add", "1"),
        (1, "invoke", "read", "nil"),
        (1, "ok", "read", "[]"),
    ];
    let [lines, _] = history(&entries);
    assert_verdict(&lines.replace('\n', "\n\n"), Unsafe("missing from the read in line 5"));
    assert_verdict(
        &format!("[{}]", lines.trim().replace('\n', ",")),
        Unsafe("missing from the read in entry 3 of line 1"),
    );
}

#[test]
fn the_operations_of_a_violation_are_listed_and_drawn() {
    let (_, findings) = read(Path::new("jepsen.log"), STALE, &options()).unwrap();
    let story = findings[0].operations_table();
    let lines: Vec<_> =
        story.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    for wanted in
        ["> line 3 0 write <b> succeeded", "> line 6 0 write 2 succeeded", "> line 8 1 read returned <b>"]
    {
        assert!(lines.contains(&wanted.to_string()), "{story}");
    }
    let page = findings_page("<i>", &findings);
    assert_eq!(page.matches("<line class=\"operation").count(), 3, "{page}");
    assert!(
        page.contains("1: read returned &lt;b&gt;") && !page.contains("<b>") && !page.contains("<i>"),
        "{page}"
    );
}

#[test]
fn unexplained_response_is_shown_with_preceding_writes() {
    let text = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :cas [1 2]\n0 :ok :cas [1 2]\n1 :invoke :read nil\n1 :ok :read 1\n\
                0 :invoke :write 7\n0 :ok :write 7";
    let story = read(Path::new("history"), text, &options()).unwrap().1[0].operations_table();
    assert!(
        story.contains("cas [1, 2]") && story.matches('>').count() == 1 && !story.contains("write 7"),
        "{story}"
    );
}
