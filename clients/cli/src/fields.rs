//! The fields that a list can be filtered and sorted by. One table for each kind of object gives both the help, and the
//! conversion of conditions for the API.

/// Filter fields that accept the same values. The help names them together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fields {
    names: &'static [&'static str],
    values: Values,
    hint: Option<&'static str>,
    /// Whether a list can be sorted by them.
    sorts: bool,
}

/// The values of a filter field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Values {
    /// Whatever the API accepts.
    Plain,
    /// The ID or name of another object. The field has the name of that object's kind.
    Reference,
    /// On or off.
    Switch,
    OneOf(&'static [&'static str]),
}

impl Fields {
    pub const ID: Self = Self::plain(&["id"]);
    /// A list with this field can also be sorted by it.
    pub const NAME: Self = Self::plain(&["name"]);

    pub const fn plain(names: &'static [&'static str]) -> Self {
        Self { names, values: Values::Plain, hint: None, sorts: false }
    }

    pub const fn reference(names: &'static [&'static str]) -> Self {
        Self { names, values: Values::Reference, hint: None, sorts: false }
    }

    pub const fn switch(names: &'static [&'static str]) -> Self {
        Self { names, values: Values::Switch, hint: None, sorts: false }
    }

    pub const fn one_of(names: &'static [&'static str], values: &'static [&'static str]) -> Self {
        Self { names, values: Values::OneOf(values), hint: None, sorts: false }
    }

    /// Replaces the description of the values in the help. An empty hint omits it.
    pub const fn hint(self, hint: &'static str) -> Self {
        Self { hint: Some(hint), ..self }
    }

    pub const fn sorts(self) -> Self {
        Self { sorts: true, ..self }
    }

    fn help(&self) -> String {
        let names = enumeration(self.names, "and");
        match (self.hint, self.values) {
            (Some(""), _) | (None, Values::Plain) => names,
            (Some(hint), _) => format!("{names} ({hint})"),
            (None, Values::Reference) => format!("{names} (ID or name)"),
            (None, Values::Switch) => format!("{names} (on or off)"),
            (None, Values::OneOf(values)) => format!("{names} ({})", enumeration(values, "or")),
        }
    }
}

/// The values of the field with this name, if there is one.
pub(crate) fn values_of(fields: &[Fields], name: &str) -> Option<Values> {
    fields.iter().find(|fields| fields.names.contains(&name)).map(|fields| fields.values)
}

/// The paragraph of the help about `--filter`.
pub(crate) fn filter_help(fields: &[Fields]) -> String {
    format!("Filter fields: {}", fields.iter().map(Fields::help).collect::<Vec<_>>().join(", "))
}

/// The paragraphs of the help about `--filter` and `--sort`.
pub(crate) fn list_help(fields: &[Fields]) -> String {
    let sort = if values_of(fields, "name").is_some() { "Sort fields: id, name" } else { "Sort field: id" };
    let others: String =
        fields.iter().filter(|fields| fields.sorts).flat_map(|fields| fields.names).flat_map(|name| [", ", name]).collect();
    format!("{}\n\n{sort}{others}", filter_help(fields))
}

/// For example `a, b or c`.
fn enumeration(words: &[&str], conjunction: &str) -> String {
    match words {
        [others @ .., last] if !others.is_empty() => format!("{} {conjunction} {last}", others.join(", ")),
        _ => words.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_describes_the_values_of_each_field() {
        let fields = [
            Fields::ID,
            Fields::reference(&["site", "server"]),
            Fields::one_of(&["state"], &["new", "active", "old"]),
            Fields::switch(&["open"]),
            Fields::switch(&["muted"]).hint(""),
            Fields::plain(&["kind"]).hint("of the task"),
        ];
        let filter = "id, site and server (ID or name), state (new, active or old), open (on or off), muted, kind (of the task)";
        assert_eq!(list_help(&fields), format!("Filter fields: {filter}\n\nSort field: id"));
        assert_eq!(list_help(&[Fields::ID, Fields::NAME]), "Filter fields: id, name\n\nSort fields: id, name");
    }
}
