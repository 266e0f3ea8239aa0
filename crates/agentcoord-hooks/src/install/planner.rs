//! What becomes of the configuration files. A file that cannot be changed stops no other.

use std::fs::Permissions;
use std::io::Write;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use agentcoord::Workspace;
use agentcoord::settings::{Key, REPOSITORY_FILE};
use agentcoord_system::files;
use serde::Serialize;

use super::git_hook::{self, GitHook};
use super::json::{self, Part};
use super::{check, toml};
use crate::programs::{Hooks, Program, SHELL, Servers};

/// What happens to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Change {
    Create,
    Extend,
    Remove,
    None,
}

/// A configuration file, and what it becomes.
#[derive(Debug, Serialize)]
pub(super) struct Step {
    pub(super) file: String,
    pub(super) change: Change,
    /// The programs that read it.
    pub(super) programs: Vec<&'static str>,
    /// What they run because of it.
    pub(super) commands: Vec<String>,
    /// What a person must do then.
    pub(super) next: Vec<String>,
    #[serde(skip)]
    path: PathBuf,
    /// The text when the change was planned.
    #[serde(skip)]
    old: Option<String>,
    /// The new text; none: there is no file.
    #[serde(skip)]
    text: Option<String>,
}

/// A file that a person must change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Missing {
    pub(super) file: String,
    /// The program that reads it.
    pub(super) program: &'static str,
    /// Why it was not changed, and what to do.
    pub(super) why: String,
}

/// The changes of all files. Several programs can read the same one.
pub(super) struct Plan {
    workspace: Workspace,
    removes: bool,
    pub(super) files: Vec<Step>,
    pub(super) missing: Vec<Missing>,
}

impl Plan {
    pub(super) fn new(workspace: Workspace, removes: bool) -> Self {
        Self {
            workspace,
            removes,
            files: Vec::new(),
            missing: Vec::new(),
        }
    }

    /// Plans the hooks and the MCP server of a program.
    pub(super) fn program(&mut self, program: &'static Program) {
        match program.hooks {
            Hooks::Json { .. } => self.hooks(program),
            Hooks::Files(files) => files.iter().for_each(|(file, text)| self.own(program, file, text)),
        }
        let (reader, command) = (program.title, "agentcoord mcp");
        match program.servers {
            None => {}
            Some(Servers::Json { files, key, server }) => {
                let parts = Part::server(key, server);
                let add = |text: Option<&str>| json::add(text, &parts);
                for file in self.used(files) {
                    self.change(file, reader, command, add, |text| json::remove(text, &parts));
                }
            }
            Some(Servers::Toml { file }) => drop(self.change(file, reader, command, toml::add, toml::remove)),
        }
    }

