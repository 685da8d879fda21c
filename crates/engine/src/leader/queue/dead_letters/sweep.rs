//! A *sweep* tries all waiting letters of a queue again, oldest first, after their routes have
//! changed. No letter passes the sweep, so a new target gets the letters in order.

use tanda_model::dead_letter::relay::RouteVersion;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sweep {
    /// The letters before `next_position` have been tried on these routes.
    pub(super) routes: RouteVersion,
    /// `None` if no sweep runs.
    pub(super) next_position: Option<u64>,
    /// Counts the starts, so that the answer to an earlier sweep does not advance this one.
    starts: u32,
}

impl Sweep {
    pub(crate) const fn is_running(self) -> bool {
        self.next_position.is_some()
    }

    pub(super) fn has_passed(self, position: u64) -> bool {
        self.next_position.is_none_or(|next| position < next)
    }

    pub(crate) const fn on_routes_changed(&mut self, routes: RouteVersion) {
        self.routes = routes;
        self.start();
    }

    pub(super) const fn start(&mut self) {
        self.next_position = Some(0);
        self.starts = self.starts.wrapping_add(1);
    }

    /// Call if no waiting letter needs these routes.
    pub(crate) const fn skip_to(&mut self, routes: RouteVersion) {
        self.routes = routes;
        self.next_position = None;
    }
}
