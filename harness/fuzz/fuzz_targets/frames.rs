//! Fuzzes the parser of a replica program's standard output.
#![no_main]

use libfuzzer_sys::fuzz_target;
use protocol_program::check_answer;
use protocol_program::frame::NoFrame;

fuzz_target!(|bytes: &[u8]| {
    // The second input has a valid header, so that the fuzzer reaches the frame's content.
    let framed = [b"CBF1", &(bytes.len() as u32).to_le_bytes(), bytes].concat();
    for output in [bytes, &framed] {
        if let Err(NoFrame::Invalid(why)) = check_answer(output) {
            assert!(!why.contains(char::is_control), "{why:?}");
        }
    }
});