    /// Returns which names of a file count. The program merges all of them, so one that exists is used.
    fn used(&self, names: &'static [&'static str]) -> Vec<&'static str> {
        if self.removes {
            return names.to_vec();
        }
        let text = |name: &str| read(&self.workspace.root.join(name)).ok();
        let has_server = |name: &&&str| text(name).is_some_and(|text| text.contains("agentcoord"));
        let found = names
            .iter()
            .find(has_server)
            .or_else(|| names.iter().find(|name| text(name).is_some()));
        found.or(names.first()).copied().into_iter().collect()
    }

    /// Plans hooks in a file of JSON.
    fn hooks(&mut self, program: &'static Program) {
        let Hooks::Json { file, start, rival, .. } = program.hooks else {
            return;
        };
        let (parts, removes) = (Part::hooks(program), self.removes);
        if let Some((rival, key)) = rival.filter(|_| !removes)
            && let Ok(text) = read(&self.workspace.root.join(rival))
            && text.parse::<::toml::Table>().is_ok_and(|table| table.contains_key(key))
        {
            let title = program.title;
            let why = format!("{rival} has hooks too, and {title} reads only one of the two files; move them here");
            return self.miss(file, title, why);
        }
        let add = |text: Option<&str>| {
            json::add(
                text.map(|text| json::for_either(text, program)).as_deref().or(start),
                &parts,
            )
        };
        let remove = |text: &str| Ok(json::remove(text, &parts)?.filter(|left| Some(left.as_str()) != start));
        if let Some(step) = self.change(file, program.title, &program.call(), add, remove) {
            step.advise(program, removes);
        }
    }

    /// Plans a file that belongs to the hook of a program alone.
    fn own(&mut self, program: &'static Program, file: &str, text: &str) {
        let text = text
            .replace("$CALL", &program.command_line(""))
            .replace("$BARE", &program.call());
        let text = text.replace("$TURN", &program.command_line(SHELL));
        let is_ours = |found: &str| found == text || found.contains("agentcoord");
        let add = |found: Option<&str>| match found {
            Some(found) if !is_ours(found) => Err(format!("it exists already; let it run `{}` too", program.call())),
            // Git for Windows changes the line ends of a committed file.
            Some(found) if found.lines().eq(text.lines()) && !text.starts_with("#!") => Ok(found.to_owned()),
            _ => Ok(text.clone()),
        };
        let remove = |found: &str| Ok(Some(found.to_owned()).filter(|found| !is_ours(found)));
        let removes = self.removes;
        if let Some(step) = self.change(file, program.title, &program.call(), add, remove) {
            step.advise(program, removes);
        }
    }

    /// Plans git's hook, except where git does not work.
    pub(super) fn git(&mut self) {
        let Some(hook) = GitHook::of(&self.workspace) else {
            return;
        };
        let root = self.workspace.root.clone();
        let name = |path: &Path| {
            path.strip_prefix(&root)
                .unwrap_or(path)
                .to_string_lossy()
                .replace(MAIN_SEPARATOR, "/")
        };
        if let Some(why) = hook.obstacle().filter(|_| !self.removes) {
            return self.miss(&name(&hook.script), "git", why);
        }
        for file in hook.files(self.removes) {
            self.change(&name(&file), "git", git_hook::CALL, git_hook::add, git_hook::remove);
        }
    }

    /// Plans the setting `check` or `setup`.
    pub(super) fn command(&mut self, key: Key, command: &str) {
        let remove = |text: &str| Ok(check::remove(text, key, command));
        self.change(
            REPOSITORY_FILE,
            "agentcoord try",
            command,
            |text| check::add(text, key, command),
            remove,
        );
    }

    /// Changes the planned text of a file, because of which a program runs a command. Returns none when there is nothing to
    /// remove, and when it is not possible, which it notes.
    fn change(
        &mut self,
        file: &str,
        program: &'static str,
        command: &str,
        add: impl Fn(Option<&str>) -> Result<String, String>,
        remove: impl Fn(&str) -> Result<Option<String>, String>,
    ) -> Option<&mut Step> {
        let text = std::fs::read_to_string(self.workspace.root.join(file));
        // A file without the name has nothing to remove, and need not be valid.
        if self.removes && !text.is_ok_and(|text| text.contains("agentcoord")) {
            return None;
        }
        match self.changed(file, add, remove) {
            Ok(at) => {
                let step = &mut self.files[at];
                step.note(program, command);
                Some(step)
            }
            Err(why) => {
                // `changed` may have added a step that no program needs.
                self.files.retain(|step| !step.programs.is_empty());
                self.miss(file, program, why);
                None
            }
        }
    }

    fn changed(
        &mut self,
        file: &str,
        add: impl Fn(Option<&str>) -> Result<String, String>,
        remove: impl Fn(&str) -> Result<Option<String>, String>,
    ) -> Result<usize, String> {
        // The path may lead out of the repository through a link.
        let path = self.workspace.within(&self.workspace.root.join(file));
        let path = path.ok_or("it lies outside of the repository")?;
        let at = match self.files.iter().position(|step| step.path == path) {
            Some(at) => at,
            None => {
                self.files.push(Step::of(file, path)?);
                self.files.len() - 1
            }
        };
        let step = &mut self.files[at];
        step.text = match (&step.text, self.removes) {
            (None, true) => None,
            (Some(text), true) => remove(text)?,
            (text, false) => Some(add(text.as_deref())?),
        };
        step.change = match (&step.old, &step.text) {
            (old, text) if old == text => Change::None,
            _ if self.removes => Change::Remove,
            (None, _) => Change::Create,
            _ => Change::Extend,
        };
        Ok(at)
    }

    pub(super) fn settings(&mut self) -> Option<&mut Step> {
        self.files
            .iter_mut()
            .find(|step| step.file == REPOSITORY_FILE && step.is_changed())
    }

    /// Writes the changed files, and notes those that cannot be written.
    pub(super) fn write(&mut self) {
        for step in std::mem::take(&mut self.files) {
            match step.write() {
                Ok(()) => self.files.push(step),
                Err(cause) => {
                    for program in step.programs {
                        self.miss(&step.file, program, format!("it cannot be written: {cause}"));
                    }
                }
            }
        }
    }

    fn miss(&mut self, file: &str, program: &'static str, why: String) {
        let missing = Missing {
            file: file.to_owned(),
            program,
            why,
        };
        // Hooks and servers can stand in one file.
        if !self.missing.contains(&missing) {
            self.missing.push(missing);
        }
    }
}

