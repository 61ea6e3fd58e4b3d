//! The schema language for messages.
//!
//! ```text
//! schema! {
//!     /// Documentation.
//!     Name {
//!         /// Documentation.
//!         field: Type = default, in 3..=7, nullable 5.., tag 0;
//!     }
//! }
//! ```
//!
//! Fields are in wire order. `in` is followed by the versions that have the field. Encoding a value other
//! than the default in a version without the field is an error; with `ignorable` instead of `in`, the value
//! is omitted. Optional are `= default`, `nullable` (for `Option`s: the versions that allow null) and `tag`
//! (for a tagged field; ascending within a structure). The type determines the wire format, see `Wire`.

macro_rules! schema {
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };
    (@tag) => { None::<u32> };
    (@tag $tag:literal) => { Some::<u32>($tag) };
    (@contains $version:expr,) => { false };
    (@contains $version:expr, $range:expr) => { ($range).contains(&$version) };
    (@throttled throttle_time_ms $place:expr) => { $place };
    (@throttled $field:ident $place:expr) => { 0 };
    (@throttle throttle_time_ms $place:expr, $value:expr) => { $place = $value };
    (@throttle $field:ident $place:expr, $value:expr) => {};
    (@absent ignorable $name:ident $field:ident $version:expr, $value:expr, $ty:ty, $default:expr) => {};
    (@absent in $name:ident $field:ident $version:expr, $value:expr, $ty:ty, $default:expr) => {
        let default: $ty = $default;
        if $value != default {
            let reason = $crate::EncodeReason::NotInVersion($version);
            return Err($crate::EncodeError::new(reason)
                .or_at(stringify!($name), stringify!($field)));
        }
    };

    // The optimizer would remove the code for a field without a tag, but only after it was compiled.
    (@if_tagged [] $code:block) => {};
    (@if_tagged [$tag:literal] $code:block) => { $code };

    // Like `?`, and names the field in the error. `map_err` would be compiled again for each field.
    (@try $name:ident $field:ident $result:expr) => {
        match $result {
            Ok(value) => value,
            Err(error) => return Err(error.or_at(stringify!($name), stringify!($field))),
        }
    };

    ($(
        $(#[$meta:meta])*
        $name:ident {
            $(
                $(#[$field_meta:meta])*
                $field:ident : $ty:ty $(= $default:expr)?,
                $mode:ident $present:expr
                $(, nullable $nullable:expr)?
                $(, tag $tag:literal)? ;
            )*
        }
    )+) => { $(
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq)]
        pub struct $name {
            $( $(#[$field_meta])* pub $field: $ty, )*
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $( $field: $crate::schema::schema!(@default $($default)?), )* }
            }
        }

        #[cfg(feature = "test-util")]
        impl $crate::generate::Generate for $name {
            // Compiled only in the tests that call it, although `cargo build` has this feature too.
            #[inline]
            fn generate(
                source: &mut $crate::generate::Source<'_>,
                layout: $crate::schema::Layout,
            ) -> Self {
                let mut value = Self::default();
                $(
                    if ($present).contains(&layout.version) {
                        let layout = layout.nullable(
                            $crate::schema::schema!(@contains layout.version, $($nullable)?),
                        );
                        value.$field = $crate::generate::Generate::generate(source, layout);
                    }
                )*
                value
            }
        }

        impl $crate::schema::Wire for $name {
            fn min_len(layout: $crate::schema::Layout) -> usize {
                let mut len = usize::from(layout.flexible);
                $(
                    if $crate::schema::schema!(@tag $($tag)?).is_none() && ($present).contains(&layout.version) {
                        len += <$ty as $crate::schema::Wire>::min_len(layout);
                    }
                )*
                len
            }

            fn read(
                r: &mut $crate::Reader,
                layout: $crate::schema::Layout,
            ) -> Result<Self, $crate::DecodeError> {
                let mut value = Self::default();
                $(
                    if $crate::schema::schema!(@tag $($tag)?).is_none() && ($present).contains(&layout.version) {
                        let layout = layout.nullable(
                            $crate::schema::schema!(@contains layout.version, $($nullable)?),
                        );
                        value.$field = $crate::schema::schema!(
                            @try $name $field $crate::schema::Wire::read(r, layout)
                        );
                    }
                )*
                if layout.flexible {
                    r.tagged(&mut |r, tag| {
                        // Structures without tagged fields of their own skip all that they receive.
                        let _ = (&r, tag);
                        $( $crate::schema::schema!(@if_tagged [$($tag)?] {
                            if $crate::schema::schema!(@tag $($tag)?) == Some(tag)
                                && ($present).contains(&layout.version)
                            {
                                let layout = layout.nullable(
                                    $crate::schema::schema!(@contains layout.version, $($nullable)?),
                                );
                                value.$field = $crate::schema::schema!(
                                    @try $name $field $crate::schema::Wire::read(r, layout)
                                );
                                return Ok(true);
                            }
                        }); )*
                        Ok(false)
                    })
                    .map_err(|e| e.or_at(stringify!($name), "tagged fields"))?;
                }
                Ok(value)
            }

            fn write(
                &self,
                w: &mut $crate::Writer,
                layout: $crate::schema::Layout,
            ) -> Result<(), $crate::EncodeError> {
                $(
                    if !($present).contains(&layout.version) {
                        $crate::schema::schema!(
                            @absent $mode $name $field layout.version, self.$field, $ty,
                            $crate::schema::schema!(@default $($default)?)
                        );
                    } else if $crate::schema::schema!(@tag $($tag)?).is_none() {
                        let layout = layout.nullable(
                            $crate::schema::schema!(@contains layout.version, $($nullable)?),
                        );
                        $crate::schema::schema!(
                            @try $name $field $crate::schema::Wire::write(&self.$field, w, layout)
                        );
                    }
                )*
                if layout.flexible {
                    #[allow(unused_mut, reason = "most structures have no tagged field")]
                    let mut tags = $crate::primitives::writer::Tags::default();
                    $( $crate::schema::schema!(@if_tagged [$($tag)?] {
                        let default: $ty = $crate::schema::schema!(@default $($default)?);
                        if let Some(tag) = $crate::schema::schema!(@tag $($tag)?)
                            && ($present).contains(&layout.version)
                            && self.$field != default
                        {
                            let layout = layout.nullable(
                                $crate::schema::schema!(@contains layout.version, $($nullable)?),
                            );
                            $crate::schema::schema!(
                                @try $name $field tags.put(tag, |w| $crate::schema::Wire::write(&self.$field, w, layout))
                            );
                        }
                    }); )*
                    w.tags(tags);
                }
                Ok(())
            }

            fn error_codes(&self, found: &mut dyn FnMut($crate::ErrorCode)) {
                let _ = &found;
                $( $crate::schema::Wire::error_codes(&self.$field, found); )*
            }

            fn throttle_time_ms(&self) -> i32 {
                // At most one field has the name.
                let times = [$( $crate::schema::schema!(@throttled $field self.$field), )*];
                times.into_iter().fold(0, i32::saturating_add)
            }

            fn set_throttle_time_ms(&mut self, milliseconds: i32) {
                let _ = milliseconds;
                $( $crate::schema::schema!(@throttle $field self.$field, milliseconds); )*
            }
        }
    )+ };
}

/// Lets fields have an `Option` of this structure as their type.
macro_rules! nullable_struct {
    ($name:ident) => {
        impl $crate::schema::Wire for Option<$name> {
            fn min_len(_: $crate::schema::Layout) -> usize {
                1
            }

            fn read(
                r: &mut $crate::Reader,
                layout: $crate::schema::Layout,
            ) -> Result<Self, $crate::DecodeError> {
                $crate::schema::read_nullable(r, layout)
            }

            fn write(
                &self,
                w: &mut $crate::Writer,
                layout: $crate::schema::Layout,
            ) -> Result<(), $crate::EncodeError> {
                $crate::schema::write_nullable(self.as_ref(), w, layout)
            }
        }
    };
}

pub(crate) use {nullable_struct, schema};
