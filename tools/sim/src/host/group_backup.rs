//! Takes the backup of a cluster with data groups as `server` does: holds moves and relays,
//! captures each group on some node during a pause, checks that the hold has lasted, and merges the
//! records.

use std::collections::BTreeMap;

use tanda_cluster::{BackupOwner, BackupPhase};
use tanda_engine::Merge;
use tanda_model::{AdminReply, Event, GroupId, GroupReply, GroupRequest, Millis, ReplyTo, Request};
use tanda_node::BackupSource;

use super::backup::{Backup, BackupFile};
use super::http::BACKUP_CONN;
use super::{BackupStep, Hosts};
use crate::Canary;
use crate::disk::SimDisk;
use crate::random::Random;

/// The time limit for everything but reading.
const PATIENCE_MS: u64 = 30_000;

pub(crate) struct GroupBackup {
    host: usize,
    deadline: Millis,
    stage: Stage,
    owner: BackupOwner,
    /// The stamp of the hold.
    stamp: u64,
    /// The groups that remain to be read, each with the host that captures it, and its last phase.
    groups: BTreeMap<GroupId, Option<(usize, BackupPhase)>>,
}

enum Stage {
    Holding,
    Capturing(BackupPhase),
    /// The phase follows once the leaders have begun or ended their pause.
    Before(BackupPhase),
    Renewing,
    Reading(Box<(Merge, BackupFile)>),
}

impl GroupBackup {
    /// `None` if the operator's host is down.
    pub(crate) fn begin(hosts: &mut Hosts, now: Millis) -> Option<Self> {
        hosts.operated().member()?;
        let backup = Self {
            host: hosts.operated_index,
            deadline: now.after_ms(PATIENCE_MS),
            stage: Stage::Holding,
            owner: BackupOwner::default(),
            stamp: 0,
            groups: BTreeMap::new(),
        };
        backup.send(hosts, GroupRequest::Hold(true));
        Some(backup)
    }

    /// Whether the leaders may be holding their events.
    pub(crate) const fn is_pausing(&self) -> bool {
        matches!(
            self.stage,
            Stage::Before(_) | Stage::Capturing(BackupPhase::Cut)
        )
    }

    /// Ends the hold, the pause and the captures.
    pub(crate) fn end(self, hosts: &mut Hosts) {
        if self.is_pausing() {
            self.send(hosts, GroupRequest::ResumeEvents(self.deadline.0.into()));
        }
        if !matches!(self.stage, Stage::Reading(_)) {
            self.send(hosts, GroupRequest::Hold(false));
        }
        hosts.iter_mut().for_each(super::Host::drop_backup);
    }

    /// Runs the next step. [`BackupStep::Ready`] means that all groups are captured.
    pub(crate) fn step(
        &mut self,
        hosts: &mut Hosts,
        now: Millis,
        random: &mut Random,
    ) -> BackupStep {
        let step = match self.stage {
            _ if hosts[self.host].process.is_none() => None,
            Stage::Reading(_) => self.read(hosts, random),
            _ if self.deadline <= now => None,
            Stage::Holding | Stage::Renewing => self.await_hold(hosts),
            Stage::Before(phase) => self.await_pause(hosts, phase),
            Stage::Capturing(phase) => self.capture(hosts, phase, random),
        };
        step.unwrap_or(BackupStep::Refused)
    }

    fn send(&self, hosts: &mut Hosts, request: GroupRequest) {
        let host = &mut hosts[self.host];
        (host.hold_token, host.hold_reply) = (host.hold_token + 1, None);
        if host.process.is_some() {
            let (conn, token, request) = (BACKUP_CONN, host.hold_token, request.into());
            let reply = ReplyTo { conn, token };
            host.channel.push_back(Request::Admin { reply, request });
        }
    }

    fn await_hold(&mut self, hosts: &mut Hosts) -> Option<BackupStep> {
        let Some(event) = hosts[self.host].hold_reply.take() else {
            return Some(BackupStep::Nothing);
        };
        let GroupReply::Held(Some(stamp)) = group_reply(event)? else {
            self.send(hosts, GroupRequest::Hold(true));
            return Some(BackupStep::Nothing);
        };
        if let Stage::Renewing = self.stage {
            let header = match source(hosts, self.host, GroupId::META)
                .filter(|_| self.stamp == stamp)?
                .header()
            {
                Ok(header) => header,
                Err(error) => return Some(BackupStep::Failed(error)),
            };
            self.send(hosts, GroupRequest::Hold(false));
            self.stage = Stage::Reading(Box::new((Merge::for_backup(), BackupFile::new(header))));
        } else {
            let groups = hosts[self.host]
                .member()?
                .view()
                .groups
                .iter()
                .map(|it| it.id);
            self.groups = groups.chain([GroupId::META]).map(|it| (it, None)).collect();
            self.stamp = stamp;
            self.stage = Stage::Capturing(BackupPhase::Reserve);
        }
        Some(BackupStep::Held)
    }

