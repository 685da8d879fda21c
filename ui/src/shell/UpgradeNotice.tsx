import { useEffect } from "preact/hooks";
import { send } from "../api/client";
import { refresh } from "../api/polling";
import { Notice } from "../components/status";

const CHECK_MS = 3000;

/** Reloads the account once the upgrade is complete. */
export function UpgradeNotice() {
  useEffect(() => {
    const check = async () => {
      // The banners report a broker that does not answer.
      const reply = await send("get", "/api/tanda/session", {}).catch(() => undefined);
      if (reply && !reply.account?.needs_finalize) refresh();
    };
    const timer = setInterval(check, CHECK_MS);
    return () => clearInterval(timer);
  }, []);
  return (
    <Notice tone="info" title="The upgrade of the cluster is not complete.">
      <p>
        Some features of this release are unavailable. Upgrade every node, and run{" "}
        <code>tanda cluster finalize</code>.
      </p>
    </Notice>
  );
}
