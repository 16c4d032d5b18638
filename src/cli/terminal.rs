//! The size of the terminal, and whether it has colours.

use std::{
    ffi::OsString,
    io::{self, IsTerminal},
};

use terminal_size::{Height, Width, terminal_size};

use super::{environment, view};

/// Terminal columns. If there is no terminal, `other`.
pub(super) fn width(other: u16) -> u16 {
    terminal_size().map_or(other, |(Width(width), _)| width)
}

/// For a picture that fills the terminal.
pub(super) fn picture_options() -> view::heatmap::Options {
    let other = view::heatmap::Options::default();
    let (Width(width), Height(height)) = terminal_size().unwrap_or((Width(other.width), Height(other.height)));
    view::heatmap::Options { width, height, colour: io::stdout().is_terminal() && has_colours(environment) }
}

/// Whether the terminal supports colours, and the user has not disabled them with `$NO_COLOR`.
fn has_colours(env: impl Fn(&str) -> Option<OsString>) -> bool {
    let is_set = |name| env(name).is_some_and(|value| !value.is_empty());
    !is_set("NO_COLOR") && is_set("TERM") && env("TERM").is_some_and(|term| term != "dumb")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_depend_on_the_terminal_and_no_color() {
        let colours = |term: &str, no_color: &str| {
            has_colours(|name| Some(if name == "TERM" { term.into() } else { no_color.into() }))
        };
        assert!(colours("xterm-256color", "") && colours("tmux", ""));
        assert!(!colours("dumb", "") && !colours("", "") && !colours("xterm-256color", "1"));
        assert!(!has_colours(|_| None));
    }
}
