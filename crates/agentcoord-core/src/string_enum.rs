//! Enums whose variants each have a string name that's shared by records, indexes and output.

/// Declares such an enum, with a method that returns each variant's name. Pass `ALL` to also get a list of the
/// variants.
macro_rules! string_enum {
    ($(#[$doc:meta])* $name:ident::$word:ident $(, $all:ident)? {
        $($(#[$vdoc:meta])* $variant:ident = $text:literal,)+
    }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$vdoc])* $variant,)+
        }

        impl $name {
            /// Returns the name used for this value in records, indexes and output.
            #[must_use]
            pub fn $word(self) -> &'static str {
                match self { $(Self::$variant => $text,)+ }
            }
        }

        $crate::string_enum::string_enum!(@ $name $($all)? $($variant)+);
    };
    (@ $name:ident ALL $($variant:ident)+) => {
        impl $name {
            /// All values.
            pub const ALL: [Self; [$(stringify!($variant)),+].len()] = [$(Self::$variant),+];
        }
    };
    (@ $($variant:ident)+) => {};
}
pub(crate) use string_enum;
