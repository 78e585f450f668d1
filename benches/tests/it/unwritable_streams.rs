//! Tests that output is an error if its stream is open only for reading, or if it is a server's notice.

use std::fs::File;

use crate::node_exits::{RUN, place_with_server};
use crate::place::{Place, text};
use skip::has_python;

#[test]
fn output_to_a_stream_that_is_open_only_for_reading_is_an_error() {
    let place = Place::with("results.json", consensus_bench_data::files::SAMPLE);
    for arguments in ["list", "--help", "export results.json --format bencher --output -"] {
        let output = place.command(arguments).stdout(File::open("/dev/null").unwrap()).output().unwrap();
        let said = text(&output.stderr);
        assert!(output.status.code() == Some(1) && said.contains("only for reading"), "{arguments}: {said}");
    }
}

#[test]
fn a_notice_that_is_not_written_is_an_error_but_does_not_end_the_run() {
    skip::unless!(has_python());
    let place =
        place_with_server("proxy,doubts", "phase = [{ kind = 'steady', duration_s = 1, rate_per_s = 40 }]");
    let output = place.command(RUN).stderr(File::create("/dev/full").unwrap()).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stdout).contains("\"completed\""), "{}", text(&output.stdout));
}
