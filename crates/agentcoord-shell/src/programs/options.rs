//! Divides a program's arguments into options and operands, following the rules of `getopt_long`.

/// Which of a program's options take a value. Any option that isn't listed is a flag.
pub(crate) struct Syntax {
    /// Short options, as in `getopt`. After a letter, `:` means that it takes a value, `::` that it takes the rest of
    /// its word, and `#` that it takes the digits that follow. A leading `+` means that options end at the first operand.
    short: &'static str,
    /// Long options, separated by spaces, with `=` after those that take a value. They may be abbreviated.
    long: &'static str,
}

enum Takes {
    Nothing,
    Value,
    RestOfWord,
    Digits,
}

impl Syntax {
    /// The syntax of a program whose options take no values.
    pub(crate) const FLAGS: Self = Self::new("", "");

    pub(crate) const fn new(short: &'static str, long: &'static str) -> Self {
        Self { short, long }
    }

    fn look_up_short(&self, letter: char) -> Takes {
        match self.short.split_once(letter) {
            Some((_, after)) if after.starts_with("::") => Takes::RestOfWord,
            Some((_, after)) if after.starts_with(':') => Takes::Value,
            Some((_, after)) if after.starts_with('#') => Takes::Digits,
            _ => Takes::Nothing,
        }
    }

    /// Returns the full name of a long option, and whether it takes a value.
    fn look_up_long<'a>(&self, given: &'a str) -> (&'a str, bool) {
        let known = self.long.split_whitespace().map(|entry| match entry.strip_suffix('=') {
            Some(name) => (name, true),
            None => (entry, false),
        });

        let exact = known.clone().find(|(name, _)| *name == given);
        let abbreviated = || known.clone().find(|(name, _)| name.starts_with(given));
        exact.or_else(abbreviated).unwrap_or((given, false))
    }
}

/// The arguments of one call.
#[derive(Default)]
pub(crate) struct Arguments<'a> {
    /// The name of each option without its dashes, and its value.
    options: Vec<(&'a str, Option<&'a str>)>,
    pub(crate) operands: Vec<&'a str>,
    /// How many operands come before `--`, if there is one.
    pub(crate) operands_before_dashes: Option<usize>,
}

impl<'a> Arguments<'a> {
    pub(crate) fn parse(words: &'a [impl AsRef<str>], syntax: &Syntax) -> Self {
        let mut arguments = Self::default();
        let mut words = words.iter().map(AsRef::as_ref);

        while let Some(word) = words.next() {
            if word == "--" {
                arguments.operands_before_dashes = Some(arguments.operands.len());
                break;
            } else if let Some(option) = word.strip_prefix("--") {
                arguments.push_long(option, syntax, &mut words);
            } else if let Some(cluster) = word.strip_prefix('-').filter(|cluster| !cluster.is_empty()) {
                arguments.push_cluster(cluster, syntax, &mut words);
            } else {
                arguments.operands.push(word);
                if syntax.short.starts_with('+') {
                    break;
                }
            }
        }

        arguments.operands.extend(words);
        arguments
    }

    fn push_long(&mut self, option: &'a str, syntax: &Syntax, words: &mut impl Iterator<Item = &'a str>) {
        let (given, attached) = match option.split_once('=') {
            Some((given, value)) => (given, Some(value)),
            None => (option, None),
        };

        let (name, takes_value) = syntax.look_up_long(given);
        let value = if takes_value {
            attached.or_else(|| words.next())
        } else {
            attached
        };
        self.options.push((name, value));
    }

    /// Adds the short options in one word, such as `0pi.bak`.
    fn push_cluster(&mut self, mut cluster: &'a str, syntax: &Syntax, words: &mut impl Iterator<Item = &'a str>) {
        while let Some(letter) = cluster.chars().next() {
            let (name, rest) = cluster.split_at(letter.len_utf8());

            let (value, rest) = match syntax.look_up_short(letter) {
                Takes::Nothing => (None, rest),
                Takes::Digits => (None, rest.trim_start_matches(|c: char| c.is_ascii_digit())),
                Takes::Value if rest.is_empty() => (words.next(), ""),
                Takes::Value | Takes::RestOfWord => (Some(rest), ""),
            };
            self.options.push((name, value));
            cluster = rest;
        }
    }

    /// Returns whether any of these options is present. `names` are separated by spaces, as in `-i --in-place`.
    pub(crate) fn has(&self, names: &str) -> bool {
        self.find(names).next().is_some()
    }

    /// Returns whether there are no options other than these.
    pub(crate) fn has_only(&self, names: &str) -> bool {
        self.count(names) == self.options.len()
    }

    /// Counts how often these options are given.
    pub(crate) fn count(&self, names: &str) -> usize {
        self.find(names).count()
    }

    /// Returns the last value of any of these options.
    pub(crate) fn value(&self, names: &str) -> Option<&'a str> {
        self.values(names).last()
    }

    pub(crate) fn values(&self, names: &str) -> impl Iterator<Item = &'a str> {
        self.find(names).flatten()
    }

    fn find(&self, names: &str) -> impl Iterator<Item = Option<&'a str>> {
        let is_wanted = move |given: &str| {
            names
                .split_whitespace()
                .any(|name| name.trim_start_matches('-') == given)
        };
        self.options
            .iter()
            .filter(move |(name, _)| is_wanted(name))
            .map(|(_, value)| *value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYNTAX: Syntax = Syntax::new("e:i::0#", "expression= in-place");

    #[test]
    fn values_are_told_from_operands() {
        for (line, options, operands) in [
            ("-ne x a", "n e=x", "a"),
            ("a -nex b", "n e=x", "a b"),
            ("-0777pi.bak a", "0 p i=.bak", "a"),
            ("-ie a", "i=e", "a"),
            ("-e -i a", "e=-i", "a"),
            ("--expr x --in a --other=1", "expression=x in-place other=1", "a"),
            ("- -- -e", "", "- -e"),
        ] {
            let words: Vec<&str> = line.split(' ').collect();
            let arguments = Arguments::parse(&words, &SYNTAX);

            let describe = |(name, value): &(&str, Option<&str>)| match value {
                Some(value) => format!("{name}={value}"),
                None => (*name).to_owned(),
            };
            let found: Vec<String> = arguments.options.iter().map(describe).collect();
            assert_eq!(found.join(" "), options, "{line}");
            assert_eq!(arguments.operands.join(" "), operands, "{line}");
        }
    }
}
