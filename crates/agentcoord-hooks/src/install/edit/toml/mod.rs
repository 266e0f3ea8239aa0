//! Edits TOML configuration files.
//!
//! `toml_edit` normalises line endings and drops a byte order mark when it prints a document, so we only use it to parse.
//! Its spans say where our part is, however it has been reformatted, and we splice the original text there.

mod server;
mod setting;
mod syntax;

pub(in crate::install) use self::server::TomlServer;
pub(in crate::install) use self::setting::CommandSetting;

/// Users' files in a variety of layouts.
#[cfg(test)]
const SAMPLE_FILES: [&str; 13] = [
    "a = 1",
    "a = 1\n",
    "a = 1\n  ",
    "\n\n",
    "# only a comment",
    "z = 'single' # mine\n\"a\"   = 0x10\n\n[b]\n\tc = 2\n\n# last\n",
    "\r\n[b]\r\nc = 2\r\n",
    "a = 1\r\nb = 2\nc = 3\r\n",
    "a = 1\r\nb = 2",
    "\u{feff}",
    "\u{feff}a = \"ö\"\r\n",
    "\u{feff}# first\n[b]",
    "a = '''\n[mcp_servers.agentcoord]\ncheck = \"make test\"\n'''\n",
];
