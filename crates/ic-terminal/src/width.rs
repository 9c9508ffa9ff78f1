//! The number of columns that the screens use.
//!
//! The width is thread-local instead of a parameter, because nearly every function here would only pass it on.

use std::cell::Cell;

/// The number of columns that the screens use, unless the terminal has fewer.
pub const WIDTH: usize = 80;
/// The least number of columns. A narrower terminal breaks the lines itself.
const MIN_WIDTH: usize = 40;

thread_local! {
    static COLUMNS: Cell<usize> = const { Cell::new(WIDTH) };
}

/// Sets the width of the terminal for the screens that this thread makes.
pub fn set_width(columns: usize) {
    COLUMNS.set(columns.clamp(MIN_WIDTH, WIDTH));
}

/// Returns the number of columns that a screen may use.
pub fn width() -> usize {
    COLUMNS.get()
}
