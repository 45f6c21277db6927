//! Fuzzes scenario and topology files.

#![no_main]

libfuzzer_sys::fuzz_target!(|content: &[u8]| quorate_fuzz::read(content, None));
