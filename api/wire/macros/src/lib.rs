//! Macros that write the repetitive parts of the types of the API. They are meant only for `bursar-wire` and `bursar-protocol`.

mod as_str;
mod omit_none;

use proc_macro::TokenStream;
use quote::ToTokens;
use syn::{DeriveInput, parse_macro_input};

/// Represents `None` as an absent field, for all `Option` fields of a struct. Write it above `#[derive]`.
///
/// By default, `null` is also read as `None`. With `#[omit_none(refuse_null)]`, `null` is an error for an `Option<T>`, and
/// `Some(None)` for an `Option<Option<T>>`, as JSON merge patches (RFC 7396) require. The OpenAPI schema says the same.
///
/// A field that has its own `#[serde]` attribute is left as it is.
#[proc_macro_attribute]
pub fn omit_none(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut refuses_null = false;
    let parser = syn::meta::parser(|argument| {
        refuses_null = argument.path.is_ident("refuse_null");
        if refuses_null { Ok(()) } else { Err(argument.error("expected `refuse_null`")) }
    });
    parse_macro_input!(arguments with parser);
    let mut item = parse_macro_input!(item as DeriveInput);
    match omit_none::add_attributes(&mut item, refuses_null) {
        Ok(()) => item.into_token_stream().into(),
        Err(error) => error.into_compile_error().into(),
    }
}

/// Gives an enum the names that its variants have in JSON: `const fn as_str(self)` for one, and `NAMES` for all of them.
///
/// The names follow from the enum's `#[serde]` attributes. With `#[as_str(by_ref)]`, the method takes `&self`.
#[proc_macro_derive(AsStr, attributes(as_str))]
pub fn derive_as_str(item: TokenStream) -> TokenStream {
    as_str::derive(&parse_macro_input!(item as DeriveInput)).unwrap_or_else(|error| error.into_compile_error().into())
}
