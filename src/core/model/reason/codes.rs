//! The macro that defines an enum of codes, and the words that several codes share.

use crate::model::{Blockage, Lock, LockKind, ServerName};

/// Defines an enum from one entry for each code. `conclave explain` and docs/reference/codes.md follow from the entries.
///
/// An entry's expressions can use references to the variant's fields. Its last key is optional. That key gives the
/// result of the function that the header names, which is otherwise false.
macro_rules! codes {
    (
        $(#[$doc:meta])* pub enum $name:ident;
        $(#[$flag_doc:meta])* pub fn $flag:ident;
        $(
            $(#[$variant_doc:meta])*
            $variant:ident $({ $($(#[$field_doc:meta])* $field:ident: $type:ty),* $(,)? })? => {
                code: $code:expr,
                server: $server:expr,
                sentence: $sentence:expr,
                cause: $cause:expr,
                remedy: $remedy:expr,
                examples: $examples:expr,
                $($_flag:ident: $is_flagged:expr,)?
            }
        )*
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(tag = "code", rename_all = "snake_case")]
        pub enum $name {
            $($(#[$variant_doc])* $variant $({ $($(#[$field_doc])* $field: $type),* })?,)*
        }

        #[allow(unused_variables)]
        impl $name {
            /// The stable code, with its area.
            pub fn code(&self) -> &'static str {
                match self { $(Self::$variant $({ $($field),* })? => $code,)* }
            }

            /// The server that it is about, if there is exactly one.
            pub fn server(&self) -> Option<&ServerName> {
                match self { $(Self::$variant $({ $($field),* })? => $server,)* }
            }

            /// The message, in one sentence.
            pub fn sentence(&self) -> String {
                match self { $(Self::$variant $({ $($field),* })? => $sentence,)* }
            }

            /// The usual cause, for the manual.
            pub fn cause(&self) -> &'static str {
                match self { $(Self::$variant $({ $($field),* })? => $cause,)* }
            }

            /// The operator's next action, if the managers do nothing. `SERVER` stands for [`Self::server`].
            #[allow(clippy::useless_conversion, reason = "an entry without a command is a plain text")]
            pub fn remedy(&self) -> $crate::model::advice::Advice {
                match self { $(Self::$variant $({ $($field),* })? => $remedy.into(),)* }
            }

            $(#[$flag_doc])*
            pub fn $flag(&self) -> bool {
                match self { $(Self::$variant $({ $($field),* })? => <[bool]>::contains(&[$($is_flagged)?], &true),)* }
            }

            /// One example of each code.
            pub fn examples() -> Vec<Self> {
                let mut all = Vec::new();
                $(all.extend($examples);)*
                all
            }
        }
    };
}
pub(super) use codes;

pub(super) const OTHER_MANAGER: &str = "Another process holds the lock MHA_Master_High_Availability_Monitor \
     on the primary, or MHA_Master_High_Availability_Failover on another server. It is MHA's \
     masterha_manager or masterha_master_switch, or a manager of another Conclave group. The code \
     also appears after another group has taken the cluster over with `conclave group rebuild`. \
     Two independent managers could promote two different servers.";

pub(super) fn read_lock() -> Blockage {
    Blockage::Locked {
        lock: Lock { kind: LockKind::GlobalRead, holder: Some((17, "backup".into())) },
    }
}

pub(super) fn verb<'a>(servers: &[ServerName], of_one: &'a str, of_many: &'a str) -> &'a str {
    match servers {
        [] | [_] => of_one,
        [_, _, ..] => of_many,
    }
}

/// `a, b and c`.
pub(super) fn names(servers: &[ServerName]) -> String {
    match servers {
        [] => "no server".into(),
        [one] => one.to_string(),
        [front @ .., last] => {
            let front: Vec<&str> = front.iter().map(ServerName::as_str).collect();
            format!("{} and {last}", front.join(", "))
        }
    }
}
