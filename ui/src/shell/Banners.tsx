// Alarms, memory restrictions and missing nodes, shown above every page.

import { link } from "../api/client";
import { useApi } from "../api/polling";
import { Notice } from "../components/status";
import { Prose } from "../components/values";
import { href } from "../state/route";
import { account } from "../state/session";
import { useStore } from "../state/store";
import { UpgradeNotice } from "./UpgradeNotice";

export function Banners() {
  const health = useApi("/api/tanda/health", {}, { everyMs: 5000 }).data;
  const isOffline = useStore(link) === "offline";
  return (
    <div class="banners" aria-live="polite">
      {isOffline && (
        <Notice tone="critical" title="The broker does not answer.">
          <p>This page shows the last values that it received, and reconnects automatically.</p>
        </Notice>
      )}
      {health?.alerts.map((alert, index) => (
        <Notice
          key={[index, alert.resource, alert.vhost, alert.queue].join()}
          tone={
            ["memory_share", "peer", "reclaim"].includes(alert.resource) ? "warning" : "critical"
          }
          // In the name of a virtual host or queue, a backtick marks no command.
          title={alert.vhost ? alert.cause : <Prose text={alert.cause} />}
        >
          <p>
            <Prose text={alert.advice} />{" "}
            {alert.vhost && alert.queue && (
              <a href={href("queues", alert.vhost, alert.queue)}>Open the queue</a>
            )}
          </p>
        </Notice>
      ))}
      {account().needs_finalize && <UpgradeNotice />}
    </div>
  );
}
