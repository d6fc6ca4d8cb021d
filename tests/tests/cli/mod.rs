//! Tests of the command line's input, output and errors.

mod atomicity;
mod errors;
mod input;
