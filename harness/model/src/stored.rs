//! Reads and writes the files that outlive a command.
//!
//! Each JSON document has a `format` number. Older documents are migrated as they are read, so the
//! rest of Quorate sees only today's types. Use this module with `#[serde(with = "stored")]` for a
//! document that is embedded in another.

use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// Converts a document from one format to the next.
pub type Migration = fn(&mut Value);

/// The migration for a change that needs no conversion, such as a new optional field.
pub const UNCHANGED: Migration = |_| {};

/// A type that is stored as a JSON object.
pub trait Stored: Serialize + DeserializeOwned {
    /// The migration from each older format, starting with format 0, which has no number. The length
    /// is the current format. Add one whenever the shape or the meaning of the stored data changes.
    const MIGRATIONS: &[Migration];
}

impl<T: Stored> Stored for Box<T> {
    const MIGRATIONS: &[Migration] = T::MIGRATIONS;
}

/// Serializes `value` with its format number.
pub fn serialize<T: Stored, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Numbered<'a, T> {
        format: usize,
        #[serde(flatten)]
        value: &'a T,
    }
    let format = T::MIGRATIONS.len();
    Numbered { format, value }.serialize(serializer)
}

/// Deserializes a document of the current format or an older one.
pub fn deserialize<'de, T: Stored, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    let mut fields = Map::deserialize(deserializer)?;
    let format = fields.remove("format").map_or(Ok(0), usize::deserialize);
    let format = format.map_err(D::Error::custom)?;
    let Some(migrations) = T::MIGRATIONS.get(format..) else {
        return Err(D::Error::custom(newer_format(format, T::MIGRATIONS.len())));
    };
    let mut document = Value::Object(fields);
    for migrate in migrations {
        migrate(&mut document);
    }
    serde_json::from_value(document).map_err(D::Error::custom)
}

/// Explains why a document of `format` cannot be read.
pub fn newer_format(format: usize, current: usize) -> String {
    format!(
        "a newer version of Quorate wrote format {format}, and this version reads up to format {current}"
    )
}

/// Returns `value` as one line of JSON.
pub fn encode<T: Stored>(value: &T) -> serde_json::Result<String> {
    Ok(serialize(value, serde_json::value::Serializer)?.to_string() + "\n")
}

/// Parses one document.
pub fn decode<T: Stored>(json: &[u8]) -> serde_json::Result<T> {
    let mut deserializer = serde_json::Deserializer::from_slice(json);
    let value = deserialize(&mut deserializer)?;
    deserializer.end().map(|()| value)
}

/// Writes a file so that it has either its old or its new contents, even if the disk fills up or
/// the process is killed. An existing file keeps its permissions, and a link keeps its target.
pub fn replace(path: &Path, contents: impl AsRef<[u8]>) -> io::Result<()> {
    let existing = path.metadata().ok();
    // Renaming would replace a device such as /dev/stdout.
    if existing.as_ref().is_some_and(|file| !file.is_file()) {
        return std::fs::write(path, contents);
    }
    let path = path.canonicalize().or_else(|_| std::path::absolute(path))?;
    let mut new = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(path.parent().unwrap_or(&path))?;
    if let Some(existing) = existing {
        new.as_file().set_permissions(existing.permissions())?;
    }
    new.as_file_mut().write_all(contents.as_ref())?;
    new.as_file().sync_all()?;
    new.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Sample {
        name: String,
    }

    impl Stored for Sample {
        const MIGRATIONS: &[Migration] = &[
            |document| document["label"] = document["title"].take(),
            |document| document["name"] = document["label"].take(),
        ];
    }

    #[test]
    fn migrates_by_number_and_refuses_newer_formats() {
        let expected = Sample {
            name: "a".to_owned(),
        };
        for json in [
            r#"{"title":"a"}"#,
            r#"{"format":1,"label":"a"}"#,
            &encode(&expected).unwrap(),
        ] {
            assert_eq!(decode::<Sample>(json.as_bytes()).unwrap(), expected);
        }
        let error = decode::<Sample>(br#"{"format":3,"name":"a"}"#).unwrap_err();
        assert_eq!(error.to_string(), newer_format(3, 2));
    }

    #[test]
    fn replacing_keeps_links_and_permissions() {
        let directory = tempfile::tempdir().unwrap();
        let [file, link] = ["file", "link"].map(|name| directory.path().join(name));
        replace(&file, "old").unwrap();
        std::fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();

        replace(&link, "new").unwrap();
        assert!(link.is_symlink());
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "new");
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
