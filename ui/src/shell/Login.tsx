import { useState } from "preact/hooks";
import { ApiError } from "../api/client";
import { useApi } from "../api/polling";
import { Input } from "../components/fields";
import { useSubmit } from "../components/form";
import { Failure, Notice } from "../components/status";
import { Prose } from "../components/values";
import { endedSession, logIn } from "../state/session";
import { beginSignOn, signOnFailure } from "../state/signOn";
import { useStore } from "../state/store";

export function Login() {
  const [usesKey, setUsesKey] = useState(false);
  const { data, partial } = useApi("/api/tanda/session", {}, { everyMs: 0 });
  const signOnUrl = data?.login_url;
  const ended = useStore(endedSession);
  const failure = useStore(signOnFailure);
  const { busy, error, onSubmit } = useSubmit(async (values) => {
    signOnFailure.set(undefined);
    try {
      await logIn(values.text("user"), values.exact("password") || values.text("key"));
    } catch (error) {
      // The API's own hint is about the Authorization header.
      if (!(error instanceof ApiError && error.status === 401)) throw error;
      throw new Error(
        usesKey
          ? "The API key is unknown, expired or revoked."
          : "The user name or password is wrong, or the user may not log in from this address.",
      );
    }
  });
  return (
    <main class="login">
      <form class="card stack" onSubmit={onSubmit}>
        <img src="ui/icon.svg" alt="" width={40} height={40} />
        <div>
          <h1>Log in to Tanda</h1>
          <p class="muted">{location.host}</p>
        </div>
        {ended && (
          <Notice tone="info" title={`The session of ${ended} has ended.`}>
            <p>
              A session ends after 12 hours, at a logout in another tab, when the broker restarts,
              and when its password, API key or token is no longer valid.
            </p>
          </Notice>
        )}
        {partial && (
          <Notice tone="warning" title="A login is valid on one node only.">
            <p>
              <Prose text={`${partial}. Until then, connect to a node without a load balancer.`} />
            </p>
          </Notice>
        )}
        <Failure message={failure} />
        {signOnUrl && (
          <button type="button" class="primary" onClick={() => beginSignOn(signOnUrl)}>
            Log in with single sign-on
          </button>
        )}
        {usesKey ? (
          <Input key="key" name="key" label="API key" type="password" required />
        ) : (
          <>
            <Input name="user" label="User name" autocomplete="username" required />
            <Input
              name="password"
              label="Password"
              type="password"
              autocomplete="current-password"
              required
            />
          </>
        )}
        <Failure message={error} />
        <button type="submit" class={signOnUrl ? undefined : "primary"} aria-busy={busy}>
          Log in
        </button>
        <button type="button" class="link" onClick={() => setUsesKey(!usesKey)}>
          {usesKey ? "Use a password instead" : "Use an API key instead"}
        </button>
      </form>
    </main>
  );
}
