//! Digests, which name cached files and networks, and identify a run's settings in stored data.

use sha2::{Digest, Sha256};

/// Returns the SHA-256 of `content` as `sha256sum` prints it.
pub fn sha256(content: impl AsRef<[u8]>) -> String {
    hex::encode(Sha256::digest(content))
}
