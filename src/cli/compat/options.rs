//! What does a command line say? Options as Perl's `Getopt::Long` reads them, which is what MHA's
//! users and their scripts are used to: `--name=value`, `--name value`, `-name`, any beginning of a
//! name that fits one option only, in any case and order.

use std::collections::BTreeMap;

/// What follows an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Takes {
    /// Nothing: it is there or not.
    Nothing,
    /// A text; shown so in the help.
    Text(&'static str),
    /// A whole number, zero or more; shown so in the help.
    Number(&'static str),
}

/// One option.
#[derive(Clone, Copy, Debug)]
pub(super) struct Opt {
    /// Its names; the program asks by the first one.
    pub names: &'static [&'static str],
    /// What follows it.
    pub takes: Takes,
    /// For the help.
    pub help: &'static str,
    /// Whether the option is accepted and changes nothing.
    pub is_idle: bool,
}

impl Opt {
    /// The option's effect, for people.
    pub(super) fn effect(&self) -> String {
        if self.is_idle { format!("no effect: {}", self.help) } else { self.help.into() }
    }
}

/// What was given.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Given {
    values: BTreeMap<&'static str, Vec<String>>,
    /// Options that nobody knows, and words that belong to none.
    pub unknown: Vec<String>,
}

impl Given {
    /// Whether it was given.
    pub(super) fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Its value; of several, the last one.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.values.get(name)?.last().map(String::as_str)
    }

    /// All its values.
    pub(super) fn texts(&self, name: &str) -> &[String] {
        self.values.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    /// Its value as a number, or the usual one.
    pub(super) fn number(&self, name: &str, usual: u64) -> u64 {
        // It was checked when it was read.
        self.text(name).and_then(|value| value.parse().ok()).unwrap_or(usual)
    }
}

/// Reads a command line without the program's name.
///
/// # Errors
/// Everything that is wrong with it, each as one sentence.
pub(super) fn parse(known: &[Opt], args: &[String]) -> Result<Given, Vec<String>> {
    let mut given = Given::default();
    let mut wrong = Vec::new();
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        if arg == "--" {
            given.unknown.extend(args.by_ref().cloned());
            break;
        }
        let word = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-'));
        let Some(word) = word.filter(|word| !word.is_empty()) else {
            given.unknown.push(arg.clone());
            continue;
        };
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (word, None),
        };
        let opt = match find(known, name) {
            Found::One(opt) => opt,
            Found::Many(names) => {
                wrong.push(format!("Option {name} is ambiguous ({})", names.join(", ")));
                continue;
            }
            Found::None => {
                given.unknown.push(arg.clone());
                continue;
            }
        };
        match (opt.takes, value) {
            (Takes::Nothing, None) => given.add(opt, String::new()),
            (Takes::Nothing, Some(_)) => {
                wrong.push(format!("Option {name} does not take an argument"));
            }
            (Takes::Text(_) | Takes::Number(_), value) => {
                let Some(value) = value.or_else(|| args.next().cloned()) else {
                    wrong.push(format!("Option {name} requires an argument"));
                    continue;
                };
                let is_number = value.parse::<u64>().is_ok();
                match matches!(opt.takes, Takes::Number(_)) && !is_number {
                    true => wrong.push(format!(
                        "Value \"{value}\" invalid for option {name} (number expected)"
                    )),
                    false => given.add(opt, value),
                }
            }
        }
    }
    if wrong.is_empty() { Ok(given) } else { Err(wrong) }
}

impl Given {
    fn add(&mut self, opt: &Opt, value: String) {
        self.values.entry(opt.names[0]).or_default().push(value);
    }
}

enum Found<'a> {
    None,
    One(&'a Opt),
    Many(Vec<&'static str>),
}

fn find<'a>(known: &'a [Opt], name: &str) -> Found<'a> {
    let is_it = |opt: &&Opt| opt.names.iter().any(|known| known.eq_ignore_ascii_case(name));
    if let Some(opt) = known.iter().find(is_it) {
        return Found::One(opt);
    }
    let begins = |known: &&&'static str| {
        known.get(..name.len()).is_some_and(|head| head.eq_ignore_ascii_case(name))
    };
    let fitting: Vec<(&Opt, &'static str)> =
        known.iter().filter_map(|opt| Some((opt, *opt.names.iter().find(begins)?))).collect();
    match &fitting[..] {
        [] => Found::None,
        [(opt, _)] => Found::One(opt),
        many => Found::Many(many.iter().map(|(_, name)| *name).collect()),
    }
}

