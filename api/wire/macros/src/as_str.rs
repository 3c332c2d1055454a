//! The names of variants.

use proc_macro::TokenStream;
use quote::quote;
use syn::{Attribute, Data, DeriveInput, Error, LitStr, Result, Token, Variant};

pub(crate) fn derive(item: &DeriveInput) -> Result<TokenStream> {
    let enum_name = &item.ident;
    let Data::Enum(data) = &item.data else { return Err(Error::new_spanned(enum_name, "expected an enum")) };
    let rule = serde_value(&item.attrs, "rename_all")?;
    let names = data.variants.iter().map(|variant| name_in_json(variant, rule.as_deref())).collect::<Result<Vec<_>>>()?;
    let variants = data.variants.iter().map(|variant| &variant.ident);
    let receiver = if is_by_ref(&item.attrs)? { quote!(&self) } else { quote!(self) };
    let implementation = quote! {
        impl #enum_name {
            /// The names of all variants in JSON.
            pub const NAMES: &'static [&'static str] = &[#(#names),*];

            /// The name of the variant in JSON.
            pub const fn as_str(#receiver) -> &'static str {
                match self {
                    #(Self::#variants { .. } => #names,)*
                }
            }
        }
    };
    Ok(implementation.into())
}

fn name_in_json(variant: &Variant, rule: Option<&str>) -> Result<String> {
    match (serde_value(&variant.attrs, "rename")?, rule) {
        (Some(name), _) => Ok(name),
        (None, Some("snake_case")) => Ok(snake_case(&variant.ident.to_string())),
        (None, Some("UPPERCASE")) => Ok(variant.ident.to_string().to_ascii_uppercase()),
        (None, _) => Err(Error::new_spanned(variant, "expected `rename`, or `rename_all` with `snake_case` or `UPPERCASE`")),
    }
}

/// Like serde, starts a word at every capital letter.
fn snake_case(name: &str) -> String {
    let mut words = String::new();
    for character in name.chars() {
        if character.is_uppercase() && !words.is_empty() {
            words.push('_');
        }
        words.push(character.to_ascii_lowercase());
    }
    words
}

/// The value in `#[serde(key = "value")]`.
fn serde_value(attributes: &[Attribute], key: &str) -> Result<Option<String>> {
    let mut found = None;
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("serde")) {
        attribute.parse_nested_meta(|argument| {
            if argument.input.peek(Token![=]) {
                let value: LitStr = argument.value()?.parse()?;
                if argument.path.is_ident(key) {
                    found = Some(value.value());
                }
            }
            Ok(())
        })?;
    }
    Ok(found)
}

fn is_by_ref(attributes: &[Attribute]) -> Result<bool> {
    let Some(attribute) = attributes.iter().find(|attribute| attribute.path().is_ident("as_str")) else { return Ok(false) };
    attribute.parse_nested_meta(|argument| {
        if argument.path.is_ident("by_ref") { Ok(()) } else { Err(argument.error("expected `by_ref`")) }
    })?;
    Ok(true)
}
