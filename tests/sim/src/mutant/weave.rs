//! Puts all mutants into one copy of the core. Each edited function gets one more body for each of its mutants,
//! and an environment variable chooses the body.

use std::{collections::BTreeMap, fs, ops::Range, path::Path};

use super::{Edit, Mutant};

/// The environment variable that names the active mutant.
pub(super) const CHOICE: &str = "CONCLAVE_MUTANT";

const CRATE_ROOT: &str = "src/core/lib.rs";

/// The changed files, with all these mutants in them.
///
/// # Errors
/// A file is unreadable, or an edit is not inside one function.
pub fn weave(mutants: &[Mutant], root: &Path) -> Result<BTreeMap<String, String>, String> {
    let read = |file: &str| {
        fs::read_to_string(root.join(file)).map_err(|error| format!("read {file}: {error}"))
    };
    let mut files = BTreeMap::from([(CRATE_ROOT.to_owned(), read(CRATE_ROOT)?)]);
    for Edit { file, .. } in mutants.iter().flat_map(|it| &it.edit) {
        files.insert(file.clone(), read(file)?);
    }
    let mutated = mutants.iter().map(|it| Ok((it.name.as_str(), it.apply(root)?)));
    let mutated: Vec<(&str, BTreeMap<String, String>)> = mutated.collect::<Result<_, String>>()?;
    for (file, text) in &mut files {
        let variants =
            mutated.iter().filter_map(|(name, it)| Some((*name, it.get(file)?.as_str())));
        *text = merge(text, variants)?;
    }
    let switch = format!(
        "fn is_mutant(name: &str) -> bool {{
            static NAME: std::sync::OnceLock<String> = std::sync::OnceLock::new();
            NAME.get_or_init(|| std::env::var({CHOICE:?}).unwrap_or_default()) == name
        }}"
    );
    files.entry(CRATE_ROOT.into()).or_default().push_str(&switch);
    Ok(files)
}

/// One file, with the differing function bodies of its named variants.
fn merge<'a>(
    text: &str,
    variants: impl Iterator<Item = (&'a str, &'a str)>,
) -> Result<String, String> {
    let own = bodies(text);
    let mut branches: Vec<Vec<String>> = vec![Vec::new(); own.len()];
    for (name, variant) in variants {
        if without_bodies(variant) != without_bodies(text) {
            return Err(format!("{name}: move each edit into the body of one function"));
        }
        for ((body, own), branches) in bodies(variant).into_iter().zip(&own).zip(&mut branches) {
            let body = &variant[body];
            if body != &text[own.clone()] {
                // The name is not quoted, because a scenario reads the kinds of step from the string literals of the core.
                branches
                    .push(format!("if crate::is_mutant(stringify!({name})) {{\n{body}}} else "));
            }
        }
    }
    let mut woven = text.to_owned();
    for (body, branches) in own.into_iter().zip(branches).rev().filter(|it| !it.1.is_empty()) {
        woven.replace_range(body.clone(), &format!("{}{{\n{}}}\n", branches.concat(), &text[body]));
    }
    Ok(woven)
}

fn without_bodies(text: &str) -> String {
    let mut rest = text.to_owned();
    bodies(text).into_iter().rev().for_each(|body| rest.replace_range(body, ""));
    rest
}

/// The bodies of the outermost functions. rustfmt indents a function's closing brace like its first line.
fn bodies(text: &str) -> Vec<Range<usize>> {
    let mut lines = text.split_inclusive('\n').scan(0, |end: &mut usize, line| {
        *end += line.len();
        Some((*end - line.len()..*end, line.trim_end()))
    });
    let is_function = |line: &str| {
        let is_qualifier =
            |word: &&str| ["pub", "crate::", "async"].iter().any(|it| word.starts_with(it));
        line.split_whitespace().find(|word| !is_qualifier(word)) == Some("fn")
    };
    let mut found = Vec::new();
    while let Some(first) = lines.find(|it| is_function(it.1)) {
        let closing = format!("{}}}", " ".repeat(first.1.len() - first.1.trim_start().len()));
        let last = [first].into_iter().chain(&mut lines).find(|it| it.1.ends_with(['{', '}', ';']));
        if let Some((opening, _)) = last.filter(|it| it.1.ends_with('{')) {
            found.extend(lines.find(|it| it.1 == closing).map(|it| opening.end..it.0.start));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str =
        "const N: u8 = 7;\npub fn a(\n) -> u8 {\n    1\n}\nfn b() -> u8 {\n    2\n}\n";

    #[test]
    fn only_the_edited_function_gets_a_second_body() {
        let woven = merge(TEXT, [("x", TEXT.replace('1', "3").as_str())].into_iter()).unwrap();
        let body = "if crate::is_mutant(stringify!(x)) {\n    3\n} else {\n    1\n}\n";
        assert_eq!(woven, TEXT.replace("    1\n", body));
    }

    #[test]
    fn edit_outside_a_function_is_refused() {
        assert!(merge(TEXT, [("x", TEXT.replace('7', "6").as_str())].into_iter()).is_err());
    }
}
