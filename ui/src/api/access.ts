// The account's permissions on queues and exchanges.

import { useEffect, useState } from "preact/hooks";
import { account } from "../state/session";
import { send } from "./client";

export function accessTo(object: { vhost: string; name: string }) {
  return send("get", "/api/tanda/vhosts/{vhost}/access/{name}", object);
}

/** Whether the account has the permission on one of the names; false until that is known. */
export function useMay(permission: "configure" | "write" | "read", vhost: string, names: string[]) {
  const key = JSON.stringify([permission, vhost, names]);
  const [granted, setGranted] = useState<string>();
  const isAdministrator = account().is_administrator;
  // biome-ignore lint/correctness/useExhaustiveDependencies: `key` contains the arguments
  useEffect(() => {
    if (isAdministrator) return;
    let isCurrent = true;
    void Promise.allSettled(names.map((name) => accessTo({ vhost, name }))).then((all) => {
      const may = all.some((it) => it.status === "fulfilled" && it.value[permission]);
      if (isCurrent && may) setGranted(key);
    });
    return () => {
      isCurrent = false;
    };
  }, [key, isAdministrator]);
  return isAdministrator ? names.length > 0 : granted === key;
}
