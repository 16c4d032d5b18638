//! Edits of the configuration file: a valid edit takes effect, an invalid one is refused and changes nothing.

#![expect(clippy::print_stdout, reason = "the output says how long edits took")]

mod arrival;
mod edge_cases;
mod fake_systemd;
pub(crate) mod fault;
mod generations;
mod in_use;
mod keys;
mod load;
mod many_edits;
mod polling;
mod results;
mod secrets;
mod setup;
mod socket;
mod systemd;
mod tokens;
mod write_methods;
