//! A namespace's additional directories. Several shared Redis servers can each have a namespace of the same name, and
//! this host remembers each one in a directory of its own.

use std::path::Path;

use agentcoord_core::Result;
use agentcoord_core::ids::Id;

use crate::ipc::file_lock;
use crate::namespace::Namespace;
use crate::{layout, open};

#[doc(hidden)]
impl Namespace {
    /// Returns whether this is an additional directory, rather than the one that [`Namespace::open`] opens.
    #[must_use]
    pub fn is_additional(&self) -> bool {
        self.directory_name() != self.name()
    }

    /// Opens all of the namespace's additional directories.
    pub fn open_additional(&self) -> Result<Vec<Self>> {
        let prefix = layout::additional_prefix(self.name());
        let siblings = open::list_directory(self.parent_directory())?;

        siblings
            .iter()
            .filter_map(|path| path.file_name()?.to_str())
            .filter(|name| name.starts_with(&prefix))
            .map(|name| Self::open_files(self.name(), self.files().additional(name)))
            .collect()
    }

    /// Creates an additional directory for the server at `url`, which must not contain a password.
    pub fn create_additional(&self, url: &str) -> Result<Self> {
        let directory_name = layout::additional_prefix(self.name()) + &Id::random().as_str()[..8];
        let created = Self::open_files(self.name(), self.files().additional(&directory_name))?;

        // This may be another address of the same server, whose history must still be kept.
        if let Some(retention) = self.retention()? {
            created.save_retention(&retention)?;
        }
        created.save_redis_url(url)?;
        Ok(created)
    }

    /// Opens the directory on which [`Namespace::make_current`] was last called, if it still exists.
    pub fn open_current(&self) -> Result<Option<Self>> {
        let Some(current) = open::read_text(&self.files().current)? else {
            return Ok(None);
        };
        if current == self.directory_name() {
            return Ok(Some(self.clone()));
        }

        let mut others = self.open_additional()?.into_iter();
        Ok(others.find(|other| other.directory_name() == current))
    }

    /// Makes this the directory for processes that aren't given a URL. Returns false if it already was.
    pub fn make_current(&self) -> Result<bool> {
        let name = self.directory_name();
        if open::read_text(&self.files().current)?.as_ref() == Some(&name) {
            return Ok(false);
        }

        // Two threads would write to the same temporary file.
        let _lock = file_lock::lock_directory(self.parent_directory())?;
        open::replace(&self.files().current, &name)?;
        Ok(true)
    }

    fn parent_directory(&self) -> &Path {
        self.directory().parent().unwrap_or(self.directory())
    }

    fn directory_name(&self) -> String {
        let name = self.directory().file_name().unwrap_or_default();
        name.to_string_lossy().into_owned()
    }
}
