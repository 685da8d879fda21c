import { useEffect, useRef } from "preact/hooks";
import { useApi } from "../api/polling";
import { DialogHost } from "../components/dialog";
import { Loaded } from "../components/status";
import { ToastHost } from "../components/toast";
import { scope } from "../state/preferences";
import { route } from "../state/route";
import { type Account, session } from "../state/session";
import { useStore } from "../state/store";
import { Banners } from "./Banners";
import { Login } from "./Login";
import { PartialNotice } from "./PartialNotice";
import { Sidebar } from "./Sidebar";
import { CurrentPage } from "./sections";

export function App() {
  const account = useStore(session);
  // Another tab can log in, and an administrator can change the account's tags.
  const latest = useApi("/api/tanda/session", {});
  useEffect(() => {
    const reported = latest.data?.account;
    if (JSON.stringify(reported) !== JSON.stringify(session.value)) session.set(reported);
  }, [latest.data]);
  if (account === undefined) return <Loaded from={latest}>{() => null}</Loaded>;
  return account ? <Shell account={account} /> : <Login />;
}

function Shell({ account }: { account: Account }) {
  const segments = useStore(route);
  const vhost = useStore(scope);
  const main = useRef<HTMLElement>(null);
  // A final fourth segment selects a tab, which keeps the page's state and the focus.
  const page = JSON.stringify(segments.length > 4 ? segments : segments.slice(0, 3));
  // biome-ignore lint/correctness/useExhaustiveDependencies: runs for each new page
  useEffect(() => {
    if (!main.current?.contains(document.activeElement)) {
      main.current?.focus({ preventScroll: true });
    }
    scrollTo(0, 0);
  }, [page]);
  return (
    <div class="shell">
      <Sidebar account={account} section={segments[0] ?? ""} />
      <main ref={main} tabIndex={-1}>
        <Banners />
        <PartialNotice />
        <CurrentPage
          key={[page, vhost, account.name].join()}
          account={account}
          segments={segments}
        />
      </main>
      <DialogHost />
      <ToastHost />
    </div>
  );
}
