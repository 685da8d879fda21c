//! Collects rows from the queues that a caller may read or inspect.

use std::collections::{BTreeMap, BTreeSet};

use tanda_model::{
    AdminCall, Permission, VhostId,
    manage::{monitor::Slice, times::QueueRows, work::QueueScope},
};
use tanda_text::counted;

use super::queue_rows;
use crate::http::auth::AuthContext;
use crate::http::protocol::{Problem, Query, bad_query};
use crate::http::queries::{scan::QueueScan, vhosts};
use crate::http::state::ApiState;
use crate::{collections::CollectTree, listing, settings};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1000;

pub(crate) fn limit(query: &Query<'_>) -> Result<usize, Problem> {
    match query.number("limit")?.unwrap_or(LIMIT_DEFAULT) {
        limit @ ..=LIMIT_MAX => Ok(limit),
        limit => Err(bad_query(format!(
            "limit is {limit}, but the maximum is {LIMIT_MAX}"
        ))),
    }
}

/// The queues that a request names.
pub(crate) struct QueueLists<'a> {
    state: &'a ApiState,
    auth: &'a AuthContext,
    pub(crate) scope: QueueScope,
    pub(crate) vhosts: BTreeMap<VhostId, String>,
}

pub(crate) struct Collected<T> {
    pub(crate) queues: Vec<QueueRows<T>>,
    /// Names the queues that have not answered.
    pub(crate) warnings: Vec<String>,
}

impl<'a> QueueLists<'a> {
    /// An empty list would say that nothing happens in a misspelt virtual host or queue.
    pub(crate) async fn open(
        state: &'a ApiState,
        auth: &'a AuthContext,
        action: &str,
        vhost: Option<&str>,
        queue: Option<&str>,
    ) -> Result<Self, Problem> {
        auth.require_management(action)?;
        let mut this = Self {
            state,
            auth,
            scope: QueueScope::default(),
            vhosts: BTreeMap::new(),
        };
        let Some(vhost) = vhost.or_else(|| queue.map(|_| auth.default_vhost())) else {
            let all = listing::vhosts(&state.client).await?.into_iter();
            this.vhosts = all.map(|it| (it.id, it.name)).collect_tree();
            return Ok(this);
        };
        auth.check(auth.principal.can_see_vhost(vhost), action, vhost)?;
        let id = vhosts::id_of(state, vhost).await?;
        this.scope.vhost = Some(id);
        this.vhosts.insert(id, vhost.to_owned());
        if let Some(queue) = queue {
            auth.check(this.is_visible(id, queue), action, queue)?;
            let found = settings::definition(&mut state.client.clone(), id, queue).await?;
            found.ok_or_else(|| Problem::queue_not_found(queue))?;
            this.scope.name = Some(queue.to_owned());
        }
        Ok(this)
    }

    pub(crate) async fn collect<T, C>(
        &self,
        request: impl Fn(u32) -> C + Copy,
    ) -> Result<Collected<T>, Problem>
    where
        C: AdminCall<Reply = Slice<Vec<QueueRows<T>>>>,
    {
        let _permit = queue_rows::scan_permit(self.state, &self.auth.principal).await?;
        let mut scan = QueueScan::begin(&self.state.client).await;
        let slices = scan.visit_despite_moves(request).await?;
        let mut queues: Vec<_> = slices.into_iter().flatten().collect();
        queues.retain(|it| self.is_visible(it.vhost, &it.name));
        // Both groups list a moving queue, and at most one serves it.
        let mut silent = BTreeSet::new();
        for it in queues.extract_if(.., |it| it.is_partial && it.rows.is_empty()) {
            silent.insert((it.vhost, it.name));
        }
        let unavailable = scan.unavailable_queues(self.scope.vhost).await?;
        silent.extend(unavailable.into_iter().map(|it| (it.vhost, it.name)));
        for it in &queues {
            silent.remove(&(it.vhost, it.name.clone()));
        }
        silent.retain(|(vhost, it)| self.scope.includes(*vhost, it) && self.is_visible(*vhost, it));
        let names = silent.iter().map(|it| &*it.1);
        let warnings = Vec::from_iter(warning(names, "is unavailable or being moved"));
        Ok(Collected { queues, warnings })
    }

    fn is_visible(&self, vhost: VhostId, queue: &str) -> bool {
        let principal = &self.auth.principal;
        self.vhosts.get(&vhost).is_some_and(|vhost| {
            principal.can_inspect(vhost, queue)
                || principal.has_permission(Permission::Consume, vhost, queue)
        })
    }
}

/// Says what is the matter with the first of some queues, and counts the others.
pub(crate) fn warning<'a>(
    mut queues: impl Iterator<Item = &'a str>,
    matter: &str,
) -> Option<String> {
    let first = format!("The list is partial: queue {:?} {matter}.", queues.next()?);
    Some(match queues.count() as u64 {
        0 => first,
        more => format!(
            "{first} The same applies to {}.",
            counted(more, "other queue")
        ),
    })
}
