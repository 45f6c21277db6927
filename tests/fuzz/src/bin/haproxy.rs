//! Fuzzes HAProxy configuration templates.

#![no_main]

libfuzzer_sys::fuzz_target!(|content: &[u8]| {
    quorate_fuzz::write("haproxy.cfg", content);
    quorate_fuzz::read(include_bytes!("haproxy.yaml"), None);
});
