import { useEffect, useState } from "preact/hooks";
import { messageOf } from "../api/client";
import { itemsOf, useApi } from "../api/polling";
import { Icon, IconButton } from "../components/Icon";
import { toast } from "../components/toast";
import { chooseScope, scope, systemTheme, theme, vhostNames } from "../state/preferences";
import { href, route } from "../state/route";
import { type Account, logOut } from "../state/session";
import { useStore } from "../state/store";
import { sectionsOf } from "./sections";

export function Sidebar({ account, section }: { account: Account; section: string }) {
  const [isOpen, setOpen] = useState(false);
  useEffect(() => route.subscribe(() => setOpen(false)), []);
  const sections = sectionsOf(account);
  return (
    <aside class={isOpen ? "sidebar open" : "sidebar"}>
      <div class="brand">
        <img src="ui/icon.svg" alt="" width={26} height={26} />
        <strong>Tanda</strong>
        <IconButton
          name={isOpen ? "close" : "menu"}
          label="Menu"
          onClick={() => setOpen(!isOpen)}
        />
      </div>
      <ScopeSelect />
      <nav aria-label="Main">
        {sections.map(({ path, label, icon, group }, index) => [
          group !== sections[index - 1]?.group && <h2 key={group}>{group}</h2>,
          <a key={path} href={href(path)} aria-current={path === section ? "page" : undefined}>
            <Icon name={icon} />
            {label}
          </a>,
        ])}
      </nav>
      <footer>
        <span class={account.name ? "account" : "account muted"} title={account.name}>
          {account.name || "Authentication off"}
        </span>
        <IconButton name="theme" label="Switch between light and dark" onClick={switchTheme} />
        {account.kind !== "anonymous" && (
          <IconButton
            name="logout"
            label="Log out"
            onClick={() => logOut().catch((error) => toast(messageOf(error)))}
          />
        )}
      </footer>
    </aside>
  );
}

function ScopeSelect() {
  const { data } = useApi("/api/vhosts", {}, { everyMs: 30_000 });
  useEffect(() => {
    if (!data) return;
    const names = itemsOf(data).map((vhost) => vhost.name);
    vhostNames.set(names);
    if (scope.value && !names.includes(scope.value)) chooseScope("");
  }, [data]);
  return (
    <select
      aria-label="Limit lists to a virtual host"
      value={useStore(scope)}
      onChange={(event) => chooseScope(event.currentTarget.value)}
    >
      <option value="">All virtual hosts</option>
      {itemsOf(data).map(({ name }) => (
        <option key={name} value={name}>
          {name}
        </option>
      ))}
    </select>
  );
}

/** Switching back to the system's theme follows the system again. */
function switchTheme() {
  const system = systemTheme.matches ? "dark" : "light";
  const next = (theme.value || system) === "dark" ? "light" : "dark";
  theme.set(next === system ? "" : next);
}
