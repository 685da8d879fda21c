// Opens the page of a tenant by its exact key.

import { useSubmit } from "../../components/form";
import { scope, vhostNames } from "../../state/preferences";
import { navigate } from "../../state/route";
import { account } from "../../state/session";
import { useStore } from "../../state/store";

/** The virtual hosts to choose from. `preferred` is undefined until they are known. */
export function useVhosts() {
  const all = useStore(vhostNames);
  const vhosts = scope.value ? [scope.value] : all;
  return { vhosts, preferred: vhosts.find((it) => it === account().grants_vhost) ?? vhosts[0] };
}

export function TenantSearch() {
  const { vhosts, preferred = account().grants_vhost ?? "/" } = useVhosts();
  const { onSubmit } = useSubmit((values) =>
    navigate("tenants", values.text("vhost") || preferred, values.text("key")),
  );
  return (
    <form class="inline-search" onSubmit={onSubmit}>
      <input
        type="search"
        name="key"
        aria-label="Tenant"
        placeholder="A tenant's name"
        autocapitalize="none"
        spellcheck={false}
        required
      />
      {vhosts.length > 1 && (
        <select name="vhost" aria-label="Where to search">
          {vhosts.map((it) => (
            <option key={it} value={it} selected={it === preferred}>
              {it}
            </option>
          ))}
        </select>
      )}
      <button type="submit">Find tenant</button>
    </form>
  );
}
