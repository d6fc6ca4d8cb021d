//! The output of the demo.

/// Callback that receives each line of the demo's output.
pub type Say<'a> = &'a mut dyn FnMut(&str);
