//! Answers the questions that a decision asks, by querying or changing Redis, or by letting SQLite take over.

use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Csn, Epoch, Id};
use agentcoord_core::mode::{Engines, Found, Goal, ModeRow, Probed, Question};
use agentcoord_core::record::SCHEMA;
use agentcoord_core::{Error, Result, failpoint};
use agentcoord_redis::{Deadlines, Meta, RedisUrl, ServerInfo};

use super::{Decision, errors, probe_until_certain};
use crate::backend::host::{SHARED_OWNER, clones, missing_mode_error, owner_name, upgrade};

impl Decision<'_> {
    /// Does what a question asks for, and records anything that it finds out in `self.known`.
    pub(super) async fn answer(&mut self, question: &Question) -> Result<()> {
        match question {
            Question::Probe => {
                let (probed, server) = probe_until_certain(self.host, &self.goal, &self.known).await?;
                self.known.redis = Some(probed);
                self.record_server(server);
                Ok(())
            }
            Question::Join if self.may_create => clones::register(self.host).await,
            Question::Join => clones::check(self.host).await,
            Question::Found(epoch) => self.create_namespace(*epoch).await,
            Question::Convert => self.upgrade_format().await,
            Question::Raise(epoch, owner) => self.raise_epoch(*epoch, owner.as_ref()).await,
            Question::Clear => self.clear_sqlite_if_unused().await,
            Question::Install => self.activate_sqlite(),
            Question::Fetch => self.fetch_snapshot().await,
            Question::InstallPart => self.activate_sqlite_with_loss(),
            Question::Close => self.close_redis().await,
            Question::CopyRest => match self.copy_rest.take() {
                Some(copy_rest) => copy_rest.await,
                None => Err(Error::unavailable(
                    "this backend switch has no copy of the state to complete",
                )),
            },
            Question::Open => self.reopen_redis().await,
        }
    }

    pub(super) fn row(&self) -> Result<&ModeRow> {
        self.known.row.as_ref().ok_or_else(missing_mode_error)
    }

    /// Returns the namespace's URL and name, and the server info and meta record from the latest reply.
    fn latest_meta(&self) -> Result<(RedisUrl, &str, &ServerInfo, &Meta)> {
        let server = self.server.as_ref().ok_or_else(|| errors::changed_error("Redis"))?;
        let meta = server.meta.as_ref().ok_or_else(|| errors::changed_error("Redis"))?;
        Ok((self.host.url()?, self.host.namespace().name(), server, meta))
    }

    fn record_meta(&mut self, meta: Meta) {
        if let Some(server) = &mut self.server {
            server.meta = Some(meta);
            self.known.redis = Some(Probed::There(server.to_found()));
        }
    }

    /// Returns the run ID of the server that responded most recently, or an empty one if none has.
    fn run_id(&self) -> String {
        self.server
            .as_ref()
            .map(|server| server.run_id.clone())
            .unwrap_or_default()
    }

    async fn create_namespace(&mut self, epoch: Epoch) -> Result<()> {
        if let Some(server) = &self.server {
            errors::ensure_safe_to_create(self.host, self.known.row.as_ref(), server)?;
        }

        let host_id = self.known.host.to_string();
        let owner = if self.known.engines == Engines::Redis {
            SHARED_OWNER
        } else {
            &host_id
        };
        let wanted = Meta {
            run: self.run_id(),
            ..Meta::new(epoch, &self.known.new_instance, "1", owner)
        };

        let name = self.host.namespace().name();
        let meta = agentcoord_redis::create_namespace(&self.host.url()?, name, &wanted, Deadlines::default()).await?;
        failpoint::reached("mode/founded");

        if meta.instance == wanted.instance {
            // What's in SQLite belongs to a namespace that no longer exists.
            self.host.namespace().reset()?;
            self.host.record_absence();
            self.known.has_founded = true;
        }
        self.record_meta(meta);
        Ok(())
    }

    async fn upgrade_format(&mut self) -> Result<()> {
        let (.., meta) = self.latest_meta()?;
        if upgrade::convert_private(self.host, meta).await? {
            let server = self.host.probe_primary().await?;
            self.known.redis = Some(Probed::There(server.to_found()));
            self.server = Some(server);
        }
        Ok(())
    }

    async fn raise_epoch(&mut self, epoch: Epoch, owner: Option<&Id>) -> Result<()> {
        let (url, name, server, meta) = self.latest_meta()?;
        let owner = owner.map_or_else(|| SHARED_OWNER.to_owned(), Id::to_string);
        let wanted = Meta {
            epoch,
            owner,
            run: server.run_id.clone(),
            ..meta.clone()
        };

        // Other processes are waiting while the replica is completed.
        let is_urgent = matches!(self.goal, Goal::Protect(_));
        let deadlines = if is_urgent {
            self.host.deadlines()
        } else {
            Deadlines::default()
        };

        let meta = agentcoord_redis::raise_epoch(&url, name, meta, &wanted, deadlines).await?;
        self.record_meta(meta);
        Ok(())
    }

    /// Empties SQLite if the namespace in Redis has never been written to.
    async fn clear_sqlite_if_unused(&mut self) -> Result<()> {
        let Some(Probed::There(Found { meta: Some(meta), .. })) = &self.known.redis else {
            return Err(errors::changed_error("Redis"));
        };

        let (state, _) = self.host.redis_engine(&meta.served())?.state().await?;
        self.known.is_unused = state.csn == Csn(0);
        if self.known.is_unused {
            self.host.namespace().reset()?;
        }
        Ok(())
    }

    /// Returns the meta record that Redis must have after a failback.
    fn failback_meta(&self) -> Result<Meta> {
        let row = self.row()?;
        let Goal::UseRedis(_, generation) = &self.goal else {
            return Err(missing_mode_error());
        };
        let instance = row.instance.as_ref().ok_or_else(missing_mode_error)?;

        Ok(Meta {
            run: self.run_id(),
            ..Meta::new(row.epoch, instance, generation.to_string(), owner_name(row))
        })
    }

    async fn close_redis(&mut self) -> Result<()> {
        let url = self.host.url()?;
        let name = self.host.namespace().name();
        let wanted = self.failback_meta()?;

        let closed =
            agentcoord_redis::close_namespace(&url, name, &wanted, self.row()?.attempt, self.host.deadlines()).await?;
        let is_ours = closed.closed && closed.epoch == wanted.epoch && closed.instance == wanted.instance;
        if !is_ours || closed.schema != SCHEMA {
            return Err(errors::foreign_namespace_error(self.host));
        }

        failpoint::reached("failback/closed");
        Ok(())
    }

    async fn reopen_redis(&mut self) -> Result<()> {
        let url = self.host.url()?;
        let name = self.host.namespace().name();
        let wanted = self.failback_meta()?;

        let opened =
            agentcoord_redis::reopen_namespace(&url, name, &wanted, self.row()?.attempt, self.host.deadlines()).await?;
        if opened != wanted {
            return Err(Error::unavailable(
                "the Redis namespace was changed or flushed during the switch",
            ));
        }

        failpoint::reached("failback/opened");
        Ok(())
    }
}
