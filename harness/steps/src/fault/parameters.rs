//! The [`parameters`] macro, which declares a fault's YAML keys and their struct together.

/// Declares the struct that holds a fault's parameters, with one YAML key per field.
///
/// Each field has a `key` for the schema and the reference, a function that decodes its value, and
/// a `default` if the key is optional. `shared` lists the keys that are stored elsewhere in the
/// action, such as `on`.
///
/// The struct gets the constant `FIELDS` for [`Key`](super::Key), and the function `read`, which
/// reports every invalid value with its position. Events and ledgers record the struct as JSON.
macro_rules! parameters {
    (
        struct $name:ident {
            shared: [$($shared:expr),* $(,)?],
            $($field:ident: $type:ty {
                key: $key:expr,
                decode: $decode:expr,
                $(default: $default:expr,)?
            },)+
        }
    ) => {
        #[derive(serde::Serialize, serde::Deserialize)]
        #[serde(rename_all = "kebab-case")]
        struct $name {
            $($field: $type,)+
        }

        impl $name {
            const FIELDS: &[quorate_syntax::Field] = &[$($shared,)* $($key,)+];

            fn read(
                yaml: &$crate::fault::key::FaultYaml<'_>,
                problems: &mut quorate_syntax::Problems,
            ) -> Option<Self> {
                $(
                    let $field = yaml.fields.read($key.name, problems, $decode);
                    let $field = $field.map(<$type>::from)$(.or(Some($default)))?;
                )+
                Some(Self { $($field: $field?,)+ })
            }
        }
    };
}

pub(super) use parameters;