/// The options, one to a line, for people.
pub(super) fn help(known: &[Opt]) -> String {
    let shown = |opt: &Opt| match opt.takes {
        Takes::Nothing => format!("--{}", opt.names[0]),
        Takes::Text(what) | Takes::Number(what) => format!("--{}={what}", opt.names[0]),
    };
    let width = known.iter().map(|opt| shown(opt).len()).max().unwrap_or(0);
    let mut out = String::new();
    for opt in known {
        let more: Vec<String> = opt.names[1..].iter().map(|name| format!("--{name}")).collect();
        let more = match more.is_empty() {
            true => String::new(),
            false => format!(" (also {})", more.join(", ")),
        };
        out += &format!("  {:<width$}  {}{more}\n", shown(opt), opt.effect());
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: [Opt; 5] = [
        Opt { names: &["conf"], takes: Takes::Text("FILE"), help: "", is_idle: false },
        Opt { names: &["ping_limit"], takes: Takes::Number("SECONDS"), help: "", is_idle: false },
        Opt {
            names: &["workdir", "manager_workdir"],
            takes: Takes::Text("DIR"),
            help: "",
            is_idle: false,
        },
        Opt {
            names: &["skip_ssh_check", "skip_check_ssh"],
            takes: Takes::Nothing,
            help: "",
            is_idle: false,
        },
        Opt { names: &["skip_change_master"], takes: Takes::Nothing, help: "", is_idle: false },
    ];

    fn read(line: &str) -> Result<Given, Vec<String>> {
        let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        parse(&KNOWN, &args)
    }

    #[test]
    fn values_come_behind_a_sign_or_a_blank_and_names_may_be_cut() {
        for line in ["--conf=a.cnf", "--conf a.cnf", "-conf a.cnf", "--CO=a.cnf"] {
            assert_eq!(read(line).unwrap().text("conf"), Some("a.cnf"), "{line}");
        }
        assert_eq!(read("--manager_w=/x").unwrap().text("workdir"), Some("/x"));
        assert_eq!(read("--ping=7").unwrap().number("ping_limit", 10), 7);
        assert_eq!(read("").unwrap().number("ping_limit", 10), 10);
        assert!(read("--skip_ss").unwrap().has("skip_ssh_check"));
        assert_eq!(read("--conf=a=b").unwrap().text("conf"), Some("a=b"));
    }

    #[test]
    fn one_option_by_two_names_is_not_ambiguous_and_two_options_are() {
        let wanted = ["Option skip_ is ambiguous (skip_ssh_check, skip_change_master)".to_owned()];
        assert_eq!(read("--skip_").unwrap_err(), wanted);
        // Both names begin so, and mean the same.
        let both = [Opt {
            names: &["skip_ab", "skip_ac"],
            takes: Takes::Nothing,
            help: "",
            is_idle: false,
        }];
        assert!(parse(&both, &["--skip_a".to_owned()]).unwrap().has("skip_ab"));
    }

    #[test]
    fn mistakes_are_told_together_in_the_words_people_know() {
        let wanted = [
            "Option skip_ssh_check does not take an argument",
            "Value \"x\" invalid for option ping_limit (number expected)",
            "Option conf requires an argument",
        ];
        assert_eq!(read("--skip_ssh_check=1 --ping_limit=x --conf").unwrap_err(), wanted);
    }

    #[test]
    fn what_nobody_knows_is_kept_aside() {
        let given = read("--foo=1 bar --conf=a -- --conf=b").unwrap();
        assert_eq!(given.unknown, ["--foo=1", "bar", "--conf=b"]);
        assert_eq!(given.texts("conf"), ["a"]);
    }
}
