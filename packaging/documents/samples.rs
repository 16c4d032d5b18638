//! The files that list all configuration keys: the table in `docs/configuration.md`, the example file and the package's
//! configuration file.

use keyviz_fanout::config::{KEYS, Key};

use crate::file::{capitalized, default_toml, kind, meaning, tables};

/// Maximum length of a comment line, in characters.
const WIDTH: usize = 120;

/// A configuration file with a comment for each key.
pub(crate) struct Sample {
    /// The path in the repository.
    pub(crate) path: &'static str,
    head: &'static str,
    /// Values that the file sets, by key.
    set: &'static [(&'static str, &'static str)],
    /// Whether all other keys are commented out.
    comments_out_defaults: bool,
}

pub(crate) const EXAMPLE: Sample = Sample {
    path: "config.toml.example",
    head: r#"# keyviz-fanout: every key, with its default unless a comment says otherwise. The daemon applies an edit within two
# seconds, except for keys marked "Restart". It ignores a file with a mistake: `keyviz-fanout status` and the log say what
# is wrong. To check a file before you use it, run `keyviz-fanout check FILE`.
#
# Relative paths start at the folder of this file. Durations and sizes need a unit ("500ms", "1m 30s", "64MiB", "1500kB").
"#,
    set: &[("local.source", "\"http\""), ("local.url", "\"http://127.0.0.1:8080\"")],
    comments_out_defaults: false,
};

pub(crate) const PACKAGED: Sample = Sample {
    path: "packaging/deb/config.toml",
    head: r#"# keyviz-fanout: `sudo keyviz-fanout init --write` fits this file to the node on this host. By hand, correct local.url and
# membership.raft below, and name the cluster's key in auth.signing_key_file: the history needs it. Then run
# `systemctl reload keyviz-fanout`, which fails if the file has a mistake.
#
# A key that is commented out has the value shown. The daemon applies an edit within two seconds, except for keys marked
# "Restart". It ignores a file with a mistake: `systemctl status keyviz-fanout`, `keyviz-fanout status` and the journal say
# what is wrong. To check a file before you use it, run `keyviz-fanout check FILE`.
#
# Relative paths start at the folder of this file. Durations and sizes need a unit ("500ms", "1m 30s", "64MiB", "1500kB").
# See also keyviz-fanout.toml(5).
"#,
    set: &[
        ("server.control_socket", "\"/run/keyviz-fanout/control.sock\""),
        ("local.source", "\"http\""),
        ("local.url", "\"http://127.0.0.1:8080\""),
        ("fanout.peers", "[]"),
        ("membership.raft", "[\"auto\"]"),
        ("node_metrics.url", "\"http://127.0.0.1:9090/metrics\""),
        ("history.dir", "\"/var/lib/keyviz-fanout\""),
    ],
    comments_out_defaults: true,
};

impl Sample {
    pub(crate) fn render(&self) -> String {
        let tables = tables().map(|keys| {
            let entries: String = keys.iter().map(|key| self.entry(key)).collect();
            format!("\n[{}]\n{entries}", keys[0].parts().0)
        });
        [self.head.to_owned()].into_iter().chain(tables).collect()
    }

    fn entry(&self, key: &Key) -> String {
        let default = default_toml(key);
        let set = self.set.iter().find(|(name, _)| *name == key.name).map(|(_, value)| *value);
        let value = set.unwrap_or(&default);
        let bounds = key.bounds();
        let bounds = if bounds.is_empty() { bounds } else { format!(" {}.", capitalized(&bounds)) };
        let other = if value == default { String::new() } else { format!(" Default: {default}.") };
        let comment = format!("{}{bounds}{other}", meaning(key, "Restart."));
        let prefix = if set.is_none() && self.comments_out_defaults { "#" } else { "" };
        format!("{}{prefix}{} = {value}\n", comment_lines(&comment), key.parts().1)
    }
}

/// The table in `docs/configuration.md`.
pub(crate) fn table() -> String {
    let rows = KEYS.iter().map(|key| {
        format!("| `{}` | `{}` | {} | {} |\n", key.name, default_toml(key), kind(key), meaning(key, "*Restart.*"))
    });
    ["| key | default | type, bounds | meaning |\n|---|---|---|---|\n".to_owned()].into_iter().chain(rows).collect()
}

/// Formats a text as comment lines of at most `WIDTH` characters.
fn comment_lines(text: &str) -> String {
    let mut lines = vec!["#".to_owned()];
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= WIDTH => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(format!("# {word}")),
        }
    }
    lines.join("\n") + "\n"
}
