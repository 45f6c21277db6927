//! Converts the API's times, which k8s-openapi holds in an older release of jiff.

/// Returns the same instant. Both releases have the same range, so every API time has one.
pub fn from_api(time: k8s_openapi::jiff::Timestamp) -> jiff::Timestamp {
    jiff::Timestamp::constant(time.as_second(), time.subsec_nanosecond())
}