impl Step {
    fn of(file: &str, path: PathBuf) -> Result<Self, String> {
        let old = match path.symlink_metadata() {
            Ok(_) => Some(read(&path)?),
            Err(_) => None,
        };
        let (programs, commands, next) = Default::default();
        let (file, text) = (file.to_owned(), old.clone());
        Ok(Self {
            file,
            change: Change::None,
            programs,
            commands,
            next,
            path,
            old,
            text,
        })
    }

    pub(super) fn is_changed(&self) -> bool {
        self.change != Change::None
    }

    /// Notes what a person should do before a program runs its hook.
    fn advise(&mut self, program: &Program, removes: bool) {
        let next = program
            .advice
            .filter(|_| !removes)
            .map(|next| format!("{}: {next}", program.title));
        self.next.extend(next);
    }

    /// Notes what a program runs because of this file.
    fn note(&mut self, program: &'static str, command: &str) {
        if !self.programs.contains(&program) {
            self.programs.push(program);
        }
        if !self.commands.iter().any(|known| known == command) {
            self.commands.push(command.to_owned());
        }
    }

    /// Replaces the file as a whole, or deletes it together with its empty directories.
    fn write(&self) -> std::io::Result<()> {
        if !self.is_changed() {
            return Ok(());
        }
        let dir = self.path.parent().unwrap_or(&self.path);
        // A program or an editor may have saved it while the question stood.
        if std::fs::read_to_string(&self.path).ok() != self.old {
            return Err(std::io::Error::other(
                "it has changed in the meantime; run `agentcoord init` again",
            ));
        }
        let old = self.path.metadata().map(|old| old.permissions());
        if old.as_ref().is_ok_and(Permissions::readonly) {
            return Err(std::io::Error::other(
                "it is read-only; make it writable, and run `agentcoord init` again",
            ));
        }
        let Some(text) = &self.text else {
            std::fs::remove_file(&self.path)?;
            // Up to the first directory with other files.
            let _first = dir.ancestors().find(|dir| std::fs::remove_dir(dir).is_err());
            return Ok(());
        };
        std::fs::create_dir_all(dir)?;
        // A new file with a random name, so that no link in the repository leads elsewhere.
        let mode = if text.starts_with("#!") { 0o777 } else { 0o666 };
        let mut draft = tempfile::Builder::new();
        if let Some(permissions) = old.ok().or_else(|| files::permissions(mode)) {
            draft.permissions(permissions);
        }
        let mut draft = draft.prefix(".agentcoord-").tempfile_in(dir)?;
        draft.write_all(text.as_bytes())?;
        // Without this, a crash after the renaming can leave an empty file.
        draft.as_file().sync_all()?;
        draft.persist(&self.path)?;
        Ok(())
    }
}

fn read(path: &Path) -> Result<String, String> {
    let bytes = agentcoord::read_named("configuration", path).map_err(|error| error.to_string())?;
    String::from_utf8(bytes).map_err(|_| "it is not UTF-8".to_owned())
}
