//! Answers the questions that a decision asks, by querying Redis or moving data from one backend to the other.

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Csn, Epoch, Id};
use agentcoord_core::mode::{Engines, Found, Goal, ModeRow, Probed, Question};
use agentcoord_core::record::SCHEMA_AFTER_FIRST;
use agentcoord_core::replica::Gap;
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::{Error, Result, failpoint};
use agentcoord_fs::journal;
use agentcoord_redis::{Deadlines, Meta, RedisUrl, ServerInfo, upgrade};

use super::{Decision, errors, probe};
use crate::audit_entry::Entry;
use crate::host::outage_report::reporting_process;
use crate::host::{SHARED, clones, mode_is_gone, owner_of};
use crate::outage::describe_outage;

impl Decision<'_> {
    pub(super) async fn ask(&mut self, question: &Question) -> Result<()> {
        match question {
            Question::Probe => {
                let (probed, server) = probe(self.host, &self.goal, &self.known).await?;
                self.known.redis = Some(probed);
                self.note_server(server);
                Ok(())
            }
            Question::Join => clones::settle(self.host).await,
            Question::Found(epoch) => self.found(*epoch).await,
            Question::Convert => self.convert().await,
            Question::Raise(epoch, owner) => self.raise(*epoch, owner.as_ref()).await,
            Question::Clear => self.clear().await,
            Question::Install => self.install(),
            Question::Fetch => self.fetch().await,
            Question::InstallPart => self.install_part(),
            Question::Close => self.close().await,
            Question::CopyRest => match self.copy_rest.take() {
                Some(copy_rest) => copy_rest.await,
                None => Err(Error::unavailable(
                    "this backend switch has no copy of the state to complete",
                )),
            },
            Question::Open => self.open().await,
        }
    }

    fn row(&self) -> Result<&ModeRow> {
        self.known.row.as_ref().ok_or_else(mode_is_gone)
    }

    /// Returns the namespace's URL and name, and the server info and meta record from the latest reply.
    fn found_meta(&self) -> Result<(RedisUrl, &str, &ServerInfo, &Meta)> {
        let server = self.server.as_ref();
        let meta = server.and_then(|server| Some((server, server.meta.as_ref()?)));
        let (server, meta) = meta.ok_or_else(|| errors::changed("Redis"))?;
        Ok((self.host.url()?, self.host.namespace().name(), server, meta))
    }

    fn note_meta(&mut self, meta: Meta) {
        if let Some(server) = &mut self.server {
            server.meta = Some(meta);
            self.known.redis = Some(Probed::There(server.found()));
        }
    }

    async fn found(&mut self, epoch: Epoch) -> Result<()> {
        let run = self
            .server
            .as_ref()
            .map(|server| server.run_id.clone())
            .unwrap_or_default();
        let own = self.known.host.to_string();
        let owner = if self.known.engines == Engines::Redis {
            SHARED
        } else {
            &own
        };
        let wanted = Meta {
            run,
            ..Meta::new(epoch, &self.known.new_instance, "1", owner)
        };
        let (url, name) = (self.host.url()?, self.host.namespace().name());
        let meta = agentcoord_redis::found(&url, name, &wanted, Deadlines::default()).await?;
        failpoint::reached("mode/founded");
        if meta.instance == wanted.instance {
            // What's in SQLite belongs to a namespace that no longer exists.
            self.host.namespace().begin_anew()?;
            self.known.has_founded = true;
        }
        self.note_meta(meta);
        Ok(())
    }

    async fn convert(&mut self) -> Result<()> {
        let (url, name, server, meta) = self.found_meta()?;
        if upgrade::is_earlier(&url, name, meta, self.host.deadlines()).await? {
            let meta = upgrade::upgrade(&url, name, server, self.host.deadlines_of_pages()).await?;
            self.note_meta(meta);
        }
        Ok(())
    }

    async fn raise(&mut self, epoch: Epoch, owner: Option<&Id>) -> Result<()> {
        let (url, name, server, meta) = self.found_meta()?;
        let owner = owner.map_or_else(|| SHARED.to_owned(), Id::to_string);
        let wanted = Meta {
            epoch,
            owner,
            run: server.run_id.clone(),
            ..meta.clone()
        };
        // Other processes are waiting while the replica is completed.
        let is_urgent = matches!(self.goal, Goal::Protect(_));
        let limits = if is_urgent {
            self.host.deadlines()
        } else {
            Deadlines::default()
        };
        let meta = agentcoord_redis::raise(&url, name, meta, &wanted, limits).await?;
        self.note_meta(meta);
        Ok(())
    }

    /// Empties SQLite if the namespace in Redis has never been written to.
    async fn clear(&mut self) -> Result<()> {
        let Some(Probed::There(Found { meta: Some(meta), .. })) = &self.known.redis else {
            return Err(errors::changed("Redis"));
        };
        let (state, _) = self.host.redis_engine(&meta.served())?.state().await?;
        self.known.is_unused = state.csn == Csn(0);
        if self.known.is_unused {
            self.host.namespace().begin_anew()?;
        }
        Ok(())
    }

    /// Activates SQLite after applying every journaled change that it lacks. If the journals have a gap, this only
    /// records the gap, because taking over would lose an acknowledged change.
    fn install(&mut self) -> Result<()> {
        let row = self.row()?;
        let found = journal::read_all(self.host.namespace(), row.epoch_taken_over().ok_or_else(mode_is_gone)?)?;
        failpoint::reached("failover/read");
        match self.lock.install(found, &self.host.clock().read(), &note(row)?) {
            Ok(installed) => {
                tracing::info!(epoch = %installed.row.epoch, carried = installed.carried, "SQLite has taken over");
                if let Goal::CheckRedis(_) | Goal::Serve = self.goal {
                    let reason = installed.row.reason.as_deref().unwrap_or("not reachable");
                    tracing::warn!("{}", describe_outage(&self.host.shown_url(), reason));
                }
                self.known.row = Some(installed.row);
            }
            Err(error) => match Gap::behind(&error) {
                Some(gap) => (self.known.has_gap, self.gap, self.failure) = (true, Some(gap), Some(error)),
                None => return Err(error),
            },
        }
        Ok(())
    }

    /// Activates SQLite with only the changes before a gap, and loses the rest. A gap can be left by a power cut, when
    /// the latest changes hadn't reached the disk.
    fn install_part(&mut self) -> Result<()> {
        let (row, Some(gap), Goal::UseFiles(by)) = (self.row()?, self.gap, &self.goal) else {
            return Err(mode_is_gone());
        };
        let mut found = journal::read_all(self.host.namespace(), row.epoch_taken_over().ok_or_else(mode_is_gone)?)?;
        let (first, last) = (gap.from, found.last());
        found.events.retain(|csn, _| *csn < first);
        let reason =
            format!("changes {first} to {last} are lost, because neither the journals nor Redis have all of them");
        tracing::warn!(epoch = %row.epoch, reason, "switching to SQLite, although some changes are lost");
        let note = Entry::new(
            by,
            "engine_switch",
            format!("redis to files, epoch {}", row.epoch),
            reason,
        )
        .encode()?;
        self.known.row = Some(self.lock.install(found, &self.host.clock().read(), &note)?.row);
        Ok(())
    }

    /// Copies the state from Redis into SQLite, provided that Redis has every change this host knows about.
    async fn fetch(&mut self) -> Result<()> {
        let snapshot = self.held_by_redis().await?;
        self.known.was_fetched = snapshot.is_some();
        snapshot.map_or(Ok(()), |snapshot| self.host.namespace().write_snapshot(snapshot))
    }

    /// Fences Redis against late writers and returns a snapshot of this workspace. Returns `None` if Redis doesn't have
    /// the workspace, or lacks changes that this host knows about.
    async fn held_by_redis(&mut self) -> Result<Option<Snapshot>> {
        let (host, row) = (self.host, self.row()?);
        let server = host.primary().await?;
        let Some(meta) = server
            .meta
            .as_ref()
            .filter(|meta| Some(&meta.instance) == row.instance.as_ref())
        else {
            return Ok(None);
        };
        let (url, name, limits) = (host.url()?, host.namespace().name(), host.deadlines_of_pages());
        let fenced = if meta.epoch >= row.epoch {
            // An interrupted attempt has already raised the epoch.
            meta.clone()
        } else if row.owner.is_some() {
            let wanted = Meta {
                epoch: row.epoch,
                run: server.run_id.clone(),
                ..meta.clone()
            };
            agentcoord_redis::raise(&url, name, meta, &wanted, limits).await?
        } else {
            // Other state directories would just carry on in the new epoch, so close the namespace instead.
            let closing = Meta {
                epoch: row.epoch,
                ..meta.clone()
            };
            agentcoord_redis::close(&url, name, &closing, row.attempt, limits).await?
        };
        let snapshot = agentcoord_redis::read_snapshot(&url, name, &fenced.generation, limits).await?;
        // If another process has raised the epoch further, or has flushed the data, the snapshot cannot be trusted.
        let is_whole = fenced.epoch == row.epoch
            && host.primary().await?
                == ServerInfo {
                    meta: Some(fenced),
                    ..server
                };
        if !is_whole {
            return Err(errors::changed("Redis"));
        }
        Ok((snapshot.state.csn >= self.known_changes()?).then_some(snapshot))
    }

    /// Returns the last change that this host knows about, or 0 if it isn't taking over from Redis.
    fn known_changes(&self) -> Result<Csn> {
        let Some(epoch) = self.row()?.epoch_taken_over() else {
            return Ok(Csn(0));
        };
        let journals = journal::read_all(self.host.namespace(), epoch)?;
        Ok(journals.last().max(self.host.namespace().csn()?))
    }

    /// Returns the meta record that Redis must have after a failback.
    fn copied(&self) -> Result<Meta> {
        let (row, Goal::UseRedis(_, generation)) = (self.row()?, &self.goal) else {
            return Err(mode_is_gone());
        };
        let (instance, run) = (
            row.instance.as_ref(),
            self.server.as_ref().map(|server| server.run_id.clone()),
        );
        let meta = Meta::new(
            row.epoch,
            instance.ok_or_else(mode_is_gone)?,
            generation.to_string(),
            owner_of(row),
        );
        Ok(Meta {
            run: run.unwrap_or_default(),
            ..meta
        })
    }

    async fn close(&mut self) -> Result<()> {
        let (url, name, wanted) = (self.host.url()?, self.host.namespace().name(), self.copied()?);
        let limits = self.host.deadlines();
        let closed = agentcoord_redis::close(&url, name, &wanted, self.row()?.attempt, limits).await?;
        let is_ours = closed.closed && closed.epoch == wanted.epoch && closed.instance == wanted.instance;
        if !is_ours || closed.schema > SCHEMA_AFTER_FIRST {
            return Err(errors::not_ours(self.host));
        }
        failpoint::reached("failback/closed");
        Ok(())
    }

    async fn open(&mut self) -> Result<()> {
        let (url, name, wanted) = (self.host.url()?, self.host.namespace().name(), self.copied()?);
        let opened = agentcoord_redis::reopen(&url, name, &wanted, self.row()?.attempt, self.host.deadlines()).await?;
        if opened != wanted {
            return Err(Error::unavailable(
                "the Redis namespace was changed or flushed during the switch",
            ));
        }
        failpoint::reached("failback/opened");
        Ok(())
    }
}

/// Builds the audit entry for a failover, which is written in the step that completes it.
fn note(row: &ModeRow) -> Result<String> {
    let context = format!("redis to files, epoch {}", row.epoch);
    let why = row.reason.as_deref().unwrap_or("Redis was not reachable");
    let who = row
        .reported_by
        .as_deref()
        .filter(|who| reporting_process(who).is_none())
        .unwrap_or("system");
    Entry::new(
        who,
        "engine_switch",
        context,
        format!("{why}; {{carried}} changes came from journals"),
    )
    .encode()
}
