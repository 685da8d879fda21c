//! Size classes separate messages that exceed some consumers' frame size.
//!
//! Only encoding shows whether a message fits, so the session reports an oversized one. It then
//! moves to a lane of its size class, alongside the regular lane for its key and priority. Each
//! size class has its own ring, which consumers with small frames skip entirely. No message is
//! tried twice with the same limit, and queues without oversized messages pay nothing.

use tanda_model::FrameLimit;

/// Maximum size classes per queue; messages beyond them are treated as fitting no frame.
const SIZE_CLASSES_MAX: usize = 32;

/// Per protocol, the largest frame size that a message exceeded; 0 = none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SizeClass {
    amqp: u32,
    fire: u32,
    amaquet: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Used {
    size_class: SizeClass,
    /// Lanes in this class; 0 = unused.
    lanes: u32,
    /// Messages in this class, in any state.
    messages: u64,
}

/// The size classes in use, numbered from 1. Class 0 has not exceeded any frame size.
#[derive(Debug, Default)]
pub(super) struct SizeClasses {
    used: Vec<Used>,
}

impl SizeClass {
    const LARGEST: Self = Self {
        amqp: u32::MAX,
        fire: u32::MAX,
        amaquet: true,
    };

    const fn fits(self, limit: FrameLimit) -> bool {
        match limit {
            FrameLimit::None => true,
            FrameLimit::Amqp(bytes) => bytes > self.amqp,
            FrameLimit::Fire(bytes) => bytes > self.fire,
            FrameLimit::Amaquet => !self.amaquet,
        }
    }

    fn over(self, limit: FrameLimit) -> Self {
        match limit {
            FrameLimit::None => self,
            FrameLimit::Amaquet => Self {
                amaquet: true,
                ..self
            },
            FrameLimit::Amqp(bytes) => Self {
                amqp: self.amqp.max(bytes),
                ..self
            },
            FrameLimit::Fire(bytes) => Self {
                fire: self.fire.max(bytes),
                ..self
            },
        }
    }
}

impl SizeClasses {
    /// Whether no message is known to be oversized.
    #[inline]
    pub(super) const fn is_empty(&self) -> bool {
        self.used.is_empty()
    }

    fn at(&self, number: u8) -> SizeClass {
        let index = usize::from(number).checked_sub(1);
        let used = index.and_then(|index| self.used.get(index));
        used.map_or_else(SizeClass::default, |used| used.size_class)
    }

    fn used_mut(&mut self, number: u8) -> Option<&mut Used> {
        let index = usize::from(number).checked_sub(1)?;
        self.used.get_mut(index)
    }

    /// Whether a class fits `limit`, as far as is known.
    pub(super) fn fits(&self, number: u8, limit: FrameLimit) -> bool {
        number == 0 || self.at(number).fits(limit)
    }

    /// The class for a message of class `number` that also exceeded `limit`.
    pub(super) fn over(&mut self, number: u8, limit: FrameLimit) -> u8 {
        let wanted = self.at(number).over(limit);
        if wanted == SizeClass::default() {
            return number;
        }
        let found = |wanted: SizeClass, used: &[Used]| {
            used.iter()
                .position(|it| it.lanes > 0 && it.size_class == wanted)
        };
        let index = found(wanted, &self.used).or_else(|| self.add(wanted));
        let index = index.or_else(|| found(SizeClass::LARGEST, &self.used));
        index.map_or(number, number_of)
    }

    /// The last slot is a catch-all that fits no frame.
    fn add(&mut self, size_class: SizeClass) -> Option<usize> {
        let free = self.used.iter().position(|it| it.lanes == 0);
        let index = free.unwrap_or(self.used.len());
        if index >= SIZE_CLASSES_MAX {
            return None;
        }
        let is_last = index + 1 == SIZE_CLASSES_MAX;
        let used = Used {
            size_class: if is_last {
                SizeClass::LARGEST
            } else {
                size_class
            },
            ..Used::default()
        };
        match self.used.get_mut(index) {
            Some(location) => *location = used,
            None => self.used.push(used),
        }
        Some(index)
    }

