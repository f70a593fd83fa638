//! Compiles `proto/` without protoc.

use std::{env, error::Error, fs, path::Path};

use syn::{Item, TraitItem, parse_quote};

/// Each package's calls that the release ac65961 does not have.
const NEWER_CALLS: [(&str, &[&str]); 2] = [
    ("conclave.admin.v1", &["access", "audit", "errant", "intervene", "job", "proxy", "secrets"]),
    ("conclave.ballot.v1", &["certificate"]),
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let files = ["proto/admin.proto", "proto/ballot.proto", "proto/witness.proto"];
    let set = protox::compile(files, ["proto"])?;
    tonic_prost_build::configure().compile_fds(set)?;
    for (package, calls) in NEWER_CALLS {
        let path = Path::new(&env::var("OUT_DIR")?).join(format!("{package}.rs"));
        let mut code = syn::parse_file(&fs::read_to_string(&path)?)?;
        make_optional(&mut code.items, calls);
        fs::write(path, prettyplease::unparse(&code))?;
    }
    Ok(())
}

/// Gives these methods of the server traits a default, so that an older implementation still compiles. tonic's
/// `generate_default_stubs` cannot do that, because it removes the associated types of the streaming calls.
fn make_optional(items: &mut [Item], calls: &[&str]) {
    for item in items {
        match item {
            Item::Mod(syn::ItemMod { content: Some((_, items)), .. }) => {
                make_optional(items, calls)
            }
            Item::Trait(service) => {
                for item in &mut service.items {
                    if let TraitItem::Fn(method) = item
                        && calls.iter().any(|call| method.sig.ident == call)
                    {
                        method.semi_token = None;
                        method.default = Some(parse_quote!({
                            drop(request);
                            Err(tonic::Status::unimplemented("this server does not have this call"))
                        }));
                    }
                }
            }
            _ => {}
        }
    }
}
