//! Properties of a kind of API objects that commands use to list, show and find them.

use std::fmt::Display;

use serde::{Serialize, de::DeserializeOwned};

use crate::fields::Fields;

/// A kind of API objects, for instance sites.
pub(crate) trait ApiObject: Serialize + DeserializeOwned {
    /// The singular, for instance `store point`.
    const NOUN: &'static str;
    /// The name of the kind in the API, for instance `store_point`.
    const KIND: &'static str = Self::NOUN;
    /// The path below `/api/v1/`.
    const PATH: &'static str;
    /// The command that lists the objects.
    const LIST: &'static str;
    /// The command that shows one object, if there is one.
    const SHOW: Option<&'static str> = None;
    /// The headings of the table.
    const HEADING: &'static [&'static str];
    /// The field with the object's name, if the API can filter by it.
    const NAME_FIELD: Option<&'static str>;
    /// The filter fields, in the order of the help.
    const FIELDS: &'static [Fields];

    /// The command line arguments that refer to such an object.
    const ARGUMENTS: &'static [&'static str] = &[Self::KIND];

    /// The columns that a narrow table omits, in this order.
    const OPTIONAL_COLUMNS: &'static [&'static str] = &[];

    /// The column with the ID of another object, to which a table adds the name.
    const REFERENCE_COLUMN: Option<(usize, Referenced)> = None;

    /// Whether the list requests the observed state.
    const IS_OBSERVED: bool = false;

    fn id(&self) -> u64;
    fn name(&self) -> &str;

    /// The ETag, if the object can be edited.
    fn etag(&self) -> Option<&str> {
        None
    }

    /// Whether the object is the record of a removed one. Another object may have its name.
    fn is_removed(&self) -> bool {
        false
    }

    /// The path of the object below `/api/v1/`.
    fn api_path(&self) -> String {
        format!("{}/{}", Self::PATH, self.id())
    }

    /// The row of the table.
    fn row(&self) -> Vec<String>;
    /// All values to show for a single object.
    fn details(&self) -> Vec<(&'static str, String)>;

    /// Where the object is, to distinguish it from others with the same name.
    fn location(&self) -> Option<String> {
        None
    }

    /// Why cells of its row are [`UNKNOWN`](crate::output::UNKNOWN), if any are.
    fn unknown_reason(&self) -> Option<String> {
        None
    }

    /// The object in a sentence, for instance `site “West”`.
    fn described(&self) -> String {
        match self.name() {
            "" => format!("{} {}", Self::NOUN, self.id()),
            name => bursar_wire::objects::in_sentence(Self::NOUN, self.id(), name),
        }
    }
}

/// The kind of object that a column refers to.
#[derive(Clone, Copy)]
pub(crate) enum Referenced {
    Site,
    DeviceGroup,
}

/// The facts about a kind of API objects that are needed where only its name is known.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObjectKind {
    /// The name of the kind in the API.
    pub name: &'static str,
    pub path: &'static str,
    /// The command that lists the objects.
    pub list: &'static str,
    show: Option<&'static str>,
    pub name_field: Option<&'static str>,
    pub arguments: &'static [&'static str],
}

impl ObjectKind {
    pub const fn of<N: ApiObject>() -> Self {
        Self { name: N::KIND, path: N::PATH, list: N::LIST, show: N::SHOW, name_field: N::NAME_FIELD, arguments: N::ARGUMENTS }
    }

    /// The command that shows this object, or the list if there is no such command.
    pub fn show_command(&self, reference: impl Display) -> String {
        self.show.map_or_else(|| self.list.to_owned(), |show| format!("{show} {reference}"))
    }
}

/// An API object with its observed state, or with the reason why that is unknown. ID, name and path are those of the object.
pub(crate) trait ObservedObject: Serialize + DeserializeOwned {
    type Object: ApiObject;
    /// The headings of the table of the object, with USED and FREE added.
    const COLUMNS: &'static [&'static str];
    /// The columns that a narrow table omits, in this order.
    const OPTIONAL_COLUMNS: &'static [&'static str];
    /// The index of the column USED. FREE follows it.
    const USED_COLUMN: usize;

    fn object(&self) -> &Self::Object;
    /// The cells of USED and FREE.
    fn usage_cells(&self) -> [String; 2];
    /// The observed values to show for a single object.
    fn observed_details(&self) -> Vec<(&'static str, String)>;
    /// Why its cells are [`UNKNOWN`](crate::output::UNKNOWN), if any are.
    fn unobserved_reason(&self) -> Option<String>;
}

impl<O: ObservedObject> ApiObject for O {
    const NOUN: &'static str = O::Object::NOUN;
    const KIND: &'static str = O::Object::KIND;
    const PATH: &'static str = O::Object::PATH;
    const LIST: &'static str = O::Object::LIST;
    const SHOW: Option<&'static str> = O::Object::SHOW;
    const HEADING: &'static [&'static str] = O::COLUMNS;
    const NAME_FIELD: Option<&'static str> = O::Object::NAME_FIELD;
    const ARGUMENTS: &'static [&'static str] = O::Object::ARGUMENTS;
    const FIELDS: &'static [Fields] = O::Object::FIELDS;
    const OPTIONAL_COLUMNS: &'static [&'static str] = O::OPTIONAL_COLUMNS;
    const IS_OBSERVED: bool = true;

    fn id(&self) -> u64 {
        self.object().id()
    }

    fn name(&self) -> &str {
        self.object().name()
    }

    fn etag(&self) -> Option<&str> {
        self.object().etag()
    }

    fn row(&self) -> Vec<String> {
        let mut row = self.object().row();
        row.splice(O::USED_COLUMN..O::USED_COLUMN, self.usage_cells());
        row
    }

    fn details(&self) -> Vec<(&'static str, String)> {
        self.object().details().into_iter().chain(self.observed_details()).collect()
    }

    fn location(&self) -> Option<String> {
        self.object().location()
    }

    fn unknown_reason(&self) -> Option<String> {
        self.unobserved_reason()
    }
}