    pub(super) fn add_lane(&mut self, number: u8) {
        if let Some(used) = self.used_mut(number) {
            used.lanes += 1;
        }
    }

    pub(super) fn add_message(&mut self, number: u8) {
        if let Some(used) = self.used_mut(number) {
            used.messages += 1;
        }
    }

    pub(super) fn remove_message(&mut self, number: u8) {
        if let Some(used) = self.used_mut(number) {
            used.messages -= 1;
        }
    }

    /// Uncounts a lane; the last one frees its class.
    pub(super) fn remove_lane(&mut self, number: u8) {
        if let Some(used) = self.used_mut(number) {
            used.lanes -= 1;
        }
        while self.used.pop_if(|it| it.lanes == 0).is_some() {}
        if self.used.is_empty() {
            self.used = Vec::new();
        }
    }

    /// The classes in use, with their message counts.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u8, u64)> {
        let used = self.used.iter().enumerate().filter(|(_, it)| it.lanes > 0);
        used.map(|(index, it)| (number_of(index), it.messages))
    }
}

fn number_of(index: usize) -> u8 {
    u8::try_from(index + 1).unwrap_or(u8::MAX)
}

const _: () = assert!(
    SIZE_CLASSES_MAX < 255,
    "class numbers are bytes, and 0 is reserved"
);

#[cfg(test)]
mod tests {
    use super::*;

    fn fits(size_classes: &SizeClasses, number: u8, limits: [FrameLimit; 3]) -> [bool; 3] {
        limits.map(|limit| size_classes.fits(number, limit))
    }

    fn add(size_classes: &mut SizeClasses, from: u8, limit: FrameLimit) -> u8 {
        let number = size_classes.over(from, limit);
        size_classes.add_lane(number);
        number
    }

    #[test]
    fn an_oversized_message_fits_no_smaller_frame_of_that_protocol() {
        let mut size_classes = SizeClasses::default();
        assert!(size_classes.is_empty());
        let small = add(&mut size_classes, 0, FrameLimit::Amqp(4096));
        let limits = [
            FrameLimit::Amqp(4096),
            FrameLimit::Amqp(8192),
            FrameLimit::Fire(1),
        ];
        assert_eq!(fits(&size_classes, 0, limits), [true; 3]);
        assert_eq!(fits(&size_classes, small, limits), [false, true, true]);
        let both = add(&mut size_classes, small, FrameLimit::Fire(1));
        assert_eq!(fits(&size_classes, both, limits), [false, true, false]);
        assert_eq!(size_classes.over(0, FrameLimit::Amqp(4096)), small);
        assert!(size_classes.fits(both, FrameLimit::None));
    }

    #[test]
    fn size_classes_are_freed_with_their_lanes() {
        let mut size_classes = SizeClasses::default();
        let a = add(&mut size_classes, 0, FrameLimit::Amqp(1));
        let b = add(&mut size_classes, 0, FrameLimit::Amqp(2));
        size_classes.remove_lane(a);
        assert_eq!(size_classes.iter().collect::<Vec<_>>(), [(b, 0)]);
        assert_eq!(add(&mut size_classes, 0, FrameLimit::Fire(3)), a);
        size_classes.remove_lane(a);
        size_classes.remove_lane(b);
        assert!(size_classes.is_empty());
    }

    #[test]
    fn excess_size_classes_fit_no_frame() {
        let mut size_classes = SizeClasses::default();
        for bytes in 1..1000 {
            let number = add(&mut size_classes, 0, FrameLimit::Amqp(bytes));
            assert!(!size_classes.fits(number, FrameLimit::Amqp(bytes)));
            let is_over = bytes as usize >= SIZE_CLASSES_MAX;
            assert_eq!(size_classes.fits(number, FrameLimit::Amqp(2000)), !is_over);
        }
        assert_eq!(size_classes.iter().count(), SIZE_CLASSES_MAX);
    }
}
