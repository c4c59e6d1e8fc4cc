// Sign-in with the authorization code flow and PKCE, and the connection to Weir.
import { Client, type Status, WeirError } from "@weir/client";
import { UserManager } from "oidc-client-ts";
import { useEffect, useState } from "preact/hooks";

/** Set when the page is bundled. */
declare const SETTINGS: { issuer: string; weir: string };

const users = new UserManager({
  authority: SETTINGS.issuer,
  client_id: "auction-page",
  redirect_uri: location.origin + "/",
  scope: "openid profile",
});

if (new URLSearchParams(location.search).has("state")) {
  await users.signinRedirectCallback().catch(console.error);
  history.replaceState(null, "", "/");
}

export const me = (await users.getUser())?.profile;
export const signIn = () => users.signinRedirect({ prompt: "login" });
export const signOut = () => users.removeUser().then(() => location.reload());

export const weir = new Client({
  url: SETTINGS.weir,
  token: async ({ refresh }) => (refresh && me ? await users.signinSilent().catch(signOut) : await users.getUser())?.access_token,
});

export const describe = (error: unknown) => (error instanceof WeirError && error.detail) || String(error);

/** Returns the latest committed result of a function's view handler. */
export function useView<T>(type: string, key: string) {
  const [value, onValue] = useState<T>();
  const [status, onStatus] = useState<Status>("connecting");
  useEffect(() => {
    const subscription = weir.subscribe<T>(type, key, "view", { onValue, onStatus });
    return () => subscription.close();
  }, [type, key]);
  return { value, status };
}
