//! A data group's calls to the grantor of throttle tokens.

use tanda_model::call::{CallKind, ReturnKind};

use super::Purpose;
use crate::leader::context::Cx;
use crate::leader::engine::Engine;
use crate::{GroupId, Millis};

impl Engine {
    pub(super) fn run_tokens(&mut self, cx: &mut Cx<'_>) {
        if let Some(request) = self.throttles.take_token_request(cx.now, self.config.group) {
            self.call(
                cx,
                GroupId::META,
                CallKind::Tokens(request),
                Purpose::Tokens,
            );
        }
    }

    pub(super) fn on_granted(&mut self, now: Millis, result: Option<ReturnKind>) {
        let answer = if let Some(ReturnKind::Granted(grants, is_unknown)) = result {
            Some((grants, is_unknown))
        } else {
            None
        };
        self.throttles.on_granted(now, answer);
    }
}
