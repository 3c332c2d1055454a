//! Follows the damage that a history has done, to tell a loss that no program could avoid from one that is a bug.

use crate::data_path::{history::Side, model::Objects};

#[derive(Default)]
pub struct Risks {
    /// The objects that may be damaged, by their side.
    harmed: [Objects; 2],
    /// Those that were damaged while the other copy could not protect them.
    pub endangered: Objects,
    pub has_older_disk: bool,
}

impl Risks {
    pub const fn harmed(&self, side: Side) -> Objects {
        self.harmed[side as usize]
    }

    pub fn has_damage(&self) -> bool {
        self.has_older_disk || !(self.harmed(Side::Home) | self.harmed(Side::Mirror)).is_empty()
    }

    /// `intact` are the objects that have an intact file on the other side.
    pub fn harm(&mut self, side: Side, objects: Objects, intact: Objects) {
        self.harmed[side as usize] |= objects;
        self.endangered |= objects - (intact - self.harmed(side.other()));
    }

    pub fn heal(&mut self, side: Side) {
        self.harmed[side as usize] = Objects::NONE;
        if side == Side::Home {
            self.endangered = Objects::NONE;
        }
    }

    /// Returns the harm of the former home.
    pub fn promote(&mut self) -> Objects {
        let [home, mirror] = self.harmed;
        self.harmed = [mirror, Objects::NONE];
        self.endangered = mirror;
        home
    }
}
