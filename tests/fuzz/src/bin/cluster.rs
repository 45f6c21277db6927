//! Fuzzes cluster files, using a scenario that is valid for any cluster.

#![no_main]

libfuzzer_sys::fuzz_target!(|content: &[u8]| {
    let cluster = quorate_fuzz::write("cluster.yaml", content);
    quorate_fuzz::read(
        include_bytes!("../../../../scenarios/kill-master2.yaml"),
        Some(cluster),
    );
});
