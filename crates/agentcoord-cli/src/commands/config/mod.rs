//! `config`: settings and where each comes from.

mod show;

super::noun! {
    show;
    /// What to do with settings.
    enum Verb {
        /// List all settings and where each one comes from
        Show(show),
    }
}
