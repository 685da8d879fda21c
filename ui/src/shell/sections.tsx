// The pages, their routes, and who may open them.

import type { VNode } from "preact";
import { useErrorBoundary } from "preact/hooks";
import { messageOf } from "../api/client";
import type { IconName } from "../components/Icon";
import { Empty } from "../components/status";
import { ApiKey, ApiKeys } from "../pages/admin/ApiKeys";
import { Definitions } from "../pages/admin/Definitions";

import { User } from "../pages/admin/User";
import { Users } from "../pages/admin/Users";
import { Vhosts } from "../pages/admin/Vhosts";
import { Cluster } from "../pages/Cluster";
import { Connection } from "../pages/Connection";
import { Connections } from "../pages/Connections";
import { Events } from "../pages/events/Events";
import { Exchange } from "../pages/exchange/Exchange";
import { Exchanges } from "../pages/exchange/Exchanges";
import { Overview } from "../pages/Overview";
import { Policies } from "../pages/policy/Policies";
import { PolicyPage } from "../pages/policy/PolicyPage";
import { queuePage } from "../pages/queue/routes";
import { Running } from "../pages/Running";
import { StoredKey } from "../pages/StoredKey";
import { StoredKeys } from "../pages/StoredKeys";
import { Throttle } from "../pages/Throttle";
import { Throttles } from "../pages/Throttles";
import { TenantList } from "../pages/tenant/TenantList";
import { TenantReport } from "../pages/tenant/TenantReport";
import { Vhost } from "../pages/Vhost";
import type { Account } from "../state/session";

interface Section {
  path: string;
  label: string;
  icon: IconName;
  group?: string;
  needs?: "can_monitor" | "can_set_policies" | "is_administrator";
  /** Takes the segments after `path`. */
  page(...segments: string[]): VNode;
}

const ADMIN = { group: "Manage", needs: "is_administrator" } as const;

const SECTIONS: Section[] = [
  { path: "", label: "Overview", icon: "overview", page: () => <Overview /> },
  {
    path: "queues",
    label: "Queues",
    icon: "queue",
    page: queuePage,
  },
  {
    path: "running",
    label: "Running jobs",
    icon: "running",
    page: (vhost, queue) => <Running {...{ vhost, queue }} />,
  },
  {
    path: "tenants",
    label: "Tenants",
    icon: "tenant",
    page: (vhost, name) => (name ? <TenantReport {...{ vhost, name }} /> : <TenantList />),
  },
  {
    path: "events",
    label: "Events",
    icon: "event",
    page: (vhost, queue) => <Events {...{ vhost, queue }} />,
  },
  {
    path: "exchanges",
    label: "Exchanges",
    icon: "exchange",
    page: (vhost, name) => (name ? <Exchange {...{ vhost, name }} /> : <Exchanges />),
  },
  {
    path: "connections",
    label: "Connections",
    icon: "connection",
    page: (name) => (name ? <Connection name={name} /> : <Connections />),
  },
  {
    path: "throttles",
    label: "Throttles",
    icon: "throttle",
    needs: "can_monitor",
    page: (first, name) => {
      if (name) return <Throttle vhost={first} name={name} />;
      return first ? <Throttle name={first} /> : <Throttles />;
    },
  },
  {
    path: "store",
    label: "Keys and values",
    icon: "store",
    page: (vhost, name) => (name ? <StoredKey {...{ vhost, name }} /> : <StoredKeys />),
  },
  {
    path: "cluster",
    label: "Cluster",
    icon: "cluster",
    needs: "can_monitor",
    page: () => <Cluster />,
  },
  {
    path: "policies",
    label: "Policies",
    icon: "policy",
    group: ADMIN.group,
    needs: "can_set_policies",
    page: (vhost, name, kind) =>
      name ? (
        <PolicyPage key={kind} {...{ vhost, name }} isOperator={kind === "operator"} />
      ) : (
        <Policies />
      ),
  },
  {
    path: "users",
    label: "Users",
    icon: "user",
    ...ADMIN,
    page: (name) => (name ? <User name={name} /> : <Users />),
  },
  {
    path: "vhosts",
    label: "Virtual hosts",
    icon: "vhost",
    ...ADMIN,
    page: (name) => (name ? <Vhost name={name} /> : <Vhosts />),
  },
  {
    path: "api-keys",
    label: "API keys",
    icon: "key",
    ...ADMIN,
    page: (name) => (name ? <ApiKey id={name} /> : <ApiKeys />),
  },
  {
    path: "definitions",
    label: "Definitions",
    icon: "file",
    ...ADMIN,
    page: () => <Definitions />,
  },
];

export function sectionsOf(account: Account): Section[] {
  return SECTIONS.filter(({ needs }) => !needs || account[needs]);
}

export function CurrentPage({ account, segments }: { account: Account; segments: string[] }) {
  const [error] = useErrorBoundary();
  if (error) {
    return (
      <Empty icon="warning" title="This page cannot be displayed">
        Reload it. If the error remains, report it: {messageOf(error)}
      </Empty>
    );
  }
  const section = sectionsOf(account).find(({ path }) => path === segments[0]);
  return section ? (
    section.page(...segments.slice(1))
  ) : (
    <Empty icon="info" title="Page not found">
      The page does not exist, or your account may not open it.
    </Empty>
  );
}
