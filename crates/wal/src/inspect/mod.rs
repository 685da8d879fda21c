//! Read-only inspection of a possibly damaged log, for reports, checks and salvage.
//!
//! This module does not decide whether the broker would accept the log. [`crate::Log::open`] does,
//! and [`Overlay`] runs it without modifying the disk.
//!
//! - [`Survey::of`] reads all files once and reports their contents.
//! - [`Survey::replay`] visits the records of all intact batches, in order.
//! - [`Survey::reader`] reads bytes at a position if their batch is intact.

mod assess;
mod chain;
mod file;
mod inventory;
mod overlay;
mod report;
mod survey;

pub use overlay::{Overlay, OverlayFile};
pub use report::{BatchReport, Fault, FileReport, FileState, SegmentReport};
pub use survey::{Survey, SurveyReader};
