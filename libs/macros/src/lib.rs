//! `#[boxed]`: an `async fn` that is compiled once.
//!
//! The body of an `async fn` is compiled like generic code: again in each crate and each codegen unit that awaits it, at the
//! optimisation level of that crate, and together with everything that it awaits itself. A boxed future ends that chain.

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::{
    Error, FnArg, ItemFn, Lifetime, Pat, Receiver, ReceiverKind, ReturnType, Type, TypeReference, parse_macro_input, parse_quote,
    visit_mut::{self, VisitMut},
};

/// Moves the body of an `async fn` into a boxed future. The signature stays, and each call costs one allocation.
///
/// The future must be `Send`, unless the attribute is `#[boxed(local)]`. The function cannot be generic or return a reference,
/// and can use `Self` only if it has a receiver.
#[doc(hidden)]
#[proc_macro_attribute]
pub fn boxed(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut is_local = false;
    let parser = syn::meta::parser(|argument| {
        is_local = argument.path.is_ident("local");
        if is_local { Ok(()) } else { Err(argument.error("expected `local`")) }
    });
    parse_macro_input!(arguments with parser);
    expand(parse_macro_input!(item as ItemFn), is_local).unwrap_or_else(|error| error.into_compile_error().into())
}

/// Writes `NAME_boxed`, which returns the body as a boxed future, and `NAME`, which awaits that.
fn expand(function: ItemFn, is_local: bool) -> Result<TokenStream, Error> {
    let ItemFn { attrs, vis, sig: mut outer, block, .. } = function;
    if outer.asyncness.is_none() || !outer.generics.params.is_empty() {
        return Err(Error::new_spanned(&outer, "expected an `async fn` without generic parameters"));
    }
    let mut inner = outer.clone();
    NameElidedLifetimes.visit_signature_mut(&mut inner);

    let mut arguments = Vec::new();
    for input in &mut outer.inputs {
        match input {
            FnArg::Receiver(Receiver { mutability, self_token, .. }) => {
                *mutability = None;
                arguments.push(quote!(#self_token));
            }
            FnArg::Typed(parameter) => {
                let Pat::Ident(binding) = &mut *parameter.pat else {
                    return Err(Error::new_spanned(&parameter.pat, "expected a name, not a pattern"));
                };
                binding.mutability = None;
                arguments.push(quote!(#binding));
            }
        }
    }

    let name = format_ident!("{}_boxed", inner.ident);
    let inputs = inner.inputs;
    let output: Type = match inner.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => *output,
    };
    let send = (!is_local).then(|| quote!(+ Send));
    // An `async` block has no syntax for its type, which `?` and coercions need.
    let type_hint = (!matches!(output, Type::Never(_))).then(|| quote!(if let Some(output) = None::<#output> { return output; }));
    let statements = block.stmts;
    let last_to_first = arguments.iter().rev();
    let constructor = quote! {
        // Other crates would get their own copy of an inline function, and so of its future.
        #[inline(never)]
        fn #name<'call>(#inputs) -> ::std::pin::Pin<Box<dyn Future<Output = #output> #send + 'call>> {
            Box::pin(async move {
                // Like an `async fn`, the future owns all arguments, and drops the last one first.
                #(let _owned = &#last_to_first;)*
                #type_hint
                #(#statements)*
            })
        }
    };
    let expanded = if outer.receiver().is_some() {
        quote!(#(#attrs)* #vis #outer { Self::#name(#(#arguments),*).await } #constructor)
    } else {
        quote!(#(#attrs)* #vis #outer { #constructor #name(#(#arguments),*).await })
    };
    Ok(expanded.into())
}

/// Gives all elided lifetimes the name `'call`, so that the box can borrow from the arguments.
struct NameElidedLifetimes;

impl VisitMut for NameElidedLifetimes {
    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = parse_quote!('call);
        }
    }

    fn visit_receiver_mut(&mut self, receiver: &mut Receiver) {
        if let ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
            lifetime.get_or_insert_with(|| parse_quote!('call));
        }
        visit_mut::visit_receiver_mut(self, receiver);
    }

    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(|| parse_quote!('call));
        visit_mut::visit_type_reference_mut(self, reference);
    }
}