    fn await_pause(&mut self, hosts: &mut Hosts, next: BackupPhase) -> Option<BackupStep> {
        let Some(event) = hosts[self.host].hold_reply.take() else {
            return Some(BackupStep::Nothing);
        };
        self.stage = Stage::Capturing(next);
        (group_reply(event)? == GroupReply::EventsPaused(true)).then_some(BackupStep::Held)
    }

    /// Runs a phase for the meta group on the operator's host, and for the others on any.
    fn capture(
        &mut self,
        hosts: &mut Hosts,
        phase: BackupPhase,
        random: &mut Random,
    ) -> Option<BackupStep> {
        let mut is_complete = true;
        for (&group, asked) in &mut self.groups {
            let current = asked.filter(|it| it.1 == phase);
            match current.and_then(|it| hosts[it.0].backup_of(group)) {
                Some(Backup::Taken(it)) if it.is_ok() => continue,
                Some(Backup::Asked) => {}
                refused if phase == BackupPhase::Reserve => {
                    refused.into_iter().for_each(Backup::abandon);
                    let host = if group.is_meta() {
                        self.host
                    } else {
                        random.index(hosts.len())
                    };
                    let begun = hosts[host].capture(group, &self.owner, phase);
                    *asked = begun.map(|()| (host, phase));
                }
                _ => {
                    let (host, _) = asked.filter(|it| it.1 != phase)?;
                    hosts[host].capture(group, &self.owner, phase)?;
                    *asked = Some((host, phase));
                    // The requests reach their nodes at different times.
                    return Some(BackupStep::Held);
                }
            }
            is_complete = false;
            if group.is_meta() && phase == BackupPhase::Write {
                break;
            }
        }
        Some(match is_complete {
            true => self.on_captured(hosts, phase),
            false => BackupStep::Nothing,
        })
    }

    fn on_captured(&mut self, hosts: &mut Hosts, phase: BackupPhase) -> BackupStep {
        let id = self.deadline.0.into();
        let (request, next) = match phase {
            BackupPhase::Reserve => (GroupRequest::PauseEvents(id), BackupPhase::Cut),
            BackupPhase::Cut => (GroupRequest::ResumeEvents(id), BackupPhase::Write),
            BackupPhase::Write | BackupPhase::Whole => {
                self.send(hosts, GroupRequest::Hold(true));
                self.stage = Stage::Renewing;
                return BackupStep::Ready;
            }
        };
        self.stage = Stage::Capturing(next);
        if hosts[self.host].canary != Canary::UnpausedBackups {
            self.send(hosts, request);
            self.stage = Stage::Before(next);
        }
        BackupStep::Held
    }

    /// `None` if a capture has ended with its process, or the host did not know a queue's group.
    fn read(&mut self, hosts: &mut Hosts, random: &mut Random) -> Option<BackupStep> {
        let (Stage::Reading(reading), canary) = (&mut self.stage, hosts[self.host].canary) else {
            return None;
        };
        let (merge, file) = &mut **reading;
        for _ in 0..random.length(256) {
            let Some((&group, &host)) = self.groups.first_key_value() else {
                let merged = core::mem::take(merge).finish();
                merged.records.iter().for_each(|it| file.push(canary, it));
                return merged
                    .absent
                    .is_empty()
                    .then(|| BackupStep::Done(file.finish()));
            };
            match source(hosts, host?.0, group)?.next_record() {
                Ok(Some(record)) => {
                    let kept = merge.push(group, record);
                    assert!(kept.is_ok(), "group {group} cannot be merged: {kept:?}");
                    kept.iter().flatten().for_each(|it| file.push(canary, it));
                }
                Ok(None) => _ = self.groups.remove(&group),
                Err(error) => return Some(BackupStep::Failed(error)),
            }
        }
        Some(BackupStep::Read)
    }
}

fn source(hosts: &mut Hosts, host: usize, group: GroupId) -> Option<&mut BackupSource<SimDisk>> {
    let Backup::Taken(taken) = hosts[host].backup_of(group)? else {
        return None;
    };
    (**taken).as_mut().ok()?.as_mut()
}

fn group_reply(event: Event) -> Option<GroupReply> {
    if let Event::Admin { reply, .. } = event
        && let AdminReply::Group(reply) = *reply
    {
        return Some(*reply);
    }
    None
}
