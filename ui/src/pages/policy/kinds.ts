// Policies and operator policies: their routes, and who may change them.

import type { Schemas } from "../../api/client";
import { account } from "../../state/session";

export type Policy = Schemas["Policy"];
export type Kind = typeof REGULAR | typeof OPERATOR;

const QUEUES = ["queues", "classic_queues", "quorum_queues", "fila_queues"];
export const REGULAR = {
  title: "Policies",
  noun: "policy",
  all: "/api/policies",
  ofVhost: "/api/policies/{vhost}",
  one: "/api/policies/{vhost}/{name}",
  status: "/api/tanda/vhosts/{vhost}/policies/{name}",
  trySet: "/api/tanda/vhosts/{vhost}/policies/{name}/dry-run/set",
  tryClear: "/api/tanda/vhosts/{vhost}/policies/{name}/dry-run/clear",
  targets: [...QUEUES, "exchanges", "all"],
  purpose: "A policy gives matching queues limits, fairness or throttles without changing clients.",
} as const;
export const OPERATOR = {
  title: "Operator policies",
  noun: "operator policy",
  all: "/api/operator-policies",
  ofVhost: "/api/operator-policies/{vhost}",
  one: "/api/operator-policies/{vhost}/{name}",
  status: "/api/tanda/vhosts/{vhost}/operator-policies/{name}",
  trySet: "/api/tanda/vhosts/{vhost}/operator-policies/{name}/dry-run/set",
  tryClear: "/api/tanda/vhosts/{vhost}/operator-policies/{name}/dry-run/clear",
  targets: QUEUES,
  purpose: "An operator policy sets limits that policies and clients cannot raise.",
} as const;

export function maySet(kind: Kind, vhost: string): boolean {
  const { is_administrator, policy_vhosts } = account();
  return is_administrator || (kind === REGULAR && (policy_vhosts?.includes(vhost) ?? true));
}

export function mayChange(kind: Kind, { vhost, definition }: Policy): boolean {
  const hasScript = "on-enqueue" in definition || "on-failure" in definition;
  return account().is_administrator || (maySet(kind, vhost ?? "") && !hasScript);
}

export function appliesTo(policy: Policy): string {
  const types = policy["queue-types"];
  return policy["apply-to"] + (types ? ` (queue types: ${types.join(", ") || "none"})` : "");
}
