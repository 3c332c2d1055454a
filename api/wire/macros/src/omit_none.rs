//! The attributes of optional fields.

use syn::{Attribute, Data, DeriveInput, Error, GenericArgument, PathArguments, Result, Type, parse_quote};

pub(crate) fn add_attributes(item: &mut DeriveInput, refuses_null: bool) -> Result<()> {
    let Data::Struct(data) = &mut item.data else { return Err(Error::new_spanned(&item.ident, "expected a struct")) };
    for field in &mut data.fields {
        let has_own_rules = field.attrs.iter().any(|attribute| attribute.path().is_ident("serde"));
        let Some(value) = option_value(&field.ty).filter(|_| !has_own_rules) else { continue };
        field.attrs.push(parse_quote!(#[serde(default, skip_serializing_if = "Option::is_none")]));
        if refuses_null {
            field.attrs.extend([parse_quote!(#[serde(deserialize_with = "crate::given")]), schema_of(value)]);
        }
    }
    Ok(())
}

/// The schema of a field that accepts `null` only if its value does.
fn schema_of(value: &Type) -> Attribute {
    match option_value(value) {
        Some(_) => parse_quote!(#[schema(value_type = #value)]),
        None => parse_quote!(#[schema(nullable = false)]),
    }
}

/// The `T` of an `Option<T>`.
fn option_value(option: &Type) -> Option<&Type> {
    let Type::Path(option) = option else { return None };
    let segment = option.path.segments.last().filter(|segment| segment.ident == "Option")?;
    let PathArguments::AngleBracketed(generics) = &segment.arguments else { return None };
    let GenericArgument::Type(value) = generics.args.first()? else { return None };
    Some(value)
}
